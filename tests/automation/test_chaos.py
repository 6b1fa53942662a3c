"""Cluster, storage, state and broker fail three calls of ten, before or after they did what was asked."""

import random

import pytest

from automation.errors import DependencyUnavailable, Fault, PlatformError
from engine import BackendError
from kubernetes_client.rest import ApiError, Unreachable
from tests.automation.conftest import CODE, OTHER_DIGEST
from tests.automation.telling import TellingWorld

SHARE, TRIES = 0.3, 100
OF_STATE = 0.1
"""Of calls to the state: an update makes some fifteen, one after the other, so that three of four fail."""


class ChaoticWorld(TellingWorld):
    """Everything that it works on fails by chance. Events are sent again until they succeed."""

    def __init__(self, folder, seed):
        self.chance, self.refusals = random.Random(seed), 0
        super().__init__(folder)
        self.broker.failing = SHARE
        self.spoil(self.store, "read put_context remove_contexts", DependencyUnavailable("503"))
        refused, dropped = ApiError(422, "Invalid", "refused"), Unreachable("the connection broke off")
        self.spoil(self.cluster, "create patch delete get", refused, dropped)

    def open_state(self):
        state = super().open_state()
        self.spoil(state, "read replace list delete", BackendError("503"), share=OF_STATE)
        return state

    def spoil(self, system, methods, before, after=None, share=SHARE):
        def spoilt(method):
            def call(*arguments, **options):
                if self.chance.random() < share / 2:
                    raise before
                answer = method(*arguments, **options)
                if self.chance.random() < share / 2:
                    raise after or before
                return answer

            return call

        for name in methods.split():
            setattr(system, name, spoilt(getattr(system, name)))

    def do(self, event):
        for _ in range(TRIES):
            try:
                return super().do(event)
            except PlatformError as error:
                if error.fault is Fault.SENDER:
                    raise
                self.refusals += 1
                self.told()  # no lock may grow old whose holder is at work: what sends events ends
                self.age_locks()
        raise AssertionError(f"{event.meta.id} was refused {TRIES} times")


def life(world):
    """Build a function twice and delete it during a third build; yield what is there after each answer."""

    def objects():
        return {key: one.get("spec") for key, one in world.cluster.objects.items()}

    for number in range(3):
        world.put(CODE + b"#" * number)
        started = world.start()
        yield objects()
        world.do(world.build_complete(started, image_digest=OTHER_DIGEST) if number < 2 else world.delete())
        yield objects()
    yield world.contexts()


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 6))])
def test_events_take_effect_once_while_three_of_ten_calls_fail(seed, tmp_path, pauses):
    calm, chaotic = TellingWorld(tmp_path / "calm"), ChaoticWorld(tmp_path / "chaotic", seed)
    assert list(life(chaotic)) == list(life(calm))
    assert chaotic.refusals
    chaotic.broker.failing, chaotic.chance.random = 0, lambda: 1
    chaotic.outbox.send(chaotic.function.stack, chaotic.recorded)
    assert sorted(chaotic.told()) == sorted(calm.told())
