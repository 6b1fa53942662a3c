"""Progress messages of provider calls, such as the condition that a call is waiting for.

Providers report them, and the step that made the call receives them. A context variable holds the listener,
so that a provider needs no reference to the engine and concurrent runs stay separate.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_listener: ContextVar[Callable[[str], None] | None] = ContextVar("listener", default=None)


def report(text: str) -> None:
    """Report the condition that the current call waits for. Ignored without a listener."""
    listener = _listener.get()
    if listener is not None:
        listener(text)


@contextmanager
def receiving(listener: Callable[[str], None]) -> Iterator[None]:
    """Receive the messages that this thread reports inside the block, skipping repeats."""
    last = ""

    def deduplicate(text: str) -> None:
        nonlocal last
        if text and text != last:
            last = text
            listener(text)

    token = _listener.set(deduplicate)
    try:
        yield
    finally:
        _listener.reset(token)
