"""Drives a function's state machine through a sequence of steps.

  Function(healthy_state(CANARY)).after(image(), ready(5), promote(30)).share == (30, "fn-00003")

A step is an event, another input, a clock time in seconds, a list of steps, or a callable that builds a step
from the function so far. An event without an ID gets a new one.
"""

from dataclasses import dataclass, field, replace
from functools import reduce
from itertools import pairwise

from automation.events.configuration import Configuration
from automation.events.model import FunctionPromote, FunctionRestart
from automation.functions import serialization
from automation.functions.commands import ApplyStack
from automation.functions.description import describe
from automation.functions.inputs import EventInput, RolloutObserved
from automation.functions.state import BuildStatus, FunctionState
from automation.functions.state_machine import code_request, decide
from tests.automation import factories
from tests.automation.factories import at

OTHER = "registry.test/other@sha256:" + "e" * 64


@dataclass(frozen=True)
class Function:
    state: FunctionState = field(default_factory=factories.absent)
    seconds: int = 0
    replies: tuple = ()
    commands: tuple = ()

    def after(self, *steps, **environment):
        """Returns the function after these steps. `environment` holds the request's other fields."""
        after = self._apply_step(list(steps), environment)
        assert (
            after.state is self.state or serialization.loads(serialization.dumps(after.state)) == after.state
        )
        return after

    @property
    def reply(self):
        return self.replies[-1]

    @property
    def statuses(self):
        return " ".join(reply.status for reply in self.replies)

    @property
    def revision(self):
        return self.state.deployment

    @property
    def share(self):
        """The newest revision's traffic share and the stable revision, or None after the rollout."""
        return self.state.rollout and (self.state.rollout.percent, self.state.rollout.stable_revision)

    @property
    def described(self):
        return describe(self.state)

    def _apply_step(self, step, environment):
        if callable(step):
            return self._apply_step(step(self), environment)
        if isinstance(step, int):
            return replace(self, seconds=step)
        if isinstance(step, list):
            return reduce(lambda function, item: function._apply_step(item, environment), step, self)
        is_event = hasattr(step, "meta")
        machine_input = self._request(step, environment) if is_event else step
        state, commands = decide(self.state, machine_input, at(self.seconds))
        _assert_invariants(state)
        deployments = [one for one in state.previous if not one.restarts]
        assert len(deployments) <= 11 or environment.get("awaited"), (
            "only runs keep more than ten and the stable one"
        )
        if is_event:
            assert state == self.state or ApplyStack in map(type, commands), "what changes is applied"
            assert commands[-1].reply.fields["event_id"] == machine_input.event.meta.id
            return Function(state, self.seconds, (*self.replies, commands[-1].reply), commands)
        assert len(commands) == (state != self.state)
        return Function(state, self.seconds, self.replies, commands)

    def _request(self, event, environment):
        event = factories.with_meta(event, id=event.meta.id or f"step-{len(self.replies)}")
        request = EventInput(event=event, **environment)
        code = code_request(self.state, request, at(self.seconds))
        if code is None:
            return request
        prepared = factories.prepared(code.event, code.event.source_prefix or "v1")
        build = replace(prepared, named=code.handler or "", handler=code.handler or prepared.handler)
        return replace(request, build=build)


def _assert_invariants(state):
    build, deployment = state.build, state.deployment
    assert not (state.deleted_at and (build or deployment)), "a deleted function builds or runs something"
    assert state.desired_at or not (build or deployment or state.deleted_at), (
        "no event has decided what is there"
    )
    assert deployment or not state.previous, "something ran before nothing"
    numbers = [one.number for one in state.deployments]
    assert all(one < later or one == later == 0 for one, later in pairwise(numbers)), "numbers do not rise"
    events = {(seen.source, seen.id) for seen in state.handled}
    assert len(events) == len(state.handled) <= 32, "an event was handled twice, or too many are remembered"
    if build:
        assert deployment or build.status not in (BuildStatus.SUCCEEDED, BuildStatus.SUPERSEDED), (
            "nothing runs"
        )
        assert (build.status is BuildStatus.FAILED) == bool(build.reason), "failures alone have a reason"
        assert build.reason or not build.log_tail, "failures alone have a log"


def _time(seconds):
    return None if seconds is None else at(seconds)


def start(content=None, id="", sent=None, **fields):
    """A build.start event. Its source prefix stands for the content."""
    return factories.start(id, _time(sent), source_prefix=content, **fields)


def code(content, **fields):
    """What `kn-lambda deploy` sends."""
    return factories.deploy("", source_prefix=content, **{"specified_fields": frozenset(), **fields})


def image(name=OTHER, **fields):
    """An image that was built elsewhere; the settings stay, unless others are given."""
    return factories.deploy(
        "", image=name, **fields, **({} if "configuration" in fields else {"specified_fields": set()})
    )


def configure(reason="", **settings):
    """An update of these settings alone."""
    specified_fields = frozenset({*settings, *(["secrets"] if "env" in settings else [])})
    configuration = Configuration(**settings)
    return factories.deploy(
        "", has_source=False, configuration=configuration, specified_fields=specified_fields, reason=reason
    )


def promote(percent=100):
    meta = factories.meta("", type="io.knative.lambda.command.function.promote")
    return FunctionPromote(meta=meta, function=factories.FUNCTION, percent=percent)


def rollback(revision=None, sent=None):
    return factories.rollback("", revision, _time(sent))


def restart():
    meta = factories.meta("", type="io.knative.lambda.command.function.deploy")
    return FunctionRestart(meta=meta, function=factories.FUNCTION)


def cancel(sent=None, **fields):
    return factories.cancel("", _time(sent), **fields)


def delete(sent=None):
    return factories.delete("", _time(sent))


def built(**fields):
    """The latest build succeeds."""
    return lambda function: factories.complete("", function.state.build, **fields)


def failed(**fields):
    """The latest build fails."""
    return lambda function: factories.failed("", function.state.build, **fields)


def ready(seconds=None, **fields):
    """Knative reports the revision that was applied as ready: now, or at this time."""

    def seen(function):
        number = function.state.applied.number
        status = {"number": number, "ready": True, "revision": f"fn-{number:05}", **fields}
        return [function.seconds if seconds is None else seconds, RolloutObserved(**status)]

    return seen


def starting(seconds, serving="", **fields):
    return ready(seconds, ready=False, revision=serving, **fields)


def crashing(seconds, since=0, **fields):
    return starting(seconds, failed_since=at(since), message="exit code 1", **fields)


def runs(content, **fields):
    """An image of this content is deployed, and works."""
    return [image(f"registry.test/i@sha256:{factories.content_hash(content)}", **fields), ready()]


def breaks(content):
    """Deploys an image with this content, which crashes for a minute and is rolled back."""
    return [runs(content)[0], lambda now: crashing(now.seconds + 60, since=now.seconds), ready(), ready()]
