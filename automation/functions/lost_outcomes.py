"""Remembers which tenants have lost an outcome, for the alert OutcomesDiscarded and the environment's status.

It keeps times instead of counts. They can be merged in any order and any number of times, so processes can
pass on what they have heard, and a restart resets nothing that an alert compares.
"""

import logging
from collections.abc import Mapping
from typing import Final

from kn_common.system import REAL, System

_RETENTION_SECONDS: Final = 24 * 3600

logger = logging.getLogger(__name__)


class TenantTimes:
    """When something last happened to each tenant, within a day. Use it from one event loop only."""

    def __init__(self, system: System = REAL) -> None:
        self._system = system
        self._times: dict[str, float] = {}

    def get(self, tenant: str) -> float:
        """Return a tenant's Unix time, or 0."""
        return self._times.get(tenant, 0.0)

    def mark(self, tenant: str) -> None:
        """Set a tenant's time to now."""
        self.merge({tenant: self._system.time()})

    def merge(self, times: Mapping[str, float]) -> None:
        """Add times in the form that `read` returns."""
        self._times |= {tenant: at for tenant, at in times.items() if at > self.get(tenant)}

    def read(self) -> Mapping[str, float]:
        """Return each tenant's Unix time."""
        oldest = self._system.time() - _RETENTION_SECONDS
        self._times = {tenant: at for tenant, at in self._times.items() if tenant and at > oldest}
        return self._times


class LostOutcomes(TenantTimes):
    """The time of each tenant's latest loss."""

    def record(self, tenant: str, function: str | None, event_id: str | None) -> None:
        """Note that an outcome has expired."""
        self.mark(tenant)
        extra = {"kl_third_party": tenant, "kl_function": function, "kl_event_id": event_id}
        logger.warning("discarded an outcome", extra=extra)
