"""Graceful shutdown: drains invocations, then runs the function's cleanup, with time limits."""

import atexit
import logging
import os
import signal
import sys
import threading
import time
from types import FrameType
from typing import TYPE_CHECKING, Any, NoReturn

from . import logs, printed_lines, records

if TYPE_CHECKING:
    from .routes import App
    from .server import Server
    from .tracing import Tracer

SPANS_SECONDS = 2.0
"""Time allowed for exporting the last spans."""
THREADS_SECONDS = 2.0
"""How long the function's threads may delay the exit."""
HOOKS_SECONDS = 25.0
"""Additional time for the function's exit hooks. The Kubernetes grace period may expire sooner."""

_log = logging.getLogger("wrapper")


def exit_immediately(_signal: int, _frame: FrameType | None) -> None:
    """Handle SIGTERM during startup, when there is nothing to drain."""
    printed_lines.flush()
    os._exit(0)


def drain(app: "App", server: "Server", tracer: "Tracer | None", drain_seconds: float) -> int:
    """Stop accepting invocations, wait for running ones, and return the exit status."""
    app.accepting = False
    deadline = time.monotonic() + drain_seconds
    drained = server.drain(drain_seconds)
    if not drained:
        _log.error("requests were still in flight when the drain timeout expired")
    app.shutdown(deadline - time.monotonic())
    if app.recorder:
        app.recorder.flush()
    if records.sender:
        records.sender.close()
    if tracer:
        tracer.close(SPANS_SECONDS)
    _log.info("stopped")
    return 0 if drained and not app.stuck else 1


def original_handler(number: int) -> Any:
    """Return the handler that a signal would have without the wrapper."""
    handler = signal.getsignal(number)
    return signal.SIG_DFL if handler is exit_immediately else handler


def call_function_handler(number: int, handler: Any) -> None:
    """Call the signal handler that the function's module installed, after draining."""
    if not callable(handler) or handler is signal.default_int_handler:
        return
    try:
        handler(number, None)
    except SystemExit:  # Most handlers call sys.exit.
        return
    except Exception:
        _log.exception("the function's signal handler failed")


def exit_process(status: int) -> NoReturn:
    """Exit the process, even if the function's threads are still running."""
    logs.flush()
    threads_ended = threading.Event()
    atexit.register(threads_ended.set)  # Exit hooks run in reverse order, so this one runs first.

    def force_exit() -> None:
        if threads_ended.wait(THREADS_SECONDS):
            time.sleep(HOOKS_SECONDS)
        logs.flush()
        os._exit(status)

    threading.Thread(target=force_exit, daemon=True).start()
    sys.exit(status)
