"""Which functions are in trouble, by what is recorded and what is in the cluster."""

import asyncio
import datetime
from types import SimpleNamespace

import pytest

from automation.background.troubles import Troubles
from automation.calls.calls import ProcessEnds
from automation.runs.list import RunStore
from automation.runs.record import ANSWERED, FAILED, SUCCEEDED, Cause, Entry
from tests.automation.memory import MemoryObjects
from tests.automation.worlds import FUNCTION, NOW

READY = {"phase": "ready", "revision": 2, "status": {"conditions": []}, "desired_at": None}
CHANGED = {"desired_at": (NOW - datetime.timedelta(minutes=5)).isoformat()}


def surveyed(recorded, *, runs=None, pods=(), deployed=(FUNCTION,), rounds=3):
    """Return the troubles where one function has this summary; None: it has no stack."""
    ids = {"third_party_id": FUNCTION.third_party_id, "parser_id": FUNCTION.parser_id}
    directory = SimpleNamespace(summaries=lambda: [] if recorded is None else [ids | READY | recorded])
    ends = ProcessEnds(lambda function: pods)
    ends.wait(FUNCTION, NOW, 0)
    troubles = Troubles(runs, ends, directory, SimpleNamespace(listed=list), lambda: deployed, lambda: NOW)
    for _ in range(rounds):
        troubles.survey()
    return troubles


def judged(reason):
    return {"status": {"conditions": [{"reason": reason}]}}


def call(event="a", kind=FAILED, minutes=1, **fields):
    at = NOW - datetime.timedelta(minutes=minutes)
    said = {"code": "TIMEOUT_ERROR", "revision": 2, **fields}
    return Entry(kind=kind, function=FUNCTION, event=Cause(id=event, source="s", type="t"), at=at, **said)


@pytest.mark.parametrize(
    ("recorded", "entries", "count"),
    [
        pytest.param({}, [call(), call("b", more=5)], 7, id="each call"),
        pytest.param({}, [call(minutes=3), call(minutes=2), call()], 1, id="an event with its tries"),
        pytest.param({}, [call(kind=ANSWERED, revision=None)], 1, id="its process died, and logged nothing"),
        pytest.param({}, [call(revision=3)], 1, id="a revision that is newer than the survey"),
        pytest.param({}, [call(minutes=0)], 1, id="it is about to be tried again"),
        pytest.param({}, [call(minutes=11)], None, id="long ago"),
        pytest.param({}, [call(revision=1)], None, id="mended by a deployment"),
        pytest.param(CHANGED, [call(minutes=6, more=9), call("b")], 1, id="and another one fails since"),
        pytest.param({}, [call(minutes=2), call(kind=SUCCEEDED)], None, id="handled after all"),
        pytest.param({}, [call(code="VALIDATION_ERROR")], None, id="it never reached the handler"),
        pytest.param({"phase": "deleted", "revision": None}, [call()], None, id="deleted"),
    ],
)
def test_failed_calls_count_while_their_cause_is_there(recorded, entries, count):
    runs = RunStore(MemoryObjects(), lambda: NOW)
    runs.add(entries)
    troubles = surveyed(recorded, runs=runs)

    troubles.count_calls()
    runs.close()

    assert troubles.failed_calls.get(FUNCTION) == count


@pytest.mark.parametrize(
    ("recorded", "how", "trouble"),
    [
        pytest.param({}, {}, None, id="it runs"),
        pytest.param(judged("RevisionFailed"), {}, "broken", id="it does not start"),
        pytest.param(judged("BuildFailed"), {}, None, id="a later build failed"),
        pytest.param({"revision": None}, {"deployed": ()}, None, id="its first one is under way"),
        pytest.param(None, {}, "unknown", id="its stack is lost"),
        pytest.param(None, {"rounds": 2}, None, id="its record may be on its way"),
    ],
)
def test_functions_are_compared_with_their_records(recorded, how, trouble):
    troubles = surveyed(recorded, **how)

    assert [name for name in ("broken", "unknown") if FUNCTION in getattr(troubles, name)] == (
        [trouble] if trouble else []
    )


@pytest.mark.parametrize(
    ("has_service", "is_unknown"),
    [
        pytest.param(False, True, id="it is being built again, in an empty state"),
        pytest.param(True, False, id="its first update failed behind the Service"),
    ],
)
async def test_a_function_without_a_revision_is_known_by_its_stack(world, has_service, is_unknown):
    await (world.deploy() if has_service else world.send(world.build_start()))
    nothing = SimpleNamespace(summaries=list)
    troubles = Troubles(
        world.parts.runs,
        world.automation.ends,
        nothing,
        world.parts.stacks,
        lambda: [world.function],
        world.clock,
    )

    for _ in range(3):
        await asyncio.to_thread(troubles.survey)

    assert (world.function in troubles.unknown) == is_unknown


def test_recent_ends_of_a_process_count_for_the_calls_that_no_log_tells_of():
    def pod(minutes):
        ended = {"exitCode": 137, "finishedAt": (NOW - datetime.timedelta(minutes=minutes)).isoformat()}
        status = {"containerStatuses": [{"name": "function", "state": {"terminated": ended}}]}
        return {"metadata": {"labels": {"serving.knative.dev/service": FUNCTION.name}}, "status": status}

    runs = RunStore(MemoryObjects(), lambda: NOW)
    runs.add([call()])
    troubles = surveyed({}, runs=runs, pods=[pod(1), pod(2), pod(11)])

    troubles.count_calls()
    runs.close()

    assert troubles.failed_calls == {FUNCTION: 3}
