"""Remembers which tenants have lost an outcome, for the alert OutcomesDiscarded and the environment's status.

It keeps times instead of counts. They can be merged in any order and any number of times, so processes can
pass on what they have heard, and a restart resets nothing that an alert compares.
"""

import logging
from collections.abc import Mapping
from typing import Final

from automation.dead_letters.views import DeadLetterInfo
from components import stages
from kn_common.system import REAL, System

_RETENTION_SECONDS: Final = 24 * 3600

logger = logging.getLogger(__name__)


class LostOutcomes:
    """Use it from one event loop only."""

    def __init__(self, system: System = REAL) -> None:
        self._system = system
        self._times: dict[str, float] = {}

    def record(self, letter: DeadLetterInfo) -> None:
        """Note the loss of a dead letter, if it is an outcome."""
        if letter.is_outcome:
            self._times[stages.owner_of(letter.owner)] = self._system.time()
            extra = {
                "kl_third_party": letter.owner,
                "kl_function": letter.listed_under or letter.attributes.get("subject"),
                "kl_event_id": letter.attributes.get("causationid"),
            }
            logger.warning("discarded an outcome", extra=extra)

    def merge(self, times: Mapping[str, float]) -> None:
        """Add losses in the form that `read` returns."""
        self._times |= {tenant: at for tenant, at in times.items() if at > self._times.get(tenant, 0)}

    def read(self) -> Mapping[str, float]:
        """Return the Unix time of each tenant's latest loss in the last day."""
        oldest = self._system.time() - _RETENTION_SECONDS
        self._times = {tenant: at for tenant, at in self._times.items() if tenant and at > oldest}
        return self._times
