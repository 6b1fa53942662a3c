"""Handling of interrupts: the first cancels an operation gracefully, the second stops it immediately."""

import contextlib
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Final

from engine import Cancellation

CANCELLING_MESSAGE: Final = (
    "^C received; cancelling. If you would like to terminate immediately, press ^C again.\n"
    "Note that terminating immediately may lead to orphaned resources and other inconsistencies."
)
TERMINATING_MESSAGE: Final = "^C received; terminating"
_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM)


@contextlib.contextmanager
def interruptible(notify: Callable[[str], None]) -> Iterator[Cancellation]:
    """Return a cancellation that SIGINT and SIGTERM trigger. A third signal raises KeyboardInterrupt.

    `notify` shows a message to the user. It is called in the signal handler. Signals are handled only on the
    main thread.
    """
    cancellation = Cancellation()
    if threading.current_thread() is not threading.main_thread():
        yield cancellation
        return

    def handle(number: int, _: FrameType | None) -> None:
        if not cancellation.cancelled:
            cancellation.cancel()
            notify(CANCELLING_MESSAGE)
            return
        signal.signal(number, signal.default_int_handler)
        cancellation.terminate()
        notify(TERMINATING_MESSAGE)

    previous_handlers = {number: signal.signal(number, handle) for number in _SIGNALS}
    try:
        yield cancellation
    finally:
        for number, handler in previous_handlers.items():
            signal.signal(number, handler)


def write_now(text: str) -> None:
    """Write to standard error without buffers or locks, which is safe in a signal handler."""
    with contextlib.suppress(OSError):
        os.write(sys.__stderr__.fileno() if sys.__stderr__ else 2, f"\n{text}\n".encode())
