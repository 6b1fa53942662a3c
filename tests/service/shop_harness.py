"""A realistic test platform: a shop's functions from several users, one of them failing.

It uses real times, because pages show how long ago something happened.
"""

import datetime
import json
import math
import time
from dataclasses import replace

from automation.events.model import Commit, FunctionId, Sender
from automation.events.types import TYPE_PREFIX
from automation.functions.inputs import RolloutObserved
from automation.invocations.responses import FunctionResponse
from automation.invocations.statistics import DailyCounts, History, HourlyCounts
from automation.invocations.subscribers import Subscription
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import FAILED, Entry, TriggeringEvent, milliseconds
from tests.automation.fakes import KNATIVE, RESPONSE_HEADERS, START_EPOCH
from tests.service.rest_harness import RestHarness

PAGE = "/console/functions/shop/prices"
PRICES = FunctionId("shop", "prices")
OTHERS = ("billing/invoices", "Ben"), ("crm/greeting", "Ada"), ("media/captions", "Mia")
SUBSCRIBERS = {
    FunctionId("shop", "checkout"): Subscription(answers='{"types": ["order.created"]}'),
    PRICES: Subscription(
        '[{"type": ["order.created", "rate.changed"]}]', '{"types": ["price.set", "audit"]}'
    ),
    FunctionId("shop", "labels"): Subscription('[{"type": "price.*"}]'),
}
WORKS = """def handler(event):
    return {"total": total(event)}


def total(order):
    net = sum(i["price"] * i["count"] for i in order["items"])
    return round(net * 1.081, 2)
"""
FAILS = WORKS.replace(
    "    return round(net * 1.081", '    # round once, at the end\n    return round(net * (1 + order["vat"])'
)
STACK = """Traceback (most recent call last):
  File "/app/code/parser.py", line 2, in handler
    return {"total": total(event)}
  File "/app/code/parser.py", line 8, in total
    return round(net * (1 + order["vat"]), 2)
KeyError: 'vat'"""


class FakeInvocationHistory:
    """Each function's invocations in the last hour, with a few recent failures."""

    def history(self, function):
        calls = [round(42 + 9 * math.sin(minute / 6)) for minute in range(60)]
        errors = [1.0 if function == PRICES and minute in (41, 52, 59) else 0.0 for minute in range(60)]
        steady = [0.024] * 60
        return History(calls=calls, errors=errors, median=steady, slow=steady, instances=[2] * 60)

    def day(self):
        """Return a daily pattern with a daytime peak. PRICES has failures in the last hour."""
        functions = {}
        for index, name in enumerate(("billing-invoices", "crm-greeting", "media-captions", "shop-prices")):
            wave = [round((50 + 45 * math.sin((hour - 4) / 3.8)) * 10**index) for hour in range(24)]
            functions[f"lambda-{name}"] = HourlyCounts(calls=wave)
        functions["lambda-shop-prices"].errors[-1] = 3
        return DailyCounts(functions=functions)

    def close(self):
        pass


class ShopHarness(RestHarness):
    """A test platform with users, commits and failed invocations."""

    async def roll_out(self, function, code, by="", commit=None, reason="", release=None, **ago):
        """Deploy code as a user did some time ago, and mark it ready."""
        self.function = function
        self.clock.now = datetime.datetime.now(datetime.UTC) - datetime.timedelta(**ago)
        files = {"parser.py": code.encode()}
        event = self.function_deploy(
            code=files, language="python", commit=commit, reason=reason, release=release
        )
        started = await self.send(replace(event, meta=replace(event.meta, sender=Sender(name=by))))
        digest = f"sha256:{started.fields['content_hash']}"
        await self.send(self.build_complete(started, image_digest=digest))
        number = self.describe(function)["revision"]
        seen = RolloutObserved(number=number, ready=True, revision=f"{KNATIVE}{number}")
        assert self.automation.updates.process_observation(function, seen)
        self.clock.now = datetime.datetime.now(datetime.UTC)

    def fail_call(
        self, function, order, revision, minutes_ago, message="KeyError: 'vat'", kept=True, **fields
    ):
        """Record a failed invocation with the error of FAILS, and return its run id."""
        at = datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=minutes_ago)
        subject = fields.pop("subject", f"order {order}")
        cause = TriggeringEvent(id=f"e-{order}", source="shop", type="order.created", subject=subject)
        printed = int(at.timestamp() * 10**9), f"order {order}: 1 item"
        entry = Entry(
            kind=FAILED,
            function=function,
            event=cause,
            at=at,
            revision=revision,
            duration_ms=11.2,
            code="RUNTIME_ERROR",
            message=message,
            **{"stack": STACK, "lines": (printed,), **fields},
        )
        call = {"specversion": "1.0", "id": cause.id, "source": "shop", "type": f"{TYPE_PREFIX}invoke.sync"}
        data = {"payload": {"order": order, "country": "CH", "items": [{"price": 12.5, "count": 2}]}}
        call |= {"subject": str(function), "datacontenttype": "application/json", "data": data}
        if kept:
            self.parts.runs.save_event(entry.run_id, json.dumps(call).encode())
        self.parts.runs.add([entry])
        return entry.run_id

    def succeed_calls(self, function, count, revision, minutes_ago):
        """Record successful invocations for the same event type as `fail_call`."""
        at = milliseconds(datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=minutes_ago))
        events = (
            TriggeringEvent(id=f"ok-{revision}-{number}", source="shop", type="order.created")
            for number in range(count)
        )
        records = [InvocationRecord(at=at, ms=9, event=event, revision=revision) for event in events]
        self.parts.invocation_history.append(self.parts.state(function), records)

    def log(self, function, text, seconds_ago, revision=1):
        """Write a line into a function's log. All functions share their pods here."""
        self.pods.write(f"pod-{revision}", time.time() - START_EPOCH - seconds_ago, text, revision, function)


async def shop(folder, others, **changes):
    """Return a platform with `shop/prices`, whose second revision fails, and other functions."""
    world = ShopHarness(folder, console=True, parts={"calls": FakeInvocationHistory()}, **changes)
    for number, (name, by) in enumerate(OTHERS[:others]):
        code, reason = f"{WORKS}# {number}\n", f"change {number}"
        await world.roll_out(FunctionId(*name.split("/")), code, by, reason=reason, hours=5 * number)
    first = Commit(id="9f3e2100" * 8, author="Ben", subject="prices with many items", files=1)
    second = Commit(id="a1b2c3d0" * 8, author="Ada", subject="fix rounding", files=2)
    await world.roll_out(PRICES, WORKS, "Ben", first, hours=26)
    await world.roll_out(PRICES, FAILS, "Ada", second, minutes=26)
    world.succeed_calls(PRICES, 12, revision=1, minutes_ago=40)
    world.automation.subscribers.replace(SUBSCRIBERS)
    for order, ago in ((10489, 1), (10467, 8), (10451, 19)):
        world.failed = world.fail_call(PRICES, order, revision=2, minutes_ago=ago)
    for number, ago in enumerate((4, 5, 5, 7, 9, 15, 40, 61)):
        world.log(PRICES, f"order {10493 - number}: {1 + number % 4} items", ago, revision=2)
    return world


def set_function_response(world, status, **fields):
    headers = RESPONSE_HEADERS | {
        "ce-type": f"{TYPE_PREFIX}response.{'error' if 'error' in fields else 'success'}"
    }
    body = json.dumps({"functionName": "prices", **fields}).encode()
    world.functions.answer = FunctionResponse(status=status, headers=headers, body=body)


def orders(world):
    """Return the orders that functions were called with."""
    return [event["data"]["payload"]["order"] for _, event, _ in world.functions.called]
