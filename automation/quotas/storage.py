"""Applies the storage quota to uploads, build contexts and the code of revisions.

Each object is rounded up to whole MiB, so the quota also limits how many objects a check has to list.
"""

import contextlib
import io
import math
from collections.abc import Iterator
from typing import IO

from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.ports import ObjectLocation, SourceStore
from automation.quotas.enforcement import TenantQuotas
from automation.quotas.reservations import Amounts
from automation.settings import AutomationSettings
from components import naming
from components.settings.tenant_quotas import MIB, Quota
from kn_common.system import System


class StorageQuota:
    """Measures and reserves storage. Thread-safe. Methods raise PlatformError."""

    def __init__(
        self,
        settings: AutomationSettings,
        store: SourceStore,
        functions: FunctionList,
        quotas: TenantQuotas,
        system: System,
    ) -> None:
        self._settings = settings
        self._store = store
        self._functions = functions
        self._quotas = quotas
        self._system = system

    def needs_room(self, function: FunctionId, key: str) -> bool:
        """Return whether storing an object would add to a limited usage."""
        location = ObjectLocation(bucket=self._settings.context_bucket, key=key)
        is_limited = self._quotas.limit(function.owner, Quota.STORAGE) is not None
        return is_limited and key not in self._store.keys(location)

    @contextlib.contextmanager
    def reserve(
        self,
        function: FunctionId,
        key: str,
        archive: IO[bytes],
        *,
        dry_run: bool = False,
        has_ttl: bool = False,
    ) -> Iterator[None]:
        """Reserve room for a new upload or build context, while the block stores it."""
        size = archive.seek(0, io.SEEK_END)
        archive.seek(0)
        with self._quotas.reserve(
            FunctionId(function.third_party_id, key),
            {},
            _to_amounts(size),
            lambda: self.read_usage(function.owner),
            dry_run=dry_run,
            has_ttl=has_ttl,
        ):
            yield

    def read_usage(self, tenant: str, *, skip_unreadable: bool = False) -> dict[FunctionId, Amounts]:
        """Return the objects of a tenant, or of all. An object's key takes the place of a function's name."""
        bucket, root = self._settings.long_term_storage
        prefix = root + naming.revision_code_folder(naming.stack_prefix(tenant)).removesuffix("/")
        with self._system.executor(2, "storage-usage") as pool:
            contexts = pool.submit(self._store.context_sizes, tenant)
            code = pool.submit(self._store.sizes, ObjectLocation(bucket=bucket, key=prefix))
            functions = self._functions.ids(tenant, skip_unreadable=skip_unreadable)
            tenant_ids = {function.stack: function.third_party_id for function in functions}
        usage = {
            FunctionId(naming.tenant_of_context(key), key): _to_amounts(size)
            for key, size in contexts.result().items()
        }
        for key, size in code.result().items():
            if tenant_id := tenant_ids.get(key.split("/")[-2]):
                usage[FunctionId(tenant_id, key)] = _to_amounts(size)
        return usage


def _to_amounts(size: int) -> Amounts:
    return {Quota.STORAGE: math.ceil(size / MIB)}
