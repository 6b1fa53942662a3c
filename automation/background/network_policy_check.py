"""Checks whether the cluster enforces NetworkPolicies, by opening a connection that they should block.

`kn-lambda doctor` reads the result from this task's ConfigMap. The network plugin's name does not show
whether policies are enforced.
"""

import datetime
import socket
from collections.abc import Callable
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from automation.periodic.task_leases import TaskCursor
from kn_common.system import REAL, System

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
