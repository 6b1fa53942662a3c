"""Evaluates egress policies as Amazon's VPC CNI does, which differs from the API reference in two ways.

Its controller (amazon-network-policy-controller-k8s, pkg/resolvers/endpoints.go) turns rules into addresses.
A rule includes a Service's address only if its pod selector matches the labels in the Service's selector.

Its agent (aws-network-policy-agent, pkg/fwruleprocessor) merges all of a pod's rules into one table, in which
the longest prefix decides. An `except` range therefore also hides the wider ranges of other rules.
"""

from dataclasses import dataclass
from ipaddress import ip_address, ip_network

from tests.components.netpol import Pod, is_peer, selects

_ANYWHERE = [{"ipBlock": {"cidr": cidr}} for cidr in ("0.0.0.0/0", "::/0")]


@dataclass(frozen=True)
class Service:
    namespace: str
    selector: dict
    target_ports: dict
    ip: str = "172.20.0.10"


def allows_egress(policies, pod, target, port):
    """Return whether a Pod may send to a Service or an Address."""
    peers = [
        (peer, {item["port"] for item in rule["ports"]})
        for policy in policies
        if policy["metadata"]["namespace"] == pod.namespace
        and selects(policy["spec"]["podSelector"], pod.labels)
        for rule in policy["spec"].get("egress", ())
        for peer in rule.get("to", _ANYWHERE)
    ]
    if isinstance(target, Service):
        backend, target_port = Pod(target.namespace, target.selector), target.target_ports[port]
        if any(target_port in ports and is_peer(peer, pod.namespace, backend) for peer, ports in peers):
            return True
    blocks = [(peer["ipBlock"], ports) for peer, ports in peers if "ipBlock" in peer]
    allowed = [block["cidr"] for block, ports in blocks if port in ports]
    excepted = [cidr for block, _ in blocks for cidr in block.get("except", ())]
    return _find_longest_prefix(allowed, target.ip) >= max(0, _find_longest_prefix(excepted, target.ip))


def _find_longest_prefix(cidrs, ip):
    return max(
        (network.prefixlen for network in map(ip_network, cidrs) if ip_address(ip) in network), default=-1
    )
