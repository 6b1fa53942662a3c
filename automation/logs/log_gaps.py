"""Notes that mark where lines may be missing from a function's stored log."""

import datetime
from collections.abc import Iterator, Mapping
from typing import Any, Final

from automation.events.model import FunctionId
from automation.logs.stored_logs import NOTE_PREFIX
from automation.periodic.replica_shares import Member, Shares

UNAVAILABLE: Final = f"{NOTE_PREFIX}the storage was unavailable or full"
DISCARDED: Final = f"{NOTE_PREFIX}Kubernetes discarded part of the pod's log before it was read"
DELETED: Final = f"{NOTE_PREFIX}the pod was deleted before the end of its log was read"

Json = Mapping[str, Any]


class AbandonedPods:
    """Finds pods that were deleted while the replica that read them was not running."""

    def __init__(self) -> None:
        self._others: dict[str, tuple[Json, list[Member]]] = {}
        """The pods of other replicas, with the registrations of those replicas when the pod was last seen."""

    def update(
        self,
        pods_of_others: Mapping[str, Json],
        existing: Mapping[str, Json],
        shares: Shares,
        now: datetime.datetime,
    ) -> Iterator[Json]:
        """Yield the abandoned pods of functions that this replica owns now."""
        previous, self._others = self._others, {}
        for name, pod in pods_of_others.items():
            _, earlier_readers = previous.get(name, (pod, []))
            self._others[name] = pod, shares.claimants(FunctionId.from_labels(pod)) or earlier_readers
        for name, (pod, readers) in previous.items():
            if name in existing or not readers or any(_is_healthy(reader, shares, now) for reader in readers):
                continue
            claimants = shares.claimants(FunctionId.from_labels(pod))
            if shares.owns(FunctionId.from_labels(pod)):
                yield pod
            elif any(reader.name in shares.members for reader in readers) or len(claimants) != 1:
                self._others[name] = pod, readers


def _is_healthy(reader: Member, shares: Shares, now: datetime.datetime) -> bool:
    """Return whether a replica has renewed this registration, or has shut down before it expired."""
    current = shares.members.get(reader.name)
    return current.expires > reader.expires if current else now < reader.expires
