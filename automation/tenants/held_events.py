"""Keeps the accepted events of suspended functions, and publishes them again afterwards.

    runs/held/{tenant}/{function}/{time}_{hash of the event's ID}_{unique ID}.env-{hash}

An object has a JSON line with the headers, and the body.

A Trigger cannot be paused, and loses its queue when it is deleted. In both delivery modes, the events of a
suspended function therefore go to the control plane, as those of a durable function do. With Triggers, a
tenant that has no room for outcomes gets its events held here too.
"""

import contextlib
import datetime
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from itertools import dropwhile, filterfalse, islice, takewhile
from typing import Final, NamedTuple, Self

from automation.concurrency.listings import TenantKeys, first_keys_per_folder, tenant_prefixes
from automation.dead_letters.model import add_failure_attributes, failure_attributes
from automation.dead_letters.outcomes import build_undelivered_outcome
from automation.dependencies import Dependencies
from automation.events.http_binding import PREFIX, TRACE
from automation.events.http_event import parse_http_event, structured_attributes
from automation.events.model import FunctionId
from automation.functions.backlog import Backlog
from automation.outbox.cloudevents import Message
from automation.outbox.sinks import EventRejected
from automation.quotas.storage_budget import StorageBudget, compute_cost, locate_budgets
from automation.quotas.tenant_records import MAX_AGE_SECONDS
from components import naming
from kn_common.expiring_cache import ExpiringCache

FOLDER: Final = naming.HELD_EVENTS
TENANT_KEYS: Final = (TenantKeys(FOLDER), locate_budgets(FOLDER))
DAILY_BYTES: Final = 2**30
"""How much one tenant can add in a day."""
MAX_COUNTED: Final = 10_000
"""Counting takes one request for every 1,000 events."""
COUNT_CACHE_SECONDS: Final = 15.0
THREADS: Final = 16
_EXPIRY_MARGIN: Final = datetime.timedelta(hours=6)
"""How long before the end of `storageContextDays` an event expires."""
_RELEASE_MARGIN: Final = _EXPIRY_MARGIN + datetime.timedelta(minutes=5)
"""Older events are left to expire. Otherwise one could run while another replica reports it as expired."""
_TIME_FORMAT: Final = "%Y%m%dT%H%M%S.%f"
_KEY: Final = re.compile(rf"{FOLDER}[^/]+/[^/]+/[0-9]{{8}}T[0-9]{{6}}\.[0-9]{{6}}_[^/]+")
_EXPIRED: Final = "the event expired while its function was paused or its tenant was stopped"


class HeldKey(NamedTuple):
    """What a key tells of its event."""

    at: datetime.datetime
    id_digest: str
    """Empty if an earlier release has written the key."""

    @classmethod
    def parse(cls, key: str) -> Self:
        """Parse a key of `HeldEvents.list_keys`."""
        time, _, rest = key.rpartition("/")[2].partition("_")
        return cls(datetime.datetime.fromisoformat(time + "Z"), rest.rpartition("_")[0])


class HeldEvents:
    """Thread-safe. Methods raise PlatformError."""

    def __init__(self, deps: Dependencies) -> None:
        self._deps = deps
        self.dead_letters = deps.dead_letters
        """Without a Knative Broker, only the HTTP service knows this sink, and sets it."""
        self._backlogs = ExpiringCache[FunctionId, Backlog](COUNT_CACHE_SECONDS, deps.system)
        days = deps.settings.storage.context_days
        has_room = deps.volume.has_room_for_detail if deps.settings.has_cluster_storage else None
        self._budget = StorageBudget(
            deps.objects,
            FOLDER,
            limit=DAILY_BYTES * (days + 1),
            days=days,
            system=deps.system,
            has_room=has_room,
        )

    def add(self, function: FunctionId, headers: Mapping[str, str], body: bytes) -> bool:
        """Store an event. Return False if its tenant has no room."""
        kept = {
            name: value
            for name, value in headers.items()
            if name.startswith((PREFIX, "content-type", *TRACE))
        }
        stored, deps = json.dumps(kept).encode() + b"\n" + body, self._deps
        now, record = deps.clock().timestamp(), deps.tenants.read(function.owner)
        # `Suspensions` looks for an active function's events only if the record has changed recently.
        if not record.suspends(function) and record.changed_at < now - MAX_AGE_SECONDS:
            deps.tenants.update(function.owner, partial(replace, changed_at=now))
        if has_room := self._budget.spend(function, compute_cost(len(stored), 1)):
            event_id = restore_attributes(parse_http_event(kept.items(), body).attributes).get("id", "")
            key = f"{_start_key(function, deps.clock())}_{digest_id(event_id)}_{deps.system.uuid().hex}"
            deps.objects.put(key + deps.ownership.key_suffix, stored, "application/octet-stream")
        return has_room

    def defer(self, function: FunctionId, start: Message) -> bool:
        """Store the start event of an active function, until its tenant has room for outcomes again."""
        return self.add(function, {"content-type": start.content_type, **start.headers}, start.body)

    def list_functions(self, tenant: str = "") -> list[FunctionId]:
        """Return the functions of one or all tenants that have events."""
        functions = (
            FunctionId(*key.split("/")[-3:-1])
            for prefix in tenant_prefixes(FOLDER, tenant)
            for key in first_keys_per_folder(self._deps.objects, prefix, 1)
            if key.removeprefix(FOLDER).count("/") == 2
        )
        return [function for function in functions if any(self.list_keys(function))]

    def list_keys(self, function: FunctionId, since: datetime.datetime | None = None) -> Iterator[str]:
        """Yield a function's events, without those of another environment that shares the bucket."""
        keys = self._deps.objects.keys(f"{FOLDER}{function}/", _start_key(function, since) if since else "")
        yield from filterfalse(self._deps.ownership.is_foreign, filter(_KEY.fullmatch, keys))

    def read_backlog(self, function: FunctionId) -> Backlog:
        """Return the recent number and age of a function's events. An active function costs no request."""
        record = self._deps.tenants.get(function.owner)
        if not (record.suspends(function) or record.changed_at):
            return Backlog()
        return self._backlogs.get_or_load(function, partial(self._count, function))

    def release(self, function: FunctionId, limit: int) -> int:
        """Publish a function's oldest events, and return their number. Raises BacklogFull."""
        self._deps.triggers.require_ready(function)
        keys = dropwhile(partial(self._ends_within, _RELEASE_MARGIN), self.list_keys(function))
        return self._remove(function, partial(self._publish, function), islice(keys, limit))

    def discard(self, function: FunctionId, limit: int | None = None) -> int:
        """Delete a function's events, and return their number."""
        return self._remove(function, self._deps.objects.delete, islice(self.list_keys(function), limit))

    def expire(self, function: FunctionId, limit: int, has_room: Callable[[], bool]) -> int:
        """Give expired events their outcome, and return their number.

        `has_room` says whether they may become dead letters.
        """
        oldest = islice(self.list_keys(function), limit)
        if not (keys := list(takewhile(partial(self._ends_within, _EXPIRY_MARGIN), oldest))):
            return 0
        if (state := self._deps.state(function)).is_gone:
            return self.discard(function, limit)
        return self._remove(function, partial(self._expire, state.function, has_room=has_room()), keys)

    def _ends_within(self, margin: datetime.timedelta, key: str) -> bool:
        """Return whether an event's retention ends within this time."""
        retention = datetime.timedelta(days=self._deps.settings.storage.context_days)
        return HeldKey.parse(key).at + retention < self._deps.clock() + margin

    def _count(self, function: FunctionId) -> Backlog:
        keys = list(islice(self.list_keys(function), MAX_COUNTED))
        return Backlog(
            events=len(keys),
            age_seconds=max(0.0, (self._deps.clock() - HeldKey.parse(keys[0]).at).total_seconds())
            if keys
            else None,
            error=f"only {MAX_COUNTED:,} held events are counted" if len(keys) == MAX_COUNTED else None,
        )

    def _remove(self, function: FunctionId, remove: Callable[[str], None], keys: Iterable[str]) -> int:
        try:
            with self._deps.system.executor(THREADS, "held events") as pool:
                return len(list(pool.map(remove, keys)))
        finally:
            self._backlogs.discard(function)

    def _publish(self, function: FunctionId, key: str) -> None:
        deps = self._deps
        if not (stored := deps.objects.get(key)):
            return
        head, _, body = stored.partition(b"\n")
        headers = json.loads(head)
        content_type = headers.pop("content-type", "application/json")
        try:
            deps.broker.send(Message(body=body, content_type=content_type, headers=headers, has_sender=True))
        except EventRejected as error:  # It must not hold up the events behind it.
            if not self._fail(
                function, stored, 400, f"the Broker rejected the event: {error}", may_keep=True
            ):
                raise
        deps.objects.delete(key)

    def _expire(self, function: FunctionId, key: str, *, has_room: bool) -> None:
        if stored := self._deps.objects.get(key):
            self._fail(function, stored, 410, _EXPIRED, may_keep=has_room)
            self._deps.objects.delete(key)

    def _fail(self, function: FunctionId, stored: bytes, status: int, reason: str, *, may_keep: bool) -> bool:
        """Give an event a dead letter and its final outcome. Return whether either was accepted."""
        head, _, body = stored.partition(b"\n")
        is_kept = may_keep and self._store_dead_letter(json.loads(head), body, status, reason)
        event, deps = parse_http_event(json.loads(head).items(), body), self._deps
        outcome = build_undelivered_outcome(function, event, reason, deps.clock(), is_discarded=not is_kept)
        headers = dict(outcome.headers)
        try:
            deps.broker.send(
                Message(body=outcome.body, content_type=headers.pop("content-type"), headers=headers)
            )
        except EventRejected:  # A retry would be rejected too.
            return is_kept
        return True

    def _store_dead_letter(self, headers: Mapping[str, str], body: bytes, status: int, reason: str) -> bool:
        """Return whether a sink has kept it. With the Broker as its receiver, it causes no outcome."""
        if sink := self.dead_letters:
            response = json.dumps({"error": reason}).encode()
            failure = failure_attributes(status, self._deps.settings.delivery.broker_uri, response)
            with contextlib.suppress(EventRejected):
                is_discarded = sink.store(*add_failure_attributes(headers, body, failure))
                return not is_discarded
        return False


def restore_attributes(attributes: Mapping[str, str]) -> Mapping[str, str]:
    """Return the attributes that the sender has set. A start event carries them in one of its own."""
    return structured_attributes(attributes.get("invocation", "").encode()) or attributes


def digest_id(event_id: str) -> str:
    """Return the part of a key that stands for the sender's ID."""
    return naming.digest(event_id, digits=32)


def _start_key(function: FunctionId, at: datetime.datetime) -> str:
    return f"{FOLDER}{function}/{at:{_TIME_FORMAT}}"
