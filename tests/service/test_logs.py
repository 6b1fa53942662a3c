"""Log lines: JSON, the contract's fields, never data."""

import logging

from automation.errors import DependencyUnavailable
from tests.service.messages import DATA, OLDER, START, alone_in_a_batch, binary, structured

SECRET = "swordfish-in-data"


async def test_an_event_has_one_line_with_its_ids_which_lines_of_all_modules_have(client, automation, logged):
    async def handle(event):
        logging.getLogger("automation").info("working", extra={"kl_step": "one", "ignored": SECRET})
        return automation.reply

    automation.handle = handle
    await client.tell(binary(id="e-7"), x_correlation_id="abc")

    (line,) = logged("request completed")
    ids = {"correlation_id": "abc", "event_id": "e-7", "event_type": START, **DATA}
    request = {"level": "info", "method": "POST", "path": "/", "http_status": 200, "reply_status": "started"}
    assert line.items() >= (ids | request).items()
    assert 0 < line["duration_ms"] < 5000
    assert (line["caller"].partition(":")[0], line["ts"][-6:]) == ("service.middleware", "+00:00")
    (line,) = logged("working")
    assert (line["correlation_id"], line["step"], "ignored" in line) == ("abc", "one", False)


async def test_an_event_that_is_refused_for_its_data_is_named(client, logged):
    for message, line in [
        (binary(id="e%2D7", body=b"{"), "request completed"),
        (structured(id="e-7", data={}), "request completed"),
        (alone_in_a_batch(id="e-7", data={}), "batch event processed"),
    ]:
        await client.tell(message)
        told = logged(line)[-1]
        assert (told["http_status"], told["event_id"], told["event_type"]) == (400, "e-7", START)


async def test_probes_are_for_debugging_refusals_are_warnings_and_failures_errors(client, automation, logged):
    for path in ("/health", "/ready", "/metrics"):
        await client.get(path)
    assert {line["level"] for line in logged()} == {"debug"}
    away = DependencyUnavailable("storage is away", details=("bucket code",))
    away.__cause__ = OSError("connection refused")

    await client.tell(binary(data={}))
    for automation.reply in (RuntimeError(), away):
        await client.tell(binary())

    refused, broken, failed = logged("request completed")[-3:]
    assert [line["level"] for line in (refused, broken, failed)] == ["warn", "error", "error"]
    assert (failed["error"], failed["details"]) == ("storage is away", "bucket code")
    assert (failed["cause"], "stack" in failed) == ("OSError('connection refused')", False)


async def test_lines_hold_no_event_data(client, logged):
    data = {**DATA, "reason": SECRET, "extra": {"key": SECRET}}
    await client.tell(binary(f"{OLDER}service.delete", data))
    await client.tell(structured(data=data))
    wrong = {"third_party_id": f"{SECRET}!", "parser_id": [SECRET], "s3_bucket": SECRET.upper()}
    await client.tell(binary(data=wrong))
    await client.tell(binary(body=b'{"x": "' + SECRET.encode()))
    await client.tell(structured(myext={"a": SECRET}))

    assert (len(logged("request completed")), SECRET in str(logged())) == (5, False)


def test_a_message_stays_within_one_line_of_limited_length(logged):
    logging.getLogger("x").warning("two\nlines \ud800 and %s", "\u2028")
    logging.getLogger("x").info("x" * 10_000)

    odd, long = logged()
    assert (odd["level"], odd["msg"], len(long["msg"])) == ("warn", "two\nlines \ud800 and \u2028", 2048)
