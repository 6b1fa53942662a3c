"""Reads what a function's stack records of it, and changes that alone.

- The stack `fn-{third party}-{parser}` of the project `knative-lambda-functions` has an output `record`: the
  function's state as one line of JSON. The other outputs, such as phase, image and URL, are for people.
- The record is replaced after the objects. So a failed creation or change leaves the old record. Deletions
  come last: if one fails, the record is new, the object is still in the state, and the next delivery of the
  event finishes the work.
- A decision holds for the version of the stack that it was made on. If the stack has moved, the event is
  decided again.
- Records stay small, since each update writes them: 10 earlier revisions and those that durable runs need, 32
  events with their answers, 4,096 characters of a failed log.
"""

import functools
import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, ParamSpec, TypeVar

from automation.errors import DeployFailed, PlatformError, StackBusy
from automation.events.model import FunctionId
from automation.functions import record
from automation.functions.program import outputs
from automation.functions.record import RECORD
from automation.functions.state import FunctionState
from automation.ports import DeploymentEngine, StackMoved
from automation.settings import AutomationSettings

# Which errors are retried within one event, and when.
#
# All others go back to the sender: the broker delivers again, with its own back-off.


@dataclass(frozen=True)
class Outcome:
    """The result of a failed try: final with `error`, or a retry after `delay_seconds`."""

    error: PlatformError
    final: bool
    delay_seconds: float = 0.0


@dataclass(frozen=True, kw_only=True)
class Policy:
    """Number of tries of a class of errors, the first included, and the delay before the second."""

    tries: int
    base_seconds: float


_POLICIES: Final[tuple[tuple[type[PlatformError], Policy], ...]] = (
    # Another update has finished: decide again at once.
    (StackMoved, Policy(tries=8, base_seconds=0.005)),
    # Another update is in progress: wait for it.
    (StackBusy, Policy(tries=4, base_seconds=0.1)),
)
_CAP_SECONDS: Final = 3.2
_JITTER: Final = random.Random()  # noqa: S311 - spreads retries, guards nothing

_Arguments = ParamSpec("_Arguments")
_Result = TypeVar("_Result")


def retried(work: Callable[_Arguments, _Result]) -> Callable[_Arguments, _Result]:
    """Have work on a stack begin again, from its reading, when the stack has changed or is busy."""

    @functools.wraps(work)
    def tried(*args: _Arguments.args, **kwargs: _Arguments.kwargs) -> _Result:
        tries = 0
        while True:
            tries += 1
            try:
                return work(*args, **kwargs)
            except PlatformError as error:
                outcome = outcome_after(error, tries, _JITTER)
                if outcome.final:
                    raise
            time.sleep(outcome.delay_seconds)

    return tried


def outcome_after(error: PlatformError, tries: int, jitter: random.Random) -> Outcome:
    """Return the outcome of this many tries; delays double, with up to 50 % jitter."""
    policy = next((policy for kind, policy in _POLICIES if isinstance(error, kind)), None)
    if policy is None or tries >= policy.tries:
        return Outcome(error, final=True)
    wait = min(policy.base_seconds * 2 ** (tries - 1), _CAP_SECONDS)
    return Outcome(error, final=False, delay_seconds=wait * jitter.uniform(1.0, 1.5))


@dataclass(frozen=True)
class Record:
    """A function as its stack records it."""

    stack: str
    version: str
    """Version of the stack; empty: there is none."""
    state: FunctionState
    is_known: bool = True
    """Whether anything is recorded of the function."""


def read(stacks: DeploymentEngine, function: FunctionId) -> Record:
    """Return the record of a function; an unknown one is absent.

    Raises DependencyUnavailable, DeployFailed if the record cannot be read or belongs to another function.
    """
    stack = function.stack
    snapshot = stacks.outputs(stack)
    if RECORD not in snapshot.outputs:
        return Record(stack, snapshot.version, FunctionState(function=function), is_known=False)
    try:
        state = record.loads(snapshot.outputs[RECORD])
    except record.UnreadableRecord as error:
        raise DeployFailed(
            f"the record of {function} cannot be read; was it written by a newer version?"
        ) from error
    if state.function != function:
        raise DeployFailed(f"{function} and {state.function} have the same stack name; rename one of them")
    return Record(stack, snapshot.version, state)


@retried
def rewrite(
    stacks: DeploymentEngine,
    settings: AutomationSettings,
    stack: str,
    changed: Callable[[FunctionState], FunctionState],
    message: Callable[[FunctionState], str],
) -> tuple[FunctionState, FunctionState] | None:
    """Record another state of a function and leave its objects as they are; return both states.

    None: nothing is recorded, or `changed` has returned the state as it was. Raises PlatformError;
    function_record.UnreadableRecord.
    """
    snapshot = stacks.outputs(stack)
    if RECORD not in snapshot.outputs:
        return None
    before = record.loads(snapshot.outputs[RECORD])
    after = changed(before)
    if after is before:
        return None
    stacks.record(stack, outputs(after, settings), expect=snapshot.version, message=message(before))
    return before, after
