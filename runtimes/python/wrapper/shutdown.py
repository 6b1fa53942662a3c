"""The end of an instance: calls finish, then what the parser's own code has left to do, each for its time."""

import atexit
import logging
import os
import signal
import sys
import threading
import time
from types import FrameType
from typing import TYPE_CHECKING, Any, NoReturn

from . import logs

if TYPE_CHECKING:
    from .routes import App
    from .server import Server
    from .tracing import Tracer

SPANS_SECONDS = 2.0
"""How long a collector may hold up the end for the last spans."""
THREADS_SECONDS = 2.0
"""How long threads of the parser may hold up the end of the process."""
HOOKS_SECONDS = 25.0
"""How long its exit hooks may, after that. Kubernetes' own patience may end sooner."""

_log = logging.getLogger("wrapper")


def leave(_signal: int, _frame: FrameType | None) -> None:
    """Nothing is served yet, so nothing has to be finished."""
    os._exit(0)


def finish(app: "App", server: "Server", tracer: "Tracer | None", drain_seconds: float) -> int:
    """Let calls finish, once no more are accepted; return the exit status."""
    app.accepting = False
    latest = time.monotonic() + drain_seconds
    drained = server.drain(drain_seconds)
    if not drained:
        _log.error("requests were still in flight when the drain timeout expired")
    app.end(latest - time.monotonic())
    if app.kept:
        app.kept.flush()
    if tracer:
        tracer.close(SPANS_SECONDS)
    _log.info("stopped")
    return 0 if drained and not app.stuck else 1


def own_handler(number: int) -> Any:
    """Return the handler of a signal as it is without the wrapper."""
    handler = signal.getsignal(number)
    return signal.SIG_DFL if handler is leave else handler


def hand_on(number: int, handler: Any) -> None:
    """Call the handler that the parser's module has set for a signal, now that no call needs anything."""
    if not callable(handler) or handler is signal.default_int_handler:
        return
    try:
        handler(number, None)
    except SystemExit:  # what most of them end with
        return
    except Exception:
        _log.exception("the function's signal handler failed")


def end(status: int) -> NoReturn:
    """End the process, even when the parser's own threads do not want to end."""
    logs.flush()
    threads_ended = threading.Event()
    atexit.register(threads_ended.set)  # the last hook is the first to run

    def end_late() -> None:
        if threads_ended.wait(THREADS_SECONDS):
            time.sleep(HOOKS_SECONDS)
        os._exit(status)

    threading.Thread(target=end_late, daemon=True).start()
    sys.exit(status)
