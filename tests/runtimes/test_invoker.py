"""Time limits, calls in parallel, and the end of an instance: in order, or by an event that kills it."""

import concurrent.futures
import functools

import pytest

from tests.runtimes.conftest import only, side_by_side
from tests.runtimes.process import PATIENCE_SECONDS
from tests.waiting import wait_for

GIVEN_UP = "a handler timed out and cannot be stopped; exiting so that the instance is replaced"
NEVER = {"do": "late", "seconds": 3600}


def holding(function, value=0):
    """Return an event whose call waits until the function is released."""
    return {"do": "hold", "until": str(function.tmp / "now"), "value": value}


def hold(function, number=1, **headers):
    """Begin such calls, and return them once they all wait."""
    calls = [function.send_later(holding(function, n), **headers) for n in range(number)]
    function.wait_for_line("holding", number)
    return calls


def release(function):
    (function.tmp / "now").touch()


def wait_for_calls(function, number):
    wait_for(lambda: function.samples()["in_flight"] == number)


@side_by_side()
def test_a_handler_that_is_a_little_late_costs_no_instance_and_a_stuck_one_does(run):
    function = run(TIMEOUT_SECONDS="0.3")
    calls = [{"do": "late", "seconds": 0.45}, {"do": "late", "seconds": 0}, {"do": "hang"}]
    assert ([function.send(each).status for each in calls], function.exit_status()) == ([504, 200, 504], 1)
    assert function.wait_for_record(message=GIVEN_UP)["level"] == "error"
    assert set(function.printed()) <= {"hanging"}, "no trace"


@side_by_side()
def test_calls_beside_a_stuck_one_finish_before_the_instance_ends(run):
    stuck = (function := run(TIMEOUT_SECONDS="3")).send_later(NEVER)
    concurrent.futures.wait([stuck], timeout=2)  # so that the other call has time left
    (other,) = hold(function)
    function.wait_for_record(message=GIVEN_UP)
    release(function)
    assert (stuck.result().status, other.result().result, function.exit_status()) == (504, 0, 1)
    assert function.printed() == ["holding"], "no trace"


@pytest.mark.parametrize(("language", "places"), [("python", 1), ("python", 2), ("nodejs", 2), ("go", 2)])
def test_calls_over_the_limit_wait_and_do_not_begin_if_nobody_waits_for_them(run, places):
    """With one place Python calls in its main thread."""
    held = hold(function := run(MAX_CONCURRENCY=str(places)), places)
    callers = [function.begin(holding(function), ce_id=f"gone-{n}") for n in range(5)]
    staying = [function.send_later({"do": "echo", "value": n}) for n in range(3)]
    wait_for_calls(function, places + 5 + 3)
    assert not any(call.done() for call in staying)
    for caller in callers:
        caller.close()
    release(function)
    assert [call.result().result for call in held] == [*range(places)]
    assert [call.result().result["data"] for call in staying] == [0, 1, 2]
    wait_for_calls(function, 0)
    assert (function.stop(), function.lines.count("holding")) == (0, places)
    gone = [
        each for each in function.records() if each.get("error", "").startswith("the client disconnected")
    ]
    assert {each["cloudevent"]["id"] for each in gone} == {f"gone-{n}" for n in range(5)}


@side_by_side()
def test_a_call_that_gets_no_place_in_its_time_is_told_to_come_again(run):
    first = (function := run(MAX_CONCURRENCY="1", TIMEOUT_SECONDS="1")).send_later(NEVER)
    wait_for_calls(function, 1)
    reply = function.send({"do": "nothing"})
    assert (reply.failure, reply.headers["retry-after"]) == ((503, "SYSTEM_ERROR", True), "1")
    assert first.result().status == 504


def refuses(function):
    try:
        function.connect().close()
    except ConnectionRefusedError:
        return True
    return False


def test_sigterm_lets_a_hundred_calls_at_once_finish_and_idle_connections_go(language, run):
    calls = hold(function := run(), 100)
    with function.connect() as fresh, function.connect() as used:
        used.sendall(b"GET /health HTTP/1.1\r\nHost: f\r\n\r\n")
        assert used.recv(1000).startswith(b"HTTP/1.1 200")
        function.terminate()
        assert fresh.recv(1) == b""
        # A peer that was let go finds another instance. Node.js listens a moment longer.
        assert language == "nodejs" or refuses(function)
        while used.recv(1000):
            pass
    wait_for(lambda: refuses(function))
    assert not any(call.done() for call in calls)
    release(function)
    assert [call.result().result for call in calls] == [*range(100)]
    assert {call.result().headers["connection"] for call in calls} == {"close"}
    assert (function.exit_status(), function.records()[-1]["message"]) == (0, "stopped")


@side_by_side()
def test_calls_that_outlast_the_drain_time_are_cut_off_and_the_status_says_so(run):
    (call,) = hold(function := run(DRAIN_SECONDS="0.2"))
    assert function.stop() == 1
    assert call.exception(PATIENCE_SECONDS) is not None


class Pod:
    """A function that starts again when it has ended, with the same temporary folder."""

    def __init__(self, run, **env):
        self.before = self.function = run(TIMEOUT_SECONDS="3", **env)
        self._start = functools.partial(run, TIMEOUT_SECONDS="3", TMPDIR=str(self.function.tmp), **env)

    def restart(self):
        self.function.exit_status()
        self.before, self.function = self.function, self._start()

    def deliver(self, events):
        """Send events at the same moment, each by its id; return the ids of those that were handled."""
        calls = {id: self.function.send_later(data, ce_id=id) for id, data in events.items()}
        replies = {id: call.result() for id, call in calls.items() if not call.exception()}
        if len(replies) < len(events):
            self.restart()
        return {id for id, reply in replies.items() if reply.status == 200}


def suspects(function):
    """Return the ids of the events that a function which has ended took for suspects."""
    told = "the function's process ended during this call"
    return [each["cloudevent"]["id"] for each in function.records() if each.get("error") == told]


DIE, NOTHING = {"do": "die"}, {"do": "nothing"}


def left_beside(enders, pod):
    """Deliver five ordinary events with these, as often as the Broker does; return those never handled."""
    others = {f"other-{n}": {"do": "late", "seconds": 0.2} for n in range(5)}
    for _ in range(6):
        if others:
            handled = pod.deliver(enders | others)
            others = {id: data for id, data in others.items() if id not in handled}
    assert pod.function is not pod.before, "the process has ended"
    return others


@pytest.mark.long
@side_by_side([{"one": DIE}], [{"one": DIE, "two": DIE}])
def test_events_that_were_there_when_the_process_ended_are_handled(run, enders):
    assert left_beside(enders, Pod(run)) == {}


@pytest.mark.long
@only("nodejs")
def test_events_that_come_with_one_that_fills_the_heap_are_handled(run):
    assert left_beside({"one": {"do": "fill"}}, Pod(run, NODE_OPTIONS="--max-old-space-size=40")) == {}


@pytest.mark.long
@side_by_side()
def test_an_event_is_a_suspect_that_waits_for_others_until_it_has_run_well_and_not_for_being_late(run):
    pod = Pod(run)
    assert pod.deliver({"ender": DIE}) == set()
    assert pod.deliver({"ender": DIE, "other": {"do": "late", "seconds": 0.5}}) == {"other"}
    assert suspects(pod.before) == ["ender"]
    assert pod.deliver({"ender": NOTHING}) == pod.deliver({"ender": NOTHING}) == {"ender"}
    assert pod.deliver({"late": NEVER}) == set()
    pod.restart()
    assert suspects(pod.before) == ["ender"], "once"
    assert pod.deliver({"ender": NOTHING, "late": NOTHING}) == {"ender", "late"}
    assert (pod.function.stop(), suspects(pod.function)) == (0, [])
