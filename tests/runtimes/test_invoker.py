"""Time limits, calls in parallel, and the end of an instance: in order, or by an event that kills it."""

import concurrent.futures
import contextlib
import functools
from dataclasses import replace

import pytest

from components.manifests.function import START_EVENT, start_source, start_trigger
from emulator.apiserver.kinds import TRIGGER
from tests.components.examples import FUNCTION
from tests.emulator.eventing.conftest import NS, World, until
from tests.runtimes.conftest import side_by_side
from tests.runtimes.process import PATIENCE_SECONDS
from tests.waiting import wait_for

GIVEN_UP = "a handler did not end in time and cannot be stopped; the instance ends to be replaced"
NEVER = {"do": "late", "seconds": 3600}
DELIVERY = {"retry": 5, "backoffPolicy": "linear", "backoffDelay": "PT0.1S", "timeout": "PT1S"}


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
def test_calls_over_the_limit_wait_and_do_not_begin_if_nobody_waits_for_them(functions, language, places):
    """With one place Python calls in its main thread."""
    held = hold(function := functions.run(language, "actions", MAX_CONCURRENCY=str(places)), places)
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
    gone = [each for each in function.records() if each.get("error", "").startswith("the caller has gone")]
    assert {each["cloudevent"]["id"] for each in gone} == {f"gone-{n}" for n in range(5)}


@side_by_side()
def test_a_call_that_gets_no_place_in_its_time_is_told_to_come_again(run):
    first = (function := run(MAX_CONCURRENCY="1", TIMEOUT_SECONDS="1")).send_later(NEVER)
    wait_for_calls(function, 1)
    reply = function.send({"do": "nothing"})
    assert (reply.failure, reply.headers["retry-after"]) == ((503, "SYSTEM_ERROR", True), "1")
    assert first.result().status == 504


async def test_each_event_that_its_trigger_holds_for_a_slow_function_of_one_place_runs_once(functions):
    """Deliveries last for a second, and all events together for two. The Trigger decides, in any language."""
    function = functions.run("python", "actions", MAX_CONCURRENCY="1")
    one = replace(FUNCTION, namespace=NS, broker="default", container_concurrency=1, max_scale=1)
    trigger, ids = start_trigger(one), [str(number) for number in range(40)]
    trigger["spec"]["subscriber"] = {"uri": f"http://127.0.0.1:{function.port}"}
    about = {"type": START_EVENT, "source": start_source(one.third_party_id), "subject": one.parser_id}

    def ended():
        return [each["cloudevent"]["id"] for each in function.records() if "duration_ms" in str(each)]

    async with contextlib.AsyncExitStack() as stack:
        await (world := World(function.tmp)).eventing.start()
        stack.push_async_callback(world.close)
        world.broker(delivery=DELIVERY)
        world.store.create(TRIGGER, trigger)
        await world.ready(one.function_name)
        for id in ids:
            assert await world.post(id=id, body=b'{"do": "late", "seconds": 0.05}', **about) == 202
        await until(lambda: ids[-1] in ended())
    assert ended() == ids


def refuses(function):
    try:
        function.connect().close()
    except ConnectionRefusedError:
        return True
    return False


def test_sigterm_lets_a_hundred_calls_at_once_finish_and_idle_connections_go(runtime, run):
    calls = hold(function := run(), 100)
    with function.connect() as fresh, function.connect() as used:
        used.sendall(b"GET /health HTTP/1.1\r\nHost: f\r\n\r\n")
        assert used.recv(1000).startswith(b"HTTP/1.1 200")
        function.terminate()
        assert fresh.recv(1) == b""
        # A peer that was let go finds another instance. Node.js listens a moment longer.
        assert runtime.language == "nodejs" or refuses(function)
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

    def __init__(self, run, code="actions", **env):
        self.before = self.function = run(code, **env)
        self._start = functools.partial(run, code, **env, TMPDIR=str(self.function.tmp))

    def restart(self):
        self.function.exit_status()
        self.before, self.function = self.function, self._start()

    def deliver(self, events):
        """Send events at the same moment, each by its id; return the answers of those that got one."""
        calls = {id: self.function.send_later(data, ce_id=id) for id, data in events.items()}
        replies = {id: call.result() for id, call in calls.items() if not call.exception()}
        if len(replies) < len(events):
            self.restart()
        return replies

    def unanswered(self, enders, others, tries):
        """Deliver events as the Broker does until the others are handled; return the ids that are left."""
        events = enders | others
        for _ in range(tries):
            handled = {id for id, reply in self.deliver(events).items() if reply.status == 200}
            events = {id: data for id, data in events.items() if id not in handled}
            if not events.keys() & others:
                break
        return [*events]


DIE = {"do": "die"}


@pytest.mark.long
@side_by_side([{"one": DIE}], [{"one": DIE, "two": DIE}])
def test_events_that_were_there_when_the_process_ended_are_handled(run, enders):
    others = {f"other-{n}": {"do": "late", "seconds": 0.2} for n in range(5)}
    assert Pod(run, TIMEOUT_SECONDS="3").unanswered(enders, others, tries=6) == [*enders]


@pytest.mark.long
@side_by_side()
def test_a_suspect_is_told_of_when_it_comes_again_and_waits_for_a_call_that_came_after_it(run):
    pod = Pod(run, TIMEOUT_SECONDS="3")
    assert pod.deliver({"ender": DIE}) == {}
    assert [*pod.deliver({"ender": DIE, "other": {"do": "late", "seconds": 0.5}})] == ["other"]
    (told,) = (each for each in pod.before.records() if each["message"] == "the event was not handled")
    assert told["cloudevent"]["id"] == "ender"
    assert told["error"] == "the function's process ended during this call"


@pytest.mark.long
@side_by_side()
def test_an_event_that_only_ran_over_its_time_is_no_suspect(run):
    pod = Pod(run, TIMEOUT_SECONDS="3")
    assert pod.deliver({"late": NEVER})["late"].status == 504
    pod.restart()
    (held,) = hold(pod.function, ce_id="held")
    assert (pod.function.send({"do": "nothing"}, ce_id="late").status, held.done()) == (200, False)
    release(pod.function)
    assert held.result().status == 200


ENDS_NODE = """
const { setTimeout: sleep } = require('timers/promises');
let running = 0;
let met = 0;
const actions = {
  abort: () => process.abort(),
  heap: () => { for (const all = []; ; ) all.push(new Array(1e4).fill(all.length)); },
  later: async () => { await sleep(100); process.kill(process.pid, 'SIGKILL'); },
  last: async () => { while (running < 6) await sleep(5); process.kill(process.pid, 'SIGKILL'); },
  hold: () => { running += 1; return new Promise(() => {}); },
  count: async () => { running += 1; await sleep(100); return running--; },
  meet: async () => { met += 1; while (met < 6) await sleep(5); return 'all'; },
};
exports.handler = (action) => actions[action]();
"""
SIX = [f"ordinary-{number}" for number in range(6)]


def results(pod, action):
    return [reply.result for reply in pod.deliver(dict.fromkeys(SIX, action)).values()]


@pytest.mark.long
@side_by_side(["abort"], ["heap"], ["later"], languages=["nodejs"])
def test_events_that_come_with_one_that_ends_node_are_answered(run, killer):
    node = Pod(run, {"parser.js": ENDS_NODE}, NODE_OPTIONS="--max-old-space-size=40")
    assert node.unanswered({"killer": killer}, dict.fromkeys(SIX, "count"), tries=4) == ["killer"]


@pytest.mark.long
def test_suspects_run_alone_until_they_have_run_well_and_an_end_in_order_suspects_nobody(functions):
    node = Pod(functools.partial(functions.run, "nodejs"), {"parser.js": ENDS_NODE})
    assert node.deliver({**dict.fromkeys(SIX, "hold"), "killer": "last"}) == {}
    assert (results(node, "count"), results(node, "meet")) == ([1] * 6, ["all"] * 6)
    assert node.function.stop() == 0
    node.restart()
    assert results(node, "meet") == ["all"] * 6
