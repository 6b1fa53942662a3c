"""Loads the handler and serves it.

The exit status is 0 after SIGTERM if every in-flight request was completed. It is 78 for a permanent startup
failure, such as a missing package. It is 1 for a temporary startup failure, a stuck handler, or requests
still in flight after the drain time. The last log line explains a startup failure.
"""

import logging
import os
import signal
import sys
import time
from typing import TYPE_CHECKING

from . import handlers, import_times, logs, printed_lines, records, shutdown
from .http11 import Request, Response
from .kept_calls import InvocationRecorder, read_recording_settings
from .main_thread import MainThread, provide_event_loop
from .public_requests import Guard
from .routes import App
from .server import Connection, Limits, Server
from .settings import InvalidSettings, Settings, is_tracing_enabled, settings_from

if TYPE_CHECKING:
    from .durable_calls import InvocationVerifier, LocalReplayVerifier
    from .outgoing_requests import RequestReplayer
    from .tracing import Tracer

EXIT_PERMANENT_FAILURE = 78
"""EX_CONFIG from sysexits.h. The platform fails such a revision without waiting for more restarts."""

_SHARED_FOLDERS = "KNATIVE_LAMBDA_SHARED_FOLDERS"
_log = logging.getLogger("wrapper")


def main() -> int:
    """Run the function until a signal stops it, and return the exit status."""
    signal.signal(signal.SIGTERM, shutdown.exit_immediately)
    wrapper_folder = os.path.dirname(os.path.abspath(__file__))
    root = os.path.join(os.path.dirname(wrapper_folder), "code")
    code = _function_folder(root)
    try:
        settings = settings_from(os.environ)
        logs.configure(settings)
        records.configure(os.environ)
        if records.sender:  # Otherwise no control plane reads the log.
            printed_lines.install()
        logs.instrument_threads()
        provide_event_loop()
        # These must be set up before the function's code opens a connection.
        recorder, replayer = _create_recorder(settings), _create_replayer()
        _enter_project(wrapper_folder, code)
        _add_shared_folders(code, root)
        handler = _load_handler(settings, code)
        if settings.durable != "false":
            from .durable_checks import DurableHandler

            handler = DurableHandler(*handler)
            # The SDK's client would report the placeholder keys that the platform sets.
            logging.getLogger("botocore.credentials").setLevel(logging.WARNING)
        elif settings.handler_event == "mixed" and type(handler) is handlers.Handler:
            from .mixed_events import MixedHandler

            handler = MixedHandler(*handler)
        return _serve(settings, handler, recorder, replayer)
    except (InvalidSettings, handlers.HandlerError) as error:
        _log_startup_failure(str(error), error)
        return 1 if _is_temporary(error.__cause__) else EXIT_PERMANENT_FAILURE
    except OSError as error:
        _log_startup_failure(f"cannot listen on the port: {error}", error)
    return 1


def _load_handler(settings: Settings, code: str) -> handlers.Handler:
    if settings.has_aws_variables:
        from .aws_variables import set_aws_variables  # Imported lazily.

        set_aws_variables(settings, code)
    if settings.web and settings.handler == "Procfile":
        from .own_server import start_server

        with import_times.collect_from_children() as variables:
            return start_server(settings, variables)
    stop_timing = import_times.start_timing(import_times.measured.extend)
    try:
        if not settings.web:
            return handlers.load(settings.handler, code)
        from .applications import adapt_application  # Imported lazily.

        return handlers.load(settings.handler, code, adapt_application)
    finally:
        stop_timing()


def _is_temporary(cause: BaseException | None) -> bool:
    """Return whether a restart may succeed. Most errors in the function's code may be temporary."""
    if isinstance(cause, SyntaxError):
        return str(cause.filename).startswith("<")  # A syntax error in an evaluated string depends on data.
    return isinstance(cause, Exception) and not isinstance(cause, ImportError)


def _function_folder(code: str) -> str:
    """Return the function's folder. In a monorepo, a marker file names it."""
    try:
        with open(os.path.join(code, ".funcfolder"), encoding="utf-8") as file:
            return os.path.join(code, file.read().strip())
    except FileNotFoundError:
        return code


def _enter_project(wrapper_folder: str, code: str) -> None:
    """Set up the process as for `python parser.py` in the project's folder and environment."""
    wrapper_paths, source = {wrapper_folder, os.path.dirname(wrapper_folder)}, os.path.join(code, "src")
    other_paths = [path for path in sys.path if os.path.abspath(path) not in wrapper_paths]
    preload = os.path.join(wrapper_folder, "preload")  # It has the package kn_lambda.
    # `src` comes last, because an installed copy of the package may include compiled parts.
    sys.path[:] = [code, preload, *other_paths, *([source] if os.path.isdir(source) else [])]
    os.chdir(code)
    if sys.prefix != sys.base_prefix:
        os.environ["VIRTUAL_ENV"] = sys.prefix
        os.environ["PATH"] = os.pathsep.join((f"{sys.prefix}/bin", os.environ.get("PATH", os.defpath)))


def _add_shared_folders(code: str, root: str) -> None:
    """Make the modules in a monorepo's parent folders importable, after all installed packages.

    `kn-lambda dev` sets the variable itself. A project's own server reads it in `sitecustomize.py`.
    """
    folders, folder = [], os.path.normpath(code)
    while folder.startswith(root + os.sep):
        folders.append(folder := os.path.dirname(folder))
    if folders:
        os.environ[_SHARED_FOLDERS] = os.pathsep.join(folders)
    sys.path += filter(None, os.environ.get(_SHARED_FOLDERS, "").split(os.pathsep))


def _serve(
    settings: Settings,
    handler: handlers.Handler,
    recorder: InvocationRecorder | None,
    replayer: "RequestReplayer | None",
) -> int:
    tracer = _create_tracer(settings) if is_tracing_enabled(os.environ) else None
    main_thread = MainThread()
    routes = App
    if settings.web:
        from .web_routes import WebApp  # Imported lazily.

        routes = WebApp
    guard = Guard(settings, os.environ, is_application=handler.is_application)
    app = routes(
        settings,
        handler,
        on_stuck=lambda: server.stop(),
        tracer=tracer,
        main_thread=main_thread,
        platform=_create_verifier(settings),
        recorder=recorder,
        web=None if settings.web or settings.durable != "false" else _handle_web_request,
    )
    app.startup()
    limits = Limits(max_body_bytes=settings.max_body_bytes)
    served_app = replayer.wrap(app) if replayer else app
    server = Server(served_app, host=settings.host, port=settings.port, limits=limits, admit=guard.admit)
    function_handlers = {
        signal_number: shutdown.original_handler(signal_number)
        for signal_number in (signal.SIGTERM, signal.SIGINT)
    }
    server.stop_on(function_handlers)
    age = _age_seconds()
    app.metrics.ready(age)
    if records.sender:
        records.sender.set_start(age, import_times.measured)
    _log.info("ready", extra={"handler": handler.name, "port": server.port, "start_ms": round(age * 1000)})

    def serve() -> int:
        app.start_watchers()
        server.serve(on_signal=main_thread.wake)
        return shutdown.drain(app, server, tracer, settings.drain_seconds)

    status = main_thread.serve(serve)
    if server.stopped_by:
        shutdown.call_function_handler(
            server.stopped_by, function_handlers[signal.Signals(server.stopped_by)]
        )
    return status


def _handle_web_request(app: App, request: Request, connection: Connection) -> Response | None:
    from .web_routes import handle_web_request  # Imported lazily.

    return handle_web_request(app, request, connection)


def _create_recorder(settings: Settings) -> InvocationRecorder | None:
    """Return the invocation recorder, if enabled.

    Durable runs have their journal instead. HTTP requests are not recorded, because they contain cookies and
    keys.
    """
    recording = read_recording_settings(os.environ)
    if recording is None or records.sender is None or settings.web or settings.durable != "false":
        return None
    if recording.requests:
        from .outgoing_requests import (
            start_recording,  # Imported lazily: http.client adds 10 ms to a cold start.
        )

        start_recording()
    return InvocationRecorder(recording, records.sender)


def _create_replayer() -> "RequestReplayer | None":
    if not (path := os.environ.get("KNATIVE_LAMBDA_TRIAL")):
        return None
    from .outgoing_requests import RequestReplayer

    return RequestReplayer(path)


def _create_tracer(settings: Settings) -> "Tracer | None":
    from . import tracing  # Imported lazily.

    return tracing.create(os.environ, settings)


def _create_verifier(settings: Settings) -> "InvocationVerifier | LocalReplayVerifier | None":
    if settings.durable == "false":
        return None
    from .durable_calls import InvocationVerifier, LocalReplayVerifier  # Imported lazily.

    return (
        LocalReplayVerifier()
        if settings.durable == "replays"
        else InvocationVerifier(settings.durable_url, settings.function_name)
    )


def _log_startup_failure(message: str, error: BaseException) -> None:
    if _log.parent is logging.root:  # Invalid settings have prevented the configuration.
        logs.configure(Settings(function_name="", function_namespace=""))
    logs.flush()  # Kubernetes keeps only the end of the log, so the reason must come last.
    cause = error.__cause__
    if cause is not None:
        _log.debug("cause of the startup failure", exc_info=(type(cause), cause, cause.__traceback__))
    _log.critical(message)


def _age_seconds() -> float:
    """Return the age of this process, accurate to 10 ms, or 0 if it is unavailable."""
    if sys.platform != "linux":
        return 0.0
    try:
        with open("/proc/self/stat", "rb") as file:
            started = int(file.read().rpartition(b")")[2].split()[19]) / os.sysconf("SC_CLK_TCK")
        return max(0.0, time.clock_gettime(time.CLOCK_BOOTTIME) - started)
    except (OSError, ValueError):
        return 0.0


def run() -> None:
    """Run the function, and exit even if its own threads are still running."""
    shutdown.exit_process(main())
