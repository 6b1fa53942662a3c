"""The doctor notices a store or an index that the network policy of builds cuts off."""

import socket

import pytest

from doctor.private_networks import check_private_networks
from tests.components.pulumi_mocks import environment

ADDRESSES = {"mirror.test": "10.1.2.3", "public.test": "52.94.133.131"}


@pytest.fixture(autouse=True)
def names(monkeypatch):
    def resolve(host, *_, **__):
        if host not in ADDRESSES:
            raise socket.gaierror
        return [(0, 0, 0, "", (ADDRESSES[host], 0))]

    monkeypatch.setattr(socket, "getaddrinfo", resolve)


def check(**keys):
    declared = environment(**keys)
    manifests = [*declared.of_kind("NetworkPolicy").values(), *declared.of_kind("Deployment").values()]
    return [*check_private_networks(None, manifests)]


@pytest.mark.parametrize(
    "keys",
    [
        {"buildPythonIndexUrl": "https://mirror.test/simple/"},
        {"buildGoProxy": "https://public.test|http://mirror.test:3000,direct"},
        {"buildImageMirror": "mirror.test/images"},
    ],
)
def test_private_host_is_reported_until_the_remedy_is_applied(keys):
    (finding,) = check(**keys)

    assert (finding.state, "mirror.test" in finding.found) == ("missing", True)
    assert check(**keys, functionHttps=finding.remedy.rpartition(" ")[2]) == []


@pytest.mark.parametrize("host", ["public.test", "unknown.test", "pypi.data.svc"])
def test_other_hosts_are_not_reported(host):
    assert check(buildPythonIndexUrl=f"https://{host}/simple/") == []
