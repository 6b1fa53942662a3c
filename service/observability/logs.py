"""Writes the log as JSON lines on standard output.

The fields are level, ts, caller, msg, the request's correlation_id and trace_id, and those of
`extra=fields(...)`. Other `extra` values are not written. Event data is never logged. Stack traces are logged
only for unexpected errors. Secrets of durable runs, as in paths of the AWS API, are redacted.
"""

import datetime
import json
import logging
import sys
from contextvars import ContextVar
from typing import Any, Final, TextIO

from automation.durable.capability_keys import redact_keys
from service.http.request_context import RequestContext

PREFIX: Final = "kl_"
"""Prefix of fields in `extra`, which must not collide with attributes of a LogRecord."""

MAX_TEXT_CHARACTERS: Final = 2048
"""Maximum length of a message or field. Strings from other systems can be long."""

PROBE_METHODS: Final = ("GET", "HEAD")
"""Methods of probes and scrapes, which are logged at debug level only."""

_NUMBERS: Final = (bool, int, float)
_LEVELS: Final = {"WARNING": "warn", "CRITICAL": "error"}

current_request: ContextVar[RequestContext | None] = ContextVar("current_request", default=None)
"""The context of the request that the current task is serving. Its IDs are added to every line."""


class JsonFormatter(logging.Formatter):
    """Formats a record as one line of ASCII JSON."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the line, without a line ending."""
        line: dict[str, Any] = {
            "level": _LEVELS.get(record.levelname, record.levelname.lower()),
            "ts": datetime.datetime.fromtimestamp(record.created, datetime.UTC).isoformat(),
            "caller": f"{record.name}:{record.lineno}",
            "msg": _truncate(record.getMessage()),
        }
        line.update(_request_fields())
        line.update(
            (name.removeprefix(PREFIX), _truncate(value))
            for name, value in record.__dict__.items()
            if name.startswith(PREFIX) and value is not None
        )
        if record.exc_info:
            line["stack"] = self.formatException(record.exc_info)
        return redact_keys(json.dumps(line))


def configure(level: str, stream: TextIO | None = None) -> None:
    """Write this process's logs as JSON lines, at `level` (debug, info, warn, error) and above."""
    handler = logging.StreamHandler(stream or sys.stdout)
    handler.setFormatter(JsonFormatter())
    logging.basicConfig(
        level={"warn": logging.WARNING}.get(level, level.upper()), handlers=[handler], force=True
    )
    logging.getLogger("uvicorn").setLevel(logging.WARNING)
    for name in ("botocore", "boto3", "urllib3", "s3transfer"):
        # At debug level, these loggers write signatures and bodies that contain credentials.
        logging.getLogger(name).setLevel(logging.INFO)


def _request_fields() -> dict[str, str]:
    context = current_request.get()
    if context is None:
        return {}
    return {
        "correlation_id": context.correlation_id,
        **({"trace_id": context.trace_id} if context.trace_id else {}),
    }


def _truncate(value: Any) -> Any:
    return value if isinstance(value, _NUMBERS) else str(value)[:MAX_TEXT_CHARACTERS]


def level_of(status: int, *, method: str = "", is_minor: bool = False) -> int:
    """Return the log level for an HTTP status. Successful minor requests are logged at debug."""
    if status < 400 and (is_minor or method in PROBE_METHODS):
        return logging.DEBUG
    if status >= 500:
        return logging.ERROR
    return logging.WARNING if status >= 400 else logging.INFO


def fields(**values: Any) -> dict[str, Any]:
    """Return log fields in the form that the `extra` argument of a log call requires."""
    return {PREFIX + name: value for name, value in values.items()}
