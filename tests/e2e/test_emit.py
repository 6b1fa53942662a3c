"""Tests `emit` from the runtime, through the control plane and the Broker, to a subscriber."""

import pytest

from kn_lambda.errors import Exit
from tests.kn_lambda.cli_helpers import containing, write_files

pytestmark = pytest.mark.asyncio(loop_scope="session")

FILES = {
    "hook/function.yaml": "spec: {http: {}, answers: [hook.received]}",
    "hook/parser.py": """
from kn_lambda import emit
def handler(event):
    return emit(event["type"], {"amount": 12}, subject="pay_14")
""",
    "booker/function.yaml": "spec: {on: [hook.received]}",
    "booker/parser.py": """
def handler(payment, context):
    event = context.event
    print("booked", payment, event.subject, event.source, event.extensions["hops"])
""",
}


async def test_emitted_event_invokes_subscriber(kn, tmp_path):
    write_files(tmp_path, FILES)
    await kn("deploy booker")
    assert (await kn("plan hook")).out == containing(
        "hook.received triggers demo/booker…publish events with `emit`"
    )
    await kn("deploy hook")

    await kn("""invoke hook '{"type": "hook.received"}'""")
    await kn.wait_for_output("booked {'amount': 12} pay_14 io.knative.lambda/lambda-demo-hook", "logs booker")
    rejected = await kn("""invoke hook '{"type": "io.knative.lambda.command.service.delete"}'""", Exit.FAILED)
    assert "EmitError: cannot publish io.knative.lambda.command.service.delete" in rejected.out + rejected.err
    await kn("delete hook booker --yes")
