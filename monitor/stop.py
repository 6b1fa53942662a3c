"""Sleeps that SIGTERM can interrupt."""

import os
import select
import signal
from types import FrameType


class Stop:
    """Tracks stop requests from SIGTERM or SIGINT.

    The signal handler writes to a pipe, so a signal that arrives just before a wait also interrupts that
    wait.
    """

    def __init__(self) -> None:
        self._reader, self._writer = os.pipe()
        os.set_blocking(self._writer, False)
        self.requested = False

    def install(self) -> None:
        """Install the signal handlers. This must be called from the main thread."""
        signal.set_wakeup_fd(self._writer, warn_on_full_buffer=False)
        signal.signal(signal.SIGTERM, self._request)
        signal.signal(signal.SIGINT, self._request)

    def wait(self, seconds: float) -> bool:
        """Wait for `seconds` or until a stop is requested. Return whether a stop was requested."""
        select.select([self._reader], [], [], max(0.0, seconds))
        return self.requested

    def _request(self, _signal: int, _frame: FrameType | None) -> None:
        self.requested = True
