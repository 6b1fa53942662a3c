"""Chooses a request's revision by the Host header and the Service's traffic split."""

from collections.abc import Sequence
from dataclasses import dataclass

from local.emulator.objects import Key
from local.emulator.serving.statuses import Target

_SUFFIXES = (".svc.cluster.local", ".svc", ".localhost", "")


def host_name(host: str) -> str:
    """Return the name in a Host header."""
    name = host.rpartition(":")[0] if host.rpartition(":")[2].isdigit() and ":" in host else host
    return name.lower().rstrip(".")


def parse_host(host: str) -> Key | None:
    """Return the namespace and name in a Host header, or None if it is not a Service's host."""
    name = host_name(host)
    suffix = next(suffix for suffix in _SUFFIXES if name.endswith(suffix))
    labels = name.removesuffix(suffix).split(".")
    return (labels[1], labels[0]) if len(labels) == 2 and all(labels) else None


@dataclass
class _Share:
    revision: str
    percent: int
    credit: int = 0


class Split:
    """Splits requests by percent. Each revision gets its exact share of 100 consecutive requests."""

    def __init__(self, targets: Sequence[Target]) -> None:
        self._shares = [_Share(target.revision, target.percent) for target in targets if target.percent]

    def pick(self) -> str | None:
        """Return the revision for the next request, or None if there are no targets."""
        if not self._shares:
            return None
        for share in self._shares:
            share.credit += share.percent
        best = max(self._shares, key=lambda share: share.credit)
        best.credit -= sum(share.percent for share in self._shares)
        return best.revision


class Routes:
    """All Services' routes."""

    def __init__(self) -> None:
        self._targets: dict[Key, tuple[Target, ...]] = {}
        self._splits: dict[Key, Split] = {}

    def update(self, namespace: str, name: str, targets: Sequence[Target]) -> None:
        """Set a Service's targets. Do nothing if they are unchanged."""
        if self._targets.get((namespace, name)) == tuple(targets):
            return
        self.remove(namespace, name)
        self._targets[namespace, name] = tuple(targets)
        self._splits[namespace, name] = Split(targets)
        for target in targets:
            if target.tag:
                tag_target = Target(target.revision, 100, target.latest)
                self._splits[namespace, f"{target.tag}-{name}"] = Split([tag_target])

    def remove(self, namespace: str, name: str) -> None:
        """Remove a Service."""
        self._splits.pop((namespace, name), None)
        for target in self._targets.pop((namespace, name), ()):
            if target.tag:
                self._splits.pop((namespace, f"{target.tag}-{name}"), None)

    def find(self, address: Key) -> Split | None:
        """Return the split of a Service or a tag."""
        return self._splits.get(address)
