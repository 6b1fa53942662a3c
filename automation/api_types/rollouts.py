"""Rollouts and replay tests."""

from typing import Annotated, NotRequired, TypedDict

from automation.api_types.annotations import Count, Schema, Time, closed

FailureKind = Annotated[
    str,
    Schema(
        description="The kind of the message beside it: `image_missing`, `image_pull`, `secret_missing`, "
        "`container_creation`, `unprotected`, `failed_invocations`, `test_not_run` or `other`. "
        "Treat an unknown value as `other`."
    ),
]


class FailureLimitJson(TypedDict):
    """The failure rate at which a revision is rolled back."""

    percent: int
    min_calls: int
    watch_seconds: int


class RolloutJson(TypedDict):
    """The progress of the newest revision."""

    percent: int
    steps: list[int]
    pause_seconds: int
    stable: int | None
    """The revision that receives the remaining traffic."""
    began_at: Time
    ready_at: Time | None
    failures: FailureLimitJson | None
    failure: str | None
    failure_kind: NotRequired[FailureKind]
    waits: NotRequired[str]
    """What a slow revision is waiting for."""
    waits_kind: NotRequired[FailureKind]


@closed
class AbortedRolloutJson(TypedDict):
    """A revision that failed, and the revision that the platform restored."""

    revision: Count
    restored: Count
    """The revision that the function was rolled back to."""
    failure: str
    failure_kind: NotRequired[FailureKind]


GivenUpJson = Annotated[
    AbortedRolloutJson | None,
    Schema(
        description="The last deployment, if it failed and was aborted. "
        "Null if it did not fail or there is a newer deployment."
    ),
]


class VerdictJson(TypedDict):
    """The result of a replay test, and the number of invocations by outcome."""

    text: str
    calls: dict[str, int]
    failure_kind: NotRequired[FailureKind]


class ReplayedInvocationJson(TypedDict):
    """The result of one invocation in a replay test."""

    id: str
    """The run ID, as in `/runs`."""
    subject: str
    data: str | None
    """The beginning of the event data; null without the `data` permission."""
    kind: Annotated[str, Schema(enum=["same", "mended", "differs", "fails", "unjudged"])]
    what: str
    """The fields that differ, the error, or the reason why the result is inconclusive."""
    example: str | None
    """An example of a new value and the old value; null without the `data` permission."""


class ReplayTestJson(TypedDict):
    """A replay test. A function's description omits `calls`."""

    id: str
    """To roll out the waiting change, send `function.promote` with this ID as `trial`."""
    status: Annotated[str, Schema(enum=["running", "waiting", "rolled_out", "dropped"])]
    beside: int
    """The revision that the new code is compared with."""
    revision: int | None
    """The revision that the tested change became."""
    build_id: str | None
    by: str | None
    began_at: Time
    verdict: VerdictJson | None
    """The result as `text`, and the number of invocations by outcome in `calls`."""
    waits: NotRequired[str]
    """What the test pod is waiting for, such as a node."""
    calls: NotRequired[list[ReplayedInvocationJson]]
