"""Find the handler and serve it.

Exit status: 0 after SIGTERM when every request in flight was answered; 78 when the function cannot be
started and never will be, such as for a missing package; 1 when it may be the next time, a handler got
stuck, or requests were still in flight at the end of the drain time. The last log line says why it cannot be
started.
"""

import logging
import os
import signal
import sys
import time
from typing import TYPE_CHECKING

from . import handlers, logs, shutdown
from .http11 import Request, Response
from .kept_calls import KeptCalls, keeping_from
from .main_thread import MainThread
from .public_requests import Guard
from .routes import App
from .server import Connection, Limits, Server
from .settings import InvalidSettings, Settings, sends_spans, settings_from

if TYPE_CHECKING:
    from .durable_calls import Platform, Replays
    from .outgoing_requests import Replayed
    from .tracing import Tracer

NEVER_STARTS = 78
"""EX_CONFIG of sysexits.h. The platform gives such a revision up without waiting for more restarts."""

_log = logging.getLogger("wrapper")


def main() -> int:
    """Run the function until a signal stops it; return the exit status."""
    signal.signal(signal.SIGTERM, shutdown.leave)
    own = os.path.dirname(os.path.abspath(__file__))
    code = _function_folder(os.path.join(os.path.dirname(own), "code"))
    try:
        settings = settings_from(os.environ)
        logs.configure(settings)
        logs.watch_threads()
        kept, replayed = _kept(settings), _replayed()  # before the function's code makes a connection
        _settle(own, code)
        handler = _load(settings, code)
        if settings.durable != "false":
            from .durable_checks import DurableHandler

            handler = DurableHandler(*handler)
        elif settings.handler_event == "mixed" and type(handler) is handlers.Handler:
            from .mixed_events import MixedHandler

            handler = MixedHandler(*handler)
        return _serve(settings, handler, kept, replayed)
    except (InvalidSettings, handlers.HandlerError) as error:
        _fail(str(error), error)
        return 1 if _may_pass(error.__cause__) else NEVER_STARTS
    except OSError as error:
        _fail(f"cannot listen on the port: {error}", error)
    return 1


def _load(settings: Settings, code: str) -> handlers.Handler:
    if not settings.web:
        return handlers.load(settings.handler, code)
    if settings.handler == "Procfile":
        from .own_server import started

        return started(settings)
    from .applications import fitted  # not loaded for nothing

    return handlers.load(settings.handler, code, fitted)


def _may_pass(cause: BaseException | None) -> bool:
    """Return whether the next start may work: whatever else the parser's own code raises may pass."""
    if isinstance(cause, SyntaxError):
        return str(cause.filename).startswith("<")  # in a text that was evaluated, which is data
    return isinstance(cause, Exception) and not isinstance(cause, ImportError)


def _function_folder(code: str) -> str:
    """Return the function's folder: in the code of a monorepo a file names it."""
    try:
        with open(os.path.join(code, ".funcfolder"), encoding="utf-8") as file:
            return os.path.join(code, file.read().strip())
    except FileNotFoundError:
        return code


def _settle(own: str, code: str) -> None:
    """Make it as it is for `python parser.py` in the project's folder, with its environment activated."""
    ours, source = {own, os.path.dirname(own)}, os.path.join(code, "src")
    others = [path for path in sys.path if os.path.abspath(path) not in ours]
    # Last: where a package is installed as well, it may have been compiled.
    sys.path[:] = [code, *others, *([source] if os.path.isdir(source) else [])]
    os.chdir(code)
    if sys.prefix != sys.base_prefix:
        os.environ["VIRTUAL_ENV"] = sys.prefix
        os.environ["PATH"] = os.pathsep.join((f"{sys.prefix}/bin", os.environ.get("PATH", os.defpath)))


def _serve(
    settings: Settings, handler: handlers.Handler, kept: KeptCalls | None, replayed: "Replayed | None"
) -> int:
    tracer = _tracer(settings) if sends_spans(os.environ) else None
    main_thread = MainThread()
    routes, is_application = App, False
    if settings.web:
        from .applications import Application  # not loaded for nothing
        from .web_routes import WebApp

        routes, is_application = WebApp, isinstance(handler, Application)
    guard = Guard(settings, os.environ, is_application=is_application)
    app = routes(
        settings,
        handler,
        on_stuck=lambda: server.stop(),
        tracer=tracer,
        main_thread=main_thread,
        platform=_platform(settings),
        kept=kept,
        web=None if settings.web or settings.durable != "false" else _answer_request,
    )
    app.begin()
    limits = Limits(max_body_bytes=settings.max_body_bytes)
    served = replayed.around(app) if replayed else app
    server = Server(served, host=settings.host, port=settings.port, limits=limits, admit=guard.admit)
    own = {number: shutdown.own_handler(number) for number in (signal.SIGTERM, signal.SIGINT)}
    server.stop_on(own)
    app.metrics.ready(_age_seconds())
    _log.info(
        "ready",
        extra={"handler": handler.name, "port": server.port, "start_ms": round(_age_seconds() * 1000)},
    )

    def serve() -> int:
        app.watch()
        server.serve()
        return shutdown.finish(app, server, tracer, settings.drain_seconds)

    status = main_thread.serve(serve)
    if server.stopped_by:
        shutdown.hand_on(server.stopped_by, own[signal.Signals(server.stopped_by)])
    return status


def _answer_request(app: App, request: Request, connection: Connection) -> Response | None:
    from .web_routes import answer  # not loaded for nothing

    return answer(app, request, connection)


def _kept(settings: Settings) -> KeptCalls | None:
    """Return what keeps calls. Runs have their journal, and requests of the web hold cookies and keys."""
    keeping = keeping_from(os.environ)
    if keeping is None or settings.web or settings.durable != "false":
        return None
    if keeping.requests:
        from .outgoing_requests import keep  # http.client is worth 10 ms of a cold start

        keep()
    return KeptCalls(keeping)


def _replayed() -> "Replayed | None":
    if not (path := os.environ.get("KNATIVE_LAMBDA_TRIAL")):
        return None
    from .outgoing_requests import Replayed

    return Replayed(path)


def _tracer(settings: Settings) -> "Tracer | None":
    from . import tracing  # not loaded for nothing

    return tracing.create(os.environ, settings)


def _platform(settings: Settings) -> "Platform | Replays | None":
    if settings.durable == "false":
        return None
    from .durable_calls import Platform, Replays  # not loaded for nothing

    return (
        Replays() if settings.durable == "replays" else Platform(settings.durable_url, settings.function_name)
    )


def _fail(message: str, error: BaseException) -> None:
    if not logging.getLogger().handlers:
        logs.configure(Settings(function_name="", function_namespace=""))
    cause = error.__cause__
    if cause is not None:
        _log.debug("cause of the startup failure", exc_info=(type(cause), cause, cause.__traceback__))
    _log.critical(message)


def _age_seconds() -> float:
    """Return the age of this process, to 10 ms; 0 where the system does not tell."""
    try:
        with open("/proc/self/stat", "rb") as file:
            started = int(file.read().rpartition(b")")[2].split()[19]) / os.sysconf("SC_CLK_TCK")
        return max(0.0, time.clock_gettime(time.CLOCK_BOOTTIME) - started)
    except (OSError, ValueError, AttributeError):
        return 0.0


def run() -> None:
    """Run the function, and end the process even when the parser's own threads do not want to end."""
    shutdown.end(main())
