"""Supports backends that users wrote for releases before 0.2.0, whose protocol had no `replace`."""

from typing import Any, cast

from kn_common.state_storage.backend import Backend
from kn_common.state_storage.errors import Replaced


def with_replace(backend: Backend) -> Backend:
    """Return the backend, with a `replace` method added if it has none."""
    replace = getattr(backend, "replace", None)
    # A subclass of the protocol inherits a method that does nothing.
    is_missing = replace is None or getattr(replace, "__func__", None) is Backend.replace
    return cast("Backend", _ReplaceByWrite(backend)) if is_missing else backend


class _ReplaceByWrite:
    """Compares and writes in two steps. The stack's lock excludes other writers, as before 0.2.0."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend

    def __getattr__(self, name: str) -> Any:
        return getattr(self._backend, name)

    def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
        if self._backend.read(key) != known:
            raise Replaced(f"{self._backend.url}/{key}")
        self._backend.write(key, data, forced=forced)
