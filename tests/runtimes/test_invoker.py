"""Time limits, calls in parallel, and the end of an instance: in order, or by an event that kills it."""

import concurrent.futures
import contextlib
import http.client
from dataclasses import replace

import pytest

from components.manifests.function import START_EVENT, start_source, start_trigger
from emulator.apiserver.kinds import TRIGGER
from tests.components.examples import FUNCTION
from tests.emulator.eventing.conftest import NS, World, until
from tests.runtimes.process import LABELS, PATIENCE_SECONDS
from tests.waiting import wait_for

GIVEN_UP = "a handler did not end in time and cannot be stopped; the instance ends to be replaced"
NEVER = {"do": "late", "seconds": 3600}


@pytest.fixture
def gate(tmp_path):
    """Calls that wait for this file end when it is touched."""
    return tmp_path / "now"


@pytest.fixture
def hold(gate, pool):
    """Begin calls that wait at the gate, and return them once they all do."""

    def held(function, number=1, **headers):
        wanted = function.lines.count("holding") + number
        calls = [
            pool.submit(function.send, {"do": "hold", "until": str(gate), "value": n}, **headers)
            for n in range(number)
        ]
        wait_for(lambda: function.lines.count("holding") == wanted)
        return calls

    return held


def wait_for_calls(function, number):
    line = f"knative_lambda_function_in_flight{{{LABELS}}} {number}\n"
    wait_for(lambda: line in function.request("GET", "/metrics").body.decode())


def test_a_handler_that_heeds_its_time_limit_costs_no_instance(run):
    reply = (function := run("later", TIMEOUT_SECONDS="0.3")).send({"seconds": 3600})
    assert reply.failure == (504, "TIMEOUT_ERROR", True)
    assert reply.headers["ce-type"] == "io.knative.lambda.response.timeout"
    assert reply.message == "the handler did not return within 0.3 s (spec.timeoutSeconds)"
    function.wait_for_line("stopped")
    assert function.send({"seconds": 0}).result == {"waited": 0}
    assert function.request("GET", "/readyz").status == 200


@pytest.mark.parametrize("stuck", [{"do": "hang"}, NEVER], ids=["busy", "waiting"])
def test_a_handler_that_is_a_little_late_costs_no_instance_and_a_stuck_one_does(run, stuck):
    function = run(TIMEOUT_SECONDS="0.3")
    calls = [{"do": "late", "seconds": 0.45}, {"do": "late", "seconds": 0}, stuck]
    assert ([function.send(each).status for each in calls], function.exit_status()) == ([504, 200, 504], 1)
    assert any(
        each["level"] == "error" and "cannot be stopped" in each["message"] for each in function.records()
    )
    assert {line for line in function.lines if not line.startswith("{")} <= {"hanging"}, "no trace"


def test_calls_beside_a_stuck_one_finish_before_the_instance_ends(run, pool, hold, gate):
    stuck = pool.submit((function := run(TIMEOUT_SECONDS="3")).send, NEVER)
    concurrent.futures.wait([stuck], timeout=2)  # so that the other call has time left
    (other,) = hold(function)
    function.wait_for_record(message=GIVEN_UP)
    gate.touch()
    assert (stuck.result().status, other.result().result, function.exit_status()) == (504, 0, 1)


def test_a_hundred_calls_at_once_are_all_answered(run, hold, gate):
    calls = hold(run(), 100)
    gate.touch()
    assert [call.result().result for call in calls] == [*range(100)]


@pytest.mark.parametrize("places", [1, 2])
def test_calls_over_the_limit_wait_and_do_not_begin_if_nobody_waits_for_them(run, pool, hold, gate, places):
    held = hold(function := run(MAX_CONCURRENCY=str(places)), places)
    callers = [function.begin({"do": "hold", "until": str(gate)}, ce_id=f"gone-{n}") for n in range(5)]
    staying = [pool.submit(function.send, {"do": "echo", "value": n}) for n in range(3)]
    wait_for_calls(function, places + 5 + 3)
    assert not any(call.done() for call in staying)
    for caller in callers:
        caller.close()
    gate.touch()
    assert [call.result().result for call in held] == [*range(places)]
    assert [call.result().result["data"] for call in staying] == [0, 1, 2]
    wait_for_calls(function, 0)
    assert (function.stop(), function.lines.count("holding")) == (0, places)
    gone = [each for each in function.records() if each.get("error", "").startswith("the caller has gone")]
    assert {each["cloudevent"]["id"] for each in gone} == {f"gone-{n}" for n in range(5)}


def test_a_call_that_gets_no_place_in_its_time_is_told_to_come_again(run, pool):
    first = pool.submit((function := run(MAX_CONCURRENCY="1", TIMEOUT_SECONDS="1")).send, NEVER)
    wait_for_calls(function, 1)
    reply = function.send({"do": "nothing"})
    assert (reply.failure, reply.headers["retry-after"]) == ((503, "SYSTEM_ERROR", True), "1")
    assert first.result().status == 504


async def test_each_event_that_its_trigger_holds_for_a_slow_function_of_one_place_runs_once(run, tmp_path):
    """Deliveries last for a second, and all events together for two."""
    function = run(MAX_CONCURRENCY="1")
    one = replace(FUNCTION, namespace=NS, broker="default", container_concurrency=1, max_scale=1)
    trigger, ids = start_trigger(one), [str(number) for number in range(40)]
    trigger["spec"]["subscriber"] = {"uri": f"http://127.0.0.1:{function.port}"}
    about = {"type": START_EVENT, "source": start_source(one.third_party_id), "subject": one.parser_id}

    def ended():
        return [each["cloudevent"]["id"] for each in function.records() if "duration_ms" in str(each)]

    async with contextlib.AsyncExitStack() as stack:
        await (world := World(tmp_path)).eventing.start()
        stack.push_async_callback(world.close)
        world.broker(
            delivery={"retry": 5, "backoffPolicy": "linear", "backoffDelay": "PT0.1S", "timeout": "PT1S"}
        )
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


def test_sigterm_lets_calls_finish_and_idle_connections_go(runtime, run, hold, gate):
    (call,) = hold(function := run())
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
    assert not call.done()
    gate.touch()
    assert (call.result().result, call.result().headers["connection"]) == (0, "close")
    assert (function.exit_status(), function.records()[-1]["message"]) == (0, "stopped")


def test_calls_that_outlast_the_drain_time_are_cut_off_and_the_status_says_so(run, hold):
    (call,) = hold(function := run(DRAIN_SECONDS="0.2"))
    assert function.stop() == 1
    assert call.exception(PATIENCE_SECONDS) is not None


class Pod:
    """A function that starts again when it has ended, with the same temporary folder."""

    def __init__(self, start):
        self._start = start
        self.before = self.function = start()

    def restart(self):
        self.function.exit_status()
        self.before, self.function = self.function, self._start()

    def deliver(self, events):
        """Send events at the same moment, each by its id; return the answers of those that got one."""

        def send(id):
            with contextlib.suppress(OSError, http.client.HTTPException):
                return self.function.send(events[id], ce_id=id)

        with concurrent.futures.ThreadPoolExecutor(len(events)) as pool:
            replies = {id: reply for id, reply in zip(events, pool.map(send, events), strict=True) if reply}
        if len(replies) < len(events):
            self.restart()
        return replies

    def unanswered(self, events, tries):
        """Deliver events as the Broker does, and return the ids of those that were never handled."""
        for _ in range(tries):
            handled = {id for id, reply in self.deliver(events).items() if reply.status == 200}
            events = {id: data for id, data in events.items() if id not in handled}
        return [*events]


@pytest.fixture
def pod(run, tmp_path):
    return Pod(lambda: run(TMPDIR=str(tmp_path), TIMEOUT_SECONDS="3"))


@pytest.mark.long
@pytest.mark.parametrize("enders", [["one"], ["one", "two"]])
def test_events_that_were_there_when_the_process_ended_are_handled(pod, enders):
    others = {f"other-{n}": {"do": "late", "seconds": 0.2} for n in range(5)}
    assert pod.unanswered({id: {"do": "die"} for id in enders} | others, tries=6) == enders


@pytest.mark.long
def test_a_suspect_is_told_of_when_it_comes_again_and_waits_for_a_call_that_came_after_it(pod):
    ender = {"ender": {"do": "die"}}
    assert pod.deliver(ender) == {}
    assert [*pod.deliver(ender | {"other": {"do": "late", "seconds": 0.5}})] == ["other"]
    (told,) = (each for each in pod.before.records() if each["message"] == "the event was not handled")
    assert told["cloudevent"]["id"] == "ender"
    assert told["error"] == "the function's process ended during this call"


@pytest.mark.long
def test_an_event_that_only_ran_over_its_time_is_no_suspect(pod, hold, gate):
    assert pod.deliver({"late": NEVER})["late"].status == 504
    pod.restart()
    (held,) = hold(pod.function, ce_id="held")
    assert (pod.function.send({"do": "nothing"}, ce_id="late").status, held.done()) == (200, False)
    gate.touch()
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


@pytest.fixture
def node(functions, tmp_path):
    """A pod whose event loop holds all calls, and which ends in the ways of Node.js."""
    told = {"TMPDIR": str(tmp_path), "NODE_OPTIONS": "--max-old-space-size=40"}
    return Pod(lambda: functions.run("nodejs", {"parser.js": ENDS_NODE}, **told))


def results(pod, action):
    return [reply.result for reply in pod.deliver(dict.fromkeys(SIX, action)).values()]


@pytest.mark.long
@pytest.mark.parametrize("killer", ["abort", "heap", "later"])
def test_events_that_come_with_one_that_ends_node_are_answered(node, killer):
    assert node.unanswered({"killer": killer, **dict.fromkeys(SIX, "count")}, tries=4) == ["killer"]


@pytest.mark.long
def test_suspects_run_alone_until_they_have_run_well_and_an_end_in_order_suspects_nobody(node):
    assert node.deliver({**dict.fromkeys(SIX, "hold"), "killer": "last"}) == {}
    assert (results(node, "count"), results(node, "meet")) == ([1] * 6, ["all"] * 6)
    assert node.function.stop() == 0
    node.restart()
    assert results(node, "meet") == ["all"] * 6
