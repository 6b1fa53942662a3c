"""The doctor says what an environment with a domain lacks."""

import pytest

from components.manifests.knative import FOR_DOMAINS, KnativeArgs, serving
from components.manifests.network_policies import NetworkArgs, network_policies
from doctor.network import gateway
from doctor.public_addresses import lacks
from tests.doctor.test_checks import cluster

CONFIGS, MAPPINGS, SERVICES = "configmaps", "domainmappings", "services"
ALL_KEYS = ", ".join(FOR_DOMAINS)
ISSUER = "/apis/cert-manager.io/v1/clusterissuers/letsencrypt"
THERE = "ok: the gateway is at 192.0.2.1, where *.fn.example.com has to lead"


def stack(domain="fn.example.com"):
    pods = {"spec": {"containers": [{"env": [{"name": "FUNCTION_DOMAIN", "value": domain}]}]}}
    metadata = {"name": "knative-lambda-builder", "namespace": "own"}
    labels = (("app", "3scale-kourier-gateway"),)
    args = NetworkArgs(namespace="own", broker_name="b", rabbitmq_namespace="r", gateway_labels=labels)
    service = {"kind": "Deployment", "metadata": metadata, "spec": {"template": pods}}
    return [service, network_policies(args)["functions"]]


def configs(network=FOR_DOMAINS, issuer="{kind: ClusterIssuer, name: letsencrypt}"):
    said = {"config-network": network, "config-certmanager": {"issuerRef": issuer}}
    return [{"metadata": {"name": name}, "data": data} for name, data in said.items()]


def ready(status, name="a.fn.example.com"):
    conditions = [{"type": "Ready", "status": status, "message": "no account"}]
    return {"metadata": {"name": name}, "status": {"conditions": conditions}}


def service(name, **more):
    return {"metadata": {"namespace": "knative-serving", "name": name}, **more}


WHOLE = {
    CONFIGS: configs(),
    ISSUER: ready("True"),
    SERVICES: [service("kourier", status={"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}})],
    MAPPINGS: [ready("True")],
}


def told(changes, manifests):
    documents = {path: found for path, found in (WHOLE | changes).items() if found}
    there = cluster(("serving.knative.dev/v1beta1", "DomainMapping"), **documents)
    return [f"{one.state}: {one.found}" for one in lacks(there, manifests)]


@pytest.mark.parametrize(
    ("changes", "wanted"),
    [
        ({}, [THERE]),
        ({CONFIGS: configs({})}, [f"missing: Knative's config-network lacks {ALL_KEYS}", THERE]),
        ({CONFIGS: configs(issuer="")}, ["missing: Knative has no issuer that browsers trust", THERE]),
        ({ISSUER: None}, ["missing: there is no ClusterIssuer letsencrypt", THERE]),
        ({ISSUER: ready("False")}, ["missing: ClusterIssuer letsencrypt is not ready: no account", THERE]),
        ({SERVICES: [service("kourier")]}, ["note: Knative's gateway has no address outside of the cluster"]),
        ({MAPPINGS: [ready("Unknown")]}, [THERE, "note: a.fn.example.com is not ready: no account"]),
    ],
)
def test_each_lack_is_named(changes, wanted):
    assert told(changes, stack()) == wanted


def test_nothing_is_lacking_that_the_stack_sets_itself_or_without_a_domain():
    own = serving(KnativeArgs(replicas=1, issuer="letsencrypt"))
    assert told({CONFIGS: None}, [*stack(), own]) == [THERE]
    assert told({CONFIGS: None}, stack(domain="")) == []


@pytest.mark.parametrize(
    ("labels", "remedy"),
    [({"app": "3scale-kourier-gateway"}, ""), ({"istio": "ingressgateway"}, "knativeIngress istio")],
)
def test_the_gateways_pods_have_the_labels_that_policies_let_in(labels, remedy):
    there = cluster(services=[service("knative-local-gateway", spec={"selector": labels})])
    (found,) = gateway(there, stack())
    assert found.remedy.removeprefix("python -m engine config set ") == remedy
