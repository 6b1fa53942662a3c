"""What functions reach beside port 443, by name: a label of their pods, and a policy that selects it."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from components.manifests.metadata import THIRD_PARTY, Manifest

_LABEL: Final = "connection.notifi.network/"
FUNCTIONS: Final = "functions"
"""Connection that every environment has: functions of the same third party, by way of the service."""


class NoPods(ValueError):
    """A policy cannot select what a Service leads to."""


@dataclass(frozen=True, kw_only=True)
class Connection:
    """A place that functions reach if they name it."""

    name: str
    port: int
    """Port of the Service, or of the addresses."""
    service: tuple[str, str] | None = None
    """Namespace and name of a Service. None: a network."""
    network: str = ""
    """Network in CIDR notation. Empty: a Service."""
    third_parties: tuple[str, ...] = ()
    """Third parties whose functions may have it. Empty: all."""
    all_functions: bool = False
    """Whether functions have it without naming it."""

    def is_for(self, third_party_id: str) -> bool:
        """Return whether functions of a third party may have it."""
        return not self.third_parties or third_party_id in self.third_parties


def labels(names: Iterable[str]) -> dict[str, str]:
    """Return the labels of pods that have these connections."""
    return {f"{_LABEL}{name}": "true" for name in names}


def named(given: Mapping[str, str]) -> list[str]:
    """Return the connections of pods with these labels."""
    return [name.removeprefix(_LABEL) for name in given if name.startswith(_LABEL)]


def holders(connection: Connection, functions: Manifest) -> Manifest:
    """Return the selector of the pods that have a connection, out of those of all functions."""
    asked = {} if connection.all_functions else labels([connection.name])
    owners = {"key": THIRD_PARTY, "operator": "In", "values": list(connection.third_parties)}
    return {
        "matchLabels": {**functions["matchLabels"], **asked},
        **({"matchExpressions": [owners]} if connection.third_parties else {}),
    }


def behind(connection: Connection, service: Manifest | None) -> dict[str, Any]:
    """Return the labels and the port of a Service's pods, as policies see them, from its `spec`.

    Raises NoPods.
    """
    spec, (namespace, name) = service or {}, connection.service or ("", "")
    what = f"functionConnections: {connection.name} refers to the Service {name} in the namespace {namespace}"
    if not spec.get("selector"):
        raise NoPods(
            f"{what}, which selects no pods; specify the CIDR range of its addresses instead, such as "
            "10.0.0.5/32:5432"
        )
    ports = {int(each["port"]): each.get("targetPort", each["port"]) for each in spec.get("ports") or ()}
    if connection.port not in ports:
        raise NoPods(
            f"{what} on port {connection.port}, but the Service only has the ports "
            f"{', '.join(map(str, ports))}"
        )
    target = ports[connection.port]
    return {"labels": spec["selector"], "port": int(target) if isinstance(target, float) else target}
