"""Checks whether the cluster enforces NetworkPolicies, by opening a connection that they should block.

The status and `env doctor` read the result from this task's ConfigMap. The network plugin's name does not
show whether policies are enforced.

On an IPv6 cluster, EKS gives each pod a second interface for IPv4, to which no policy applies. The connection
would use IPv6 and prove nothing, so such a cluster counts as one that ignores policies.
"""

import datetime
import socket
from collections.abc import Callable
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from automation.functions.isolation_status import ENFORCED, IGNORED
from automation.periodic.task_leases import TaskCursor
from components.manifests.network_policies import amqp_port
from components.manifests.rabbitmq_cluster import MANAGEMENT, MANAGEMENT_TLS
from kn_common.system import REAL, System

POLICY_SECONDS: Final = 3600.0

_ENFORCEMENT_DELAY_SECONDS: Final = 10.0
"""Network plugins take time to apply policies to a new pod."""
_RECHECK_SECONDS: Final = 60.0
_CONNECT_TIMEOUT_SECONDS: Final = 5.0
_ALLOWED_PORTS: Final = {MANAGEMENT: amqp_port(tls=False), MANAGEMENT_TLS: amqp_port(tls=True)}
"""For each blocked port of RabbitMQ, a port that the policies allow."""


class NetworkPolicyCheck:
    """Connects to a blocked address, and stores the result for all replicas."""

    def __init__(
        self,
        url: str,
        cursor: TaskCursor,
        now: Callable[[], datetime.datetime],
        is_ipv6_eks: Callable[[], bool],
        system: System = REAL,
    ) -> None:
        self._system = system
        self._address = urlsplit(url)
        self._cursor = cursor
        self._now = now
        self._is_ipv6_eks = is_ipv6_eks
        self._started = system.monotonic()
        self._result = ""

    def next_interval(self) -> float | None:
        """Return a shorter interval until policies are enforced, so that a correction shows soon."""
        return {ENFORCED: None, IGNORED: _RECHECK_SECONDS}.get(self._result, _ENFORCEMENT_DELAY_SECONDS)

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Probe once. Return 1 if the probe was conclusive. Raises DependencyUnavailable."""
        if not (result := IGNORED if self._is_ipv6_eks() else self._probe()):
            return 0
        self._cursor.advance(replace(self._cursor.position(), last=result, at=self._now()))
        self._result = result
        return 1

    def _probe(self) -> str:
        """Return ENFORCED or IGNORED, or an empty string if the host may just be unavailable.

        Some network plugins drop packets, and others reject them. An unavailable host can look like either.
        """
        if self._system.monotonic() - self._started < _ENFORCEMENT_DELAY_SECONDS:
            return ""
        port = self._address.port or 443
        allowed_port = _ALLOWED_PORTS.get(port)
        if allowed_port and self._find_connection_error(allowed_port):
            return ""
        error = self._find_connection_error(port)
        if error is None:
            return IGNORED
        is_rejected = allowed_port and isinstance(error, ConnectionRefusedError)
        return ENFORCED if is_rejected or isinstance(error, TimeoutError) else ""

    def _find_connection_error(self, port: int) -> OSError | None:
        try:
            socket.create_connection((self._address.hostname or "", port), _CONNECT_TIMEOUT_SECONDS).close()
        except OSError as error:
            return error
        return None
