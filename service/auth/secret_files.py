"""Reads a file with one secret per line, such as a mounted Secret, and reloads it on change."""

import logging
from collections.abc import Callable
from pathlib import Path
from typing import Generic, TypeVar

from components.settings.fields import BadLine
from kn_common import textfiles
from service.observability.logs import fields

T = TypeVar("T")

logger = logging.getLogger(__name__)


class SecretLines(Generic[T]):
    """The secrets in a file, parsed line by line with `read` and cached until the file changes.

    `read` returns None for a line without a secret. It raises BadLine for an invalid line, which is logged.
    """

    def __init__(self, path: Path, read: Callable[[str], T | None]) -> None:
        self._path = path
        self._read = read
        self._file_version: tuple[int, int] | None = None
        self._secrets: tuple[T, ...] = ()

    def current(self) -> tuple[T, ...]:
        """Return the current secrets. Raises OSError."""
        status = self._path.stat()
        file_version = (status.st_mtime_ns, status.st_ino)
        if file_version != self._file_version:
            parsed = [self._parse_line(*line) for line in enumerate(self._read_text().splitlines(), 1)]
            self._secrets, self._file_version = (
                tuple(secret for secret in parsed if secret is not None),
                file_version,
            )
        return self._secrets

    def _parse_line(self, number: int, line: str) -> T | None:
        try:
            return self._read(line.strip())
        except BadLine as error:
            extra = fields(file=self._path, line=number, error=error)
            logger.warning("ignoring an invalid line in a secrets file", extra=extra)
            return None

    def _read_text(self) -> str:
        content = self._path.read_bytes()
        try:
            return textfiles.decode(content, str(self._path))
        except textfiles.UnreadableText as error:
            # Secrets are plain ASCII, so lines without other characters may still be valid.
            logger.warning("a secrets file contains unreadable lines", extra=fields(error=error))
            return content.decode("utf-8", "replace")
