"""Time limits, and calls in parallel."""

import concurrent.futures
import time
from pathlib import Path

import pytest

from tests.runtimes.process import PATIENCE_SECONDS

LABELS = 'function="lambda-acme-p1",namespace="knative-lambda-local"'
GIVEN_UP = "a handler did not end in time and cannot be stopped; the instance ends to be replaced"


def test_a_handler_that_heeds_its_time_limit_costs_no_instance(run) -> None:
    function = run("later", TIMEOUT_SECONDS="0.3")

    reply = function.send({"seconds": 3600})

    assert reply.status == 504
    assert reply.headers["ce-type"] == "io.knative.lambda.response.timeout"
    assert reply.data["error"] == {
        "code": "TIMEOUT_ERROR",
        "message": "the handler did not return within 0.3 s (spec.timeoutSeconds)",
        "retryable": True,
    }
    function.wait_for_line("stopped")
    assert function.send({"seconds": 0}).data["result"]["body"] == {"waited": 0}
    assert function.request("GET", "/readyz").status == 200


@pytest.mark.parametrize("action", [{"do": "hang"}, {"do": "late", "seconds": 3600}], ids=["busy", "waiting"])
def test_a_stuck_handler_is_answered_for_and_its_instance_is_replaced(run, action) -> None:
    function = run(TIMEOUT_SECONDS="0.3")

    started = time.monotonic()
    reply = function.send(action)

    assert reply.status == 504
    assert time.monotonic() - started < 10
    assert function.exit_status() == 1
    assert any(
        record["level"] == "error" and "cannot be stopped" in record["message"]
        for record in function.records()
    )
    assert {line for line in function.lines if not line.startswith("{")} <= {"hanging"}, "no trace"


def test_calls_beside_a_stuck_one_finish_before_the_instance_ends(run, pool, tmp_path: Path) -> None:
    function = run(TIMEOUT_SECONDS="3")
    hanging = pool.submit(function.send, {"do": "late", "seconds": 3600})
    time_of_other = pool.submit(_after, hanging, function, tmp_path)

    assert hanging.result().status == 504
    assert time_of_other.result().data["result"]["body"] == "finished"
    assert function.exit_status() == 1


def _after(hanging, function, folder: Path):
    """Begin a call within the hanging one's time, and let it end after the instance was given up."""
    concurrent.futures.wait([hanging], timeout=2)
    with concurrent.futures.ThreadPoolExecutor(1) as one:
        call = one.submit(function.send, {"do": "hold", "until": str(folder / "now")})
        function.wait_for_line("holding")
        function.wait_for_record(message=GIVEN_UP)
        (folder / "now").touch()
        return call.result()


def test_a_handler_that_ends_a_little_late_costs_no_instance(run) -> None:
    function = run(TIMEOUT_SECONDS="0.3")

    assert function.send({"do": "late", "seconds": 0.45}).status == 504
    assert function.send({"do": "late", "seconds": 0}).status == 200


def test_a_hundred_calls_at_once_are_all_answered(run, pool, tmp_path: Path) -> None:
    function = run()
    until = str(tmp_path / "now")
    calls = [pool.submit(function.send, {"do": "hold", "until": until, "value": n}) for n in range(100)]
    _wait_for_lines(function, "holding", 100)

    (tmp_path / "now").touch()

    assert [call.result().data["result"]["body"] for call in calls] == list(range(100))


def _wait_for_lines(function, text: str, count: int) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while function.lines.count(text) < count:
        assert time.monotonic() < deadline, f"{function.lines.count(text)} of {count}"
        time.sleep(0.01)


def test_calls_over_the_limit_wait_for_a_place(run, pool, tmp_path: Path) -> None:
    function = run(MAX_CONCURRENCY="2")
    held = [pool.submit(function.send, {"do": "hold", "until": str(tmp_path / "now")}) for _ in range(2)]
    _wait_for_lines(function, "holding", 2)

    waiting = [pool.submit(function.send, {"do": "echo", "value": n}) for n in range(5)]
    done, _ = concurrent.futures.wait(waiting, timeout=0.2)
    (tmp_path / "now").touch()

    assert not done
    assert [call.result().data["result"]["body"]["data"] for call in waiting] == list(range(5))
    assert {call.result().status for call in held} == {200}


def test_a_call_that_nobody_waits_for_any_more_does_not_begin(run, pool, tmp_path: Path) -> None:
    function = run(MAX_CONCURRENCY="1")
    hold = {"do": "hold", "until": str(tmp_path / "now")}
    held = pool.submit(function.send, hold)
    function.wait_for_line("holding")
    callers = [function.begin(hold, ce_id=f"gone-{n}") for n in range(5)]
    staying = pool.submit(function.send, {"do": "echo", "value": 1})
    _wait_for_metric(function, f"knative_lambda_function_in_flight{{{LABELS}}} 7")

    for caller in callers:
        caller.close()
    (tmp_path / "now").touch()

    assert (held.result().status, staying.result().status) == (200, 200)
    _wait_for_metric(function, f"knative_lambda_function_in_flight{{{LABELS}}} 0")
    assert function.lines.count("holding") == 1
    gone = [each for each in function.records() if each.get("error", "").startswith("the caller has gone")]
    assert {each["cloudevent"]["id"] for each in gone} == {f"gone-{n}" for n in range(5)}


def test_a_call_that_gets_no_place_in_its_time_is_told_to_come_again(run, pool) -> None:
    function = run(MAX_CONCURRENCY="1", TIMEOUT_SECONDS="1")
    first = pool.submit(function.send, {"do": "late", "seconds": 3600})
    _wait_for_metric(function, f"knative_lambda_function_in_flight{{{LABELS}}} 1")

    reply = function.send({"do": "nothing"})

    assert reply.status == 503
    assert (reply.data["error"]["code"], reply.data["error"]["retryable"]) == ("SYSTEM_ERROR", True)
    assert reply.headers["retry-after"] == "1"
    assert first.result().status == 504


def _wait_for_metric(function, line: str) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while line not in function.request("GET", "/metrics").body.decode():
        assert time.monotonic() < deadline, line
