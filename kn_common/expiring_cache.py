"""A cache whose entries expire after a fixed time."""

from collections import OrderedDict
from collections.abc import Callable, Hashable
from typing import Generic, TypeVar

from kn_common.system import REAL, System

Key = TypeVar("Key", bound=Hashable)
Value = TypeVar("Value")


class ExpiringCache(Generic[Key, Value]):
    """Keeps each value for `seconds` on the system's monotonic clock. Thread-safe.

    Storing a value removes the expired ones, which bounds the memory. A cache of one value uses the key None.
    """

    def __init__(self, seconds: float, system: System = REAL) -> None:
        self._seconds = seconds
        self._system = system
        self._entries = OrderedDict[Key, tuple[float, Value]]()
        """Expiry times and values, in the order in which they expire."""
        self._lock = REAL.lock()  # Nothing waits while it is held.

    def __len__(self) -> int:
        self._remove_expired()
        return len(self._entries)

    def values(self) -> list[Value]:
        """Return the values that have not expired."""
        self._remove_expired()
        with self._lock:
            return [value for _, value in self._entries.values()]

    def get(self, key: Key) -> Value | None:
        """Return a value, or None if it is unknown or has expired."""
        entry = self._entries.get(key)
        return entry[1] if entry and self._system.monotonic() < entry[0] else None

    def get_or_load(self, key: Key, load: Callable[[], Value]) -> Value:
        """Return a value, which is loaded and stored if needed. Concurrent callers may each load it."""
        value = self.get(key)
        return self.put(key, load()) if value is None else value

    def put(self, key: Key, value: Value) -> Value:
        """Store a value and return it."""
        now = self._remove_expired()
        with self._lock:
            self._entries[key] = now + self._seconds, value
            self._entries.move_to_end(key)
        return value

    def discard(self, key: Key) -> None:
        """Remove a value, if there is one."""
        with self._lock:
            self._entries.pop(key, None)

    def clear(self) -> None:
        """Remove all values."""
        with self._lock:
            self._entries.clear()

    def _remove_expired(self) -> float:
        now = self._system.monotonic()
        with self._lock:
            while self._entries and next(iter(self._entries.values()))[0] <= now:
                self._entries.popitem(last=False)
        return now
