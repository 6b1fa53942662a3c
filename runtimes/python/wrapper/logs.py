"""Structured logs on standard output: one JSON object a line, with the ids of the call that it belongs to.

Everything that goes through `logging`, the parser's own loggers included, is written so, unless the parser
configures `logging` anew: then only `context.logger` and the wrapper go on. What a parser prints stays as it
is, on lines of its own.
"""

import atexit
import collections
import contextlib
import functools
import json
import logging
import math
import os
import re
import sys
import threading
import time
from collections.abc import Mapping
from json.encoder import encode_basestring as quoted
from typing import Any

from . import own_loggers
from .context import Context, current
from .settings import Settings

FLUSH_SECONDS = 0.02

_TRACED = ("trace_id", "span_id", "trace_flags")
"""Fields of lines that belong to a call, if that has a trace."""
_TOKEN = re.compile(r"(CheckpointToken\W{1,12})[\w%+/=]{40,}")
"""Whoever reads it could write into the durable run; errors of AWS's SDK have it in URLs."""
_log = logging.getLogger("wrapper")
_handled = ""
"""The fields that are the same in the line of every successful call, as JSON."""


class JsonFormatter(logging.Formatter):
    """Turns a record into one line; values of `extra` become fields, with `_` behind a name that is taken."""

    def __init__(self, fixed: Mapping[str, Any]) -> None:
        super().__init__()
        self._fixed = fixed

    def format(self, record: logging.LogRecord) -> str:
        """Return the line, without its line end."""
        fields: dict[str, Any] = {
            "timestamp": _timestamp(record.created),
            "level": record.levelname.lower(),
            "message": _message(record),
            "logger": record.name,
            **self._fixed,
        }
        extra = own_loggers.extra_of(record)
        context = _call()
        if context is not None:
            fields |= _call_fields(context)
            if record.name == "wrapper" and "duration_ms" in extra:
                fields["invocation"]["duration_ms"] = extra.pop("duration_ms")
        if record.exc_info:
            fields["stack"] = self.formatException(record.exc_info)
        elif record.stack_info:
            fields["stack"] = record.stack_info
        taken = (*fields, *_TRACED) if context else fields
        for name, value in extra.items():
            fields[f"{name}_" if name in taken else name] = value
        line = _dump(fields)
        return _TOKEN.sub(r"\1hidden", line) if "CheckpointToken" in line else line


class Output:
    """Standard output by whole lines, so that those of different threads, and prints, never mix.

    Lines that tell nothing unexpected wait there for others, for FLUSH_SECONDS at most: a system call for
    each would cost a call as much as half of all else that the wrapper does. A process that is killed may
    lose them.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._waiting: collections.deque[str] = collections.deque()
        self._something = threading.Event()
        self._flusher: threading.Thread | None = None

    def write_later(self, line: str) -> None:
        """Let a line wait for others."""
        self._waiting.append(line)
        if self._something.is_set():
            return
        self._something.set()
        if self._flusher is None:
            self._flusher = threading.Thread(target=self._flush_forever, name="logs", daemon=True)
            self._flusher.start()

    def write(self, line: str) -> None:
        """Write what waits, and then this line."""
        self._waiting.append(line)
        self.flush()

    def flush(self) -> None:
        """Write what waits. Raises OSError when the output is closed."""
        with self._lock:
            self._something.clear()
            lines = [self._waiting.popleft() for _ in range(len(self._waiting))]
            data = "".join(lines).encode("utf-8", "backslashreplace")
            while data:
                data = data[os.write(1, data) :]

    def _flush_forever(self) -> None:
        while self._something.wait():
            time.sleep(FLUSH_SECONDS)
            with contextlib.suppress(OSError):  # a closed output is no reason to fail a call
                self.flush()


output = Output()


def _begin_anew() -> None:
    """Leave the waiting lines to the process that was forked; its lock may be held for ever here."""
    global output
    output = Output()


os.register_at_fork(after_in_child=_begin_anew)


class LineHandler(logging.Handler):
    """Writes each record as a line, at once."""

    def emit(self, record: logging.LogRecord) -> None:
        """Write the record; a closed or full output is no reason to fail a call."""
        try:
            output.write(self.format(record) + "\n")
        except Exception:
            self.handleError(record)


def configure(settings: Settings) -> None:
    """Send all logging to standard output, from the configured level on; let prints go out by lines."""
    global _handled
    service = {"name": settings.function_name, "namespace": settings.function_namespace}
    fixed = {"service": service, "third_party_id": settings.third_party_id, "parser_id": settings.parser_id}
    _handled = _dump({"message": "the event was handled", "logger": "wrapper", **fixed})[1:-1]
    handler = LineHandler()
    handler.setFormatter(JsonFormatter(fixed))
    logging.raiseExceptions = False
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(settings.log_level.upper())
    own_loggers.keep(handler, root.level)
    atexit.register(flush)
    if hasattr(sys.stdout, "reconfigure"):
        sys.stdout.reconfigure(line_buffering=True, write_through=False)


def log_success(context: Context, duration_ms: float, http: Mapping[str, Any] | None = None) -> None:
    """Log a call that succeeded, without a record: most calls have no other line. `http` is of a request."""
    if not _log.isEnabledFor(logging.INFO):
        return
    event, trace, more = context.event, context.trace, ""
    if trace.trace_id:
        more = f',"trace_id":"{trace.trace_id}","span_id":"{trace.span_id}","trace_flags":"{trace.flags}"'
    if http:
        more += f',"http":{_dump(http)}'
    output.write_later(
        f'{{"timestamp":"{_timestamp(time.time())}","level":"info",{_handled},'
        f'"correlation_id":{quoted(context.correlation_id)},'
        f'"invocation":{{"id":{quoted(context.invocation_id)},'
        f'"cold_start":{"true" if context.cold_start else "false"},"duration_ms":{duration_ms}}},'
        f'"cloudevent":{{"id":{quoted(event.id)},"type":{quoted(event.type)},'
        f'"source":{quoted(event.source)}}}{more}}}\n'
    )


def log_failure(context: Context, **fields: Any) -> None:
    """Log a call that failed."""
    token = current.set(context)
    _log.error("the event was not handled", extra=fields)
    current.reset(token)


def log_late_error(call: Context | None, message: str, error: BaseException | None) -> None:
    """Log an error in a thread or task that no code waits for, with the call that started it."""
    token = current.set(call)
    _log.error("a background task of an invocation failed", exc_info=error, extra={"what": message})
    current.reset(token)


def watch_threads() -> None:
    """Let threads know the call that started them, and log their errors."""
    start = threading.Thread.start

    def started(thread: threading.Thread) -> None:
        thread.call = _call()  # type: ignore[attr-defined]
        if pools := sys.modules.get("concurrent.futures.thread"):
            _watch_pools(pools)
        start(thread)

    def failed(told: threading.ExceptHookArgs) -> None:
        if not isinstance(told.exc_value, SystemExit):
            name = told.thread.name if told.thread else "a thread"
            log_late_error(getattr(told.thread, "call", None), name, told.exc_value)

    threading.Thread.start = started  # type: ignore[method-assign, assignment]
    threading.excepthook = failed


@functools.cache
def _watch_pools(pools: Any) -> None:
    """Let the work of pools know the call that it is for: their threads were started by earlier ones."""

    class WorkItem(pools._WorkItem):  # type: ignore[misc]
        def __init__(self, *values: Any) -> None:
            super().__init__(*values)
            self._call = _call()

        def run(self, *values: Any) -> None:
            token = current.set(self._call)
            super().run(*values)
            current.reset(token)

    pools._WorkItem = WorkItem


def _call() -> Context | None:
    """Return the call that the running code belongs to, or that has started its thread."""
    return current.get() or getattr(threading.current_thread(), "call", None)


def flush() -> None:
    """Write what waits."""
    with contextlib.suppress(OSError):
        output.flush()


def _message(record: logging.LogRecord) -> str:
    try:
        return record.getMessage()
    except Exception:  # the arguments do not fit, or are no texts
        return f"{_text(record.msg)} {_text(record.args)}"


def _dump(fields: Mapping[str, Any]) -> str:
    try:
        return _JSON.encode(fields)
    except (TypeError, ValueError, RecursionError):
        return _JSON.encode(_plain(fields, ()))


def _plain(value: Any, within: tuple[int, ...]) -> Any:
    """Return a value without what JSON does not have: other keys than texts, circles, NaN."""
    if isinstance(value, float) and not math.isfinite(value):
        return str(value)
    if not isinstance(value, dict | list | tuple):
        return value
    if id(value) in within or len(within) == _DEEPEST:
        return "…"
    within = (*within, id(value))
    if isinstance(value, dict):
        return {_text(key): _plain(each, within) for key, each in value.items()}
    return [_plain(each, within) for each in value]


def _text(value: Any) -> str:
    try:
        return value.isoformat() if hasattr(value, "isoformat") else str(value) or repr(value)
    except Exception:  # whatever a class of the parser does there
        return f"<{type(value).__name__}>"


_JSON = json.JSONEncoder(default=_text, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
_DEEPEST = 50


def _call_fields(context: Context) -> dict[str, Any]:
    event, trace = context.event, context.trace
    fields: dict[str, Any] = {
        "correlation_id": context.correlation_id,
        "invocation": {"id": context.invocation_id, "cold_start": context.cold_start},
        "cloudevent": {"id": event.id, "type": event.type, "source": event.source},
    }
    if trace.trace_id:
        fields |= zip(_TRACED, (trace.trace_id, trace.span_id, trace.flags), strict=True)
    return fields


def _timestamp(seconds: float) -> str:
    return f"{_second(int(seconds))}.{int(seconds % 1 * 1000):03d}Z"


@functools.lru_cache(maxsize=4)
def _second(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))
