"""A function's backlog: the events that wait for it."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final, Self

from automation.api_types.status import BacklogJson
from automation.functions import texts, time_texts
from automation.functions.conditions import Condition, Level, Reason, Remedy

LARGE_EVENTS: Final = 100
"""A larger backlog is reported, as by the alerts."""
MAX_PURGED_HELD: Final = 3000
"""How many held events one purge deletes. Each takes a request."""
_OLD_SECONDS: Final = 60


@dataclass(frozen=True, kw_only=True)
class Backlog:
    """The size and age of a backlog. A figure that is None is unknown."""

    events: int | None = 0
    age_seconds: float | None = None
    """How long the oldest event has waited."""
    full: bool = False
    """Whether senders get 429."""
    error: str | None = None
    """Why the size is unknown, or only a lower bound."""

    @classmethod
    def from_json(cls, document: BacklogJson) -> Self:
        """Return the backlog in a status. Fields of later releases are ignored."""
        return cls(
            events=document["events"],
            age_seconds=document["age_seconds"],
            full=document["full"],
            error=document["error"],
        )

    def as_json(self) -> BacklogJson:
        """Return the backlog as JSON for the REST API."""
        return {
            "events": self.events,
            "age_seconds": self.age_seconds,
            "full": self.full,
            "error": self.error,
        }

    def __str__(self) -> str:
        if self.events is None:
            return f"unknown ({self.error})"
        if not self.events:
            return "empty"
        age = (
            "unknown age"
            if self.age_seconds is None
            else f"oldest {time_texts.format_seconds(self.age_seconds)}"
        )
        size = ("at least " if self.error else "") + texts.pluralize(self.events, "event")
        return f"{size}, {age}" + (", full" if self.full else "")


def backlog_conditions(name: str, backlog: Backlog | None, *, is_held: bool = False) -> Iterator[Condition]:
    """Yield a condition if a function's backlog is large, old or full."""
    if not (backlog and backlog.events):
        return
    if backlog.full or backlog.events > LARGE_EVENTS or (backlog.age_seconds or 0) >= _OLD_SECONDS:
        yield Condition(
            reason=Reason.BACKLOG,
            level=Level.WAITS,
            title="The backlog is full, so senders get 429" if backlog.full else "Events are waiting",
            cause=str(backlog).removesuffix(", full"),
            note=""
            if is_held
            else "If invocations succeed, raise maxReplicas or containerConcurrency in spec.scaling.",
            remedies=(Remedy(label="Purge the backlog", command=f"backlog purge {name}"),),
        )
