"""Kind discovery and errors for missing kinds."""

import pytest

from engine.kubernetes import KubernetesProvider, KubernetesProviders
from engine.provider import ProviderError
from engine.tests.kubernetes.sample_config_map import URN, inputs
from engine.values.model import UNKNOWN

SEED = b"\1" * 32


def urn(token: str, name: str = "thing") -> str:
    return f"urn:pulumi:dev::project::app:index:Group${token}::{name}"


def check(provider: KubernetesProvider, token: str, news, olds=None):
    return provider.check(urn=urn(token), olds=olds or {}, news=news, random_seed=SEED)


def test_scope_comes_from_crd_in_program(provider):
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "zones.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Cluster",
            "names": {"kind": "Zone", "plural": "zones"},
            "versions": [
                {"name": "v1", "schema": {"openAPIV3Schema": {"x_kubernetes_preserve_unknown_fields": True}}}
            ],
        },
    }
    checked = check(
        provider, "kubernetes:apiextensions.k8s.io/v1:CustomResourceDefinition", definition
    ).inputs
    zone = {"apiVersion": "example.com/v1", "kind": "Zone", "metadata": {"name": "a"}}

    assert "namespace" not in check(provider, "kubernetes:example.com/v1:Zone", zone).inputs["metadata"]
    schema = checked["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    assert schema == {"x-kubernetes-preserve-unknown-fields": True}


@pytest.mark.parametrize(
    "spec",
    [
        pytest.param({}, id="nothing"),
        pytest.param({"versions": [{"name": "v1"}]}, id="no group"),
        pytest.param({"group": "g", "names": UNKNOWN, "versions": [{"name": "v1"}]}, id="unknown names"),
        pytest.param({"group": "g", "names": {"kind": "K"}, "versions": UNKNOWN}, id="unknown versions"),
        pytest.param(
            {"group": "g", "names": {"kind": "K"}, "versions": ["v1"]}, id="a version that is no object"
        ),
        pytest.param(UNKNOWN, id="unknown"),
        pytest.param(None, id="null"),
    ],
)
def test_malformed_crd_is_passed_to_server(provider, spec):
    news = {"metadata": {"name": "ks.g"}, "spec": spec}
    result = check(provider, "kubernetes:apiextensions.k8s.io/v1:CustomResourceDefinition", news)

    assert (result.failures, result.inputs["spec"]) == ((), spec)


def test_unserved_builtin_kind_fails_immediately(provider, server):
    with pytest.raises(ProviderError, match="nothing at"):
        provider.create(urn=URN, inputs=inputs(a="1"))
    assert len(server.requests) == 1


@pytest.mark.virtual_clock
def test_missing_kind_error_suggests_crd(provider, server):
    urn = "urn:pulumi:dev::project::kubernetes:example.com/v1:Zone::zone"
    zone = {"apiVersion": "example.com/v1", "kind": "Zone", "metadata": {"name": "z", "namespace": "n"}}

    with pytest.raises(ProviderError, match=r"kind Zone of example\.com/v1.*CustomResourceDefinition"):
        provider.create(urn=urn, inputs=zone)


def test_preview_needs_no_cluster(monkeypatch, tmp_path):
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "none"))
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    provider = KubernetesProviders()()
    provider.configure({})
    provider.create(urn=URN, inputs=inputs(a="1"), preview=True)

    with pytest.raises(ProviderError, match="no Kubernetes cluster is configured"):
        provider.create(urn=URN, inputs=inputs(a="1"))
