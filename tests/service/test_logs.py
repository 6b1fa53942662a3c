"""Tests that log lines are JSON, have the standard fields and never contain event data."""

import logging

from automation.errors import DependencyUnavailable
from tests.service.messages import DATA, OLDER, START, alone_in_a_batch, binary, structured

SECRET = "swordfish-in-data"


async def test_log_lines_carry_event_and_correlation_ids(serve, automation, logged):
    async def handle(event):
        logging.getLogger("automation").info("working", extra={"kl_step": "one", "ignored": SECRET})
        return automation.reply

    automation.handle = handle
    await serve().post_event(binary(id="e-7"), x_correlation_id="abc")

    (line,) = logged("request completed")
    ids = {"correlation_id": "abc", "event_id": "e-7", "event_type": START, **DATA}
    request = {"level": "info", "method": "POST", "path": "/", "http_status": 200, "reply_status": "started"}
    assert line.items() >= (ids | request).items()
    assert 0 < line["duration_ms"] < 5000
    assert (line["caller"].partition(":")[0], line["ts"][-6:]) == ("service.servers.middleware", "+00:00")
    (line,) = logged("working")
    assert (line["correlation_id"], line["step"], "ignored" in line) == ("abc", "one", False)


async def test_logs_id_of_event_with_invalid_data(client, logged):
    for message, line in [
        (binary(id="e%2D7", body=b"{"), "request completed"),
        (structured(id="e-7", data={}), "request completed"),
        (alone_in_a_batch(id="e-7", data={}), "batch event processed"),
    ]:
        await client.post_event(message)
        record = logged(line)[-1]
        assert (record["http_status"], record["event_id"], record["event_type"]) == (400, "e-7", START)


async def test_log_levels_for_probes_rejections_and_failures(client, automation, logged):
    for path in ("/health", "/ready", "/metrics"):
        await client.get(path)
    assert {line["level"] for line in logged()} == {"debug"}
    unavailable = DependencyUnavailable("storage is away", details=("bucket code",))
    unavailable.__cause__ = OSError("connection refused")

    await client.post_event(binary(data={}))
    for automation.reply in (RuntimeError(), unavailable):
        await client.post_event(binary())

    rejected, broken, failed = logged("request completed")[-3:]
    assert [line["level"] for line in (rejected, broken, failed)] == ["warn", "error", "error"]
    assert (failed["error"], failed["details"]) == ("storage is away", "bucket code")
    assert (failed["cause"], "stack" in failed) == ("OSError('connection refused')", False)


async def test_log_lines_contain_no_event_data(client, logged):
    data = {**DATA, "reason": SECRET, "extra": {"key": SECRET}}
    await client.post_event(binary(f"{OLDER}service.delete", data))
    await client.post_event(structured(data=data))
    wrong = {"third_party_id": f"{SECRET}!", "parser_id": [SECRET], "s3_bucket": SECRET.upper()}
    await client.post_event(binary(data=wrong))
    await client.post_event(binary(body=b'{"x": "' + SECRET.encode()))
    await client.post_event(structured(myext={"a": SECRET}))

    assert (len(logged("request completed")), SECRET in str(logged())) == (5, False)


def test_message_is_one_line_of_limited_length(logged):
    logging.getLogger("x").warning("two\nlines \ud800 and %s", "\u2028")
    logging.getLogger("x").info("x" * 10_000)

    odd, long = logged()
    assert (odd["level"], odd["msg"], len(long["msg"])) == ("warn", "two\nlines \ud800 and \u2028", 2048)
