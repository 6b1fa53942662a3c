"""Lock leases: a lock file is touched while its holder runs, and ages if the holder is killed.

Each lock file has `leaseSeconds`. The file never gets older than that while the holder runs. Ages are
measured by the storage's clock, so host clocks may differ. Most locks are released before their first
renewal.

A suspended holder may have missed its renewals. It checks that the lock still exists before it writes again,
because another operation may have taken over.
"""

import contextlib
from typing import Final

from kn_common.state_storage.backend import Backend
from kn_common.state_storage.errors import BackendError
from kn_common.system import REAL, System

LEASE_SECONDS: Final = 60.0
"""Maximum age in seconds of a lock file while its holder runs."""

_RENEW_SECONDS: Final = 10.0
"""Seconds between renewals of a lock."""


class Lease:
    """A lock that this process holds or is about to acquire. Thread-safe."""

    def __init__(self, backend: Backend, key: str, system: System = REAL) -> None:
        self._system = system
        self._backend = backend
        self._key = key
        self._touched = self._system.monotonic()
        self._ended = system.event()
        self._canceled = False
        self._renewing = system.lock()

    @property
    def age(self) -> float:
        """Seconds since the file was last known to exist and to be fresh."""
        return self._system.monotonic() - self._touched

    def begin(self) -> None:
        """Start the lease. The lock file must have been written just now."""
        self._touched = self._system.monotonic()
        self._system.spawn(self._renew_until_end, "engine-lease")

    def _renew_until_end(self) -> None:
        while not self._ended.wait(_RENEW_SECONDS):
            self._renew()

    def _renew(self) -> None:
        """Touch the file if the lock is still held. Failures are detected by `confirm`."""
        with self._renewing, contextlib.suppress(BackendError):
            if not self._ended.is_set() and not self._touch() and not self._may_be_lost():
                # A user deleted the lock before it expired. This does not stop the operation.
                self._canceled = True

    def confirm(self) -> None:
        """Raise BackendError if the lock was deleted while this process was suspended."""
        if not self._may_be_lost():
            return
        with self._renewing:
            if self._may_be_lost() and not self._touch(durable=True):
                raise BackendError(
                    f"the lock {self._backend.url}/{self._key} was deleted while this process was "
                    f"suspended for {self.age:.0f} s. Another operation may have changed the stack, so no "
                    "further changes are written. Check the stack, then refresh it"
                )

    def end(self) -> None:
        """Stop renewing the lease. Waits for a renewal in progress, which could recreate the file."""
        with self._renewing:
            self._ended.set()

    def _may_be_lost(self) -> bool:
        return not self._canceled and self.age > LEASE_SECONDS / 2

    def _touch(self, *, durable: bool = False) -> bool:
        started_at = self._system.monotonic()
        if not self._backend.touch(self._key, durable=durable):
            return False
        self._touched = started_at
        return True
