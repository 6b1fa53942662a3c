"""Finds an event among the held ones by its sender's ID. It lists keys, and reads only the matches."""

import contextlib
import datetime
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain, takewhile
from typing import Final

from automation.dependencies import Dependencies
from automation.events.function_filter import FunctionFilter
from automation.events.http_binding import is_structured
from automation.events.http_event import parse_http_event
from automation.events.model import FunctionId
from automation.runs.record import HELD, REQUESTED, Entry, Run, TriggeringEvent
from automation.tenants.held_events import THREADS, HeldEvents, HeldKey, digest_id, restore_attributes
from components.naming import stages

MAX_SECONDS: Final = 5.0
"""How long keys are listed. One request returns 1,000."""


@dataclass(frozen=True, kw_only=True)
class HeldRuns:
    """The result of a search."""

    runs: tuple[Run, ...] = ()
    unsearched: tuple[FunctionId, ...] = ()
    """The functions that may hold the event nevertheless."""


class HeldEventSearch:
    """Thread-safe. Methods raise PlatformError."""

    def __init__(self, deps: Dependencies, held: HeldEvents) -> None:
        self._deps = deps
        self._held = held

    def find(self, functions: FunctionFilter, event_id: str, since: datetime.datetime) -> HeldRuns:
        """Return a run for each function that holds an event. Keys after `since` are searched first."""
        deps, owner = self._deps, stages.owner_of(functions.third_party_id)
        deps.tenants.read(owner)
        tenants = [
            tenant
            for tenant, record in deps.tenants.cached.items()
            if owner in ("", tenant) and record.may_hold_events and not record.is_gone
        ]
        with deps.system.executor(THREADS, "held events") as pool:
            listed = chain.from_iterable(pool.map(self._held.list_functions, tenants))
            selected = sorted(filter(functions.includes, listed))
            search = partial(self._search, event_id, since, deps.system.monotonic() + MAX_SECONDS)
            results = list(pool.map(search, selected))
        return HeldRuns(
            runs=tuple(run for result in results for run in result.runs),
            unsearched=tuple(function for result in results for function in result.unsearched),
        )

    def _search(
        self, event_id: str, since: datetime.datetime, deadline: float, function: FunctionId
    ) -> HeldRuns:
        list_keys, digest, is_complete = self._held.list_keys, digest_id(event_id), True
        earlier = takewhile(lambda key: HeldKey.parse(key).at < since, list_keys(function))
        keys = chain(list_keys(function, since), earlier)
        while self._deps.system.monotonic() < deadline:
            if not (key := next(keys, "")):
                return HeldRuns(unsearched=() if is_complete else (function,))
            parsed = HeldKey.parse(key)
            is_complete &= bool(parsed.id_digest)
            if parsed.id_digest == digest and (attributes := self._read_attributes(key)):
                event = TriggeringEvent.of(restore_attributes(attributes))
                entry = Entry(kind=REQUESTED, function=function, event=event, at=parsed.at)
                run = replace(Run.of_invocation(entry.run_id, entry), state=HELD, attempts=0)
                return HeldRuns(runs=(run,))
        return HeldRuns(unsearched=(function,))

    def _read_attributes(self, key: str) -> Mapping[str, str] | None:
        """Read as little as possible, because hundreds of functions may hold the same block."""
        if not (stream := self._deps.objects.stream(key)):  # It has just been released.
            return None
        with contextlib.closing(stream):
            start = b""
            while b"\n" not in start and (chunk := stream.read()):
                start += chunk
            head, _, body = start.partition(b"\n")
            headers = json.loads(head)
            if is_structured(headers.get("content-type", "")):
                body += b"".join(iter(stream.read, b""))
        return parse_http_event(headers.items(), body).attributes
