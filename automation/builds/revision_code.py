"""Stores the code of every revision that can be redeployed, in the same bucket as the function stacks.

The stored form is the revision's build context, which builds, diffs and the editor read. The context bucket
holds it only for the build, and expires it after some days. A function has one copy per content hash.
"""

import logging
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import IO, Final, cast

from automation.concurrency.listings import TenantKeys
from automation.errors import PlatformError, SourceNotFound
from automation.events.model import Event, FunctionId
from automation.functions.state import FunctionState
from automation.ports import ObjectLocation, SourceStore
from automation.settings import AutomationSettings
from automation.source.build_context import SPOOL_BYTES
from automation.source.code import Code
from components import naming

TENANT_KEYS: Final = (
    TenantKeys(naming.CONTEXT_SIZES),
    TenantKeys(naming.CONTEXTS, naming.CONTEXT_TENANT_POSITION),
)
_SUFFIX: Final = ".tar.gz"
_LOG: Final = logging.getLogger(__name__)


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
