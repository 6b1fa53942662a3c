"""Restarts the local platform's processes when they exit."""

import asyncio
import signal
import time
from collections.abc import Callable
from typing import Final

from local.processes import LABELS, PLATFORM, Session, StartFailed

FIRST_BACKOFF_SECONDS: Final = 1.0
MAX_BACKOFF_SECONDS: Final = 60.0
STABLE_SECONDS: Final = 60.0
"""Seconds after which a process counts as stable, not as crash-looping."""

LOG_LINES: Final = 10


class PlatformEnded(Exception):
    """The emulator has exited. The other processes cannot continue without it."""


class Backoff:
    """The delay before a restart. It increases while a process keeps exiting soon after it starts."""

    def __init__(self) -> None:
        self._next_delay = FIRST_BACKOFF_SECONDS
        self._started_at = time.monotonic()

    async def wait(self) -> None:
        """Wait for `seconds`, and start measuring the next run."""
        seconds = self.seconds
        self._next_delay = min(2 * seconds, MAX_BACKOFF_SECONDS)
        await asyncio.sleep(seconds)
        self._started_at = time.monotonic()

    @property
    def seconds(self) -> float:
        """Next delay in seconds."""
        return (
            FIRST_BACKOFF_SECONDS
            if time.monotonic() - self._started_at > STABLE_SECONDS
            else self._next_delay
        )


async def supervise(session: Session, name: str, report: Callable[[str], None], backoff: Backoff) -> None:
    """Restart a process whenever it exits.

    Raises PlatformEnded for the emulator, which cannot be restarted on its own.
    """
    label = LABELS.get(name, name)
    while True:
        status = await session.ended(name)
        message = f"the {label} exited ({_describe_exit(status)}); the last lines of {session.log(name)}:\n"
        report(message + session.log_tail(name, LOG_LINES))
        if name == PLATFORM:
            raise PlatformEnded
        report(f"restarting the {label} in {backoff.seconds:g} s")
        await backoff.wait()
        try:
            await session.restart(name)
            report(f"the {label} is running again")
        except StartFailed as error:
            report(str(error))


def _describe_exit(status: int) -> str:
    return f"signal {signal.Signals(-status).name}" if status < 0 else f"exit status {status}"
