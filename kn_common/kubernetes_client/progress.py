"""Progress messages of provider calls, such as the condition that a call is waiting for.

Providers report them, and the step that made the call receives them. A context variable holds the listener,
so that a provider needs no reference to the engine and concurrent runs stay separate.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_listener: ContextVar[Callable[[str], None] | None] = ContextVar("listener", default=None)
_notice_listener: ContextVar[Callable[[str], None] | None] = ContextVar("notice_listener", default=None)


def report(text: str) -> None:
    """Report the condition that the current call waits for. Ignored without a listener."""
    listener = _listener.get()
    if listener is not None:
        listener(text)


def notify(text: str) -> None:
    """Report a message that stays in the operation's output, such as a plan. Ignored without a listener."""
    listener = _notice_listener.get()
    if listener is not None:
        listener(text)


@contextmanager
def receiving(
    listener: Callable[[str], None], notices: Callable[[str], None] | None = None
) -> Iterator[None]:
    """Receive the messages that this thread reports inside the block, skipping repeats.

    `notices` receives the messages of `notify`.
    """
    last = ""

    def deduplicate(text: str) -> None:
        nonlocal last
        if text and text != last:
            last = text
            listener(text)

    token, notice_token = _listener.set(deduplicate), _notice_listener.set(notices)
    try:
        yield
    finally:
        _listener.reset(token)
        _notice_listener.reset(notice_token)
