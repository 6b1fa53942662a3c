"""Rollouts and replay tests."""

from typing import NotRequired, TypedDict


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
    began_at: str
    ready_at: str | None
    failures: FailureLimitJson | None
    failure: str | None
    failure_kind: NotRequired[str]
    waits: NotRequired[str]
    waits_kind: NotRequired[str]


class AbortedRolloutJson(TypedDict):
    """A revision that failed, and the revision that the platform restored."""

    revision: int
    restored: int
    failure: str
    failure_kind: NotRequired[str]


class VerdictJson(TypedDict):
    """The result of a replay test, and the number of invocations by outcome."""

    text: str
    calls: dict[str, int]
    failure_kind: NotRequired[str]


class ReplayedInvocationJson(TypedDict):
    """The result of one invocation in a replay test."""

    id: str
    subject: str
    data: str | None
    kind: str
    what: str
    example: str | None


class ReplayTestJson(TypedDict):
    """A replay test. A function's description omits `calls`."""

    id: str
    status: str
    beside: int
    revision: int | None
    build_id: str | None
    by: str | None
    began_at: str
    verdict: VerdictJson | None
    waits: NotRequired[str]
    calls: NotRequired[list[ReplayedInvocationJson]]
