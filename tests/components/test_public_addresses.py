"""A stack's domain for functions: its keys, what Knative is told, and whom policies let in."""

import pytest

from components import component_args
from components.manifests.knative import KnativeArgs, serving
from components.manifests.network_policies import network_policies
from components.settings import PlatformSettings, SettingsError

STACK = {"environment": "dev", "registryAddress": "registry.test"}
PUBLIC = {**STACK, "functionDomain": "fn.example.com", "knativeIssuer": "letsencrypt"}


@pytest.mark.parametrize(
    ("keys", "problem"),
    [
        ({"functionDomain": "*.example.com"}, "such as fn.example.com, without `*.`"),
        ({"functionDomain": "https://example.com"}, "give a domain of the internet"),
        ({"functionDomain": "a.svc.cluster.local"}, "give a domain of the internet"),
        ({"functionDomain": "fn.example.com"}, "but knativeIssuer is not set"),
        ({"knativeIssuer": "letsencrypt", "knativeManaged": "false"}, "but knativeManaged is false"),
        ({"functionPublicInstances": "acme=many"}, "such as 20,acme=200,eve=0"),
        ({"functionPublicInstances": "1,2"}, "such as 20,acme=200,eve=0"),
    ],
)
def test_keys_that_would_not_work_are_refused(keys, problem):
    with pytest.raises(SettingsError) as refused:
        PlatformSettings.parse(STACK | keys)

    assert problem in str(refused.value)


def test_with_an_issuer_knative_serves_mappings_to_the_internet_and_nothing_else():
    spec = serving(KnativeArgs(replicas=1, issuer="letsencrypt"))["spec"]

    assert spec["ingress"]["kourier"]["service-type"] == "LoadBalancer"
    assert spec["config"]["network"]["external-domain-tls"] == "Enabled"
    assert spec["config"]["network"]["autocreate-cluster-domain-claims"] == "true"
    assert spec["config"]["certmanager"] == {"issuerRef": "kind: ClusterIssuer\nname: letsencrypt\n"}
    assert spec["config"]["domain"] == {"svc.cluster.local": ""}


@pytest.mark.parametrize(
    ("keys", "pods"),
    [
        (STACK, None),
        (PUBLIC, {"matchLabels": {"app": "3scale-kourier-gateway"}}),
        (PUBLIC | {"knativeIngress": "istio"}, {"matchLabels": {"istio": "ingressgateway"}}),
    ],
)
def test_with_a_domain_only_the_gateways_pods_reach_functions(keys, pods):
    policy = network_policies(component_args.network(PlatformSettings.parse(keys), "own"))["functions"]

    assert policy["spec"]["ingress"][0]["from"][1].get("podSelector") == pods
