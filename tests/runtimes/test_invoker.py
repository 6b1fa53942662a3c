"""Tests concurrency, shutdown, events that crash an instance, and timeouts in real time."""

import functools
import time

import pytest

from tests.runtimes.conftest import only, side_by_side
from tests.runtimes.process import PATIENCE_SECONDS
from tests.runtimes.test_events import after, invoke
from tests.support.waiting import eventually

STUCK_MESSAGE = "a handler timed out and cannot be stopped; exiting so that the instance is replaced"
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
    eventually(lambda: function.samples()["in_flight"] == number)


@side_by_side()
def test_endless_loop_times_out_and_ends_instance(run):
    function = run(TIMEOUT_SECONDS="0.2")
    assert function.send({"do": "hang"}).status == 504
    assert function.exit_status() == 1
    assert function.wait_for_record(message=STUCK_MESSAGE)["level"] == "error"
    assert set(function.printed()) <= {"hanging"}, "no trace"


@only("nodejs")
def test_watchdog_interrupts_endless_loop_at_event_deadline(run):
    function = run(TIMEOUT_SECONDS="3600")
    assert invoke(function, {"do": "hang", "resting": True}, deadlineAt=after(0.5)).status == 504


@pytest.mark.real_time
@side_by_side()
def test_pause_of_the_process_does_not_make_a_handler_stuck(run):
    """CPU throttling can pause a container until long after an invocation's deadline."""
    function = run("later", TIMEOUT_SECONDS="0.4")
    assert function.send({"seconds": 0}).status == 200  # Python now has imported asyncio
    call = function.send_later({"seconds": 3600})
    eventually(lambda: call.done() or function.samples()["in_flight"])
    function.suspend()
    time.sleep(1)  # the length of the pause: more than the timeout and the grace period together
    function.wrapper.resume()
    assert call.result().status == 504
    function.wait_for_line("stopped")
    assert function.send({"seconds": 0}).status == 200
    assert function.stop() == 0


@pytest.mark.parametrize(("language", "places"), [("python", 1), ("python", 2), ("nodejs", 2), ("go", 2)])
def test_excess_invocations_queue_and_abandoned_are_skipped(run, places):
    """With a limit of one, Python invokes the handler in its main thread."""
    running = hold(function := run(MAX_CONCURRENCY=str(places)), places)
    callers = [function.begin(holding(function), ce_id=f"gone-{n}") for n in range(5)]
    staying = [function.send_later({"do": "echo", "value": n}) for n in range(3)]
    wait_for_calls(function, places + 5 + 3)
    assert not any(call.done() for call in staying)
    for caller in callers:
        caller.close()
    function.samples()  # Go notices disconnects in the background, but before a later connection.
    release(function)
    assert [call.result().result for call in running] == [*range(places)]
    assert [call.result().result["data"] for call in staying] == [0, 1, 2]
    wait_for_calls(function, 0)
    assert (function.stop(), function.lines.count("holding")) == (0, places)
    gone = [
        record
        for record in function.records()
        if record.get("error", "").startswith("the client disconnected")
    ]
    assert {record["cloudevent"]["id"] for record in gone} == {f"gone-{n}" for n in range(5)}


def refuses_connections(function):
    try:
        function.connect().close()
    except ConnectionRefusedError:
        return True
    return False


def test_sigterm_drains_invocations_and_closes_idle(language, run):
    calls = hold(function := run(), 100)
    with function.connect() as fresh, function.connect() as used:
        used.sendall(b"GET /health HTTP/1.1\r\nHost: f\r\n\r\n")
        assert used.recv(1000).startswith(b"HTTP/1.1 200")
        function.terminate()
        assert fresh.recv(1) == b""
        # A disconnected client must reach another instance. Node.js listens a moment longer.
        assert language == "nodejs" or refuses_connections(function)
        while used.recv(1000):
            pass
    eventually(lambda: refuses_connections(function))
    assert not any(call.done() for call in calls)
    release(function)
    assert [call.result().result for call in calls] == [*range(100)]
    assert {call.result().headers["connection"] for call in calls} == {"close"}
    assert (function.exit_status(), function.records()[-1]["message"]) == (0, "stopped")


@side_by_side()
def test_drain_timeout_aborts_and_exits_nonzero(run):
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
        replies = self.function.send_together(events)
        if len(replies) < len(events):
            self.restart()
        return {id for id, reply in replies.items() if reply.status == 200}


def suspects(function):
    """Return the ids of the events that a function suspected of crashing its process."""
    error = "the function's process ended during this call"
    return [record["cloudevent"]["id"] for record in function.records() if record.get("error") == error]


DIE, NOTHING = {"do": "die"}, {"do": "nothing"}


def unhandled_bystanders(crashers, pod):
    """Deliver five normal events with these, retrying as the Broker does. Return the unhandled ones."""
    others = {f"other-{n}": {"do": "late", "seconds": 0.2} for n in range(5)}
    for _ in range(6):
        if others:
            handled = pod.deliver(crashers | others)
            others = {id: data for id, data in others.items() if id not in handled}
    assert pod.function is not pod.before, "the process has ended"
    return others


@pytest.mark.long
@side_by_side([{"one": DIE}], [{"one": DIE, "two": DIE}])
def test_events_concurrent_with_crash_are_handled(run, enders):
    assert unhandled_bystanders(enders, Pod(run)) == {}


@pytest.mark.long
@only("nodejs")
def test_events_concurrent_with_heap_exhaustion_are_handled(run):
    assert (
        unhandled_bystanders({"one": {"do": "fill"}}, Pod(run, NODE_OPTIONS="--max-old-space-size=40")) == {}
    )


@pytest.mark.long
@side_by_side()
def test_crash_suspect_runs_last_until_it_succeeds(run):
    pod = Pod(run)
    assert pod.deliver({"ender": DIE}) == set()
    assert pod.deliver({"ender": DIE, "other": {"do": "late", "seconds": 0.5}}) == {"other"}
    assert suspects(pod.before) == ["ender"]
    assert pod.deliver({"ender": NOTHING}) == pod.deliver({"ender": NOTHING}) == {"ender"}
    assert pod.function.final_samples()["invocations_total status=error"] == 2, "one for each crash"
    assert pod.deliver({"late": NEVER}) == set()
    pod.restart()
    assert suspects(pod.before) == ["ender"], "once"
    assert pod.deliver({"ender": NOTHING, "late": NOTHING}) == {"ender", "late"}
    assert (pod.function.stop(), suspects(pod.function)) == (0, [])
