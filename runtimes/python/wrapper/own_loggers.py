"""Keeps `context.logger` and the wrapper's loggers working if the function configures `logging`.

Such configuration usually removes the root logger's handlers and disables existing loggers.
"""

import logging
import sys
from typing import Any

_NAMES = ("function", "wrapper", "wrapper.handlers", "wrapper.server")
_STANDARD = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}
_RESERVED = "reserved"
"""Record attribute for the `extra` values whose names `logging` reserves."""


def protect(handler: logging.Handler, level: int) -> None:
    """Pin these loggers to this handler and level, even if the root logger is reconfigured."""
    for name in _NAMES:
        logger = logging.getLogger(name)
        logger.__class__ = _ProtectedLogger
        logger.parent = _Root(handler, level)  # type: ignore[assignment]


def extra_of(record: logging.LogRecord) -> dict[str, Any]:
    """Return the values of `extra`."""
    extra = {name: value for name, value in vars(record).items() if name not in _STANDARD}
    return extra | extra.pop(_RESERVED) if _RESERVED in extra else extra


class _ProtectedLogger(logging.Logger):
    """A logger that cannot be disabled. `dictConfig` disables all existing loggers."""

    disabled = property(lambda _: False, lambda _, __: None)

    def isEnabledFor(self, level: int) -> bool:  # noqa: N802
        """Return whether a level is logged, ignoring `logging.disable`."""
        return level >= (self.level or self.parent.level)  # type: ignore[union-attr]

    def makeRecord(self, *values: Any) -> logging.LogRecord:  # noqa: N802
        """Accept `extra` fields with any name."""
        *leading, extra, stack = values
        if extra and not _STANDARD.isdisjoint(extra):
            reserved = {name: value for name, value in extra.items() if name in _STANDARD}
            extra = {name: value for name, value in extra.items() if name not in reserved}
            extra[_RESERVED] = reserved
        return super().makeRecord(*leading, extra, stack)  # type: ignore[call-arg]


class _Root:
    """The parent of the protected loggers: a view of the root logger that keeps the wrapper's handler."""

    parent, propagate = None, False

    def __init__(self, handler: logging.Handler, level: int) -> None:
        self._handler, self._level = handler, level

    @property
    def handlers(self) -> list[logging.Handler]:
        """The root logger's handlers, plus the wrapper's if it was removed.

        Other console handlers are then omitted, to avoid duplicate output.
        """
        root_handlers = logging.root.handlers
        if self._handler in root_handlers:
            return root_handlers
        console_streams = (sys.stdout, sys.stderr)
        return [
            self._handler,
            *(
                handler
                for handler in root_handlers
                if getattr(handler, "stream", None) not in console_streams
            ),
        ]

    @property
    def level(self) -> int:
        """The root logger's level. After a reconfiguration, it is at most the original level."""
        level = logging.root.level
        return level if self._handler in logging.root.handlers else min(level, self._level)
