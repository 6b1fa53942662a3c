"""Functions' code as it is kept: that of each revision, and what was uploaded for a build."""

import logging
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import IO, Final, cast

from automation.errors import PlatformError, RevisionNotFound, SourceNotFound
from automation.events.model import Event, FunctionId
from automation.functions.state import FunctionState
from automation.ports import Source, SourceStore
from automation.settings import AutomationSettings
from automation.source import build_context
from automation.source.build_context import SPOOL_BYTES
from automation.source.code import Code
from automation.threads import BoundedExecutor
from components import naming
from state_storage.system import REAL, System

_SUFFIX: Final = ".tar.gz"
_LOG: Final = logging.getLogger(__name__)


# Keeps the code of every revision that can run again beside the functions' stacks.
#
# What is kept is the revision's build context, which a build, a comparison and an editor read. The context
# bucket has it for the build only, and forgets it after days. A function has one copy for each content.


class KeptCode:
    """The code of functions' revisions, and an UpdateObserver: the hourly sweep does what that one could not.

    The other methods raise DependencyUnavailable.
    """

    def __init__(self, store: SourceStore, settings: AutomationSettings) -> None:
        self._store = store
        self._settings = settings

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver. The code of a deleted function stays as long as its stack."""
        given_up = old.content_hashes - new.content_hashes if new.deleted_at is None else ()
        try:
            self._keep(new.function, new.content_hashes - old.content_hashes)
            self._remove(new.function, given_up)
        except PlatformError as error:
            extra = {"kl_function": str(new.function), "kl_error": error.message}
            _LOG.warning("failed to store the code of a revision", extra=extra)

    def hashes(self, stack: str) -> frozenset[str]:
        """Return the hashes of the code that is kept for a stack's function."""
        folder = _inside(self._settings, stack, "")
        keys = (key.removeprefix(folder.key) for key in self._store.keys(folder))
        return frozenset(name.removesuffix(_SUFFIX) for name in keys)

    def available(self, function: FunctionId) -> frozenset[str]:
        """Return the hashes of all code of a function that can be built: kept, or in a build context."""
        ids = function.third_party_id, function.parser_id
        folder = Source(bucket=self._settings.context_bucket, key=naming.context_folder(*ids))
        contexts = (key.removeprefix(folder.key).partition("/")[0] for key in self._store.keys(folder))
        return self.hashes(function.stack) | frozenset(contexts)

    def settle(self, state: FunctionState, kept: Iterable[str], *, forgotten: bool) -> None:
        """Keep what is missing, and remove what no revision needs.

        `kept` are the hashes that were there before the state was read: what was added since is not
        touched. A `forgotten` function was deleted a day ago.
        """
        there = frozenset(kept)
        self._keep(state.function, state.content_hashes - there)
        if state.deleted_at is None or forgotten:
            self._remove(state.function, there - state.content_hashes)

    def _keep(self, function: FunctionId, hashes: Iterable[str]) -> None:
        for digest in hashes:
            context = context_place(self._settings, function, digest)
            self._store.copy(context, kept_place(self._settings, function, digest))

    def _remove(self, function: FunctionId, hashes: Iterable[str]) -> None:
        for digest in hashes:
            self._store.remove(kept_place(self._settings, function, digest))


def read_code(store: SourceStore, settings: AutomationSettings, function: FunctionId, digest: str) -> Code:
    """Return a build context by its hash, packed. Raises SourceNotFound, and what the store raises."""
    try:
        return store.read(kept_place(settings, function, digest))
    except SourceNotFound:  # no revision has it: its build has not ended, or has failed
        return store.read(context_place(settings, function, digest))


@contextmanager
def spooled(context: Code) -> Iterator[IO[bytes]]:
    """Provide a packed build context as a file. Raises the errors of reading."""
    with tempfile.SpooledTemporaryFile(SPOOL_BYTES) as file:
        for pieces in context.stream():
            file.writelines(pieces)
        file.seek(0)
        yield cast("IO[bytes]", file)


def kept_place(settings: AutomationSettings, function: FunctionId, digest: str) -> Source:
    """Return where the code of a revision is kept."""
    return _inside(settings, function.stack, f"{digest}{_SUFFIX}")


def context_place(settings: AutomationSettings, function: FunctionId, digest: str) -> Source:
    """Return where a build finds its context."""
    key = naming.context_key(function.third_party_id, function.parser_id, digest)
    return Source(bucket=settings.context_bucket, key=key)


def _inside(settings: AutomationSettings, stack: str, name: str) -> Source:
    bucket, prefix = settings.protected_place
    return Source(bucket=bucket, key=f"{prefix}{naming.kept_code_folder(stack)}{name}")


# Stores uploaded code of functions, and returns the code of their revisions.
#
# Uploads are in the bucket for build contexts, in the function's folder. They are deleted with the function,
# or by the bucket's lifecycle.

MOVED: Final = 4
"""Archives that are stored or read in parallel."""
_WAITING: Final = 16


class CodeArchive:
    """Code archives of functions. For one event loop.

    `recorded` returns a function's state. Every method but `place` and `close` raises DependencyUnavailable
    or Saturated.
    """

    def __init__(
        self,
        store: SourceStore,
        recorded: Callable[[FunctionId], FunctionState],
        settings: AutomationSettings,
        system: System = REAL,
    ) -> None:
        self._store = store
        self._recorded = recorded
        self._settings = settings
        self.limit_bytes = settings.source_limits.archive_bytes
        """Largest size of an archive."""
        self._readers = BoundedExecutor(MOVED, _WAITING, "archives are being transferred", system)

    def place(self, function: FunctionId, sha256: str) -> Source:
        """Return the location for an archive with this digest, stored or not."""
        folder = naming.context_folder(function.third_party_id, function.parser_id)
        return Source(bucket=self._settings.context_bucket, key=f"{folder}code/{sha256}")

    async def has(self, place: Source) -> bool:
        """Return whether an archive is stored."""
        return await self._readers.run(lambda: place.key in self._store.keys(place))

    async def put(self, place: Source, archive: IO[bytes]) -> None:
        """Store an archive, whole or not at all. Storing it again renews its lifetime in the bucket."""
        await self._readers.run(lambda: self._store.put_context(place.key, archive))

    async def of_revision(self, function: FunctionId, number: int) -> IO[bytes]:
        """Return a revision's code as a gzip tar, which the caller closes. Raises RevisionNotFound."""
        return await self._readers.run(lambda: self._of_revision(self._recorded(function), number))

    def close(self) -> None:
        """Stop all transfers; the store stays open."""
        self._readers.close()

    def _of_revision(self, state: FunctionState, number: int) -> IO[bytes]:
        found = state.numbered(number)
        if found is None:
            raise RevisionNotFound(f"{state.function} has no revision {number} in its history")
        if not found.content_hash:
            raise RevisionNotFound(
                f"revision {number} of {state.function} runs a prebuilt image, so it has no stored code"
            )
        try:
            code = read_code(self._store, self._settings, state.function, found.content_hash)
        except SourceNotFound as error:
            raise RevisionNotFound(
                f"the code of revision {number} of {state.function} is no longer stored"
            ) from error
        with spooled(code) as context:
            return build_context.code_of(context, found.handler)
