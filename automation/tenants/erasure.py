"""Decides which of a tenant's objects its deletion removes, and counts them for a dry run.

Another environment may have a tenant with the same ID. A key with that ID therefore proves nothing, unless
its bucket is this environment's. In any other bucket, only what a function's record names is deleted.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from automation.concurrency.listings import tenant_prefixes
from automation.dependencies import Dependencies
from automation.events.model import FunctionId
from automation.functions.state import FunctionState
from automation.ports import ObjectLocation
from automation.provenance.chain import chain_keys, deployment_chain
from automation.retention.holds import find_job_name
from automation.tenants import stored_data
from components import naming

COUNT_SECONDS: Final = 10.0
"""A dry run must respond before its client gives up, however much the tenant has stored."""


@dataclass
class ObjectCounts:
    """The objects with a tenant's ID, without its stacks. The API returns these fields."""

    deleted: int = 0
    kept: int = 0
    complete: bool = True


class Erasure:
    """One pass over the objects of a tenant. Its creation and its methods raise PlatformError."""

    def __init__(self, deps: Dependencies, tenant: str, functions: Sequence[FunctionId]) -> None:
        self._deps = deps
        self._tenant = tenant
        self._functions = functions
        self._owns_bucket = deps.ownership.is_proven()
        states = () if self._owns_bucket else map(deps.state, functions)
        self._names = {name for state in states for name in _list_names(state) if name}

    def find_keys(self) -> Iterator[list[str]]:
        """Yield the groups of `stored_data.find_keys`, with the keys that may be deleted."""
        return map(self._select_own, stored_data.find_keys(self._deps.objects, self._tenant))

    def find_sources(self) -> list[ObjectLocation]:
        """Return the code that may be deleted. Only users write to an existing source bucket."""
        return self._list_sources() if self._deps.settings.has_created_buckets else []

    def count(self) -> ObjectCounts:
        """Count the objects, for a limited time."""
        deps, objects, sources = self._deps, _TimeLimitedBucket(self._deps), len(self._list_sources())
        counts = (
            ObjectCounts(deleted=sources) if deps.settings.has_created_buckets else ObjectCounts(kept=sources)
        )
        found = set[str]()
        try:
            for function in self._functions:
                objects.check_deadline()
                counts.deleted += len(deps.revision_code.hashes(function.stack))
            for keys in stored_data.find_keys(objects, self._tenant):
                found.update(keys)
        except TimeoutError:
            counts.complete = False
        counts.deleted += (own_count := len(self._select_own(found)))
        counts.kept += len(found) - own_count
        return counts

    def _list_sources(self) -> list[ObjectLocation]:
        bucket = self._deps.settings.source_bucket
        return [
            ObjectLocation(bucket=bucket, key=key)
            for prefix in tenant_prefixes(naming.OWN_SOURCES, self._tenant)
            for key in self._deps.store.keys(ObjectLocation(bucket=bucket, key=prefix))
        ]

    def _select_own(self, keys: Iterable[str]) -> list[str]:
        return [
            key
            for key in keys
            if self._owns_bucket
            or key.startswith(naming.LONG_TERM)
            or key.endswith(self._deps.ownership.key_suffix)
            or not self._names.isdisjoint((key, *re.split("[/.]", key)))
        ]


class _TimeLimitedBucket:
    """A ReadableBucket that raises TimeoutError once the time for a count is over."""

    def __init__(self, deps: Dependencies) -> None:
        self._objects = deps.objects
        self._system = deps.system
        self._deadline = deps.system.monotonic() + COUNT_SECONDS

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        self.check_deadline()
        for key in self._objects.keys(prefix, after):
            self.check_deadline()
            yield key

    def get(self, key: str) -> bytes | None:
        self.check_deadline()
        return self._objects.get(key)

    def check_deadline(self) -> None:
        if self._system.monotonic() > self._deadline:
            raise TimeoutError


def _list_names(state: FunctionState) -> Iterator[str]:
    """Yield the keys, and the segments of keys, that a function's record names."""
    for handled in state.handled:
        yield from (str(handled.fields.get(name) or "") for name in ("job_name", "plan_id"))
    # A deleted function's record keeps only its last revision.
    if revision := state.removed.deployment if state.removed else state.deployment:
        yield find_job_name(state.function, revision)
        yield from chain_keys(deployment_chain(state, revision), revision)
    # The deletion of the function itself removes its contexts and uploads.
    ids = state.function.third_party_id, state.function.parser_id
    yield from (naming.context_key(*ids, content_hash) for content_hash in state.content_hashes)
    yield from (urlsplit(each.origin.location).path[1:] for each in state.deployments if each.origin)
