"""Stores the recent invocations of each function.

    runs/calls/{ID prefix}/{tenant}/{parser}           the invocations whose IDs have the prefix
    runs/calls/{ID prefix}/_recent/{tenant}/{parser}   the newest ones, until there are enough to move
    runs/called/{time}/{tenant}/{parser}               empty; an index with a key for each active hour
    runs/trials/{tenant}/{parser}                      the results of the latest replay test

Invocations are added with a delay. So readers also read this replica's buffer.

Runtimes report each invocation with its IDs, its duration and its result. They also report a sample of
invocations with the event and the response. They send these records to `receiver`. All of this content is
untrusted.
"""

import contextlib
import datetime
import json
import logging
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from typing import Any, Final

from automation.api_types.rollouts import ReplayedInvocationJson
from automation.api_types.runs import ColdStartsJson
from automation.concurrency.listings import Scan, TenantKeys, TimeIndex, reverse_timestamp
from automation.errors import PlatformError
from automation.events.model import Event, FunctionId
from automation.functions.program import history_settings_of
from automation.functions.replay_verdicts import summarize
from automation.functions.state import ALL_HISTORY, FunctionState
from automation.logs.sources import PodLogs
from automation.ports import ObjectStore
from automation.runs import replay_selection
from automation.runs.invocation_records import (
    InvocationRecord,
    dumps,
    id_prefix,
    loads,
    merge_invocations,
)
from automation.runs.record import Run, milliseconds
from automation.runs.starts import summarize_starts
from automation.runs.store import Query
from automation.settings import AutomationSettings
from components.manifests import job_run
from components.manifests.containers import plain_values
from kn_common.system import REAL, System

Json = Mapping[str, Any]

MAX_RECENT: Final = 300
_SAMPLES_PER_MOVE: Final = 60
_MAX_RECENT_BYTES: Final = 128 * 1024
"""Limits of the small object that spares an invocation from rewriting the whole history."""
_INVOCATIONS_PREFIX: Final = "runs/calls/"
_REPLAY_REPORTS_PREFIX: Final = "runs/trials/"
_RECENTLY_INVOKED: Final = TimeIndex("runs/called/", "runs/called-by-tenant/")
_HISTORY_KEYS: Final = (*_RECENTLY_INVOKED.tenant_keys, TenantKeys(_INVOCATIONS_PREFIX, -2))
TENANT_KEYS: Final = (*_HISTORY_KEYS, TenantKeys(_REPLAY_REPORTS_PREFIX))
EVICTABLE: Final = tuple(keys.prefix for keys in _HISTORY_KEYS)
"""The prefixes of histories, after those of their indexes."""
_LOG: Final = logging.getLogger(__name__)


class InvocationHistory:
    """The invocation history. It is also an UpdateObserver. Its other methods raise PlatformError."""

    INDEX: Final = _RECENTLY_INVOKED

    def __init__(
        self,
        objects: ObjectStore,
        logs: PodLogs,
        state: Callable[[FunctionId], FunctionState],
        buffered: Callable[[FunctionState, int], Iterable[InvocationRecord]],
        settings: AutomationSettings,
        now: Callable[[], datetime.datetime],
        system: System = REAL,
    ) -> None:
        self._system = system
        self._objects = objects
        self._logs = logs
        self._get_state = state
        self._buffered = buffered
        self._settings = settings
        self._now = now

    def append(self, state: FunctionState, invocations: Sequence[InvocationRecord]) -> None:
        """Store invocations. Idempotent."""
        function, overflow = state.function, list[InvocationRecord]()

        def extend(compressed: bytes | None) -> bytes | None:
            overflow.clear()
            stored = loads(compressed)
            if (recent := self._merge(state, [*stored, *invocations])) == stored:
                return None
            # The index comes first, because a retry would not notice that it is missing.
            if recent and not (stored and _hour_of(function, stored[0]) == _hour_of(function, recent[0])):
                for key in _RECENTLY_INVOKED.keys_for(f"{reverse_timestamp(self._now())}/{function}"):
                    self._objects.put(key, b"", "application/json")
            samples = sum(item.sample is not None for item in recent)
            has_room = len(recent) <= MAX_RECENT and samples < _SAMPLES_PER_MOVE
            if has_room and len(body := dumps(recent)) <= _MAX_RECENT_BYTES:
                return body
            overflow.extend([*recent, *stored])
            return None

        def remove_moved(compressed: bytes | None) -> bytes:
            # Another replica may have added more. The newest invocation stays, to tell the indexed hour.
            moved = defaultdict[int, list[InvocationRecord]](list)
            for item in overflow:
                moved[item.at].append(item)
            remaining = [item for item in loads(compressed) if item not in moved[item.at]]
            return dumps(self._merge(state, [overflow[0].without_sample(), *remaining]))

        self._objects.update(_recent_key(function), extend)
        if overflow:
            self._store(_key(function), state, overflow)
            self._objects.update(_recent_key(function), remove_moved)

    def list_invocations(self, function: FunctionId, at_least: int = 0) -> list[InvocationRecord]:
        """Return a function's invocations, newest first. With `at_least`, older ones may be omitted."""
        state, limit = self._get_state(function), 2 * at_least
        # Records are read in the order in which they move, so that none is missed.
        buffered = list(self._buffered(state, limit))
        recent = loads(self._objects.get(_recent_key(function)), limit)
        parts = loads(self._objects.get(_key(function)), limit), recent, buffered
        cut_at = max((min(item.at for item in part) for part in parts if 0 < limit <= len(part)), default=0)
        newest = [item for item in self._merge(state, chain(*parts)) if item.at > cut_at]
        return self.list_invocations(function) if cut_at and len(newest) < at_least else newest

    def select_replayable(self, function: FunctionId) -> replay_selection.Selection:
        """Return the invocations that a replay test would use."""
        return replay_selection.select_replayable(self.list_invocations(function), self._objects)

    def summarize_cold_starts(self, function: FunctionId) -> ColdStartsJson:
        """Summarize the starts of a function's invocations."""
        invocations = self.list_invocations(function)
        return summarize_starts((invocation.revision, invocation.start) for invocation in invocations)

    def find(self, partial_id: str, *, with_data: bool) -> Run | None:
        """Return the invocation whose ID starts with `partial_id`, or None unless exactly one matches."""
        prefix = id_prefix(partial_id)
        functions = set(map(_function_from_key, self._objects.keys(f"{_INVOCATIONS_PREFIX}{prefix}/")))
        # their first invocations may not be stored yet
        running = map(FunctionId.from_labels, self._logs.pods(None))
        matches = [
            invocation.run(function, with_data=with_data)
            for function in functions.union(
                candidate for candidate in running if id_prefix(candidate) == prefix
            )
            for invocation in self.list_invocations(function)
            if invocation.id_for(function).startswith(partial_id)
        ]
        return matches[0] if len(matches) == 1 else None

    def save_report(self, function: FunctionId, report: Json) -> None:
        """Store the per-invocation results of a replay test, replacing the previous report."""
        self._objects.put(report_key(function), json.dumps(report).encode(), "application/json")

    def report(
        self, function: FunctionId, replay_test: str, *, with_data: bool
    ) -> list[ReplayedInvocationJson]:
        """Return the per-invocation results of a replay test. Empty if it is not the latest test."""
        stored = json.loads(self._objects.get(report_key(function)) or "{}")
        results: list[ReplayedInvocationJson] = stored["calls"] if stored.get("id") == replay_test else []
        if with_data:
            return results
        return [
            {**result, "what": summarize(result["kind"], result["what"]), "example": None, "data": None}
            for result in results
        ]

    def delete_until(self, state: FunctionState, until: datetime.datetime) -> None:
        """Delete the invocations from before a time, and the report of their replay test."""
        for key in (_recent_key(state.function), _key(state.function)):
            self._store(key, replace(state, history_since=until), ())
        if state.replay_test is None:
            self._objects.delete(report_key(state.function))

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """Delete history that the new settings no longer allow. See UpdateObserver."""
        previous, current = (history_settings_of(state.deployment, self._settings) for state in (old, new))
        if previous.off or (previous.off, previous.mask) == (current.off, current.mask):
            return
        try:
            for key in (_recent_key(new.function), _key(new.function)):
                self._store(key, new, ())
            if old.replay_test:
                self.save_report(new.function, {})
        except PlatformError as error:  # it is never shown, and the bucket's lifecycle rule deletes it
            _LOG.warning(
                "failed to delete invocation history",
                extra={"kl_function": str(new.function), "kl_error": error.message},
            )

    def _store(self, key: str, state: FunctionState, invocations: Sequence[InvocationRecord]) -> None:
        """Merge invocations into one of the history's objects."""

        def merge(compressed: bytes | None) -> bytes | None:
            stored = loads(compressed)
            retained = self._merge(state, [*stored, *invocations])
            return None if retained == stored else dumps(retained)

        self._objects.update(key, merge)

    def _merge(self, state: FunctionState, invocations: Iterable[InvocationRecord]) -> list[InvocationRecord]:
        retention = datetime.timedelta(days=self._settings.storage.context_days)
        since = milliseconds(state.history_since or ALL_HISTORY)
        own = [invocation for invocation in invocations if invocation.at >= since]
        return merge_invocations(
            own, history_settings_of(state.deployment, self._settings), self._now(), retention
        )

    def list_safely(self, function: FunctionId, at_least: int = 0) -> list[InvocationRecord]:
        """Return a function's invocations for a shared list. Empty if its data cannot be read."""
        try:
            return self.list_invocations(function, at_least)
        except PlatformError:
            raise
        except Exception:
            _LOG.exception(
                "failed to list the invocations of a function", extra={"kl_function": str(function)}
            )
            return []

    def read_as_runs(
        self, functions: Sequence[FunctionId], correlation_id: str, *, with_data: bool
    ) -> list[Run]:
        """Return the functions' invocations with a correlation ID, or all of them if it is empty."""
        with self._system.executor(4, "calls") as threads:
            return [
                invocation.run(function, with_data=with_data)
                for function, invocations in zip(
                    functions, threads.map(self.list_safely, functions), strict=True
                )
                for invocation in invocations
                if correlation_id in ("", invocation.correlation_id)
            ]

    def list_recently_invoked(self, query: Query, limit: int) -> tuple[Sequence[FunctionId], bool]:
        """Return the functions of a query that were invoked last, and whether there may be others."""
        if query.function:
            return [*filter(query.includes, [query.function])], False
        scan = Scan(_RECENTLY_INVOKED.read(self._objects, query.third_party_id))
        # The first invocations of a running function may not be stored yet.
        running = list[FunctionId]()
        with contextlib.suppress(PlatformError):
            running += map(FunctionId.from_labels, self._logs.pods(None))
        functions: dict[FunctionId, None] = {}
        for function in filter(query.includes, chain(map(_function_from_key, scan), running)):
            functions[function] = None
            if len(functions) > limit:
                break
        return list(functions)[:limit], len(functions) > limit or bool(scan.cut_after)


def has_invocation_history(pod: Json) -> bool:
    """Whether a pod's invocations are recorded. Jobs and durable functions record runs instead."""
    return job_run.RUN not in pod["metadata"]["labels"] and not is_durable(pod)


def is_durable(pod: Json) -> bool:
    """Whether a pod's function is durable, according to its environment variables."""
    containers = pod.get("spec", {}).get("containers") or ()
    return any(plain_values(container).get("DURABLE") == "true" for container in containers)


def report_key(function: FunctionId) -> str:
    """Return the key of the report of a function's latest replay test."""
    return f"{_REPLAY_REPORTS_PREFIX}{function}"


def _key(function: FunctionId) -> str:
    return f"{_INVOCATIONS_PREFIX}{id_prefix(function)}/{function}"


def _recent_key(function: FunctionId) -> str:
    return f"{_INVOCATIONS_PREFIX}{id_prefix(function)}/_recent/{function}"


def _hour_of(function: FunctionId, invocation: InvocationRecord) -> int:
    """Return an invocation's hour. Each function's hours begin at another second, to spread the writes."""
    return (invocation.at // 1000 + int(id_prefix(function), 16)) // 3600


def _function_from_key(key: str) -> FunctionId:
    return FunctionId(*key.split("/")[-2:])
