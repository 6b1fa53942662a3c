"""Waits for a condition that another thread, task or process fulfills."""

import asyncio
import inspect
import reprlib
import time
from collections.abc import Callable
from typing import Any, Final

SECONDS: Final = 60.0
"""The default deadline. Only a failing test waits that long."""

_MIN_PAUSE_SECONDS: Final = 0.002
_MAX_PAUSE_SECONDS: Final = 1.0


def eventually(
    probe: Callable[[], Any],
    seconds: float = SECONDS,
    *,
    until: Callable[[Any], object] = bool,
    describe: Callable[[], object] | None = None,
) -> Any:
    """Call `probe` until its value satisfies `until`, and return that value.

    After `seconds`, the test fails. The message has the last value, the variables that `probe` uses, and the
    result of `describe`, such as a log.
    """
    attempts = _Attempts(probe, seconds, describe)
    while not until(value := probe()):
        time.sleep(attempts.plan_pause(value))
    return value


async def eventually_async(
    probe: Callable[[], Any],
    seconds: float = SECONDS,
    *,
    until: Callable[[Any], object] = bool,
    describe: Callable[[], object] | None = None,
) -> Any:
    """Like `eventually`, but the event loop runs meanwhile, and `probe` may return an awaitable."""
    attempts = _Attempts(probe, seconds, describe)
    while True:
        value = probe()
        if until(value := await value if inspect.isawaitable(value) else value):
            return value
        await asyncio.sleep(attempts.plan_pause(value))


class _Attempts:
    """The pauses and the deadline of one wait."""

    def __init__(
        self, probe: Callable[[], Any], seconds: float, describe: Callable[[], object] | None
    ) -> None:
        self._probe, self._seconds, self._describe = probe, seconds, describe
        self._started_at = self._attempt_started_at = time.monotonic()

    def plan_pause(self, value: object) -> float:
        """Return the seconds until the next attempt. Raises AssertionError after the deadline."""
        now = time.monotonic()
        elapsed, attempt_seconds = now - self._started_at, now - self._attempt_started_at
        if elapsed >= self._seconds:
            raise AssertionError(self._describe_failure(value))
        # Long waits and expensive probes poll less often, to leave the CPU to what they wait for.
        pause = min(max(_MIN_PAUSE_SECONDS, elapsed / 10, 3 * attempt_seconds), _MAX_PAUSE_SECONDS)
        self._attempt_started_at = now + pause
        return pause

    def _describe_failure(self, value: object) -> str:
        shortener = reprlib.Repr()
        shortener.maxlist = shortener.maxtuple = shortener.maxdict = shortener.maxset = 30
        shortener.maxstring = shortener.maxother = 2000
        lines = [f"the condition was not met within {self._seconds:g} s", f"last value: {value!r}"]
        if inspect.isfunction(self._probe):
            variables = inspect.getclosurevars(self._probe).nonlocals
            lines += [f"{name} = {shortener.repr(variable)}" for name, variable in variables.items()]
        if self._describe:
            lines.append(str(self._describe()))
        return "\n".join(lines)
