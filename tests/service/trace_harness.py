"""A payment that reaches four functions of one tenant, reported as their runtimes report it."""

import json

from automation.events.model import FunctionId
from automation.runs.batches import parse_batch
from automation.runs.record import milliseconds
from tests.service.console_helpers import HOSTILE
from tests.service.test_invocation_records import AddressedPods

CORRELATION_ID = "pay_14"
ERROR = {"code": "RUNTIME_ERROR", "message": f"KeyError: {HOSTILE}", "stack": ""}


async def report_payment(world):
    """Record the trace, an unrelated invocation, and one of another tenant with the same correlation ID."""
    start, pods = milliseconds(world.clock.ago(seconds=30)), AddressedPods()

    async def report(name, end, ms, event_id, event_type, sender="", **fields):
        function = FunctionId(*name.split("/"))
        if world.automation.deps.state(function).is_gone:
            world.specify(function=function, image="registry.test/other:1")
        source = f"io.knative.lambda/lambda-shop-{sender}" if sender else "gateway"
        event = {"id": event_id, "source": source, "type": event_type}
        record = {"at": start + end, "ms": ms, "event": event, "correlation_id": CORRELATION_ID, **fields}
        header = {"id": f"{name} {end}", "failed": int("error" in fields)}
        batch = parse_batch(f"{json.dumps(header)}\n{json.dumps(record)}".encode())
        await world.automation.records.receive(pods.add(f"pod-{end}", function, ""), function, batch)

    await report("shop/ledger", 310, 230, "e3", "payment.checked", "dispatcher", causation_id="e2")
    for end in (88, 388):
        await report(
            "shop/notify", end, 3, "e3", "payment.checked", "dispatcher", causation_id="e2", error=ERROR
        )
    await report("shop/dispatcher", 64, 12, "e2", "payment.received", "webhook", causation_id="e1")
    await report("shop/webhook", 41, 41, "e1", "", request="POST /payments 202")
    await report("shop/ledger", 400, 5, "e4", "payment.checked", correlation_id="pay_15")
    await report("acme/intruder", 50, 5, "e5", "payment.received", causation_id="e1")
    world.automation.records.store_failures()
    while world.automation.records.store_histories():
        pass
