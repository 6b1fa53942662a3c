"""Checks the environment: storage readiness, network policy enforcement and RabbitMQ objects."""

import asyncio
import datetime
import logging
import socket
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from automation.errors import PlatformError
from automation.periodic_tasks import TaskCursor
from automation.ports import Topology
from kn_common.state_storage.system import REAL, System

# Checks whether each dependency responds.

READINESS_TIMEOUT_SECONDS: Final = 2.5
"""Below the readiness probe's timeout of 3 seconds, so that the response still names the reason."""
_MAX_CONCURRENT_CHECKS: Final = 3
"""Concurrent checks per dependency, so that one hung connection does not make a replica unready."""


class ReadinessChecks:
    """Runs each check with its own threads and timeout, so a hung check does not fail the others."""

    def __init__(self, checks: Mapping[str, Callable[[], object]], system: System = REAL) -> None:
        self._checks = checks
        self._threads = {name: system.executor(_MAX_CONCURRENT_CHECKS, name) for name in checks}

    async def states(self) -> dict[str, str]:
        """Return `ok` or the problem for each dependency, within the timeout."""
        return dict(zip(self._checks, await asyncio.gather(*map(self._check, self._checks)), strict=True))

    def close(self) -> None:
        """Release the threads."""
        for threads in self._threads.values():
            threads.shutdown(wait=False, cancel_futures=True)

    async def _check(self, name: str) -> str:
        try:
            async with asyncio.timeout(READINESS_TIMEOUT_SECONDS):
                await asyncio.wrap_future(self._threads[name].submit(self._checks[name]))
        except TimeoutError:
            return f"no response within {READINESS_TIMEOUT_SECONDS:g} seconds"
        except PlatformError as error:
            return error.message
        return "ok"


# Checks whether the cluster enforces NetworkPolicies, by opening a connection that they should block.
#
# `kn-lambda doctor` reads the result from this task's ConfigMap. The network plugin's name does not show
# whether policies are enforced.

POLICIES: Final = "network-policies"
POLICY_SECONDS: Final = 3600.0
ENFORCED: Final = "enforced"
IGNORED: Final = "ignored"

_ENFORCEMENT_DELAY_SECONDS: Final = 10.0
"""Network plugins take time to apply policies to a new pod."""
_CONNECT_TIMEOUT_SECONDS: Final = 5.0


class NetworkPolicyCheck:
    """Connects to a blocked address, and stores the result for all replicas."""

    def __init__(
        self, url: str, cursor: TaskCursor, now: Callable[[], datetime.datetime], system: System = REAL
    ) -> None:
        self._system = system
        self._address = urlsplit(url)
        self._cursor = cursor
        self._now = now
        self._started = system.monotonic()
        self._is_known = False

    def next_interval(self) -> float | None:
        """Return a shorter interval until there is a result, then None for the default."""
        return None if self._is_known else _ENFORCEMENT_DELAY_SECONDS

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Probe once. Return 1 if the probe was conclusive. Raises DependencyUnavailable."""
        if self._system.monotonic() - self._started < _ENFORCEMENT_DELAY_SECONDS or not (
            result := self._probe()
        ):
            return 0
        self._cursor.advance(replace(self._cursor.position(), last=result, at=self._now()))
        self._is_known = True
        return 1

    def _probe(self) -> str:
        """Return ENFORCED or IGNORED, or an empty string if nothing listens at the address."""
        address = self._address.hostname or "", self._address.port or 443
        try:
            socket.create_connection(address, _CONNECT_TIMEOUT_SECONDS).close()
        except TimeoutError:
            return ENFORCED
        except OSError:
            return ""
        return IGNORED


# Makes the RabbitMQ operator retry failed declarations immediately, for example after RabbitMQ was recreated.
#
# The operator's own backoff grows to 15 minutes. A binding needs its exchange and queue, so bindings can be
# missing for a long time, and the events that they should route are lost.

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
