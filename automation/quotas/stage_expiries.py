"""Records when temporary stages expire.

Each expiry is an empty object, `temporary-stages/{tenant ID}/{seconds since the epoch}/{unique ID}`, so one
listing returns all of them. A writer adds its own object, and then removes those that it has read before.
Concurrent writers therefore never leave a stage without an expiry. If several remain, the latest counts.
"""

import datetime
import re
from dataclasses import dataclass
from typing import Final

from automation.concurrency.listings import Bucket, TenantKeys
from automation.ports import ObjectStore
from components import naming
from components.naming import stages
from kn_common.system import System

TENANT_KEYS: Final = (TenantKeys(naming.TEMPORARY_STAGES),)
_KEY: Final = re.compile(rf"{naming.TEMPORARY_STAGES}([^/]+)/([0-9]{{1,11}})/[^/]+")


@dataclass(frozen=True)
class Expiry:
    """When a stage expires."""

    at: datetime.datetime
    keys: tuple[str, ...]
    """The objects that it was read from."""


class Expiries:
    """Reads and writes expiries. Thread-safe. Methods raise DependencyUnavailable."""

    def __init__(self, objects: ObjectStore, system: System) -> None:
        self._objects = objects
        self._system = system

    def read_all(self, scope: str = "") -> dict[str, Expiry]:
        """Return the expiry of each temporary stage in a scope, by tenant ID."""
        return read_expiries(self._objects, scope)

    def read(self, tenant_id: str) -> Expiry | None:
        """Return a stage's expiry, or None if the stage is not temporary."""
        return self.read_all(tenant_id).get(tenant_id)

    def add(self, tenant_id: str, at: datetime.datetime) -> Expiry:
        """Add an expiry, in whole seconds, next to those that a stage has."""
        key = f"{naming.TEMPORARY_STAGES}{tenant_id}/{int(at.timestamp())}/{self._system.uuid().hex}"
        self._objects.put(key, b"", "text/plain")
        return Expiry(at.replace(microsecond=0), (key,))

    def remove(self, expiry: Expiry) -> None:
        """Remove an expiry. One that was set after it was read remains."""
        for key in expiry.keys:
            self._objects.delete(key)


def read_expiries(objects: Bucket, scope: str = "") -> dict[str, Expiry]:
    """Like `Expiries.read_all`, for any bucket, such as that of a backup."""
    expiries: dict[str, Expiry] = {}
    for key in objects.keys(naming.TEMPORARY_STAGES + scope.removesuffix(stages.WILDCARD)):
        # Other programs may write to the bucket, if only the markers of folders.
        if (match := _KEY.fullmatch(key)) and stages.includes(scope, match[1]):
            tenant_id, seconds = match.groups()
            at = datetime.datetime.fromtimestamp(int(seconds), datetime.UTC)
            other = expiries.get(tenant_id, Expiry(at, ()))
            expiries[tenant_id] = Expiry(max(at, other.at), (*other.keys, key))
    return expiries
