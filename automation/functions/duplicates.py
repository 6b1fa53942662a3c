"""Duplicate events: how long a function recognizes them, and how it replies."""

import datetime
from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from automation.events.model import (
    EventMeta,
    Reply,
)
from automation.functions.commands import ApplyStack, RemoveContexts
from automation.functions.replies import DELETED, STARTED, Decision, reply_command
from automation.functions.state import (
    EventDigests,
    FunctionState,
    HandledEvent,
    Phase,
)
from components import naming

MAX_HANDLED: Final = 32
"""Number of events that a function stores with their replies."""

MAX_DIGESTS: Final = 1000
"""Number of further events that a function recognizes by digest, without their replies.

A batch has up to 100. The Broker redelivers an event for a minute, in which a tenant may send 600 at the
default rate.
"""

DEDUPLICATION_WINDOW: Final = datetime.timedelta(hours=24)
"""How long an event is recognized. After that, an event with its ID counts as new."""

DUPLICATE_CACHE_SECONDS: Final = 60.0
"""How long a detected duplicate is cached, so that further ones do not read the record.

Senders retry a whole batch until its last event gets a reply, and each duplicate costs as much as an update.
"""

SUPERSEDED: Final = "superseded"
_STARTS_BUILD: Final = frozenset({STARTED, "queued"})
"""Statuses of replies that start a build."""
_MAY_ABORT_BUILD: Final = _STARTS_BUILD | {"cancelled"}
"""Statuses of replies that may end an earlier build."""


def record_handled(
    state: FunctionState, new: Iterable[HandledEvent], now: datetime.datetime
) -> FunctionState:
    """Return the state with these events handled, and without those older than 24 hours."""
    handled = [event for event in (*state.handled, *new) if now - event.at < DEDUPLICATION_WINDOW]
    by_hour = {entry.hour: entry for entry in state.known if now - entry.hour < DEDUPLICATION_WINDOW}
    hours = {hour: entry.digests.split() for hour, entry in by_hour.items()}
    for event in handled[:-MAX_HANDLED]:
        hour = event.at.replace(minute=0, second=0, microsecond=0)
        hours.setdefault(hour, []).append(EventDigests.digest(event.source, event.id))
    excess = sum(map(len, hours.values())) - MAX_DIGESTS
    remaining = []
    for hour, digests in hours.items():
        retained = digests[max(0, excess) :]
        excess -= len(digests)
        if retained:
            remaining.append(
                replace(by_hour.get(hour) or EventDigests(hour=hour, digests=""), digests=" ".join(retained))
            )
    return replace(state, handled=tuple(handled[-MAX_HANDLED:]), known=tuple(remaining))


def handle_duplicate(state: FunctionState, meta: EventMeta) -> Decision:
    """Reply to a duplicate event with the fields of the first reply, if they are still stored.

    The recorded state is applied again, and the context of the build that the event ended is removed again.
    That completes the work if the process crashed, or a deletion failed, after the state was recorded.
    """
    message = f"event {meta.id} was already processed; nothing was changed"
    reply = Reply(status="skipped", message=message, decided=False, repeated=True)
    if (handled := state.find_handled(meta)) is None:
        return Decision(state, (reply_command(meta, reply),))
    message = (
        f"event {meta.id} was already processed at {handled.at.isoformat()} with status {handled.status}"
    )
    reply = replace(reply, message=message, fields=dict(handled.fields))
    apply = ApplyStack(message=f"{meta.type} {meta.id}: duplicate")
    return Decision(state, (apply, *_context_cleanup(state, handled), reply_command(meta, reply)))


def _context_cleanup(state: FunctionState, handled: HandledEvent) -> tuple[RemoveContexts, ...]:
    """Return the command that removes the context of the build that an event ended, unless it is used.

    For an event that deleted the function, all contexts are removed.
    """
    if handled.status == DELETED and state.phase is Phase.DELETED:
        return (RemoveContexts(),)
    earlier = [event for event in state.handled[: state.handled.index(handled)] if event.status != SUPERSEDED]
    if handled.status not in _MAY_ABORT_BUILD or not earlier or earlier[-1].status not in _STARTS_BUILD:
        return ()
    function, build = state.function, state.build
    aborted_hash = str(earlier[-1].fields["content_hash"])
    key = naming.context_key(function.third_party_id, function.parser_id, aborted_hash)
    needed = build is not None and build.context_key == key and (build.is_live or build.is_inline)
    return () if needed else (RemoveContexts(key=key),)
