"""A function's backlog: the events that wait for it."""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final, Self
from urllib.parse import urlencode

from automation.api_types.status import BacklogJson, BlockerJson
from automation.events.field_readers import format_value
from automation.functions import texts, time_texts
from automation.functions.conditions import Condition, Level, Reason, Remedy

LARGE_EVENTS: Final = 100
"""A larger backlog is reported, as by the alerts."""
MAX_PURGED_HELD: Final = 3000
"""How many held events one purge deletes. Each takes a request."""
_OLD_SECONDS: Final = 60
_SCALING_NOTE: Final = "If invocations succeed, raise maxReplicas or containerConcurrency in spec.scaling."
_ORDERED_NOTE: Final = "An ordered function gets one event at a time, so only a faster handler catches up."
_MAX_ID_CHARACTERS: Final = 256
_MAX_ERROR_CHARACTERS: Final = 400


@dataclass(frozen=True, kw_only=True)
class Blocker:
    """The event at which an ordered function has stopped."""

    event_id: str
    source: str
    error: str
    is_gap: bool
    """Whether the function has missed the event, so that only a purge lets it continue."""

    @classmethod
    def of(cls, event_id: str, source: str, error: str, *, is_gap: bool) -> Self:
        """Return a blocker whose size does not depend on a tenant. All replicas exchange these."""
        event_id, source = event_id[:_MAX_ID_CHARACTERS], source[:_MAX_ID_CHARACTERS]
        return cls(event_id=event_id, source=source, error=error[:_MAX_ERROR_CHARACTERS], is_gap=is_gap)

    @classmethod
    def from_json(cls, document: BlockerJson) -> Self:
        """Parse the result of `as_json`."""
        return cls.of(document["event_id"], document["source"], document["error"], is_gap=document["gap"])

    def as_json(self) -> BlockerJson:
        """Return the blocker as JSON, for the REST API and for RabbitMQ."""
        return {"event_id": self.event_id, "source": self.source, "error": self.error, "gap": self.is_gap}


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
    blocker: Blocker | None = None

    @classmethod
    def from_json(cls, document: BacklogJson) -> Self:
        """Return the backlog in a status. Fields of later releases are ignored."""
        return cls(
            events=document["events"],
            age_seconds=document["age_seconds"],
            full=document["full"],
            error=document["error"],
            blocker=Blocker.from_json(document["blocked_by"]) if "blocked_by" in document else None,
        )

    def as_json(self) -> BacklogJson:
        """Return the backlog as JSON for the REST API."""
        document: BacklogJson = {
            "events": self.events,
            "age_seconds": self.age_seconds,
            "full": self.full,
            "error": self.error,
        }
        if self.blocker:
            document["blocked_by"] = self.blocker.as_json()
        return document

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


def backlog_conditions(
    name: str, backlog: Backlog | None, *, is_held: bool = False, is_ordered: bool = False
) -> Iterator[Condition]:
    """Yield a condition if a function's backlog is blocked, large, old or full."""
    if not (backlog and backlog.events):
        return
    purge = Remedy(label="Purge the backlog", command=f"backlog purge {name}", page=f"functions/{name}/purge")
    if blocker := backlog.blocker:
        resend = "purge the backlog, and send the events after the function's last result again"
        search = Remedy(
            label="View the event",
            command=f"runs show {shlex.quote(blocker.event_id)}",
            page=f"functions/{name}/runs?{urlencode({'text': blocker.event_id})}",
        )
        yield Condition(
            reason=Reason.BLOCKED,
            title=f"The ordered function {'has missed' if blocker.is_gap else 'is blocked by'} the event "
            + format_value(blocker.event_id),
            cause=blocker.error,
            note=f"Its backlog has {backlog}. "
            + (
                f"Nothing runs past this gap. To continue, {resend}."
                if blocker.is_gap
                else f"The event is retried until it succeeds. Deploy a fix, or {resend}."
            ),
            remedies=(search, purge),
        )
    elif backlog.full or backlog.events > LARGE_EVENTS or (backlog.age_seconds or 0) >= _OLD_SECONDS:
        yield Condition(
            reason=Reason.BACKLOG,
            level=Level.WAITS,
            title="The backlog is full, so senders get 429" if backlog.full else "Events are waiting",
            cause=str(backlog).removesuffix(", full"),
            note="" if is_held else _ORDERED_NOTE if is_ordered else _SCALING_NOTE,
            remedies=(purge,),
        )
