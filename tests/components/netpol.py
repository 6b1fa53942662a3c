"""A small NetworkPolicy evaluator.

It follows the API reference. A pod that no policy selects for a direction allows all traffic in
that direction. Otherwise, one rule must allow the connection. Both ends must allow it. External
addresses have no policies. Whether an ipBlock matches pods depends on the network plugin. Here it
does not.
"""

import functools
import ipaddress
from dataclasses import dataclass, field

from components.network import NetworkArgs

OURS = "knative-lambda-dev"
NAME = "kubernetes.io/metadata.name"


@dataclass(frozen=True)
class Pod:
    namespace: str
    labels: dict = field(default_factory=dict)


@dataclass(frozen=True)
class Address:
    ip: str


def allows(policies, source, target, port, protocol="TCP"):
    """Return whether the Pod `source` can connect to `target`, a Pod or an Address."""
    leaves = _passes(policies, source, "egress", target, (port, protocol))
    is_outside = isinstance(target, Address)
    return leaves and (is_outside or _passes(policies, target, "ingress", source, (port, protocol)))


def _passes(policies, pod, direction, peer, connection):
    def is_allowed_by(rule):
        ports = [(item["port"], item.get("protocol", "TCP")) for item in rule.get("ports", ())]
        peers = rule.get("to" if direction == "egress" else "from")
        is_open = "ports" not in rule or connection in ports
        return is_open and (not peers or any(is_peer(item, pod.namespace, peer) for item in peers))

    specs = [policy["spec"] for policy in policies if policy["metadata"]["namespace"] == pod.namespace]
    specs = [spec for spec in specs if direction.title() in spec["policyTypes"]]
    specs = [spec for spec in specs if selects(spec["podSelector"], pod.labels)]
    return not specs or any(is_allowed_by(rule) for spec in specs for rule in spec.get(direction, ()))


def is_peer(item, own_namespace, peer):
    if isinstance(peer, Address):
        return "ipBlock" in item and _in_block(item["ipBlock"], peer.ip)
    spaces = item.get("namespaceSelector", {"matchLabels": {NAME: own_namespace}})
    is_there = "ipBlock" not in item and selects(spaces, {NAME: peer.namespace})
    return is_there and selects(item.get("podSelector", {}), peer.labels)


def _in_block(block, ip):
    return _holds(block["cidr"], ip) and not any(_holds(hole, ip) for hole in block.get("except", []))


@functools.cache
def _holds(network, ip):
    return ipaddress.ip_address(ip) in ipaddress.ip_network(network)


def selects(selector, labels):
    exact = selector.get("matchLabels", {})
    for expression in selector.get("matchExpressions", []):
        is_wanted = {"In": True, "NotIn": False}[expression["operator"]]
        if (labels.get(expression["key"]) in expression["values"]) != is_wanted:
            return False
    return all(labels.get(key) == value for key, value in exact.items())


def network_args(**values):
    usual = {"namespace": OURS, "rabbitmq_namespace": "rabbitmq-dev", "ingress_namespace": "kourier-system"}
    usual["rabbitmq_cluster"] = "rabbitmq-cluster-dev"
    return NetworkArgs(broker_name="knative-lambda-broker-dev", **usual | values)
