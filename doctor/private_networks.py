"""Checks that the network policy of builds does not cut off a store or an index in a private network."""

import ipaddress
import re
import socket
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final
from urllib.parse import urlsplit

from components.manifests.aws_regions import cloud_from_registry_host
from components.manifests.network_policies import find_namespace, find_port
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.network import BUILDS_POLICY, find_manifest, read_service_variable

_URL_VARIABLES: Final = ("S3_ENDPOINT", "PYTHON_INDEX_URL", "NPM_REGISTRY_URL", "GO_PROXY")


def check_private_networks(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report each configured host that resolves, on this machine, to an address that builds cannot reach."""
    if (policy := find_manifest(manifests, "NetworkPolicy", BUILDS_POLICY)) is None:
        return
    for host, port in sorted(set(_list_destinations(manifests))):
        allowed = [
            ipaddress.ip_network(peer["ipBlock"]["cidr"])
            for rule in policy["spec"]["egress"]
            if any(each["port"] == port for each in rule["ports"])
            for peer in rule.get("to", ())
            if "ipBlock" in peer
        ]
        addresses = _resolve(host)
        if addresses and not any(address in network for address in addresses for network in allowed):
            problem = f"builds cannot reach {host}, because {addresses[0]} is a private address"
            remedy = f"add its network to functionHttps, as in internet,{ipaddress.ip_network(addresses[0])}"
            yield Finding("private networks", State.MISSING, problem, remedy)


def _list_destinations(manifests: Sequence[Manifest]) -> Iterator[tuple[str, int]]:
    """Yield the hosts outside the cluster, with their ports. Only a VPC's own DNS knows its endpoints."""
    read = partial(read_service_variable, manifests)
    registries = (read("REGISTRY_PUSH_ADDRESS") or read("ECR_REGISTRY"), read("BASE_IMAGE_MIRROR"))
    urls = [url for variable in _URL_VARIABLES for url in re.split("[,|]", read(variable))]
    urls += [f"https://{each}" for each in registries if not cloud_from_registry_host(each.partition("/")[0])]
    for url in map(urlsplit, urls):
        if url.hostname and not find_namespace(url):
            yield url.hostname, find_port(url)


def _resolve(host: str) -> list[ipaddress.IPv4Address | ipaddress.IPv6Address]:
    """Return nothing for a name that only the cluster knows, or for a node's own address."""
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError:
        return []
    addresses = (ipaddress.ip_address(each[4][0]) for each in found)
    return [address for address in addresses if not address.is_loopback]
