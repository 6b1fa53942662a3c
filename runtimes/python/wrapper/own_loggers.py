"""Keeps `context.logger` and the wrapper's loggers working, however the function configures `logging`.

These loggers write through a handler that is attached to no logger, so the function's configuration does not
reach it. The function's own handlers still get their records.
"""

import contextlib
import functools
import logging
import sys
from typing import Any

from .secret_values import HAS_SECRETS, redact_line, redact_secrets

_FUNCTION = "function"
NAMES = (_FUNCTION, "wrapper", "wrapper.handlers", "wrapper.server")
_STANDARD = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}
_RESERVED = "_reserved_extra"
"""Record attribute for the `extra` values whose names `logging` reserves."""


def protect(own_handler: logging.Handler, root_handler: logging.Handler, level: int) -> None:
    """Make these loggers write all records of at least this level to `own_handler`."""
    for name in NAMES:
        logger = logging.getLogger(name)
        logger.__class__ = _ProtectedLogger
        logger.parent = _Root(own_handler, root_handler, level)  # type: ignore[assignment]


def list_handlers() -> set[logging.Handler]:
    """Return the handlers of these loggers and of the root logger."""
    root: object = logging.getLogger(_FUNCTION).parent
    own_handlers = (root.own_handler, *root.handlers) if isinstance(root, _Root) else ()
    return {*own_handlers, *logging.root.handlers}


def extra_of(record: logging.LogRecord) -> dict[str, Any]:
    """Return the values of `extra`."""
    extra = {name: value for name, value in vars(record).items() if name not in _STANDARD}
    return extra | extra.pop(_RESERVED) if _RESERVED in extra else extra


def copy_record(record: logging.LogRecord, **defaults: Any) -> logging.LogRecord:
    """Return a copy of a record, with these values for the fields that it lacks."""
    duplicate = object.__new__(type(record))
    vars(duplicate).update(defaults | vars(record))
    return duplicate


class _ProtectedLogger(logging.Logger):
    """A logger whose records cannot be suppressed."""

    parent: Any
    disabled = property(lambda _: False, lambda _, __: None)  # `dictConfig` disables existing loggers.

    def isEnabledFor(self, level: int) -> bool:  # noqa: N802
        """Return whether a level is logged. The function can lower the threshold, but not raise it."""
        return level >= self.parent.level or 0 < self.level <= level

    def makeRecord(self, *values: Any) -> logging.LogRecord:  # noqa: N802
        """Accept `extra` fields with any name, and a record factory that fails."""
        *leading, extra, stack = values
        record = None
        if self.name == _FUNCTION:
            with contextlib.suppress(Exception):
                record = logging.getLogRecordFactory()(*leading, stack)
        record = record or logging.LogRecord(*leading, stack)  # type: ignore[call-arg]
        for name, value in dict(extra or {}).items():
            fields = vars(record).setdefault(_RESERVED, {}) if name in _STANDARD else vars(record)
            fields[name] = value
        return record

    def handle(self, record: logging.LogRecord) -> None:
        """Write a record, and then pass it to the function's own handlers, which may fail."""
        # The control plane parses the wrapper's records, so no filter may change those.
        filterers = (self, self.parent.root_handler) if self.name == _FUNCTION else ()
        self.parent.own_handler.handle(functools.reduce(_apply_filters, filterers, record))
        with contextlib.suppress(Exception):
            if HAS_SECRETS:
                _redact(record)
            super().handle(record)


def _apply_filters(record: logging.LogRecord, filterer: logging.Filterer) -> logging.LogRecord:
    """Return a record as filters change it, for example to mask personal data, even if they reject it."""
    if filterer.filters:
        record = copy_record(record)
        with contextlib.suppress(Exception):
            result: object = filterer.filter(record)  # Since Python 3.12, it can be a replacement.
            if isinstance(result, logging.LogRecord):
                return result
    return record


def _redact(record: logging.LogRecord) -> None:
    """Remove secrets from a record for the function's own handlers. A record without any stays as it is."""
    message = record.getMessage()
    if (redacted := redact_line(message)) != message:
        record.msg, record.args = redacted, ()
    if record.exc_info:
        stack = logging.Formatter().formatException(record.exc_info)
        if (redacted := redact_secrets(stack)) != stack:
            record.exc_text = redacted


class _Root:
    """The parent of the protected loggers: a view of the root logger that keeps the wrapper's handler."""

    parent, propagate = None, False

    def __init__(self, own_handler: logging.Handler, root_handler: logging.Handler, level: int) -> None:
        self.own_handler, self.root_handler, self._level = own_handler, root_handler, level

    @property
    def handlers(self) -> list[logging.Handler]:
        """The root logger's handlers, plus the wrapper's if it was removed.

        Other console handlers are then omitted, to avoid duplicate output.
        """
        root_handlers = logging.root.handlers
        if self.root_handler in root_handlers:
            return root_handlers
        console_streams = (sys.stdout, sys.stderr)
        return [
            self.root_handler,
            *(
                handler
                for handler in root_handlers
                if getattr(handler, "stream", None) not in console_streams
            ),
        ]

    @property
    def level(self) -> int:
        """The root logger's level, but at most the original one."""
        return min(logging.root.level, self._level)
