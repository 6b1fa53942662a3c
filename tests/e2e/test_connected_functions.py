"""Tests functions that events connect, through the CLI: `emit`, plans and deployments."""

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


async def test_second_subscriber_is_announced_and_is_no_change(kn, tmp_path):
    files = {"function.yaml": "spec: {on: [letter.sent]}", "parser.py": "def handler(event): pass"}
    write_files(
        tmp_path, {f"{folder}/{name}": text for folder in ("post", "poster") for name, text in files.items()}
    )
    await kn("deploy post")
    assert "letter.sent also triggers demo/post\n" in (await kn("deploy poster")).err
    assert "planned" not in (await kn("deploy . --changed --dry-run")).out
    (tmp_path / "post/function.yaml").write_text("spec: {on: [letter.sent, letter.lost]}")
    assert (await kn("deploy . --changed --dry-run")).out.count("planned") == 1
    assert (await kn("delete post poster --yes")).err == containing("demo/post\n…demo/poster\n")
