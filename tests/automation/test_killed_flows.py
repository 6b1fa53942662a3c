"""The service dies at every write of every flow, and is then fed the same events again: same end.

Writes are those of the state, of the cluster, of the storage and of the turns. A process that dies leaves its
files as they are: so one life is enough, whose files are kept at each moment.
"""

import dataclasses
import json

import pytest

from automation.events.configuration import Configuration, RolloutPolicy
from automation.events.model import FunctionPromote, Kind
from automation.functions import record
from automation.functions.state import RolloutObserved
from components.settings.approval_rules import GateSettings
from tests.automation.conftest import CODE
from tests.automation.mortals import MortalWorld, a_minute_passes
from tests.automation.worlds import dry, with_meta
from tests.killing import KILLED, Moments, Remains, in_a_process

pytestmark = pytest.mark.long

STACK = "fn-tp1-p1"
KINDS = frozenset({Kind.LIFECYCLE, Kind.AUDIT, Kind.CALLBACKS})
OTHER = "sha256:" + "e" * 64
IMAGE = "registry.test/other@sha256:" + "f" * 64
CANARY = RolloutPolicy(steps=(10, 50), pause_seconds=60, ready_within_seconds=300)
GATES = GateSettings(rules='[{"name": "no-deleting", "when": {"steps": ["delete"], "kinds": ["Service"]}}]')


def nothing(world):
    """Begin with nothing."""


def building(world):
    return world.do(world.build_start("start"))


def rolling_out(world):
    started = building(world)
    world.do(world.build_complete(started, "complete"))


def an_update(world):
    rolling_out(world)
    world.put(CODE + b"# newer\n")
    started = world.do(world.build_start("start-2"))
    world.do(world.build_complete(started, "complete-2", image_digest=OTHER))


def failing(world):
    failed = world.build_failed(building(world))
    world.do(dataclasses.replace(failed, meta=world.meta("build.failed", "fail")))


def retrying(world):
    failing(world)
    world.do(world.build_start("retry", retry=True, force=True))


def superseding(world):
    building(world)
    world.put(CODE + b"# newer\n")
    world.do(world.build_start("start-2"))


def cancelling(world):
    building(world)
    world.do(world.cancel("cancel"))


def deleting_a_build(world):
    building(world)
    world.do(world.delete("delete"))


def deleting(world):
    rolling_out(world)
    world.do(world.delete("delete"))


def rolling_back(world):
    an_update(world)
    world.do(world.rollback("1", "rollback"))


def an_image(world):
    world.do(world.function_deploy("deploy", image=IMAGE))


def inline_code(world):
    world.do(world.function_deploy("deploy", code={"parser.py": CODE}, language="python"))


def configuring(world):
    rolling_out(world)
    configuration = Configuration(env=(("A", "1"),))
    world.do(world.function_deploy("configure", has_source=False, configuration=configuration))


def seen(world, number):
    """The observation of a round that finds a revision ready."""
    revision = f"lambda-tp1-p1-0000{number}"
    world.automation.apply(world.function, RolloutObserved(number=number, ready=True, revision=revision))


def a_stable_image(world):
    an_image(world)
    seen(world, 1)


def a_canary(world):
    a_stable_image(world)
    newer = IMAGE.replace("f", "a")
    world.do(world.function_deploy("canary", image=newer, configuration=Configuration(rollout=CANARY)))
    seen(world, 2)


def promoting(world):
    a_canary(world)
    meta = dataclasses.replace(world.meta("", "promote"), type="io.knative.lambda.command.function.promote")
    world.do(FunctionPromote(meta=meta, function=world.function, percent=100))


def approving(world):
    """A dry run, and the same event with its plan's id."""
    rolling_out(world)
    event = world.delete("delete")
    planned = world.automation.carry_out(dry(event))
    world.do(with_meta(event, plan_id=planned.fields.get("plan_id")))


def passing_a_gate(world):
    """The event is parked with its plan, and approved."""
    rolling_out(world)
    event = world.delete("delete")
    parked = world.automation.carry_out(event)
    if parked.status == "parked":
        world.do(with_meta(event, plan_id=parked.fields["plan_id"]))


def waiting_for_a_turn(world):
    building(world)
    world.build_starter.round()


def taking_a_slot(world):
    building(world)


FLOWS = [
    (nothing, building),
    (building, rolling_out),
    (building, failing),
    (failing, retrying),
    (building, superseding),
    (building, cancelling),
    (building, deleting_a_build),
    (rolling_out, an_update),
    (rolling_out, deleting),
    (an_update, rolling_back),
    (nothing, an_image),
    (nothing, inline_code),
    (rolling_out, configuring),
    (a_stable_image, a_canary),
    (a_canary, promoting),
    (rolling_out, approving),
    (rolling_out, passing_a_gate),
    (nothing, waiting_for_a_turn),
    (nothing, taking_a_slot),
]
"""Flows, and their beginnings, in which no process is killed."""


SETTINGS = {
    waiting_for_a_turn: {"build_limit": 1},
    taking_a_slot: {"build_limit": 5, "slots": True},
    passing_a_gate: {"gates": GATES},
}


class Place:
    """A folder with all files that outlive a process."""

    def __init__(self, folder, flow):
        self.folder, self._settings = folder, SETTINGS.get(flow, {})
        folder.mkdir(exist_ok=True)

    def live(self, flow, moments=None):
        """Carry a flow out from its beginning."""
        world = MortalWorld(self.folder, moments, kinds=KINDS, **self._settings)
        world.put()
        flow(world)
        world.outbox.close(30)

    def deaths(self, flow):
        """Yield copies of this place, each as the death of the process at one of the moments leaves it."""
        self.live(flow, remains := Remains(self.folder))
        for number, files in enumerate(remains.found):
            place = Place(self.folder.with_name(f"death-{number}"), flow)
            for path, data in files.items():
                (place.folder / path).parent.mkdir(parents=True, exist_ok=True)
                (place.folder / path).write_bytes(data)
            yield place

    def live_on(self, flow):
        """Have the events again, and the next replica tell what was left to tell; return the end."""
        self.live(flow)
        world = MortalWorld(self.folder, kinds=KINDS, **self._settings)
        if state := world.engine.outputs(STACK).state():
            world.outbox.send(STACK, state)
        world.outbox.close(30)
        world.build_starter.round()
        if state:  # as the hourly sweep does
            code = world.parts.kept_code
            code.settle(state, code.hashes(STACK), forgotten=False)
        told = [json.loads(line) for line in world.broker.path.read_text().splitlines()]
        return {
            "record": _settled(state) if state else "",
            "cluster": {key: _without_uid(value) for key, value in world.cluster.objects.items()},
            "store": world.store.objects,
            "turns": world.observer.given.jobs,
            "told": {id: kind for id, *kind in told},
        }

    def left_over(self):
        """Return the locks that are still there."""
        return list((self.folder / "state" / ".pulumi" / "locks").rglob("*.json"))

    def forgotten(self):
        """Return the events that were answered and are not in the record."""
        answers = self.folder / "answers"
        answered = answers.read_text().split() if answers.exists() else []
        path = self.folder / f"state/.pulumi/stacks/knative-lambda-functions/{STACK}.json"
        held = path.read_text() if path.exists() else ""
        return [id for id in answered if f'\\"id\\":\\"{id}\\"' not in held]


def _settled(state):
    """Return the record as text. Whether a build had to wait when it was asked for depends on the death."""
    return record.dumps(dataclasses.replace(state, outbox=())).replace(
        '"status":"queued"', '"status":"started"'
    )


def _without_uid(value):
    return {**value, "metadata": {k: v for k, v in value["metadata"].items() if k != "uid"}}


@pytest.mark.parametrize(("before", "flow"), FLOWS, ids=lambda flow: flow.__name__)
def test_flows_cut_off_at_any_write_end_like_undisturbed_ones(tmp_path, before, flow):
    whole, place = Place(tmp_path / "whole", flow), Place(tmp_path / "place", flow)
    end = whole.live_on(flow)
    place.live(before)
    for moment, left in enumerate(place.deaths(flow)):
        carried_on(left, flow, end, moment)
    assert moment > 2


def test_a_killed_process_leaves_what_its_files_have_shown(tmp_path):
    end = Place(tmp_path / "whole", an_update).live_on(an_update)
    for last in (1, 5, 12):
        place = Place(tmp_path / str(last), an_update)
        assert in_a_process(lambda: place.live(an_update, Moments(last))) == KILLED  # noqa: B023
        carried_on(place, an_update, end, last)


def carried_on(place, flow, end, moment):
    """Go on after a death, and check that all is as if there had been none."""
    assert place.forgotten() == [], f"answered before the death at moment {moment}"
    a_minute_passes(place.folder)
    assert place.live_on(flow) == end, f"after the death at moment {moment}"
    assert place.left_over() == []
