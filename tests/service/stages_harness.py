"""A platform with 50 functions in 10 stages: releases, previews, events, schedules and secrets."""

import datetime
import json
import math
from dataclasses import replace

from automation.events.configuration import Configuration, Schedule, SecretVariable
from automation.events.model import Commit, FunctionId, Release, Sender
from automation.functions.inputs import RolloutObserved
from automation.invocations.statistics import DailyCounts, HourlyCounts
from automation.invocations.subscribers import Subscription
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import TriggeringEvent, milliseconds
from components import naming
from tests.automation.fakes import KNATIVE
from tests.service.shop_harness import FAILS, WORKS, FakeInvocationHistory, ShopHarness

APPLICATION = {
    "api": ((), ("document.uploaded",)),
    "split": (("document.uploaded",), ("page.extracted",)),
    "ocr": (("page.extracted",), ("page.read",)),
    "checksum": (("document.uploaded",), ("document.verified",)),
    "review": (("page.read", "document.verified"), ("document.approved",)),
    "notify": (("document.approved", "invoice.paid"), ()),
    "nightly": ((), ()),
    "report": ((), ()),
}
"""The event types that each function subscribes to and publishes."""
STAGES = {"acme": 8, "acme..staging": 8, "acme..qa": 4, "globex": 5, "globex..staging": 5}
STAGES |= {f"acme..pr-{number}": 4 for number in (7, 9, 12, 31, 104)}
"""The number of functions in each stage."""
WEB_APPLICATION = "from fastapi import FastAPI\n\napp = FastAPI()\n"


class StageStatistics(FakeInvocationHistory):
    def day(self):
        functions = {}
        for tenant_id in STAGES:
            for index, name in enumerate(APPLICATION):
                scale = (index % 3 + 1) * (1 if ".." in tenant_id else 12)
                wave = [round((50 + 45 * math.sin((hour - 4) / 3.8)) * scale) for hour in range(24)]
                functions[FunctionId(tenant_id, name).name] = HourlyCounts(calls=wave)
        functions[FunctionId("acme", "ocr").name].errors[-1] = 3
        return DailyCounts(functions=functions)


class StagesHarness(ShopHarness):
    """A test platform on which releases are deployed to stages."""

    def __init__(self, folder, **changes):
        super().__init__(folder, console=True, parts={"calls": StageStatistics()}, **changes)

    async def release(self, tenant_id, names, subject, by="Ada", code=WORKS, **ago):
        """Deploy functions of the application as one release, and mark them ready."""
        digest = naming.digest(subject) * 8
        commit = Commit(id=digest[:40], author=by, subject=subject, files=2)
        for name in names:
            self.function = function = FunctionId(tenant_id, name)
            self.clock.now = datetime.datetime.now(datetime.UTC) - datetime.timedelta(**ago)
            source = {"parser.py": f"{code}\n\n\n# {name} {subject}\n".encode()}
            if name == "api":
                source = {
                    "main.py": f"{WEB_APPLICATION}# {subject}\n".encode(),
                    "requirements.txt": b"fastapi",
                }
            event = self.function_deploy(
                code=source,
                language="python",
                runtime="python3.11" if name == "report" else None,
                configuration=configuration_of(function),
                commit=commit,
                release=Release(id=f"rel-{digest[:8]}", commit=commit),
                ttl_seconds=3600 * int(tenant_id.partition("pr-")[2] or 0) or None,
            )
            started = await self.send(replace(event, meta=replace(event.meta, sender=Sender(name=by))))
            await self.send(
                self.build_complete(started, image_digest=f"sha256:{started.fields['content_hash']}")
            )
            self.mark_ready(function)
            subscribed, published = APPLICATION[name]
            on = json.dumps([{"type": subscribed}]) if subscribed else ""
            answers = json.dumps({"types": published}) if published else ""
            self.automation.subscribers.put(function, Subscription(on, answers))
        self.clock.now = datetime.datetime.now(datetime.UTC)

    def mark_ready(self, function):
        number = self.describe(function)["revision"]
        seen = RolloutObserved(number=number, ready=True, revision=f"{KNATIVE}{number}")
        assert self.automation.updates.process_observation(function, seen)

    def record(self, function, subject, minutes_ago, ms=9, source="shop", type="page.extracted"):
        """Record a successful invocation."""
        at = datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=minutes_ago)
        event = TriggeringEvent(id=f"{subject}-{minutes_ago}", source=source, type=type, subject=subject)
        record = InvocationRecord(at=milliseconds(at), ms=ms, event=event, revision=1)
        self.parts.invocation_history.append(self.parts.state(function), [record])

    def record_schedule(self, function, schedule, minutes_ago):
        source = f"/apis/v1/namespaces/lambda/pingsources/{function.name}.{schedule}"
        self.record(function, str(function), minutes_ago, 840, source, "io.knative.lambda.invoke.scheduled")


def configuration_of(function):
    shared = SecretVariable(
        name="DATABASE_URL", secret=naming.shared_secret(function.third_party_id), key="DATABASE_URL"
    )
    schedules = (
        Schedule(name="cleanup", cron="0 2 * * *", time_zone="Europe/Berlin", payload='{"days":30}'),
        Schedule(name="digest", cron="0 8 * * mon"),
    )
    return Configuration(
        env=(("BUCKET", "documents"), ("LOG_LEVEL", "info")),
        secrets=(shared,) if function.parser_id in ("api", "ocr", "nightly") else (),
        schedules=schedules if function.parser_id == "nightly" else (),
    )


async def ten_stages(folder, **changes):
    """Return the platform with all STAGES. The last release of production has broken `acme/ocr`."""
    world = StagesHarness(folder, **changes)
    for tenant_id, count in STAGES.items():
        hours = 2 if "pr-" in tenant_id else 26
        await world.release(tenant_id, list(APPLICATION)[:count], "Process documents", "Ben", hours=hours)
    changed = ("split", "ocr", "review")
    await world.release("acme", changed, "Flag dense pages for review", code=FAILS, minutes=26)
    world.automation.deps.renewals.lagging = ()
    ocr = FunctionId("acme", "ocr")
    world.succeed_calls(ocr, 12, revision=1, minutes_ago=40)
    for order, ago in ((10489, 1), (10467, 8), (10451, 19)):
        world.failed = world.fail_call(ocr, order, revision=2, minutes_ago=ago)
    world.fail_call(FunctionId("acme..pr-9", "split"), 7, revision=1, minutes_ago=3)
    for number, name in enumerate(("split", "checksum", "review", "notify") * 2):
        world.record(FunctionId("acme", name), f"document {900 + number}", 2 + 3 * number, 14 + 37 * number)
    world.record_schedule(FunctionId("acme", "nightly"), "cleanup", 13 * 60)
    lines = (("info", "page read"), ("warning", "low contrast, retrying"), ("error", "no text found"))
    for number in range(12):
        level, message = lines[(number % 4 == 1) + 2 * (number == 3)]
        world.log(
            ocr, json.dumps({"level": level, "message": message, "page": 40 - number}), 4 + 9 * number, 2
        )
    return world
