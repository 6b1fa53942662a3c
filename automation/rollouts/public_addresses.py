"""Reads the readiness of public addresses from the cluster, for one function or a page of them."""

import datetime
import logging
from collections.abc import Collection, Sequence
from typing import Final, Protocol

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.functions.address_status import AddressProblem, Json, find_problem
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import REAL, System

CACHE_SECONDS: Final = 5.0
"""How long cert-manager's objects are cached. Watching clients poll several times a second."""

_LOG: Final = logging.getLogger(__name__)


class AddressReader(Protocol):
    """Reads objects in the functions' namespace. Methods raise DependencyUnavailable."""

    def list_domain_mappings(self, functions: Collection[FunctionId]) -> Sequence[Json]:
        """Return the DomainMappings of up to one page of functions."""

    def list_objects(self, api_version: str, kind: str) -> Sequence[Json]:
        """Return all objects of one of cert-manager's kinds."""


class PublicAddresses:
    """Checks the readiness of public addresses. Thread-safe.

    cert-manager's objects are read only while an address has no certificate.
    """

    def __init__(self, cluster: AddressReader, system: System = REAL) -> None:
        self._cluster = cluster
        self._objects_by_kind = ExpiringCache[str, Sequence[Json]](CACHE_SECONDS, system)
        self._lock = system.lock()

    def find_problems(
        self, functions: Collection[FunctionId], now: datetime.datetime
    ) -> dict[FunctionId, AddressProblem | None]:
        """Return the problem of each function that has a DomainMapping, or None if it is ready.

        Raises DependencyUnavailable.
        """
        mappings = self._cluster.list_domain_mappings(functions) if functions else ()
        return {
            FunctionId.from_labels(mapping): find_problem(mapping, self._list_cached, now)
            for mapping in mappings
            if "deletionTimestamp" not in mapping["metadata"]
        }

    def _list_cached(self, api_version: str, kind: str) -> Sequence[Json]:
        with self._lock:
            return self._objects_by_kind.get_or_load(kind, lambda: self._list(api_version, kind))

    def _list(self, api_version: str, kind: str) -> Sequence[Json]:
        try:
            return self._cluster.list_objects(api_version, kind)
        except DependencyUnavailable as error:  # the address is still reported, without the reason
            _LOG.debug("cannot read cert-manager's objects", extra={"kl_error": error.message})
            return ()
