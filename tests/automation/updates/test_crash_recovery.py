"""Tests that a crash at any write, followed by redelivery, gives the same final state.

The writes cover state, cluster, storage and build admissions. A crash leaves files unchanged,
so one run with a snapshot at each write is enough.
"""

import json
import pickle
from dataclasses import replace

import pytest

from automation.events.configuration import Configuration
from automation.events.outbox_events import Kind
from automation.function_stacks.objects import UPDATE_ID
from automation.functions import serialization
from automation.functions.inputs import RolloutObserved
from components.settings.approval_rules import GateSettings
from tests.automation.conftest import CODE, OTHER_DIGEST
from tests.automation.factories import dry, with_meta
from tests.automation.functions import scenarios
from tests.automation.functions.rollouts import CANARY
from tests.automation.outbox_harness import EmittingWorld
from tests.automation.tables import cases
from tests.support.crash_points import CrashingBackend, CrashPoints, CrashSnapshots

pytestmark = pytest.mark.long

STACK = "fn-tp1-p1"
KINDS = frozenset({Kind.LIFECYCLE, Kind.AUDIT, Kind.CALLBACKS})
GATES = GateSettings(rules='[{"name": "no-deleting", "when": {"steps": ["delete"], "kinds": ["Service"]}}]')


class KillableWorld(EmittingWorld):
    """A harness that stores everything in files. It runs serially, so crash points are repeatable."""

    def __init__(self, folder, moments=None, **settings):
        self.folder, self.moments = folder, moments or CrashPoints(None)
        folder.mkdir(exist_ok=True)
        super().__init__(folder / "state", KINDS, **settings)

    def restart(self):
        self.keep(self.cluster, "objects", "create", "patch", "delete")
        self.keep(self.store, "objects", "copy", "remove", "put_context", "remove_context")
        self.keep(self.observer, "given", "record_admissions")
        self.broker.send = lambda message: self.note("told", json.loads(message.body))
        super().restart()

    def open_state(self):
        return CrashingBackend(super().open_state(), self.moments)

    def keep(self, fake, attribute, *writes):
        """Persist an attribute after each of these methods, with a crash point before and after."""

        def saving(write):
            def call(*arguments, **options):
                result = write(*arguments, **options)
                self.moments.passed()
                file.with_suffix(".draft").write_bytes(pickle.dumps(getattr(fake, attribute)))
                file.with_suffix(".draft").replace(file)
                self.moments.passed()
                return result

            return call

        if (file := self.folder / type(fake).__name__).exists():
            setattr(fake, attribute, pickle.loads(file.read_bytes()))
        for name in writes:
            setattr(fake, name, saving(getattr(fake, name)))

    def note(self, name, value):
        with (self.folder / name).open("a") as file:
            print(json.dumps(value), file=file)

    def notes(self, name):
        file = self.folder / name
        return [*map(json.loads, file.read_text().splitlines())] if file.exists() else []

    def do(self, event):
        """Handle an event and record that it was acknowledged."""
        self.reply = super().do(event)
        self.note("answered", event.meta.id)

    def run_flow(self, flow):
        """Run the steps from the beginning."""
        self.put()
        for step in flow.split():
            STEPS[step](self)
        self.outbox.close(30)


def observe_ready(world, number):
    """Report a revision as ready."""
    revision = f"lambda-tp1-p1-0000{number}"
    world.automation.updates.process_observation(
        world.function, RolloutObserved(number=number, ready=True, revision=revision)
    )


def approve(world, asking):
    """Request a deletion plan. If one is returned, resend the event with the plan ID."""
    if plan := world.automation.updates.process_event(asking).fields.get("plan_id"):
        world.do(with_meta(asking, plan_id=plan, dry_run=False))


NEWER = {"image": "registry.test/other@sha256:" + "a" * 64, "configuration": Configuration(rollout=CANARY)}
VARIABLE = Configuration(env=(("A", "1"),))
STEPS = {
    "start": lambda world: world.start("start"),
    "complete": lambda world: world.complete(world.reply, "complete"),
    "fail": lambda world: world.fail_build(world.reply, "fail"),
    "retry": lambda world: world.start("retry", retry=True, force=True),
    "edit": lambda world: world.put(CODE + b"# newer\n"),
    "start-2": lambda world: world.start("start-2"),
    "complete-2": lambda world: world.complete(world.reply, "complete-2", image_digest=OTHER_DIGEST),
    "cancel": lambda world: world.do(world.cancel("cancel")),
    "delete": lambda world: world.do(world.delete("delete")),
    "rollback": lambda world: world.do(world.rollback("1", "rollback")),
    "code": lambda world: world.specify("deploy", code={"parser.py": CODE}, language="python"),
    "configure": lambda world: world.specify("configure", has_source=False, configuration=VARIABLE),
    "image": lambda world: world.specify("deploy", image=scenarios.OTHER),
    "ready": lambda world: observe_ready(world, 1),
    "canary": lambda world: world.specify("canary", **NEWER),
    "ready-2": lambda world: observe_ready(world, 2),
    "promote": lambda world: world.do(
        replace(with_meta(scenarios.promote(), id="p"), function=world.function)
    ),
    "plan": lambda world: approve(world, dry(world.delete("delete"))),
    "park": lambda world: approve(world, world.delete("delete")),
    "turn": lambda world: world.build_starter.run_once(),
}
UPDATE = "start complete edit start-2 complete-2"


def final_state(folder, flow, **settings):
    """Redeliver the events, flush the outbox from a new replica, and return the final state."""
    KillableWorld(folder, **settings).run_flow(flow)
    world = KillableWorld(folder, **settings)
    state = world.recorded
    world.outbox.send(STACK, state)
    world.outbox.close(30)
    world.build_starter.run_once()
    code = world.parts.revision_code
    code.reconcile(state, code.hashes(STACK), forgotten=False)  # as the hourly sweep does
    for one in world.cluster.objects.values():
        del (
            one["metadata"]["uid"],
            one["metadata"]["resourceVersion"],
            one["metadata"]["annotations"][UPDATE_ID],
        )
    text = serialization.dumps(replace(state, outbox=()))
    return {
        # Whether a build was queued depends on the crash point.
        "record": text.replace('"status":"queued"', '"status":"started"'),
        "cluster": world.cluster.objects,
        "store": world.store.objects,
        "turns": world.observer.given.jobs,
        "told": {one["id"]: (one["type"], one.get("data", {}).get("action")) for one in world.notes("told")},
        "locks": [*(folder / "state" / ".pulumi" / "locks").rglob("*.json")],
    }


def recover(folder, flow, **settings):
    """Return the final state after a crash. Assert that no acknowledged event was lost."""
    world = KillableWorld(folder, **settings)
    world.outbox.close(30)
    assert set(world.notes("answered")) <= {one.id for one in world.recorded.handled}, folder.name
    world.expire_leases()
    return final_state(folder, flow, **settings)


@cases(
    ("", "start", {}),
    ("start", "complete", {}),
    ("start", "fail", {}),
    ("start fail", "retry", {}),
    ("start", "edit start-2", {}),
    ("start", "cancel", {}),
    ("start", "delete", {}),
    ("start complete", "edit start-2 complete-2", {}),
    ("start complete", "delete", {}),
    (UPDATE, "rollback", {}),
    ("", "image", {}),
    ("", "code", {}),
    ("start complete", "configure", {}),
    ("image ready", "canary ready-2", {}),
    ("image ready canary ready-2", "promote", {}),
    ("start complete", "plan", {}),
    ("start complete", "park", {"gates": GATES}),
    ("", "start turn", {"build_limit": 1}),
    ("", "start", {"build_limit": 5, "slots": True}),
)
def test_flow_recovers_from_crash_at_any_write(before, then, settings, tmp_path):
    """No crash occurs during the steps in `before`."""
    flow, remains = f"{before} {then}", CrashSnapshots(tmp_path / "life")
    end = final_state(tmp_path / "whole", flow, **settings)
    KillableWorld(tmp_path / "life", **settings).run_flow(before)
    KillableWorld(tmp_path / "life", remains, **settings).run_flow(flow)
    assert len(remains.found) > 3
    assert end["locks"] == []
    for moment, files in enumerate(remains.found):
        folder = tmp_path / f"death-{moment}"
        for path, data in files.items():
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_bytes(data)
        assert recover(folder, flow, **settings) == end, folder.name
