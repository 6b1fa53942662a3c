"""Structured logs on standard output: one JSON object per line, with the invocation's IDs.

This applies to everything that goes through `logging`. The function can choose another format or other
handlers for its own loggers, but not for `context.logger` and the wrapper; see `own_loggers.py`. Printed
output stays on its own lines; see `printed_lines.py`.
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
import select
import sys
import threading
import time
from collections.abc import Mapping
from json.encoder import encode_basestring as quoted
from typing import Any

from . import own_loggers, printed_lines, redacted_output
from .context import Context, current, current_invocation
from .secret_values import HAS_SECRETS, REDACTED, redact_line, redact_secrets
from .settings import Settings

FLUSH_SECONDS = 0.02

_TRACE_FIELDS = ("trace_id", "span_id", "trace_flags")
"""Fields that are added if the invocation has a trace."""
_TOKEN = re.compile(r"(CheckpointToken\W{1,12})[\w%+/=]{40,}")
"""A checkpoint token allows writes to its durable run. AWS SDK errors include it in URLs."""
_LEVEL_NAMES = {number: logging.getLevelName(number) for number in range(10, 60, 10)}
"""The standard names. Code renames levels with `addLevelName`, often to add colors."""
_log = logging.getLogger("wrapper")
_success_fields = ""
"""The constant fields of every successful invocation's line, as JSON."""


class JsonFormatter(logging.Formatter):
    """Formats a record as one line of JSON.

    `extra` values become fields. A reserved name gets a `_` suffix.
    """

    def __init__(self, fixed: Mapping[str, Any]) -> None:
        super().__init__()
        self._fixed = fixed

    def format(self, record: logging.LogRecord) -> str:
        """Return the line, without a line ending."""
        fields: dict[str, Any] = {
            "timestamp": _timestamp(record.created),
            "level": _LEVEL_NAMES.get(record.levelno, record.levelname).lower(),
            "message": redact_secrets(_message(record)),
            "logger": record.name,
            **self._fixed,
        }
        extra = own_loggers.extra_of(record)
        context = current_invocation()
        if context is not None:
            fields |= _invocation_fields(context)
            if record.name == "wrapper" and "duration_ms" in extra:
                fields["invocation"]["duration_ms"] = extra.pop("duration_ms")
        if HAS_SECRETS:  # Only here, because a value can also occur in the fields that the platform reads.
            extra = _make_serializable(extra, ())
        if record.exc_info:
            fields["stack"] = redact_secrets(self.formatException(record.exc_info))
        elif record.stack_info:
            fields["stack"] = redact_secrets(record.stack_info)
        reserved = (*fields, *_TRACE_FIELDS) if context else fields
        for name, value in extra.items():
            fields[f"{name}_" if name in reserved else name] = value
        return _hide_tokens(_dump(fields))


class LineWriter:
    """Writes whole lines to standard output, so that threads and prints never interleave.

    Frequent routine lines are buffered for at most FLUSH_SECONDS, because a system call for each line would
    increase the wrapper's overhead by 50%. They may be lost if the process is killed.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._pending: collections.deque[str] = collections.deque()
        self._has_pending = threading.Event()
        self._flusher: threading.Thread | None = None
        self._flushed_at = -math.inf

    def write_later(self, line: str) -> None:
        """Buffer a line, unless lines are so rare that waking the flusher would cost more than a write."""
        self._pending.append(line)
        if self._has_pending.is_set():
            return
        if time.monotonic() - self._flushed_at > FLUSH_SECONDS:
            with contextlib.suppress(OSError):
                if select.select((), (1,), (), 0)[1]:  # A full output must not delay the response.
                    self.flush()
                    return
        self._has_pending.set()
        if self._flusher is None:
            self._flusher = threading.Thread(target=self._flush_forever, name="logs", daemon=True)
            self._flusher.start()

    def write(self, line: str) -> None:
        """Write the buffered lines, and then this line."""
        self._pending.append(line)
        self.flush()

    def flush(self) -> None:
        """Write the buffered lines. Raises OSError if the output is closed."""
        with self._lock:
            self._has_pending.clear()
            self._flushed_at = time.monotonic()
            lines = [self._pending.popleft() for _ in range(len(self._pending))]
            data = redacted_output.mark_own_lines("".join(lines).encode("utf-8", "backslashreplace"))
            while data:
                data = data[os.write(1, data) :]

    def _flush_forever(self) -> None:
        while self._has_pending.wait():
            time.sleep(FLUSH_SECONDS)
            with contextlib.suppress(OSError):  # A closed output must not fail an invocation.
                self.flush()


output = LineWriter()


def _reset_after_fork() -> None:
    """Replace the writer in a forked child. The parent flushes its lines, and may hold its lock."""
    global output
    output = LineWriter()


os.register_at_fork(after_in_child=_reset_after_fork)


class LineHandler(logging.Handler):
    """Writes each record immediately, as one line."""

    def emit(self, record: logging.LogRecord) -> None:
        """Write the record. A closed or full output must not fail an invocation."""
        try:
            output.write(self.format(record) + "\n")
        except Exception:
            self.handleError(record)


class RootHandler(LineHandler):
    """The root logger's handler. Code for AWS Lambda often sets a formatter on it."""

    def __init__(self, json_formatter: JsonFormatter) -> None:
        super().__init__()
        self.formatter = self._json_formatter = json_formatter

    def emit(self, record: logging.LogRecord) -> None:
        """Write the record, unless its logger does."""
        if record.exc_info and record.levelno >= logging.ERROR and (context := current_invocation()):
            context.logged_error = record.exc_info[1]
        if record.name not in own_loggers.NAMES:
            super().emit(record)

    def format(self, record: logging.LogRecord) -> str:
        """Return the function's format, redacted and with the ID that printed lines have, or else JSON."""
        if self.formatter not in (None, self._json_formatter):
            with contextlib.suppress(Exception):
                formatted, context = super().format(_with_request_id(record)), current_invocation()
                if text := _hide_tokens(redact_line(formatted)).rstrip("\n"):
                    return printed_lines.add_id(text, context) if context else text
        return self._json_formatter.format(record)


def _with_request_id(record: logging.LogRecord) -> logging.LogRecord:
    """Return a copy of a record with AWS Lambda's field `aws_request_id`, unless it has its own."""
    context = current_invocation()
    return own_loggers.copy_record(record, aws_request_id=context.invocation_id if context else "")


def _supply_request_id_to_formats() -> None:
    """Let the formats of the function's own handlers name `aws_request_id`, without changing records."""
    format_message = logging.Formatter.formatMessage

    def format_with_fallback(formatter: logging.Formatter, record: logging.LogRecord) -> str:
        try:
            return format_message(formatter, record)
        except ValueError:  # The record lacks a field.
            return format_message(formatter, _with_request_id(record))

    logging.Formatter.formatMessage = format_with_fallback  # type: ignore[method-assign, assignment]


def configure(settings: Settings) -> None:
    """Send all logging at the configured level to standard output, and line-buffer prints."""
    global _success_fields
    service = {"name": settings.function_name, "namespace": settings.function_namespace}
    fixed = {"service": service, "third_party_id": settings.third_party_id, "parser_id": settings.parser_id}
    _success_fields = _dump({"message": "the event was handled", "logger": "wrapper", **fixed})[1:-1]
    own_handler, root_handler = LineHandler(), RootHandler(JsonFormatter(fixed))
    own_handler.setFormatter(JsonFormatter(fixed))
    _supply_request_id_to_formats()
    logging.raiseExceptions = False
    root = logging.getLogger()
    root.handlers[:] = [root_handler]
    root.setLevel(settings.log_level.upper())
    own_loggers.protect(own_handler, root_handler, root.level)
    atexit.register(flush)
    if hasattr(sys.stdout, "reconfigure"):
        sys.stdout.reconfigure(line_buffering=True, write_through=False)


def log_success(context: Context, duration_ms: float, http: Mapping[str, Any] | None = None) -> None:
    """Log a successful invocation, bypassing LogRecord for speed. `http` describes a request."""
    if not _log.isEnabledFor(logging.INFO):
        return
    event, trace, optional_fields = context.event, context.trace, ""
    if trace.trace_id:
        optional_fields = (
            f',"trace_id":"{trace.trace_id}","span_id":"{trace.span_id}","trace_flags":"{trace.flags}"'
        )
    if http:
        optional_fields += f',"http":{_dump(_make_serializable(dict(http), ()) if HAS_SECRETS else http)}'
    output.write_later(
        f'{{"timestamp":"{_timestamp(time.time())}","level":"info",{_success_fields},'
        f'"correlation_id":{quoted(context.correlation_id)},'
        f'"invocation":{{"id":{quoted(context.invocation_id)},'
        f'"cold_start":{"true" if context.cold_start else "false"},"duration_ms":{duration_ms}}},'
        f'"cloudevent":{{"id":{quoted(event.id)},"type":{quoted(event.type)},'
        f'"source":{quoted(event.source)}}}{optional_fields}}}\n'
    )


def log_failure(context: Context, **fields: Any) -> None:
    """Log a failed invocation."""
    token = current.set(context)
    _log.error("the event was not handled", extra=fields)
    current.reset(token)


def log_background_error(invocation: Context | None, message: str, error: BaseException | None) -> None:
    """Log an unhandled error of a thread or task, with the invocation that started it."""
    token = current.set(invocation)
    _log.error("a background task of an invocation failed", exc_info=error, extra={"what": message})
    current.reset(token)


def instrument_threads() -> None:
    """Make threads record the invocation that started them, and log their errors."""
    start = threading.Thread.start

    def start_with_context(thread: threading.Thread) -> None:
        thread.call = current_invocation()  # type: ignore[attr-defined]
        if pools := sys.modules.get("concurrent.futures.thread"):
            _instrument_pools(pools)
        start(thread)

    def log_thread_error(details: threading.ExceptHookArgs) -> None:
        if not isinstance(details.exc_value, SystemExit):
            name = details.thread.name if details.thread else "a thread"
            log_background_error(getattr(details.thread, "call", None), name, details.exc_value)

    threading.Thread.start = start_with_context  # type: ignore[method-assign, assignment]
    threading.excepthook = log_thread_error


@functools.cache
def _instrument_pools(pools: Any) -> None:
    """Make pool work items record their invocation, because pool threads outlive invocations."""

    class WorkItem(pools._WorkItem):  # type: ignore[misc]
        def __init__(self, *values: Any) -> None:
            super().__init__(*values)
            self._call = current_invocation()

        def run(self, *values: Any) -> None:
            token = current.set(self._call)
            super().run(*values)
            current.reset(token)

    pools._WorkItem = WorkItem


def flush() -> None:
    """Write the buffered lines, and unfinished printed ones, before the process exits."""
    with contextlib.suppress(OSError):
        output.flush()
    printed_lines.flush()


def _hide_tokens(text: str) -> str:
    return _TOKEN.sub(r"\1hidden", text) if "CheckpointToken" in text else text


def _message(record: logging.LogRecord) -> str:
    try:
        return record.getMessage()
    except Exception:  # The arguments do not match the format, or cannot be converted to strings.
        return f"{_safe_str(record.msg)} {_safe_str(record.args)}"


def _dump(fields: Mapping[str, Any]) -> str:
    try:
        return _JSON.encode(fields)
    except (TypeError, ValueError, RecursionError):
        return _JSON.encode(_make_serializable(fields, ()))


def _make_serializable(value: Any, ancestors: tuple[int, ...]) -> Any:
    """Replace what JSON cannot represent: non-string keys, cycles and NaN. Redact secrets."""
    if isinstance(value, str):
        return redact_secrets(value)
    if isinstance(value, float) and not math.isfinite(value):
        return str(value)
    if isinstance(value, int | float) and REDACTED in (text := _safe_str(value)):
        return text
    if not isinstance(value, dict | list | tuple):
        return value
    if id(value) in ancestors or len(ancestors) == _MAX_DEPTH:
        return "…"
    ancestors = (*ancestors, id(value))
    if isinstance(value, dict):
        return {_safe_str(key): _make_serializable(item, ancestors) for key, item in value.items()}
    return [_make_serializable(item, ancestors) for item in value]


def _safe_str(value: Any) -> str:
    try:
        return redact_secrets(value.isoformat() if hasattr(value, "isoformat") else str(value) or repr(value))
    except Exception:  # The function's classes can raise anything.
        return f"<{type(value).__name__}>"


_JSON = json.JSONEncoder(default=_safe_str, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
_MAX_DEPTH = 50


def _invocation_fields(context: Context) -> dict[str, Any]:
    event, trace = context.event, context.trace
    fields: dict[str, Any] = {
        "correlation_id": context.correlation_id,
        "invocation": {"id": context.invocation_id, "cold_start": context.cold_start},
        "cloudevent": {"id": event.id, "type": event.type, "source": event.source},
    }
    if trace.trace_id:
        fields |= zip(_TRACE_FIELDS, (trace.trace_id, trace.span_id, trace.flags), strict=True)
    return fields


def _timestamp(seconds: float) -> str:
    return f"{_format_seconds(int(seconds))}.{int(seconds % 1 * 1000):03d}Z"


@functools.lru_cache(maxsize=4)
def _format_seconds(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))
