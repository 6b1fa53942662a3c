"""Tests what the three runtimes send as invocation records. test_timeouts.py has the delays and retries."""

import json
import socket
import time

import pytest

from components.manifests.function import OWN_SERVER, WEB
from runtimes.python.wrapper.records import FAILURE_WAIT_SECONDS
from tests.runtimes.process import PERMANENT, TRACE, TRACEPARENT
from tests.runtimes.record_server import record_server
from tests.support.waiting import eventually

NOTHING, FAIL = {"do": "nothing"}, {"do": "runtime"}


@pytest.fixture
def server():
    with record_server() as instance:
        yield instance


@pytest.fixture
def start(run, server):
    """Start a function that sends its records to `server`."""
    return lambda *code, **variables: run(*code, K_REVISION="r", **server.variables | variables)


def event_ids(records):
    return [record["event"]["id"] for record in records]


def failures_at_response(server, started_at, count):
    """Return the failure records that must have arrived by now.

    A response waits for its record only for a limited time, which a busy machine can exceed.
    """
    if time.monotonic() - started_at >= FAILURE_WAIT_SECONDS:
        eventually(lambda: len(server.records("failed")) >= count)
    return server.records("failed")


def test_invocations_share_a_batch_and_a_connection(start, server):
    server.interval = 3600
    function = start(HOSTNAME="0.0.0.0")
    function.send(NOTHING, ce_id="first", x_correlation_id="c-1")
    eventually(lambda: server.batches)
    for number in range(150):
        function.send(NOTHING, ce_id=f"e{number}")

    assert function.stop() == 0
    assert [batch.invocations for batch in server.batches] == [1, 150]
    first, *others = server.records("succeeded")
    assert (first["event"]["id"], first["correlation_id"], len(others)) == ("first", "c-1", 150)
    assert 100 <= len(server.records("samples")) < 151
    assert [pod for _, pod in server.clients] == [socket.gethostname()]


def test_event_data_is_sent_and_not_logged(start, server):
    function = start()
    function.send({"do": "echo", "value": "a private note"})
    function.stop()

    (sample,) = server.records("samples")
    assert (json.loads(sample["answer"]), sample["mask"]) == ({"data": "a private note"}, [])
    assert [record["message"] for record in function.records()] == [
        "ready",
        "the event was handled",
        "stopped",
    ]
    assert "private" not in "".join(function.lines)


def test_failure_is_recorded_before_its_response(start, server):
    server.interval = 3600
    function, started_at = start(), time.monotonic()
    for number in range(3):
        reply = function.send(FAIL, ce_id=f"e{number}", traceparent=TRACEPARENT)
        assert event_ids(failures_at_response(server, started_at, number + 1))[-1:] == [f"e{number}"]

    record = server.records("failed")[-1]
    logged = function.wait_for_record(message="the event was not handled")
    assert (record["error"]["code"], record["error"]["message"]) == ("RUNTIME_ERROR", reply.message)
    assert (record["error"].get("stack", ""), record["trace_id"]) == (logged.get("stack", ""), TRACE)


def test_web_requests_are_recorded_without_data(start, server):
    function = start("web", HANDLER=f"{WEB}parser.app")
    function.request("GET", "/orders?key=secret")
    started_at = time.monotonic()
    status = function.request("GET", "/raise").status
    failed = failures_at_response(server, started_at, 1)
    function.stop()

    assert (status, [record["request"] for record in failed]) == (500, ["GET /raise"])
    assert [record["request"] for record in server.records("succeeded")] == ["GET /orders 200"]
    assert server.records("samples") == []


def test_requests_to_an_own_server_are_recorded(start, server):
    function = start("own_server", HANDLER=WEB + OWN_SERVER)
    function.request("GET", "/a")
    function.request("GET", "/fail")
    function.stop()

    requests = [[record["request"] for record in server.records(kind)] for kind in ("succeeded", "failed")]
    assert requests == [["GET /a 200"], ["GET /fail"]]


def test_crash_is_recorded_by_the_next_process(start, server, tmp_path):
    crashing = start(TMPDIR=str(tmp_path))
    with pytest.raises(ConnectionError):
        crashing.send({"do": "die"})
    crashing.exit_status()
    with pytest.raises(ConnectionError):
        start(TMPDIR=str(tmp_path)).send({"do": "die"})

    (record,) = server.records("failed")
    assert record["error"]["message"] == "the function's process ended during this call"


def test_batch_is_resent_after_connection_is_refused(start):
    with record_server(is_listening=False) as server:
        function = start(**server.variables)
        assert function.send(FAIL).failure == PERMANENT
        server.listen()
        assert event_ids(eventually(lambda: server.records("failed"))) == ["e-1"]


def test_closed_connection_is_replaced_without_delay(start, server):
    server.closes_connections = True
    function, started_at = start(), time.monotonic()
    for count in (1, 2, 3):
        function.send(FAIL)
        assert len(failures_at_response(server, started_at, count)) == count
