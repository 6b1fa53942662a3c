"""Status condition types for functions and environments."""

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from automation.api_types.status import ConditionJson, PlaceJson, RemedyJson

_MAX_HEADLINE_CHARACTERS: Final = 200


class Level(enum.StrEnum):
    """The severity of a condition."""

    FAILED = "failed"
    ASKS = "asks"
    """Nothing is broken, but a user has to decide."""
    WAITS = "waits"
    """The platform continues without user action."""


class Reason(enum.StrEnum):
    """Kinds of conditions, in display order."""

    SUSPENDED = "Suspended"
    REVISION_FAILED = "RevisionFailed"
    NODE_FAILED = "NodeFailed"
    """Also applies to an environment."""
    CAPACITY = "WaitingForCapacity"
    """Also applies to an environment."""
    BLOCKED = "Blocked"
    CRASHING = "Crashing"
    UNDELIVERED = "EventsUndelivered"
    FILTER_FAILED = "FilterFailed"
    OUTCOMES_WAITING = "OutcomesWaiting"
    """Also applies to an environment."""
    CERTIFICATE_PENDING = "CertificatePending"
    ADDRESS_NOT_READY = "AddressNotReady"
    CALLS_FAILED = "CallsFailed"
    LOOP_STOPPED = "LoopStopped"
    RUN_BLOCKED = "RunBlocked"
    SCHEDULE_MISSED = "ScheduleMissed"
    BUILD_FAILED = "BuildFailed"
    GIVEN_UP = "RevisionGivenUp"
    APPROVAL = "ApprovalNeeded"
    NOT_DEPLOYED = "NotDeployed"
    TRIED = "TrialNotPassed"
    QUESTION = "AnswerNeeded"
    CANARY = "PromotionNeeded"
    DEAD_LETTER_SHARE = "DeadLetterShareExceeded"
    """Also applies to an environment."""
    DEAD_LETTERS = "DeadLetters"
    """Also applies to an environment."""
    VULNERABLE = "ImageVulnerable"
    DRIFT = "Drifted"
    OUTDATED_WRAPPER = "WrapperOutdated"
    BUILDING = "Building"
    TRYING = "Trying"
    STARTING = "Starting"
    BACKLOG = "EventsWaiting"
    """Also applies to an environment."""
    FAILURES_UNKNOWN = "FailuresUnknown"
    DELETED = "Deleted"
    OVERTAKEN = "Overtaken"
    """Applies to a single deployment. See `deployment_outcome`."""
    DEPENDENCY = "DependencyAway"
    UNKNOWN = "FunctionsUnknown"
    STALLED = "DeliveryStalled"
    VOLUME_FILLING = "StorageVolumeFilling"
    TASK_FAILING = "BackgroundTaskFailing"
    REPOSITORY_FILLING = "ImageRepositoryFilling"
    NOT_ISOLATED = "IsolationNotEnforced"
    SETTINGS_PENDING = "SettingsNotApplied"
    OUTCOMES_DISCARDED = "OutcomesDiscarded"
    """These eight apply to an environment."""


ADDRESS_REASONS: Final = (Reason.CERTIFICATE_PENDING, Reason.ADDRESS_NOT_READY)


@dataclass(frozen=True, kw_only=True)
class Remedy:
    """A suggested next action, in the form that each client can offer."""

    label: str
    command: str = ""
    """Arguments of `kn-lambda`. Empty if there is no such command."""
    page: str = ""
    """A path in the console, or empty."""
    event: str = ""
    """Type of the event that performs the action, without the platform's prefix. May be empty."""
    data: Mapping[str, Any] = field(default_factory=dict)

    @property
    def is_typed(self) -> bool:
        """Whether it is available only in the CLI."""
        return not (self.page or self.event)

    def as_json(self) -> RemedyJson:
        """Return the remedy as JSON for the REST API."""
        return {
            "label": self.label,
            "command": self.command,
            "page": self.page,
            "event": self.event,
            "data": dict(self.data),
        }


@dataclass(frozen=True, kw_only=True)
class Condition:
    """A problem, a pending user action or an operation in progress."""

    reason: Reason
    level: Level = Level.FAILED
    title: str
    cause: str = ""
    """The error, the prompt, or what is being waited for. It may have several lines."""
    note: str = ""
    """A sentence that helps the user decide."""
    advice: str = ""
    """A possible fix, which the outcome of a deployment includes. In JSON, it is the end of the note."""
    since: str | None = None
    revision: int | None = None
    """The revision with which the condition started."""
    by: str | None = None
    """The author of the change with which the condition started."""
    place: PlaceJson | None = None
    """The code that failed."""
    remedies: tuple[Remedy, ...] = ()
    """Suggested actions, most likely first."""

    @property
    def headline(self) -> str:
        """The cause in a few words. In a compiler's output, the last line says what is wrong."""
        first, *others = self.cause.strip().splitlines() or [""]
        if self.place and others:
            first = f"{others[-1].strip()} in {self.place['file']}, line {self.place['line']}"
        first = first.removeprefix("the build failed with ")
        return first if len(first) <= _MAX_HEADLINE_CHARACTERS else f"{first[:_MAX_HEADLINE_CHARACTERS]}…"

    @property
    def line(self) -> str:
        """Title and cause in one line."""
        return ": ".join(filter(None, (self.title[:1].lower() + self.title[1:], self.headline)))

    def as_json(self) -> ConditionJson:
        """Return the condition as JSON for the REST API."""
        return {
            "reason": self.reason,
            "level": self.level,
            "title": self.title,
            "cause": self.cause,
            "note": f"{self.note} {self.advice}".strip(),
            "since": self.since,
            "revision": self.revision,
            "by": self.by,
            "place": self.place,
            "remedies": [remedy.as_json() for remedy in self.remedies],
            "headline": self.headline,
            "line": self.line,
        }
