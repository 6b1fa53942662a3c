"""A replica's version label decides what it supports. Its ports count only if it has no label."""

import pytest
from packaging.version import Version

from automation.compat.replicas import Feature, Replica


@pytest.mark.parametrize(
    ("version", "ports", "supported"),
    [
        ("0.3.0", [], True),
        ("0.10.0", [], True),
        ("0.2.9", ["broker"], False),
        ("", ["broker"], True),
        ("", ["http"], False),
        ("latest", ["broker"], True),
    ],
)
def test_feature_support(version, ports, supported):
    replica = Replica(pod="replica", version=version, port_names=frozenset(ports))

    assert Feature(Version("0.3.0"), "broker").is_supported_by(replica) is supported
