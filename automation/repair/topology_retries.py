"""Makes the RabbitMQ operator retry failed declarations at once, for example after RabbitMQ was recreated.

The operator's own backoff grows to 15 minutes. A binding needs its exchange and queue, so bindings can be
missing for a long time, and the events that they should route are lost.
"""

import logging
from collections.abc import Callable
from typing import Final

from automation.ports import Topology

TOPOLOGY: Final = "topology"
TOPOLOGY_SECONDS: Final = 15.0

_LOG: Final = logging.getLogger(__name__)


class TopologyRetries:
    """Retries failed declarations. Checks other objects only after a platform object has failed."""

    def __init__(self, topology: Topology) -> None:
        self._topology = topology
        self._all_declared = False
        """Whether the last full check found nothing missing."""

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Retry the missing objects and return their number. Raises DependencyUnavailable."""
        missing = self._topology.undeclared(ours=True)
        self._all_declared = self._all_declared and not missing
        if not missing and not self._all_declared:  # RabbitMQ is available, so check the other objects
            missing = self._topology.undeclared(ours=False)
            self._all_declared = not missing
        if missing:
            _LOG.warning("redeclaring missing RabbitMQ objects", extra={"kl_count": len(missing)})
        for path in missing:
            if not should_stop():
                self._topology.retry_declaration(path)
        return len(missing)
