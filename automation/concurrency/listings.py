"""Reads indexes in a bucket so that one tenant's keys cannot push another tenant's out of a list."""

import datetime
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import groupby, islice, takewhile
from typing import Final, Protocol

from components.naming import stages

MAX_SCANNED: Final = 5000
"""Maximum number of keys that one list or count reads from an index."""
MAX_TIMESTAMP_MS: Final = 10**13
"""Origin of reverse timestamps, in milliseconds since the Unix epoch (the year 2286)."""


class Bucket(Protocol):
    """The part of `ports.ObjectStore` that lists need, without that module's heavy imports."""

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        """Yield the keys with a prefix that come after the key `after`, in ascending order."""


class ReadableBucket(Bucket, Protocol):
    """A bucket whose objects can also be read."""

    def get(self, key: str) -> bytes | None:
        """Return an object, or None if it does not exist."""


@dataclass(frozen=True)
class TenantKeys:
    """Keys that contain a tenant ID. The module that writes them declares them as `TENANT_KEYS`."""

    prefix: str
    position: int | None = None
    """The position of the ID among a key's segments, unless the ID follows the prefix."""

    def find(self, objects: Bucket, tenant: str) -> Iterator[str]:
        """Yield the keys of a tenant and its stages. With a `position`, it lists those of all tenants."""
        if (position := self.position) is None:
            return (key for prefix in tenant_prefixes(self.prefix, tenant) for key in objects.keys(prefix))
        return (
            key
            for key in objects.keys(self.prefix)
            if abs(position) < len(segments := key.split("/")) and stages.includes(tenant, segments[position])
        )


class Scan:
    """Iterates over the first `limit` names, and remembers whether there were more."""

    def __init__(self, names: Iterable[str], limit: int = MAX_SCANNED) -> None:
        self._names = iter(names)
        self._limit = limit
        self.cut_after = ""
        """The last name, once the iteration has stopped at the limit."""

    def __iter__(self) -> Iterator[str]:
        name = ""
        for name in islice(self._names, self._limit):
            yield name
        if next(self._names, None) is not None:
            self.cut_after = name


@dataclass(frozen=True)
class TimeIndex:
    """Empty objects with names of the form `{reverse time}/{tenant ID}/…`, which are listed newest first.

    Each name is stored twice: in a folder for all tenants, and in a folder of its tenant, which includes the
    tenant's stages.
    """

    shared: str
    by_tenant: str
    limit: int = MAX_SCANNED

    @property
    def tenant_keys(self) -> tuple[TenantKeys, ...]:
        """Both folders."""
        return TenantKeys(self.by_tenant), TenantKeys(self.shared, self.shared.count("/") + 1)

    def keys_for(self, name: str) -> tuple[str, str]:
        """Return the keys under which a name is stored."""
        return self.shared + name, f"{self.tenant_folder(_owner_of(name))}{name}"

    def tenant_folder(self, tenant: str) -> str:
        """Return the folder of a tenant."""
        return f"{self.by_tenant}{tenant}/"

    def read(self, objects: Bucket, scope: str, after: str = "") -> Iterator[str]:
        """Yield the names of all tenants, or of the tenant of a scope, that follow the name `after`."""
        tenant = stages.owner_of(scope)
        return read_names(objects, self.tenant_folder(tenant) if tenant else self.shared, after)

    def find_missing_keys(self, objects: Bucket) -> Iterator[str]:
        """Yield the keys that the tenants' folders lack. Releases before 0.3.0 wrote only the shared one."""
        latest = islice(read_names(objects, self.shared), self.limit)
        for tenant, group in groupby(sorted(latest, key=_owner_of), _owner_of):
            folder, names = self.tenant_folder(tenant), list(group)
            existing = set(takewhile(names[-1].__ge__, read_names(objects, folder)))
            yield from (folder + name for name in names if name not in existing)


def reverse_timestamp(timestamp: datetime.datetime) -> str:
    """Return a time in the format of index keys, which sorts newest first."""
    return f"{max(0, MAX_TIMESTAMP_MS - int(timestamp.timestamp() * 1000)):014d}"


def read_names(objects: Bucket, folder: str, after: str = "") -> Iterator[str]:
    """Yield the keys in a folder, without the folder, that follow the name `after`."""
    return (key.removeprefix(folder) for key in objects.keys(folder, folder + after if after else ""))


def tenant_prefixes(folder: str, scope: str) -> tuple[str, ...]:
    """Return the prefixes of a scope's tenant in a folder whose names start with `{tenant ID}/`."""
    tenant = stages.owner_of(scope)
    return (f"{folder}{tenant}{stages.SEPARATOR}", f"{folder}{tenant}/") if tenant else (folder,)


def first_keys_per_folder(objects: Bucket, prefix: str, limit: int) -> Iterator[str]:
    """Yield the first `limit` keys of each innermost folder. Skipping the others takes one request."""
    after = ""
    while True:
        for folder, keys in groupby(objects.keys(prefix, after), lambda key: key.rpartition("/")[0]):
            first = list(islice(keys, limit + 1))
            yield from first[:limit]
            if len(first) > limit:
                after = f"{folder}/~"  # sorts after every key in the folder
                break
        else:
            return


def _owner_of(name: str) -> str:
    return stages.owner_of(name.partition("/")[2].partition("/")[0])
