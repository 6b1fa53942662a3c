"""Keeps audit events for `storageContextDays`, so that an operator can list them.

    runs/audit/all/{reverse time}/{tenant ID}/{hash of user}/{event ID}    the event's data
    runs/audit/tenants/{tenant}/…                                          empty; the same names by tenant

The keys answer every filter, so a list reads only the events that it returns. They outlast their tenant,
because a stolen token could otherwise erase its traces. No tenant can read them, so neither can a later one
with the same ID.
"""

import datetime
import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import islice, takewhile
from typing import Any, Final

from automation.concurrency.listings import Scan, TimeIndex, reverse_timestamp
from automation.ports import ObjectStore
from components.naming import stages
from kn_common.system import System

_INDEX: Final = TimeIndex("runs/audit/all/", "runs/audit/tenants/")
ENVIRONMENT: Final = "_environment"
"""Stands for the tenant of a change that has none. No tenant has this ID, so no function gets the event."""
_READERS: Final = 8


@dataclass(frozen=True, kw_only=True)
class AuditQuery:
    """Selects audit events. An empty value matches everything."""

    user: str = ""
    third_party_id: str = ""
    since: datetime.datetime | None = None
    until: datetime.datetime | None = None
    limit: int
    after: str = ""


class AuditStore:
    """Thread-safe. Methods raise DependencyUnavailable."""

    def __init__(self, objects: ObjectStore, system: System) -> None:
        self._objects = objects
        self._system = system

    def add(self, event: Mapping[str, Any]) -> None:
        """Store a CloudEvent. Idempotent."""
        at, tenant_id = datetime.datetime.fromisoformat(event["time"]), event["subject"].partition("/")[0]
        name = f"{reverse_timestamp(at)}/{tenant_id}/{_hash(event['data']['user'])}/{event['id']}"
        key, index_key = _INDEX.keys_for(name)
        self._objects.put(key, json.dumps({"id": event["id"], **event["data"]}).encode(), "application/json")
        self._objects.put(index_key, b"", "application/json")

    def read(self, query: AuditQuery) -> tuple[list[Mapping[str, Any]], str]:
        """Return a page of events, newest first, and the cursor of the next page, which may be empty."""
        start = max(query.after, f"{reverse_timestamp(query.until)}/~" if query.until else "")
        end = f"{reverse_timestamp(query.since)}/~" if query.since else "~"
        scan = Scan(takewhile(end.__gt__, _INDEX.read(self._objects, query.third_party_id, start)))
        matching = (name for name in scan if _matches(name, query))
        names = list(islice(matching, query.limit))
        with self._system.executor(_READERS, "audit") as threads:
            bodies = list(threads.map(self._objects.get, [_INDEX.shared + name for name in names]))
        after = names[-1] if next(matching, None) else scan.cut_after
        return [json.loads(body) for body in bodies if body], after


def _matches(name: str, query: AuditQuery) -> bool:
    _, tenant_id, user, _ = name.split("/")
    return stages.includes(query.third_party_id, tenant_id) and (not query.user or user == _hash(query.user))


def _hash(user: str) -> str:
    """A user's name may contain anything, because it can be an event's source."""
    return hashlib.sha256(user.encode(errors="replace")).hexdigest()[:16]
