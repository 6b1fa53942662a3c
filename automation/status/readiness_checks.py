"""Checks whether each dependency responds."""

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

from automation.errors import PlatformError
from kn_common.system import REAL, System

READINESS_TIMEOUT_SECONDS: Final = 2.5
"""Below the readiness probe's timeout of 3 seconds, so that the response still names the reason."""
_MAX_CONCURRENT_CHECKS: Final = 3
"""Concurrent checks per dependency, so that one hung connection does not make a replica unready."""


class ReadinessChecks:
    """Runs each check with its own threads and timeout, so a hung check does not fail the others."""

    def __init__(self, checks: Mapping[str, Callable[[], object]], system: System = REAL) -> None:
        self._checks = checks
        self._threads = {name: system.executor(_MAX_CONCURRENT_CHECKS, name) for name in checks}

    async def states(self) -> dict[str, str]:
        """Return `ok` or the problem for each dependency, within the timeout."""
        return dict(zip(self._checks, await asyncio.gather(*map(self._check, self._checks)), strict=True))

    def close(self) -> None:
        """Release the threads."""
        for threads in self._threads.values():
            threads.shutdown(wait=False, cancel_futures=True)

    async def _check(self, name: str) -> str:
        try:
            async with asyncio.timeout(READINESS_TIMEOUT_SECONDS):
                await asyncio.wrap_future(self._threads[name].submit(self._checks[name]))
        except TimeoutError:
            return f"no response within {READINESS_TIMEOUT_SECONDS:g} seconds"
        except PlatformError as error:
            return error.message
        return "ok"
