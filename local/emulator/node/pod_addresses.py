"""Gives each pod its own loopback address, so that containers can listen on their declared ports.

On Linux, all of 127.0.0.0/8 is loopback. On systems with only 127.0.0.1, such as macOS, pods share that
address and each port is mapped to a reserved one. The process reads the mapped port from PORT, and other
components read it from the pod's annotation. A port is also mapped if another host program listens on it on
all addresses, or if the pod's own program may do so.
"""

import contextlib
import json
import random
import socket
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from kn_common.ports import LOCALHOST, reserve_unbound_port
from local.emulator.objects import Json

PORTS_ANNOTATION = "node.local/ports"
"""A pod annotation with a JSON object that maps declared ports to host ports, if they differ."""


@dataclass(frozen=True)
class PodAddress:
    """Where a pod listens. `ports` holds only the ports that are mapped."""

    ip: str
    ports: Mapping[int, int] = field(default_factory=dict)
    reservations: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)

    def port(self, port: int) -> int:
        """Return the host port of a declared port."""
        return self.ports.get(port, port)


def container_ports(pod: Json) -> list[int]:
    """Return the ports that the pod's containers declare."""
    containers = [*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]]
    return [int(port["containerPort"]) for container in containers for port in container.get("ports", ())]


def open_ports(pod: Json) -> list[int]:
    """Return the ports of containers that get only PORT, and may listen on all addresses."""
    return [
        int(port["containerPort"])
        for container in pod["spec"]["containers"]
        if "tcpSocket" in container.get("readinessProbe", {})
        and any(variable["name"] == "PORT" for variable in container.get("env", ()))
        for port in container.get("ports", ())
    ]


def real_port(pod: Json, port: int) -> int:
    """Return the host port of a declared port, from the running pod's annotation."""
    mapped = json.loads(pod["metadata"].get("annotations", {}).get(PORTS_ANNOTATION, "{}"))
    return int(mapped.get(str(port), port))


class Addresses:
    """Allocates addresses. `own` gives each pod its own address. If it is None, support is detected."""

    def __init__(self, own: bool | None = None) -> None:
        self.own = _has_loopback_network() if own is None else own
        self._used: set[str] = set()
        self._random = random.Random()  # noqa: S311 - spreads platforms of one machine, guards nothing

    def allocate(self, ports: Iterable[int], wildcard_ports: Collection[int] = ()) -> PodAddress:
        """Return an address with free ports. Those in `wildcard_ports` are always mapped."""
        if self.own:
            ip = self._pick_unused_address()
            self._used.add(ip)
            mapped = {*wildcard_ports, *(port for port in ports if not _can_bind(ip, port))}
        else:
            ip, mapped = LOCALHOST, set(ports)
        reservations = contextlib.ExitStack()
        host_ports = {port: reservations.enter_context(reserve_unbound_port()) for port in sorted(mapped)}
        return PodAddress(ip, host_ports, reservations)

    def release(self, address: PodAddress) -> None:
        """Release an address and its mapped ports."""
        self._used.discard(address.ip)
        address.reservations.close()

    def _pick_unused_address(self) -> str:
        while True:
            ip = "127." + ".".join(str(self._random.randint(1, 254)) for _ in range(3))
            if ip not in self._used:
                return ip


def _has_loopback_network() -> bool:
    return _can_bind("127.77.77.77", 0)


def _can_bind(ip: str, port: int) -> bool:
    with contextlib.suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        probe.bind((ip, port))
        return True
    return False
