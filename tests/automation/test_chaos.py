"""Cluster, storage, state and broker fail three calls of ten, before or after they did what was asked.

Senders do what a Trigger does: send again until they are told that it is done, for so often.
"""

import json
import random
from dataclasses import replace

import pytest

from automation.errors import DependencyUnavailable, Fault, PlatformError
from automation.events.model import FunctionId, Kind
from automation.functions.state import BuildStatus, Phase
from engine import BackendError, StackRef
from kubernetes_client.rest import ApiError, Unreachable
from state_storage.stack_files import Storage
from tests.automation.conftest import CODE, DIGEST, OTHER_DIGEST
from tests.automation.telling import TellingWorld

SHARE = 0.3
OF_STATE = 0.1
"""Of calls to the state: an update makes some fifteen, one after the other, so that three of four fail."""
TRIES = 100
PARSERS = [f"p{number}" for number in range(5)]
DELETED = PARSERS[3:]
BUILT = ["build.completed", "build.started", "build.started", "function.created", "service.created"]
TOLD = {
    False: sorted([*BUILT, "build.completed", "function.updated", "service.updated"]),
    True: sorted([*BUILT, "build.cancelled", "function.deleted", "service.deleted"]),
}
"""Lifecycle events of a function that lives on, and of one that is deleted."""


class Chance:
    """Fails a share of calls: half of these before, half after the call has done its work."""

    def __init__(self, seed):
        self.share = 0.0
        self.calls = self.failures = 0
        self._random = random.Random(seed)

    def around(self, call, before, after):
        share = min(self.share, OF_STATE) if isinstance(before, BackendError) else self.share
        fails, first = self._random.random() < share, self._random.random() < 0.5
        self.calls += 1
        self.failures += fails
        if fails and first:
            raise before
        answer = call()
        if fails:
            raise after
        return answer


class Failing:
    """Something whose named methods fail by chance."""

    def __init__(self, real, chance, names, before, after=None):
        self._real, self._chance, self._names = real, chance, names
        self._errors = before, after or before

    def __getattr__(self, name):
        found = getattr(self._real, name)
        if name not in self._names:
            return found
        return lambda *args, **options: self._chance.around(lambda: found(*args, **options), *self._errors)


class ChaoticWorld(TellingWorld):
    """See TellingWorld. Once `chance` says so, everything that it works on fails."""

    def __init__(self, folder, seed, **settings):
        self.chance = Chance(seed)
        super().__init__(folder, frozenset({Kind.LIFECYCLE}), **settings)
        self.outbox.close(1)
        writes = ("read", "put_context", "remove_contexts")
        self.store = Failing(self.store, self.chance, writes, DependencyUnavailable("503 from the storage"))
        self.restart()

    def open_state(self):
        calls = ("read", "replace", "list", "delete")
        return Failing(super().open_state(), self.chance, calls, BackendError("503 from the state"))

    def open_client(self):
        refused, dropped = ApiError(422, "Invalid", "refused"), Unreachable("the connection broke off")
        calls = ("create", "patch", "delete", "get")
        return Failing(super().open_client(), self.chance, calls, refused, dropped)

    def fail(self, share):
        self.chance.share = self.broker.failing = share

    def deliver(self, event):
        """Send until it is answered with success, as a Trigger does; a minute goes by between two tries."""
        for _ in range(TRIES):
            try:
                return self.do(event)
            except PlatformError as error:
                if error.fault is Fault.SENDER:
                    raise
                # No lock may grow old whose holder is at work: what sends events ends, and begins anew.
                self.outbox.close(30)
                self.age_locks()
                self.restart()
        raise AssertionError(f"{event.meta.id} was refused {TRIES} times")

    def state(self, function):
        """Return a function's record, without injected failures."""
        share, self.chance.share = self.chance.share, 0.0
        state = self.engine.outputs(f"fn-tp1-{function}").state()
        self.chance.share = share
        return state


def lives(world, parser):
    """The events of a function's life, with the state that each answer promises."""

    def of(event):
        return world.deliver(replace(event, function=FunctionId("tp1", parser)))

    def built(started, digest):
        done = of(world.build_complete(started, f"{parser}-complete-{digest[-1]}", image_digest=digest))
        state = world.state(parser)
        assert (state.phase, state.build.status) == (Phase.READY, BuildStatus.SUCCEEDED)
        assert done.fields["image_uri"].endswith(digest)

    def started(id):
        reply = of(world.build_start(id))
        jobs = [name for kind, name in world.cluster.objects if kind == "Job"]
        assert any(name.endswith(reply.fields["job_name"]) for name in jobs)
        return reply

    world.put(parser=parser)
    first = started(f"{parser}-1")
    yield
    built(first, DIGEST)
    yield
    world.put(CODE + b"# newer\n", parser=parser)
    second = started(f"{parser}-2")
    yield
    if parser in DELETED:
        of(world.delete(f"{parser}-delete"))
        assert world.state(parser).phase is Phase.DELETED
    else:
        built(second, OTHER_DIGEST)


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in (1, 2))])
def test_events_take_effect_once_while_three_of_ten_calls_fail(seed, tmp_path, pauses):
    world = ChaoticWorld(tmp_path / "state", seed)
    mixed = random.Random(seed)
    world.fail(SHARE)

    under_way = [lives(world, parser) for parser in PARSERS]
    while under_way:
        life = mixed.choice(under_way)
        if next(life, "over") == "over":
            under_way.remove(life)

    assert world.chance.failures > world.chance.calls / 20
    world.fail(0)
    for parser in PARSERS:
        world.outbox.send(f"fn-tp1-{parser}", world.state(parser))
    world.outbox.close(30)
    storage, project = Storage(world.open_state()), world.settings.project
    files = [storage.load(StackRef(project, f"fn-tp1-{parser}")) for parser in PARSERS]
    stacks = [json.loads(file)["checkpoint"]["latest"] for file in files]
    assert not any("pending_operations" in stack for stack in stacks)
    inputs = [one.get("inputs", {}) for stack in stacks for one in stack["resources"]]
    recorded = [one["metadata"]["name"] for one in inputs if "metadata" in one]
    assert sorted(one["metadata"]["name"] for one in world.cluster.objects.values()) == sorted(recorded)
    told = [(one["subject"], one["type"].partition(".lifecycle.")[2]) for one in world.broker.events]
    assert sorted(told) == [(f"tp1/{parser}", kind) for parser in PARSERS for kind in TOLD[parser in DELETED]]
