"""A build's callback says whether the function has become ready."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from automation.events.outbox_events import Kind
from automation.functions.state import PendingCallback, ReplayTest
from automation.outbox.build_callbacks import resolve_callbacks
from automation.outbox.state_changes import StateChange
from tests.automation import factories
from tests.automation.conftest import CODE
from tests.automation.outbox_harness import EmittingWorld

pytestmark = pytest.mark.virtual_clock


@pytest.fixture
def world(make_world):
    return make_world(EmittingWorld, kinds=frozenset({Kind.CALLBACKS}))


def read_errors(world):
    """Return the errors by context ID. The control plane restarts, so a request must be in the record."""
    world.flush_events()
    assert all(each["succeeded"] != bool(each["errorMessage"]) for each in world.scheduler.got)
    return {each["contextId"]: each["errorMessage"] for each in world.scheduler.got}


def test_callbacks_wait_until_the_function_is_ready(world):
    world.complete(world.start(context_id="first"))
    world.start(context_id="while starting")
    assert read_errors(world) == {}

    world.ready()
    world.start(context_id="later")

    assert read_errors(world) == {"first": "", "while starting": "", "later": ""}
    assert world.recorded.pending_callbacks == ()


def test_code_that_does_not_start_fails_every_request(world):
    world.complete(world.start(context_id="first"))
    world.fail("cannot load the handler")
    world.start(context_id="again")

    assert ["cannot load the handler" in error for error in read_errors(world).values()] == [True, True]


def test_rollback_to_the_same_code_is_a_failure(world):
    world.roll_out()
    world.ready()
    world.complete(world.start(context_id="rebuild", force=True))
    world.fail("a new dependency is broken")

    assert "a new dependency is broken" in read_errors(world)["rebuild"]


def test_replaced_or_deleted_code_is_a_failure(world):
    world.complete(world.start(context_id="replaced"))
    world.put(CODE + b"# newer\n")
    world.complete(world.start(context_id="deleted"))
    world.do(world.delete())

    assert read_errors(world) == {
        "replaced": "the deployment was superseded by another change",
        "deleted": "the function was deleted",
    }


@pytest.mark.parametrize(
    ("verdict", "errors"),
    [(None, {}), (Mock(text="3 differ"), {"c": "the code has not passed its replay test: 3 differ"})],
)
def test_callback_waits_for_a_replay_test(verdict, errors):
    before = replace(
        factories.running(), pending_callbacks=(PendingCallback(context_id="c", content_hash="new"),)
    )
    candidate = replace(before.deployment, content_hash="new")
    test = ReplayTest(
        id="t",
        candidate=candidate,
        baseline_revision=1,
        began_at=factories.NOW,
        is_built=True,
        verdict=verdict,
    )
    change = StateChange(
        before=before, after=replace(before, replay_test=test), event=None, now=factories.NOW
    )

    assert resolve_callbacks(change).errors == errors
