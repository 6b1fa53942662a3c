"""Changes the values in a function's own Secret. No method returns a value."""

from typing import Protocol

from automation.events.model import FunctionId
from automation.threads import BoundedExecutor
from components import naming
from kn_common.state_storage.system import REAL, System


class SecretStorage(Protocol):
    """Writes Secrets. Every method except `close` raises DependencyUnavailable or InvalidEvent."""

    def list_keys(self, name: str) -> list[str]:
        """Return a Secret's keys, sorted. A missing Secret has none."""

    def write(self, name: str, key: str, value: bytes | None, *, dry_run: bool) -> None:
        """Set a key, and create the Secret if it is missing. None deletes the key."""

    def close(self) -> None:
        """Release connections."""


def secret_name_of(function: FunctionId) -> str:
    """Return the name of a function's own Secret."""
    return naming.function_secret(function.third_party_id, function.parser_id)


class FunctionSecrets:
    """Async access to the Secrets of functions. Methods raise PlatformError."""

    def __init__(self, storage: SecretStorage, system: System = REAL) -> None:
        self._storage = storage
        self._threads = BoundedExecutor(2, 16, "secret requests are in progress", system)

    async def list_keys(self, function: FunctionId) -> list[str]:
        """Return the keys of a function's Secret, sorted."""
        return await self._threads.run(lambda: self._storage.list_keys(secret_name_of(function)))

    async def write(self, function: FunctionId, key: str, value: bytes | None, *, dry_run: bool) -> None:
        """Set a key of a function's Secret. None deletes the key."""
        name = secret_name_of(function)
        await self._threads.run(lambda: self._storage.write(name, key, value, dry_run=dry_run))

    def close(self) -> None:
        """Release threads. The storage stays open."""
        self._threads.close()
