"""Waits without a timeout that still let signal handlers run.

Python runs signal handlers on the main thread. The kernel may deliver a signal to another thread, for example
when a stopped process continues. That does not wake the main thread, so these functions wake it regularly.
"""

import contextlib
import queue
import threading
from typing import Final, TypeVar

_POLL_SECONDS: Final = 0.25

_Item = TypeVar("_Item")


def wait_for_item(items: queue.SimpleQueue[_Item]) -> _Item:
    """Remove and return the next item of a queue."""
    while True:
        with contextlib.suppress(queue.Empty):
            return items.get(timeout=_POLL_SECONDS)


def wait_for_event(event: threading.Event) -> None:
    """Return once the event is set."""
    while not event.wait(_POLL_SECONDS):
        pass
