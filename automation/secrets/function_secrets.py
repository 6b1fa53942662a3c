"""Edits a function's own Secret, or a tenant's shared one. `secret_rotation` decides when.

The control plane may not list Secrets. It counts a tenant's Secrets with an index of empty objects.
"""

import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final, Protocol, TypeVar

from automation.concurrency.listings import Bucket
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import InvalidEvent
from automation.events.model import FunctionId
from automation.functions.state import FunctionState
from automation.ports import ObjectStore
from automation.quotas.enforcement import TenantQuotas
from automation.quotas.reservations import Amounts
from automation.secrets.secret_values import Data, select_ended, select_keys, user_keys
from components import naming
from components.naming import stages
from components.settings.tenant_quotas import Quota
from kn_common.system import REAL, System

_ONE_SECRET: Final[Amounts] = {Quota.SECRETS: 1}
_SHARED: Final = "_shared"
"""Takes the place of a function's name for the shared Secret. No valid name starts with an underscore."""
_T = TypeVar("_T")


class SecretStorage(Protocol):
    """Writes Secrets. Every method except `close` raises PlatformError."""

    def read(self, name: str) -> Data:
        """Return a Secret's content. A missing Secret has none."""

    def update(self, name: str, edit: Callable[[Data], Data], *, dry_run: bool) -> None:
        """Replace the content with the result of `edit`, which is called again after a concurrent write.

        A missing Secret is created. The last key takes the Secret with it, if `kn-lambda` created it.
        """

    def delete(self, name: str) -> None:
        """Delete a Secret, if it exists."""

    def delete_certificate(self, name: str) -> None:
        """Delete a Secret if it has a certificate that Knative has requested."""

    def close(self) -> None:
        """Release connections."""


class OwnerCheck(Protocol):
    """See `SecretOwners.require_for_function`."""

    def __call__(self, function: FunctionId, *, dry_run: bool) -> None:
        """Raise InvalidEvent if a function's Secret belongs to another function."""


def shared_owner(tenant: str) -> FunctionId:
    """Return the ID that this module accepts in place of a function for a tenant's shared Secret."""
    return FunctionId(tenant, _SHARED)


def is_shared(owner: FunctionId) -> bool:
    """Return whether an ID is the result of `shared_owner`."""
    return owner.parser_id == _SHARED


def secret_name_of(function: FunctionId) -> str:
    """Return the name of a function's own Secret, or of the shared Secret for `shared_owner`."""
    if is_shared(function):
        return naming.shared_secret(function.third_party_id)
    return naming.function_secret(function.third_party_id, function.parser_id)


def list_indexed(objects: Bucket, tenant: str = "") -> Iterator[FunctionId]:
    """Yield the functions in a scope, or all, that have a Secret. Raises DependencyUnavailable."""
    for key in objects.keys(naming.SECRET_INDEX + tenant.removesuffix(stages.WILDCARD)):
        third_party_id, _, parser_id = key.removeprefix(naming.SECRET_INDEX).partition("/")
        if stages.includes(tenant, third_party_id):
            yield FunctionId(third_party_id, parser_id)


class FunctionSecrets:
    """Async access to the Secrets of functions. Methods raise PlatformError."""

    def __init__(
        self,
        storage: SecretStorage,
        objects: ObjectStore,
        quotas: TenantQuotas,
        require_owner: OwnerCheck,
        get_state: Callable[[FunctionId], FunctionState],
        system: System = REAL,
    ) -> None:
        self._storage = storage
        self._objects = objects
        self._quotas = quotas
        self._require_owner = require_owner
        self._get_state = get_state
        self._threads = BoundedExecutor(2, 16, "secret requests are in progress", system)

    async def inspect(self, function: FunctionId, describe: Callable[[Data], _T]) -> _T:
        """Return what `describe` finds in a function's Secret, such as its keys."""
        return await self._threads.run(lambda: describe(self._read(function)), requester(function.owner))

    async def list_keys(self, function: FunctionId) -> tuple[list[str], list[str]]:
        """Return the keys that a function has, and those of a deleted function with its name."""

        def describe(data: Data) -> tuple[list[str], list[str]]:
            if is_shared(function) or len(user_keys(data)) == len(data):  # No key has a version or a mark.
                return user_keys(data), []
            state = self._get_state(function)
            hidden = select_keys(data, state.predecessor_secrets)
            return user_keys(data.keys() - hidden), select_ended(data, state.ended_secrets)

        return await self.inspect(function, describe)

    async def update(
        self, function: FunctionId, edit: Callable[[Data], Data], *, dry_run: bool = False
    ) -> None:
        """Edit a function's Secret with one of the functions in `secret_values`."""
        await self._threads.run(lambda: self._update(function, edit, dry_run), requester(function.owner))

    def update_blocking(self, function: FunctionId, edit: Callable[[Data], Data]) -> None:
        """Like `update`, on the calling thread."""
        self._update(function, edit, dry_run=False)

    async def delete_all(self, tenant_id: str, function_ids: Iterable[FunctionId] = ()) -> None:
        """Delete the shared Secret and the functions' Secrets of exactly this tenant ID. Idempotent.

        The index lacks Secrets that were written directly to the cluster, so `function_ids` adds their
        functions. Functions of another tenant ID are ignored.
        """
        owners = [shared_owner(tenant_id), *function_ids]
        await self._threads.run(lambda: self._delete_all(tenant_id, owners), requester())

    def close(self) -> None:
        """Release threads. The storage stays open."""
        self._threads.close()

    def _delete_all(self, tenant_id: str, owners: Iterable[FunctionId]) -> None:
        for owner in dict.fromkeys([*owners, *list_indexed(self._objects, tenant_id)]):
            if owner.third_party_id == tenant_id:
                with contextlib.suppress(InvalidEvent):  # The Secret is another function's.
                    self._require_owner(owner, dry_run=True)
                    self._storage.delete(secret_name_of(owner))  # First, so that a retry still finds it.
                    self._prune_index(owner)

    def _read(self, function: FunctionId) -> Data:
        self._require_owner(function, dry_run=True)
        return self._storage.read(secret_name_of(function))

    def _update(self, function: FunctionId, edit: Callable[[Data], Data], dry_run: bool) -> None:
        data = self._read(function)
        before, after = (_ONE_SECRET if content else {} for content in (data, edit(data)))
        with self._quotas.reserve(
            function, before, after, lambda: self._read_usage(function.owner), dry_run=dry_run
        ):
            if after and not dry_run:
                self._require_owner(function, dry_run=False)
            self._storage.update(secret_name_of(function), edit, dry_run=dry_run)
            if not dry_run and (after or not self._prune_index(function)):
                self._add_to_index(function)

    def _read_usage(self, tenant: str) -> Mapping[FunctionId, Amounts]:
        functions = list(list_indexed(self._objects, tenant))
        if len(functions) >= (self._quotas.limit(tenant, Quota.SECRETS) or 0):
            # An operator may have deleted some of the Secrets with kubectl.
            functions = [function for function in functions if not self._prune_index(function)]
        return dict.fromkeys(functions, _ONE_SECRET)

    def _prune_index(self, function: FunctionId) -> bool:
        """Remove a function from the index if it has no Secret. Return whether it was removed."""
        if self._exists(function):
            return False
        self._objects.delete(_index_key(function))
        if not self._exists(function):
            return True
        self._add_to_index(function)  # A concurrent request has created the Secret again.
        return False

    def _add_to_index(self, function: FunctionId) -> None:
        self._objects.put(_index_key(function), b"", "text/plain")

    def _exists(self, function: FunctionId) -> bool:
        return bool(self._storage.read(secret_name_of(function)))


def _index_key(function: FunctionId) -> str:
    return f"{naming.SECRET_INDEX}{function.third_party_id}/{function.parser_id}"
