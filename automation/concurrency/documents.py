"""Small JSON documents in a bucket, which all replicas change with conditional writes."""

import gzip
import json
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Any, Protocol, TypeVar, cast

from kn_common.system import REAL, System

Document = dict[str, Any]
_Result = TypeVar("_Result")


class Bucket(Protocol):
    """The part of `ports.ObjectStore` that documents need."""

    def get(self, key: str) -> bytes | None:
        """Return an object, or None if it does not exist."""

    def update(self, key: str, change: Callable[[bytes | None], bytes | None]) -> bool:
        """Replace an object conditionally."""


@dataclass
class _Batch:
    """The changes that share one write."""

    turn: AbstractContextManager[Any]
    """The lock of all batches for one key."""
    changes: list[Callable[[Document], Any]] = field(default_factory=list)
    results: list[Any] = field(default_factory=list)
    error: Exception | None = None

    def apply(self, body: bytes | None) -> bytes | None:
        document = json.loads(before := _decompress(body))
        self.results = [change(document) for change in self.changes]
        after = json.dumps(document).encode()
        return None if after == before else _compress(after)


class Documents:
    """Reads and changes documents. Thread-safe. Methods raise DependencyUnavailable."""

    def __init__(self, objects: Bucket, system: System = REAL) -> None:
        self._objects = objects
        self._system = system
        self._lock = system.lock()
        self._waiting: dict[str, _Batch] = {}

    def read(self, key: str) -> Document:
        """Return a document, which is empty if it does not exist."""
        return decode(self._objects.get(key))

    def update(self, key: str, change: Callable[[Document], _Result]) -> _Result:
        """Let `change` modify a document, and return its result. It is called again after a conflict.

        Changes that arrive during a write share the next one, so a replica never conflicts with itself.
        """
        with self._lock:
            batch = self._waiting.setdefault(key, _Batch(self._system.lock()))
            position = len(batch.changes)
            batch.changes.append(change)
        with batch.turn:
            if self._waiting.get(key) is batch:
                self._write(key, batch)
        if batch.error:
            raise batch.error
        return cast(_Result, batch.results[position])

    def _write(self, key: str, batch: _Batch) -> None:
        with self._lock:
            following = self._waiting[key] = _Batch(batch.turn)
        try:
            self._objects.update(key, batch.apply)
        except Exception as error:
            batch.error = error
        with self._lock:
            if not following.changes:
                del self._waiting[key]


def encode(document: Document) -> bytes:
    """Return a document as it is stored."""
    return _compress(json.dumps(document).encode())


def decode(body: bytes | None) -> Document:
    """Return a stored document, which is empty if there is none."""
    return dict(json.loads(_decompress(body)))


def _compress(text: bytes) -> bytes:
    return gzip.compress(text, 1, mtime=0)


def _decompress(body: bytes | None) -> bytes:
    return gzip.decompress(body) if body else b"{}"
