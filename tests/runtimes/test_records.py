"""Tests how the three runtimes send invocation records, also while the control plane is unavailable."""

import contextlib
import json
import socket
import time

import pytest

from components.manifests import invocation_records
from components.manifests.function import OWN_SERVER, START_EVENT, WEB
from runtimes.python.wrapper.records import FAILURE_WAIT_SECONDS
from tests.runtimes.process import PERMANENT, TRACE, TRACEPARENT
from tests.runtimes.record_server import record_server
from tests.waiting import eventually

NOTHING, FAIL = {"do": "nothing"}, {"do": "runtime"}
NEVER = {"do": "late", "seconds": 3600}
DROPPED = "invocation records were dropped: the control plane is unavailable"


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


def test_record_names_the_event_that_caused_its_event(start, server):
    function = start()
    function.send(NOTHING, ce_id="caused", ce_causationid="order-1")
    function.send(NOTHING, ce_id="first")
    function.stop()

    assert [record.get("causation_id") for record in server.records("succeeded")] == ["order-1", None]


def test_timeout_is_recorded_before_its_response(start, server):
    function, started_at = start(TIMEOUT_SECONDS="0.2"), time.monotonic()

    assert function.send(NEVER).status == 504
    failed = failures_at_response(server, started_at, 1)
    assert [record["error"]["code"] for record in failed] == ["TIMEOUT_ERROR"]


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


def test_start_events_are_counted(start, server):
    function = start()
    function.send(NOTHING)
    function.send(FAIL, ce_type=START_EVENT)
    function.send(NOTHING, ce_type=START_EVENT, ce_invocation=json.dumps({"id": "o", "type": "order.paid"}))
    function.stop()

    assert (server.total("invocations"), server.total("start_events")) == (3, 2)


def test_crash_is_recorded_by_the_next_process(start, server, tmp_path):
    crashing = start(TMPDIR=str(tmp_path))
    with pytest.raises(ConnectionError):
        crashing.send({"do": "die"})
    crashing.exit_status()
    with pytest.raises(ConnectionError):
        start(TMPDIR=str(tmp_path)).send({"do": "die"})

    (record,) = server.records("failed")
    assert record["error"]["message"] == "the function's process ended during this call"


@pytest.mark.parametrize("status", [403, 404, 429, 503])
def test_batch_is_resent_until_it_is_accepted(start, server, status):
    server.status = status
    function = start()
    assert function.send(FAIL, ce_id="one").failure == PERMANENT
    assert function.send(NOTHING, ce_id="two").status == 200
    eventually(lambda: server.requests)
    server.status = 204
    eventually(lambda: server.total("invocations") == 2)

    assert server.requests[0].id == server.batches[0].id
    assert (event_ids(server.records("failed")), event_ids(server.records("succeeded"))) == (["one"], ["two"])
    assert server.total("dropped") == 0


def test_unresponsive_control_plane_delays_only_one_failure(start, server):
    server.responds.clear()
    function, started_at = start(), time.monotonic()
    failures = [function.send(FAIL, ce_id=f"e{number}").failure for number in range(30)]
    seconds = time.monotonic() - started_at
    server.responds.set()
    eventually(lambda: len(set(event_ids(server.records("failed")))) == 30)

    assert (failures, seconds < 20) == ([PERMANENT] * 30, True)


def test_full_buffer_drops_the_oldest_records_and_counts_them(start, server):
    server.status = 503
    function = start(KNATIVE_LAMBDA_CALLS="false")
    function.send(FAIL)
    for number in range(100):
        assert function.send(NOTHING, ce_id=f"{number}-{'x' * 4000}").status == 200
    server.status = 204
    function.stop()

    delivered = event_ids(server.records("succeeded"))
    assert (server.total("invocations"), server.total("dropped")) == (101, 100 - len(delivered))
    assert (len(delivered) < 40, delivered[-1][:3]) == (True, "99-")


def test_rejected_batch_is_counted_as_dropped(start, server):
    server.status = 400
    function = start(KNATIVE_LAMBDA_CALLS="false")
    function.send(FAIL)
    eventually(lambda: server.statuses)
    server.status = 204
    function.send(NOTHING)
    function.stop()

    assert (len(server.requests), server.total("dropped")) == (2, 1)


def test_closed_connection_is_replaced_without_delay(start, server):
    server.closes_connections = True
    function, started_at = start(), time.monotonic()
    for count in (1, 2, 3):
        function.send(FAIL)
        assert len(failures_at_response(server, started_at, count)) == count


def test_blocked_connection_is_not_blamed_on_the_handler(start):
    with contextlib.ExitStack() as stack:
        silent = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
        for client in (stack.enter_context(socket.socket()) for _ in range(3)):  # more than its backlog
            client.setblocking(False)
            client.connect_ex(silent.getsockname())
        url = f"http://127.0.0.1:{silent.getsockname()[1]}{invocation_records.PATH}"
        function = start(TIMEOUT_SECONDS="1.5", **{invocation_records.VARIABLE: url})
        function.send(NOTHING)

        assert function.send(NEVER).failure == (504, "TIMEOUT_ERROR", True)


def test_shutdown_logs_records_that_cannot_be_sent(start):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{closed.getsockname()[1]}{invocation_records.PATH}"
        function = start(KNATIVE_LAMBDA_CALLS="false", **{invocation_records.VARIABLE: url})
        assert (function.send(FAIL).failure, function.send(NOTHING).status) == (PERMANENT, 200)

        assert function.stop() == 0
        assert function.wait_for_record(message=DROPPED)["records"] == 2
