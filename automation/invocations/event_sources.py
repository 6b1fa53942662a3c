"""The default source of a function's events, and the other names under which filters match it.

The source contains the function's Kubernetes name, which differs in each stage. Handlers, Triggers and shared
sources rely on that value, so events keep it. Within the function's own stage, filters also match its plain
name, and the source that it has in production.
"""

import functools
from collections.abc import Callable
from typing import Final

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.events.model import FunctionId
from components import naming
from kn_common.system import System

PREFIX: Final = "io.knative.lambda/"
_MAX_CACHED_SENDERS: Final = 20_000


def default_source(function: FunctionId) -> str:
    """Return the source of a function's events, unless its handler sets another."""
    return PREFIX + function.name


def plain_source(function: FunctionId) -> str:
    """Return the source that matches a function's events in every stage."""
    return PREFIX + function.parser_id


@functools.lru_cache(maxsize=_MAX_CACHED_SENDERS)
def source_aliases(function: FunctionId) -> tuple[str, ...]:
    """Return the other names of a function's default source."""
    production = FunctionId(function.owner, function.parser_id).possible_names if function.stage else ()
    return plain_source(function), *(PREFIX + name for name in production)


def may_name_function(source: str) -> bool:
    """Return whether a source has the form of a default source."""
    return source.startswith(PREFIX) and naming.is_function_name(source.removeprefix(PREFIX))


class EventSenders:
    """Finds the function that a default source belongs to. Use it from one event loop.

    Long names are truncated and hashed, so only the function's record has its plain name.
    """

    def __init__(self, find_by_name: Callable[[str], FunctionId | None], system: System) -> None:
        self._find_by_name = find_by_name
        self._threads = BoundedExecutor(what="senders of events are being looked up", system=system)
        self._cache: dict[str, FunctionId] = {}
        """A name always belongs to the same function, so entries do not expire."""

    async def find(self, source: str, tenant: str) -> FunctionId | None:
        """Return the function with this source, for an event of a tenant. Raises PlatformError."""
        if source in self._cache:
            return self._cache[source]
        if not may_name_function(source):
            return None
        function = await self._threads.run(
            lambda: self._find_by_name(source.removeprefix(PREFIX)), requester(tenant)
        )
        if function:
            if len(self._cache) >= _MAX_CACHED_SENDERS:
                del self._cache[next(iter(self._cache))]
            self._cache[source] = function
        return function

    def close(self) -> None:
        """Release threads."""
        self._threads.close()
