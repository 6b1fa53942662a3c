"""Reads a file with a secret a line, such as a mounted Secret, and reloads it after changes."""

import logging
from collections.abc import Callable
from pathlib import Path
from typing import Generic, TypeVar

import textfiles
from components.settings.fields import BadLine
from service.logs import fields

T = TypeVar("T")

logger = logging.getLogger(__name__)


class SecretLines(Generic[T]):
    """Secrets of a file, parsed by `read` line by line and cached until the file changes.

    `read` returns None for a line without a secret, and raises BadLine for an invalid one, which is logged.
    """

    def __init__(self, path: Path, read: Callable[[str], T | None]) -> None:
        self._path = path
        self._read = read
        self._stamp: tuple[int, int] | None = None
        self._known: tuple[T, ...] = ()

    def known(self) -> tuple[T, ...]:
        """Return the current secrets. Raises OSError."""
        status = self._path.stat()
        stamp = (status.st_mtime_ns, status.st_ino)
        if stamp != self._stamp:
            read = [self._secret(*line) for line in enumerate(self._text().splitlines(), 1)]
            self._known, self._stamp = tuple(secret for secret in read if secret is not None), stamp
        return self._known

    def _secret(self, number: int, line: str) -> T | None:
        try:
            return self._read(line.strip())
        except BadLine as error:
            extra = fields(file=self._path, line=number, error=error)
            logger.warning("ignoring an invalid line in a secrets file", extra=extra)
            return None

    def _text(self) -> str:
        content = self._path.read_bytes()
        try:
            return textfiles.decode(content, str(self._path))
        except textfiles.UnreadableText as error:
            # Secrets are plain ASCII, so lines without other characters may still be valid.
            logger.warning("a secrets file contains unreadable lines", extra=fields(error=error))
            return content.decode("utf-8", "replace")
