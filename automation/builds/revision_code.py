"""Stores the code of each revision, and the code that was uploaded for a build."""

import logging
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import IO, Final, cast

from automation.errors import PlatformError, RevisionNotFound, SourceNotFound
from automation.events.model import Event, FunctionId
from automation.functions.state import FunctionState
from automation.ports import ObjectLocation, SourceStore
from automation.quotas.storage import StorageQuota
from automation.requesters import requester
from automation.settings import AutomationSettings
from automation.source import build_context
from automation.source.build_context import SPOOL_BYTES
from automation.source.code import Code
from automation.threads import BoundedExecutor
from components import naming
from kn_common.state_storage.system import REAL, System

_SUFFIX: Final = ".tar.gz"
_LOG: Final = logging.getLogger(__name__)


# Stores the code of every revision that can be redeployed, in the same bucket as the function stacks.
#
# The stored form is the revision's build context, which builds, diffs and the editor read. The context bucket
# holds it only for the build, and expires it after some days. A function has one copy per content hash.


class RevisionCodeStore:
    """Stores the code of revisions as an UpdateObserver. The hourly sweep repairs its failures.

    The other methods raise DependencyUnavailable.
    """

    def __init__(self, store: SourceStore, settings: AutomationSettings) -> None:
        self._store = store
        self._settings = settings

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver. A deleted function's code is retained until its stack is removed."""
        unreferenced = old.content_hashes - new.content_hashes if new.deleted_at is None else ()
        try:
            self._copy_from_context(new.function, new.content_hashes - old.content_hashes)
            self._remove(new.function, unreferenced)
        except PlatformError as error:
            extra = {"kl_function": str(new.function), "kl_error": error.message}
            _LOG.warning("failed to store the code of a revision", extra=extra)

    def hashes(self, stack: str) -> frozenset[str]:
        """Return the hashes of the code that is stored for a stack's function."""
        folder = _code_location(self._settings, stack, "")
        keys = (key.removeprefix(folder.key) for key in self._store.keys(folder))
        return frozenset(name.removesuffix(_SUFFIX) for name in keys)

    def available(self, function: FunctionId) -> frozenset[str]:
        """Return the hashes of all buildable code of a function, whether stored or in a build context."""
        ids = function.third_party_id, function.parser_id
        folder = ObjectLocation(bucket=self._settings.context_bucket, key=naming.context_folder(*ids))
        contexts = (key.removeprefix(folder.key).partition("/")[0] for key in self._store.keys(folder))
        return self.hashes(function.stack) | frozenset(contexts)

    def reconcile(self, state: FunctionState, stored_hashes: Iterable[str], *, forgotten: bool) -> None:
        """Store missing code, and remove code that no revision needs.

        `stored_hashes` were listed before the state was read, so code added since then is not touched. A
        `forgotten` function was deleted a day ago.
        """
        existing = frozenset(stored_hashes)
        self._copy_from_context(state.function, state.content_hashes - existing)
        if state.deleted_at is None or forgotten:
            self._remove(state.function, existing - state.content_hashes)

    def _copy_from_context(self, function: FunctionId, hashes: Iterable[str]) -> None:
        for digest in hashes:
            context = context_location(self._settings, function, digest)
            self._store.copy(context, revision_code_location(self._settings, function, digest))

    def _remove(self, function: FunctionId, hashes: Iterable[str]) -> None:
        for digest in hashes:
            self._store.remove(revision_code_location(self._settings, function, digest))


def read_code(store: SourceStore, settings: AutomationSettings, function: FunctionId, digest: str) -> Code:
    """Return a compressed build context by its hash. Raises SourceNotFound and the store's errors."""
    try:
        return store.read(revision_code_location(settings, function, digest))
    except SourceNotFound:  # not a revision's code: its build is still running or has failed
        return store.read(context_location(settings, function, digest))


@contextmanager
def spool_to_file(context: Code) -> Iterator[IO[bytes]]:
    """Provide a compressed build context as a file. Raises read errors."""
    with tempfile.SpooledTemporaryFile(SPOOL_BYTES) as file:
        for chunks in context.stream():
            file.writelines(chunks)
        file.seek(0)
        yield cast("IO[bytes]", file)


def revision_code_location(settings: AutomationSettings, function: FunctionId, digest: str) -> ObjectLocation:
    """Return where the code of a revision is stored."""
    return _code_location(settings, function.stack, f"{digest}{_SUFFIX}")


def context_location(settings: AutomationSettings, function: FunctionId, digest: str) -> ObjectLocation:
    """Return the location of a build's context."""
    key = naming.context_key(function.third_party_id, function.parser_id, digest)
    return ObjectLocation(bucket=settings.context_bucket, key=key)


def _code_location(settings: AutomationSettings, stack: str, name: str) -> ObjectLocation:
    bucket, prefix = settings.long_term_storage
    return ObjectLocation(bucket=bucket, key=f"{prefix}{naming.revision_code_folder(stack)}{name}")


# Stores uploaded code of functions, and returns the code of their revisions.
#
# Uploads are in the bucket for build contexts, in the function's folder. They are deleted with the function,
# or by the bucket's lifecycle.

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

    async def put(self, function: FunctionId, location: ObjectLocation, archive: IO[bytes]) -> None:
        """Store an archive atomically. Storing it again resets its expiry. Raises QuotaExceeded."""

        def store() -> None:
            with self._quota.reserve(function, location.key, archive):
                self._store.put_context(location.key, archive)

        await self._readers.run(store, requester())

    async def open_revision(self, function: FunctionId, number: int) -> IO[bytes]:
        """Return a revision's code as a gzip tar, which the caller closes. Raises RevisionNotFound."""
        return await self._readers.run(
            lambda: self._open_revision(self._find_state(function), number), requester()
        )

    def close(self) -> None:
        """Stop all transfers. The store stays open."""
        self._readers.close()

    def _open_revision(self, state: FunctionState, number: int) -> IO[bytes]:
        deployment = state.find_deployment(number)
        if deployment is None:
            raise RevisionNotFound(f"{state.function} has no revision {number} in its history")
        if not deployment.content_hash:
            raise RevisionNotFound(
                f"revision {number} of {state.function} runs a prebuilt image, so it has no stored code"
            )
        try:
            code = read_code(self._store, self._settings, state.function, deployment.content_hash)
        except SourceNotFound as error:
            raise RevisionNotFound(
                f"the code of revision {number} of {state.function} is no longer stored"
            ) from error
        with spool_to_file(code) as context:
            return build_context.source_archive(context, deployment.handler)
