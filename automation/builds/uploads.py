"""Stores uploaded code of functions, and returns the code of their revisions.

Uploads are in the bucket for build contexts, in the function's folder. They are deleted with the function,
or by the bucket's lifecycle.
"""

from collections.abc import Callable
from contextlib import nullcontext
from typing import IO, Final

from automation.builds.revision_code import read_code, spool_to_file
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import RevisionNotFound, SourceNotFound
from automation.events.model import FunctionId
from automation.functions.state import FunctionState
from automation.ports import ObjectLocation, SourceStore
from automation.quotas.storage import StorageQuota
from automation.settings import AutomationSettings
from automation.source import build_context
from components import naming
from kn_common.system import REAL, System

MAX_CONCURRENT_TRANSFERS: Final = 4
"""Number of archives that are stored or read in parallel."""
_MAX_QUEUED_TRANSFERS: Final = 32


class CodeArchive:
    """Code archives of functions. Use it from one event loop only.

    `find_state` returns a function's state. Every method except `location` and `close` raises
    DependencyUnavailable or Saturated.
    """

    def __init__(
        self,
        store: SourceStore,
        quota: StorageQuota,
        find_state: Callable[[FunctionId], FunctionState],
        settings: AutomationSettings,
        system: System = REAL,
    ) -> None:
        self._store = store
        self._quota = quota
        self._find_state = find_state
        self._settings = settings
        self.limit_bytes = settings.source_limits.archive_bytes
        """Maximum size of an archive."""
        self._readers = BoundedExecutor(
            MAX_CONCURRENT_TRANSFERS, _MAX_QUEUED_TRANSFERS, "archives are being transferred", system
        )

    def location(self, function: FunctionId, sha256: str) -> ObjectLocation:
        """Return the location for an archive with this digest, whether or not it exists."""
        folder = naming.context_folder(function.third_party_id, function.parser_id)
        return ObjectLocation(bucket=self._settings.context_bucket, key=f"{folder}code/{sha256}")

    async def has(self, location: ObjectLocation) -> bool:
        """Return whether an archive is stored."""
        return await self._readers.run(lambda: location.key in self._store.keys(location), requester())

    async def put(self, function: FunctionId, location: ObjectLocation, archive: IO[bytes]) -> bool:
        """Store an archive atomically, and return whether it existed. Raises QuotaExceeded.

        Storing it again resets its expiry.
        """

        def store() -> bool:
            existed = location.key in self._store.keys(location)
            with nullcontext() if existed else self._quota.reserve(function, location.key, archive):
                self._store.put_context(location.key, archive)
            return existed

        return await self._readers.run(store, requester())

    async def open_revision(self, function: FunctionId, number: int | None) -> IO[bytes]:
        """Return a revision's code as a gzip tar, which the caller closes. Raises RevisionNotFound.

        None stands for the last build, which may have failed.
        """
        return await self._readers.run(
            lambda: self._open_revision(self._find_state(function), number), requester()
        )

    def close(self) -> None:
        """Stop all transfers. The store stays open."""
        self._readers.close()

    def _open_revision(self, state: FunctionState, number: int | None) -> IO[bytes]:
        source = state.build if number is None else state.find_deployment(number)
        name = "last build" if number is None else f"revision {number}"
        if source is None:
            raise RevisionNotFound(f"{state.function} has no {name} in its history")
        if not source.content_hash:
            raise RevisionNotFound(
                f"{name} of {state.function} runs a prebuilt image, so it has no stored code"
            )
        try:
            code = read_code(self._store, self._settings, state.function, source.content_hash)
        except SourceNotFound as error:
            raise RevisionNotFound(f"the code of {name} of {state.function} is no longer stored") from error
        with spool_to_file(code) as context:
            return build_context.source_archive(context, source.handler)
