"""Tests the default timeouts, delays and retries of all runtimes on a virtual clock; see simulation.py."""

import contextlib
import datetime
import json

import pytest

from automation.runs.batches import parse_batch
from components.manifests import invocation_records
from components.manifests.function import START_EVENT
from tests.runtimes.conftest import Functions, by_language, only
from tests.runtimes.parity_cases import CALL, request
from tests.runtimes.process import EVENT, JSON, TRANSIENT
from tests.runtimes.simulation import EPOCH, Simulator, respond
from tests.runtimes.test_invoker import STUCK_MESSAGE
from tests.runtimes.test_public_requests import GUARDS, OUTSIDE, PUBLIC, signed

RECORDS, PUBLISH, SPANS = invocation_records.PATH, "/publish/acme/p1", "/v1/traces"
TIMED_OUT = (504, "TIMEOUT_ERROR", True)
NEVER = 3600
EXIT_DELAY = 0.6
"""Go's server polls for the end of its requests about twice a second."""
HEAD = "POST / HTTP/1.1\r\nHost: f\r\n"


@pytest.fixture(scope="module")
def simulators(runtimes, tmp_path_factory):
    """Returns the simulator of a language."""
    started = {}

    def simulator(language):
        if language not in started:
            started[language] = Simulator(functions.runtime(language))
            functions.enter_context(contextlib.closing(started[language]))
        return started[language]

    with Functions(runtimes, tmp_path_factory) as functions:
        yield simulator


@pytest.fixture
def simulate(simulators, language):
    return simulators(language).run


@pytest.fixture
def connected(simulate, silent_port):
    """Like `simulate`, but the instance has a control plane, which accepts all records by default."""

    def run(*connections, responses=None, **options):
        url = {invocation_records.VARIABLE: f"http://127.0.0.1:{silent_port}{RECORDS}"}
        responses = {RECORDS: [respond(204)], **(responses or {})}
        return simulate(*connections, responses=responses, **url, **options)

    return run


@pytest.fixture
def traced(simulate, silent_port):
    """Like `simulate`, but the instance has a collector that gives this response."""

    def run(*connections, response, stop_at):
        endpoint = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{silent_port}"}
        return simulate(*connections, responses={SPANS: [response]}, stop_at=stop_at, **endpoint)

    return run


def event(at=0, *, deadline=None, headers=None, **data):
    """Return a connection that sends an event for the handler of simulations."""
    headers = EVENT | JSON | (headers or {})
    if deadline is not None:
        deadline_at = datetime.datetime.fromtimestamp(EPOCH + deadline, datetime.UTC).isoformat()
        data, headers = {"payload": data, "metadata": {"deadlineAt": deadline_at}}, headers | CALL
    return [(at, request(headers, json.dumps(data).encode()).decode())]


def keep_alive(*connections):
    """Return one connection that sends the requests of all these."""
    return [(at, text.replace("Connection: close\r\n", "")) for pieces in connections for at, text in pieces]


def batches(timeline):
    return [parse_batch(body) for body in timeline.request_bodies(RECORDS)]


def event_ids(lines):
    return [json.loads(line)["event"]["id"] for line in lines]


def test_timeout_cancels_handler_and_keeps_instance(simulate):
    timeline = simulate(
        event(seconds=NEVER, is_cancellable=True), event(1, seconds=59.9), event(62), stop_at=63
    )

    late, in_time, next_one = map(timeline.reply, range(3))
    assert (late.at, late.failure) == (60, TIMED_OUT)
    assert late.headers["ce-type"] == "io.knative.lambda.response.timeout"
    assert late.message == "the handler did not return within 60 s (spec.timeoutSeconds)"
    assert (in_time.at, in_time.status) == (60.9, 200)
    assert (next_one.at, next_one.status) == (62, 200)
    assert timeline.exit_status == 0


def test_handler_that_returns_within_grace_period_keeps_instance(simulate):
    timeline = simulate(event(seconds=60.4), event(61), stop_at=62)

    assert (timeline.reply(0).at, timeline.reply(0).failure) == (60, TIMED_OUT)
    assert timeline.reply(1).status == 200
    assert timeline.exit_status == 0


def test_stuck_handler_ends_instance_after_grace_period(simulate):
    timeline = simulate(event(seconds=NEVER), stop_at=NEVER)

    assert (timeline.reply().at, timeline.reply().failure) == (60, TIMED_OUT)
    assert (timeline.exited_at, timeline.exit_status) == (60.5, 1)
    assert timeline.logs[STUCK_MESSAGE]["level"] == "error"


def test_other_invocations_finish_before_stuck_exit(simulate):
    timeline = simulate(event(seconds=NEVER, deadline=5), event(1, seconds=20), stop_at=NEVER)

    assert timeline.reply(0).status == 504
    assert (timeline.reply(1).at, timeline.reply(1).status) == (21, 200)
    assert timeline.exit_status == 1
    assert timeline.exited_at == pytest.approx(21, abs=EXIT_DELAY)


def test_event_deadline_skips_or_times_out_invocation(simulate):
    hurried = event(2, seconds=NEVER, is_cancellable=True, deadline=5)
    timeline = simulate(event(deadline=-1), event(1), hurried, stop_at=6)

    skipped, first, late = map(timeline.reply, range(3))
    assert skipped.failure == (504, "TIMEOUT_ERROR", False)
    assert skipped.headers["ce-type"] == "io.knative.lambda.response.timeout"
    assert "deadlineAt" in skipped.message
    assert first.data["metrics"]["coldStart"], "the handler was not called before"
    assert (late.at, late.failure) == (5, TIMED_OUT)
    assert late.message == "the handler did not return within 3 s (the event's metadata.deadlineAt)"
    assert timeline.exit_status == 0


def test_queued_invocation_waits_until_timeout_or_deadline(simulate):
    running, queued = event(seconds=50), [event(1, seconds=15), event(2), event(3, deadline=10)]
    timeline = simulate(running, *queued, stop_at=66, MAX_CONCURRENCY="1")

    started, *rejected = map(timeline.reply, (1, 2, 3))
    assert (started.at, started.status) == (65, 200), "its timeout starts with its handler"
    assert [reply.at for reply in rejected] == [62, 10]
    assert {reply.failure for reply in rejected} == {(503, "SYSTEM_ERROR", True)}
    assert {reply.headers["retry-after"] for reply in rejected} == {"1"}


def test_invocation_keeps_full_timeout_after_sigterm(simulate):
    timeline = simulate(event(seconds=79), stop_at=1, TIMEOUT_SECONDS="80")

    assert (timeline.reply().at, timeline.reply().status) == (79, 200)
    assert timeline.exit_status == 0
    assert timeline.exited_at == pytest.approx(79, abs=EXIT_DELAY)


@pytest.mark.parametrize(("timeout", "seconds", "drain"), [("", 50, 65), ("20", 18, 30)])
def test_drain_ends_after_timeout_with_margin(simulate, timeout, seconds, drain):
    running = [event(seconds=seconds)] * 2
    timeline = simulate(
        *running, event(1, seconds=seconds), stop_at=2, MAX_CONCURRENCY="2", TIMEOUT_SECONDS=timeout
    )

    assert timeline.replies(2) == []
    assert (timeline.exited_at, timeline.exit_status) == (2 + drain, 1)
    assert "requests were still in flight when the drain timeout expired" in timeline.logs


# Node.js measures the next three timeouts itself, on a clock that cannot be mocked.


@only("python", "go")
def test_idle_connection_is_closed(simulate):
    assert simulate(keep_alive(event(1)), stop_at=122).closed_at() == 121


@by_language("statuses", python=[([408],)], go=[([],)])
def test_trickling_head_times_out(simulate, statuses):
    timeline = simulate([(0, HEAD), *((second, "A: b\r\n") for second in range(1, 15, 2))], stop_at=15)

    assert [reply.status for reply in timeline.replies(0)] == statuses
    assert timeline.closed_at() == 10


@by_language("seconds", python=[(60,)], go=[(120,)])
def test_trickling_body_times_out(simulate, seconds):
    reply = simulate([(0, f"{HEAD}Content-Length: 9\r\n\r\n"), (50, "x")], stop_at=seconds + 2).reply()

    assert (reply.at, reply.status) == (seconds, 408)


def test_unverified_body_takes_no_slot_and_times_out(simulate):
    headers = OUTSIDE | signed() | {"webhook-timestamp": EPOCH, "content-length": 1000}
    head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    trickling = [(0, f"POST / HTTP/1.1\r\n{head}\r\n"), *((second, "x") for second in range(1, 10))]
    timeline = simulate(trickling, event(5), stop_at=12, MAX_CONCURRENCY="1", **PUBLIC, **GUARDS)

    assert (timeline.reply(0).at, timeline.reply(0).status) == (10, 408)
    assert (timeline.reply(1).at, timeline.reply(1).status) == (5, 200)


def test_records_wait_for_others_and_for_the_interval(connected):
    accepted = respond(204, headers={"Knative-Lambda-Interval": "10"})
    events = [event(at) for at in (1, 1.2, 2, 5, 12)]
    timeline = connected(*events, responses={RECORDS: [accepted]}, stop_at=13)

    assert timeline.request_times(RECORDS) == [1.25, 11.25, 13]
    assert [batch.invocations for batch in batches(timeline)] == [2, 2, 1]


def test_batch_counts_start_events_and_names_causes(connected):
    start = {"ce-type": START_EVENT}
    readdressed = start | {"ce-invocation": json.dumps({"id": "o", "type": "order.paid"})}
    caused = event(headers={"ce-causationid": "order-1"})
    timeline = connected(
        caused, event(0.1, headers=readdressed), event(0.2, headers=start, fails=True), stop_at=1
    )

    (batch,) = batches(timeline)
    assert (batch.invocations, batch.start_events) == (3, 2)
    assert [json.loads(line).get("causation_id") for line in batch.succeeded] == ["order-1", None]


def test_failure_and_timeout_are_recorded_before_their_responses(connected):
    accepted = respond(204, after=0.3, headers={"Knative-Lambda-Interval": str(NEVER)})
    late = event(1, seconds=NEVER, is_cancellable=True, deadline=3)
    timeline = connected(event(fails=True), late, responses={RECORDS: [accepted]}, stop_at=4)

    codes = [json.loads(line)["error"]["code"] for batch in batches(timeline) for line in batch.failed]
    assert codes == ["TRANSIENT_ERROR", "TIMEOUT_ERROR"]
    assert timeline.request_times(RECORDS) == [0, 3]
    assert [timeline.reply(number).at for number in (0, 1)] == [0.3, 3.3]


def test_unresponsive_control_plane_delays_only_one_failure(connected):
    failures = [event(at, fails=True, headers={"ce-id": f"e{at}"}) for at in (0, 2, 3)]
    timeline = connected(*failures, responses={RECORDS: [respond(204, after=NEVER), respond(204)]}, stop_at=6)

    assert [timeline.reply(number).at for number in range(3)] == [1, 2, 3]
    assert timeline.request_times(RECORDS) == [0, 5.5, 5.5]
    assert [event_ids(batch.failed) for batch in batches(timeline)] == [["e0"], ["e0"], ["e2", "e3"]]


def test_batch_is_resent_with_backoff_until_it_is_accepted(connected):
    responses = [respond(status) for status in (403, 404, 429, 503, 500, 502, 204)]
    events = event(fails=True, headers={"ce-id": "one"}), event(1, headers={"ce-id": "two"})
    timeline = connected(*events, responses={RECORDS: responses}, stop_at=24)

    *attempts, following = batches(timeline)
    assert [timeline.reply(number).at for number in (0, 1)] == [0, 1]
    assert timeline.request_times(RECORDS) == [0, 0.5, 1.5, 3.5, 7.5, 15.5, 23.5, 23.5]
    assert attempts == [attempts[0]] * 7
    assert (event_ids(attempts[0].failed), event_ids(following.succeeded)) == (["one"], ["two"])
    assert following.dropped == 0


@pytest.mark.parametrize("status", [400, 413])
def test_rejected_batch_is_counted_as_dropped(connected, status):
    responses = {RECORDS: [respond(status), respond(204)]}
    timeline = connected(event(fails=True), event(1), responses=responses, stop_at=2)

    assert [(batch.invocations, batch.dropped) for batch in batches(timeline)] == [(1, 0), (1, 1)]


def test_full_buffer_drops_the_oldest_records_and_counts_them(connected):
    events = [event(1 + number / 100, headers={"ce-id": f"{number}-{'x' * 4000}"}) for number in range(100)]
    responses = {RECORDS: [*[respond(503)] * 3, respond(204)]}
    timeline = connected(event(fails=True), keep_alive(*events), responses=responses, stop_at=4)

    batch = batches(timeline)[-1]
    delivered = event_ids(batch.succeeded)
    assert (batch.invocations, batch.dropped) == (100, 100 - len(delivered))
    assert len(delivered) < 40
    assert delivered[-1].startswith("99-")


def test_shutdown_retries_and_then_logs_records_that_cannot_be_sent(connected):
    timeline = connected(event(fails=True), event(1), responses={RECORDS: [respond(503)]}, stop_at=2)

    assert timeline.request_times(RECORDS)[:9] == [0, 0.5, 1.5, 2, 2.5, 3, 3.5, 4, 4.5]
    assert timeline.exit_status == 0
    assert timeline.exited_at == pytest.approx(5, abs=0.1)
    assert timeline.logs["invocation records were dropped: the control plane is unavailable"]["records"] == 2


def test_spans_are_exported_after_a_second_or_in_a_full_batch(traced):
    burst = keep_alive(*(event(3 + number / 1000) for number in range(128)))
    timeline = traced(event(1), event(1.5), burst, event(5), response=respond(200), stop_at=5.5)

    assert timeline.request_times(SPANS) == [2, 3.13, 5.5]
    assert [body.count(b"receive_cloudevent") for body in timeline.request_bodies(SPANS)] == [2, 128, 1]


def test_unresponsive_collector_delays_only_the_exit(traced):
    timeline = traced(event(), event(2), response=respond(200, after=NEVER), stop_at=8)

    first, second = timeline.request_times(SPANS)
    assert timeline.reply(1).at == 2
    assert first == 1
    assert 6 <= second <= 7, "after the first has timed out"
    assert timeline.logs["spans were dropped"]["level"] == "warning"
    assert timeline.exit_status == 0
    assert timeline.exited_at == pytest.approx(10, abs=0.1)


@pytest.mark.parametrize(
    ("responses", "attempts", "replied_at", "status"),
    [
        ([respond(503)], [0, 0.1, 0.6, 2.6], 2.6, 500),
        ([respond(429, headers={"Retry-After": "3"}), respond(202)], [0, 3], 3, 200),
        ([respond(429, headers={"Retry-After": "6"})], [0, 6], 6, 500),
        ([respond(202, after=NEVER)], [0], 10, 500),
    ],
    ids=["backoff", "Retry-After", "Retry-After beyond the limit", "no response"],
)
def test_emit_retries_within_its_time_limit(connected, responses, attempts, replied_at, status):
    timeline = connected(event(emits=True), responses={PUBLISH: responses}, stop_at=1)

    assert timeline.request_times(PUBLISH) == attempts
    assert len(set(timeline.request_bodies(PUBLISH))) == 1
    assert (timeline.reply().at, timeline.reply().status) == (replied_at, status)


@pytest.mark.parametrize(
    "data", [{"seconds": 1, "fails": True}, {"seconds": NEVER, "deadline": 3}], ids=["error", "timeout"]
)
def test_timeout_names_unresponsive_connection(simulate, silent_port, data):
    reply = simulate(event(connects_to=silent_port, **data), stop_at=0.5).reply()

    assert reply.failure == TRANSIENT
    assert reply.message.endswith(
        f"it is still trying to connect to 127.0.0.1:{silent_port}; "
        "functions can only reach port 443 and their `connections`"
    )


def test_connection_to_control_plane_is_not_blamed_on_the_handler(connected, silent_port):
    timeline = connected(event(), event(1, connects_to=silent_port, seconds=NEVER, deadline=3), stop_at=2)

    assert timeline.reply(1).failure == TIMED_OUT
