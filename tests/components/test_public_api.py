"""Tests the control plane's API port, and its public address."""

import pytest

from components.settings import SettingsError
from service.config.settings import read
from tests.components.manifest_assertions import labels, that
from tests.components.netpol import OURS, Pod, allows
from tests.components.pulumi_mocks import environment, parse
from tests.components.test_public_certificates import GATEWAY, SOLVER, find
from tests.components.test_service import service_env

HOST = "lambda.example.com"
TOKENS = {"serviceApiTokens": "0123456789abcdef name=ann rights=deploy"}
PUBLISHED = {"serviceHost": HOST, "knativeIssuer": "letsencrypt", **TOKENS}
CONTROL_PLANE, FUNCTION = (
    Pod(OURS, {"app.kubernetes.io/name": "knative-lambda", "app.kubernetes.io/component": component})
    for component in ("service", "function")
)


def test_api_has_its_own_port():
    declared = environment()
    that(declared).has("""
        service-service spec ports * port: [80, 8081, 8082, 443, 8083]
        service-service spec ports * targetPort: [http, durable, broker, https, api]
        service-deployment spec template spec containers 0 ports api containerPort: 8083
    """)
    assert read(service_env(declared)).http.api_port == 8083


def test_nothing_is_published_by_default():
    assert find("DomainMapping", **TOKENS) == []
    assert not allows(find("NetworkPolicy", **TOKENS), GATEWAY, CONTROL_PLANE, 8083)


def test_host_leads_only_to_the_api_port_and_only_over_tls():
    declared = environment(**PUBLISHED)
    that(declared).has(f"""
        api-mapping metadata name: {HOST}
        api-mapping spec ref: {{apiVersion: v1, kind: Service, name: knative-lambda-api}}
        api-service metadata name: knative-lambda-api
        api-service spec selector: {labels("service")}
        api-service spec ports * port: [80]
        api-service spec ports * targetPort: [8083]
    """)
    annotations = declared["api-mapping"]["metadata"]["annotations"]
    assert annotations["networking.knative.dev/http-protocol"] == "redirected"


def test_mapping_waits_until_knative_serves_its_kind():
    declared = environment(**PUBLISHED)
    (serving,) = declared.of_kind("KnativeServing").values()
    assert serving["metadata"]["annotations"] == {"pulumi.com/waitFor": "condition=Ready"}
    dependencies = declared.requests["platform-api-mapping"].dependencies
    assert any(urn.endswith("-knative-serving") for urn in dependencies)


@pytest.mark.parametrize(
    ("keys", "gateway"),
    [
        ({}, GATEWAY),
        (
            {"knativeIngress": "contour", "ingressNamespace": "contour-internal"},
            Pod("contour-external", {"app": "envoy"}),
        ),
    ],
)
def test_only_the_gateway_reaches_the_api_port(keys, gateway):
    policies = find("NetworkPolicy", **PUBLISHED, **keys)
    assert allows(policies, gateway, CONTROL_PLANE, 8083)
    assert not any(allows(policies, gateway, CONTROL_PLANE, port) for port in (8080, 8081, 8082))
    for pod in (FUNCTION, Pod(gateway.namespace, {"app": "webhook"})):
        assert not allows(policies, pod, CONTROL_PLANE, 8083)


def test_http01_challenges_work_without_public_functions():
    assert allows(find("NetworkPolicy", **PUBLISHED), GATEWAY, SOLVER, 8089)
    (quota,) = find("ResourceQuota", **PUBLISHED)
    assert quota["spec"]["hard"]["services.nodeports"] == "10"


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"serviceHost": HOST, **TOKENS}, "knativeIssuer is not set"),
        (PUBLISHED | {"functionDomain": "example.com"}, "belong to functions"),
        (PUBLISHED | {"serviceHost": f"{'a' * 52}.example.com"}, "at most 63 characters"),
        (PUBLISHED | {"serviceHost": f"https://{HOST}"}, "expected a public domain name"),
    ],
)
def test_rejects_a_host_that_would_be_unsafe_or_unreachable(keys, message):
    with pytest.raises(SettingsError, match=message):
        parse(**keys)


def test_shared_knative_needs_no_issuer_in_the_stack():
    assert parse(serviceHost=HOST, knativeManaged="false", **TOKENS).service.host == HOST
