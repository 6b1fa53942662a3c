"""Closes connections and thread pools on shutdown.

Register each one with `Resources.add` where you create it.
"""

import contextlib
from typing import Protocol, TypeVar


class Closeable(Protocol):
    """An object that holds connections or threads."""

    def close(self) -> None:
        """Release them."""


_Resource = TypeVar("_Resource", bound=Closeable | None)


class Resources(contextlib.ExitStack):
    """Closes its resources in the reverse order of `add`, even if one of them fails."""

    def add(self, resource: _Resource) -> _Resource:
        """Register a resource, unless it is None, and return it."""
        if resource is not None:
            self.callback(resource.close)
        return resource
