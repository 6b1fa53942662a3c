"""Looks after what the environment stands on: storage, network policies that hold, and RabbitMQ's objects."""

import asyncio
import datetime
import logging
import socket
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from automation.errors import PlatformError
from automation.periodic_tasks import ScanCursor
from automation.ports import Topology
from state_storage.system import REAL, System

# Tells of each dependency whether it answers.

READY_SECONDS: Final = 2.5
"""Below the readiness probe's timeout of 3 seconds, so that the response still names the reason."""
_HANGING: Final = 3
"""Checks of one dependency at a time: a single connection that hangs makes no replica unready."""


class Dependencies:
    """Each check has threads and a time limit of its own: one that hangs is not blamed on the others."""

    def __init__(self, checks: Mapping[str, Callable[[], object]], system: System = REAL) -> None:
        self._checks = checks
        self._threads = {name: system.executor(_HANGING, name) for name in checks}

    async def states(self) -> dict[str, str]:
        """Return `ok` or the problem for each dependency, in time."""
        return dict(zip(self._checks, await asyncio.gather(*map(self._state, self._checks)), strict=True))

    def close(self) -> None:
        """Release the threads."""
        for threads in self._threads.values():
            threads.shutdown(wait=False, cancel_futures=True)

    async def _state(self, name: str) -> str:
        try:
            async with asyncio.timeout(READY_SECONDS):
                await asyncio.wrap_future(self._threads[name].submit(self._checks[name]))
        except TimeoutError:
            return f"no response within {READY_SECONDS:g} seconds"
        except PlatformError as error:
            return error.message
        return "ok"


# Sees whether the cluster enforces NetworkPolicies, by a connection that they close to the service.
#
# The doctor reads the answer from the ConfigMap of this task. Names of network plugins would not tell.

POLICIES: Final = "network-policies"
POLICY_SECONDS: Final = 3600.0
ENFORCED: Final = "enforced"
IGNORED: Final = "ignored"

_HELD_AFTER_SECONDS: Final = 10.0
"""Network plugins do not hold a pod's connections at once."""
_PATIENCE_SECONDS: Final = 5.0


class PolicyCheck:
    """Tries a closed address, and stores what it sees for all replicas."""

    def __init__(
        self, url: str, cursor: ScanCursor, now: Callable[[], datetime.datetime], system: System = REAL
    ) -> None:
        self._system = system
        self._address = urlsplit(url)
        self._cursor = cursor
        self._now = now
        self._since = system.monotonic()
        self._is_known = False

    def pace(self) -> float | None:
        """Return the seconds until the next try while nothing is known; None: the usual interval."""
        return None if self._is_known else _HELD_AFTER_SECONDS

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Try once; return 1 if that tells anything. Raises DependencyUnavailable."""
        if self._system.monotonic() - self._since < _HELD_AFTER_SECONDS or not (seen := self._seen()):
            return 0
        self._cursor.move(replace(self._cursor.place(), last=seen, at=self._now()))
        self._is_known = True
        return 1

    def _seen(self) -> str:
        """Return whether policies are enforced; empty if nobody listens there, who would answer without."""
        address = self._address.hostname or "", self._address.port or 443
        try:
            socket.create_connection(address, _PATIENCE_SECONDS).close()
        except TimeoutError:
            return ENFORCED
        except OSError:
            return ""
        return IGNORED


# Has RabbitMQ's operator declare at once what it could not declare before, such as in a RabbitMQ made anew.
#
# The operator tries again after pauses that grow to a quarter of an hour. A binding needs its exchange and
# its queue, so some are missing for long, and events that they should bring to functions are lost.

TOPOLOGY: Final = "topology"
TOPOLOGY_SECONDS: Final = 15.0

_LOG: Final = logging.getLogger(__name__)


class TopologyRetries:
    """Looks at the environment's own objects, which are few, and at others only after these have failed."""

    def __init__(self, topology: Topology) -> None:
        self._topology = topology
        self._is_whole = False
        """Whether nothing was missing when all were looked at."""

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Try again what is missing; return how many objects that are. Raises DependencyUnavailable."""
        missing = self._topology.undeclared(ours=True)
        self._is_whole = self._is_whole and not missing
        if not missing and not self._is_whole:  # RabbitMQ answers: the others' turn
            missing = self._topology.undeclared(ours=False)
            self._is_whole = not missing
        if missing:
            _LOG.warning("redeclaring missing RabbitMQ objects", extra={"kl_count": len(missing)})
        for one in missing:
            if not ended():
                self._topology.declare(one)
        return len(missing)
