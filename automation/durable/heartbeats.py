"""Tracks which control plane replicas are alive. Each writes heartbeats while it processes durable runs.

Other replicas may delete a replica's timers once they consider it dead. A replica therefore writes a
heartbeat before it writes a timer. If its heartbeats lapsed for too long, it continues under a new ID and
relies on no older timer.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Final, NamedTuple

from automation.durable.journal import Journal
from automation.errors import DependencyUnavailable
from kn_common.system import REAL, System, Thread

HEARTBEAT_SECONDS: Final = 5.0
HEARTBEAT_TIMEOUT_SECONDS: Final = 15.0
"""A replica without a heartbeat for this long counts as dead."""


class _PeerStatus(NamedTuple):
    """Another replica's last heartbeat. The other times are by this replica's clock."""

    heartbeat: float
    since: float
    read_at: float
    lives: bool


class ReplicaLiveness:
    """Writes and reads replica heartbeats. Thread-safe.

    `is_busy` returns whether this replica needs to write heartbeats. `callers` returns the IDs that have
    invocations in flight. These IDs stay alive as long as their invocations.
    """

    def __init__(
        self,
        journal: Journal,
        is_busy: Callable[[], bool],
        callers: Callable[[], set[str]] = set,
        system: System = REAL,
    ) -> None:
        self._journal = journal
        self._is_busy = is_busy
        self._callers = callers
        self._system = system
        self._id_prefix = system.uuid().hex[:8]
        """The prefix of all IDs of this replica."""
        self._replica_id = ""
        self._count = 0
        self._heartbeat_at = -HEARTBEAT_TIMEOUT_SECONDS
        self._stable_since = 0.0
        """Start of the current period of uninterrupted heartbeats."""
        self._watching_until = 0.0
        """Time until which this replica writes heartbeats only to test the storage."""
        self._heartbeat_lock = system.lock()
        self._peers: dict[str, _PeerStatus] = {}
        self._start_lock = system.lock()
        self._closed = system.event()
        self._thread: Thread | None = None

    def live_id(self) -> str:
        """Return this replica's ID, which has a current heartbeat. Raises DependencyUnavailable."""
        self._start_heartbeats()
        with self._heartbeat_lock:
            if self._has_lapsed():
                self._rotate_id()
            return self._replica_id

    def is_own(self, replica: str) -> bool:
        """Return whether this is a current or former ID of this replica."""
        return replica.startswith(self._id_prefix)

    def is_alive(self, replica: str) -> bool:
        """Return whether a replica is still processing its runs. Raises DependencyUnavailable."""
        if not replica or self.is_own(replica):
            return bool(replica) and replica == self._replica_id
        peer, now = self._peers.get(replica), self._system.monotonic()
        if peer and now - peer.read_at < HEARTBEAT_SECONDS:
            return peer.lives
        is_stable = self.is_storage_stable()
        heartbeat = self._journal.last_heartbeat(replica)
        # Host clocks may differ, so measure how long the heartbeat has been unchanged.
        since = peer.since if peer and peer.heartbeat == heartbeat else self._system.monotonic()
        alive = bool(heartbeat) and (now - since < HEARTBEAT_TIMEOUT_SECONDS or not is_stable)
        self._peers[replica] = _PeerStatus(heartbeat, since, now, alive)
        if heartbeat and not alive:
            self._journal.delete_heartbeat(replica)
        return alive

    def is_storage_stable(self) -> bool:
        """Return whether this replica's own heartbeats were on time for the last timeout period.

        If they were not, missing heartbeats from other replicas are inconclusive, because the storage may
        have delayed them too.
        """
        now = self._system.monotonic()
        self._watching_until = now + 2 * HEARTBEAT_TIMEOUT_SECONDS
        self._start_heartbeats()
        return not self._has_gap() and now - self._stable_since >= HEARTBEAT_TIMEOUT_SECONDS

    def close(self) -> None:
        """Let other replicas take over this replica's runs. Raises DependencyUnavailable."""
        self._closed.set()
        if self._thread:
            self._thread.join(HEARTBEAT_SECONDS)  # otherwise it may write another heartbeat
        if self._replica_id:
            self._journal.delete_heartbeat(self._replica_id)

    def _start_heartbeats(self) -> None:
        with self._start_lock:
            self._thread = self._thread or self._system.spawn(self._heartbeat_loop, "replicas")

    def _heartbeat_loop(self) -> None:
        while not self._closed.wait(HEARTBEAT_SECONDS):
            is_watching = self._system.monotonic() < self._watching_until
            with suppress(DependencyUnavailable), self._heartbeat_lock:
                has_lapsed = self._has_lapsed()
                if has_lapsed and is_watching:
                    self._rotate_id()
                elif not has_lapsed and (is_watching or self._is_busy()):
                    self._write_heartbeat()
                for replica in sorted(self._callers() - (set() if has_lapsed else {self._replica_id})):
                    self._journal.put_heartbeat(replica, self._system.time())

    def _rotate_id(self) -> None:
        old_id, self._count = self._replica_id, self._count + 1
        self._replica_id = f"{self._id_prefix}-{self._count}"
        self._write_heartbeat()
        if old_id and old_id not in self._callers():
            with suppress(DependencyUnavailable):  # a leftover heartbeat only wastes space
                self._journal.delete_heartbeat(old_id)

    def _has_gap(self) -> bool:
        """Return whether a heartbeat of this replica has failed or is late."""
        return self._system.monotonic() - self._heartbeat_at > HEARTBEAT_TIMEOUT_SECONDS / 2

    def _has_lapsed(self) -> bool:
        """Return whether others may consider this replica dead before its next heartbeat arrives."""
        return self._system.monotonic() - self._heartbeat_at > HEARTBEAT_TIMEOUT_SECONDS - HEARTBEAT_SECONDS

    def _write_heartbeat(self) -> None:
        started = self._system.monotonic()
        self._journal.put_heartbeat(self._replica_id, self._system.time())
        if self._has_gap():
            self._stable_since = self._system.monotonic()
        self._heartbeat_at = started
