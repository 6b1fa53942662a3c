"""Limits concurrent provider calls. A call that only waits gives its slot to another call.

A context variable holds the function that releases the slot, so that a provider needs no reference to the
engine.
"""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from typing import Final

PARALLEL_CALLS: Final = 16
"""Default number of concurrent provider calls in one operation. `--parallel` overrides it."""

MAX_WAITING_DELETIONS: Final = 128
"""Deletions that may wait in addition to the limit of parallel calls. Each one holds a thread."""

SlotReleaser = Callable[[], AbstractContextManager[None]]

_slot_releaser: ContextVar[SlotReleaser] = ContextVar("slot_releaser", default=nullcontext)


@contextmanager
def using_slot_releaser(release_slot: SlotReleaser) -> Iterator[None]:
    """Make each `waiting()` block of this thread run inside `release_slot()`."""
    token = _slot_releaser.set(release_slot)
    try:
        yield
    finally:
        _slot_releaser.reset(token)


def waiting() -> AbstractContextManager[None]:
    """Let other calls run during a block that only waits. Has no effect without a slot releaser."""
    return _slot_releaser.get()()
