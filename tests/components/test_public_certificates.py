"""Tests that HTTP-01 challenges work only in environments with public functions."""

import pytest

from components.manifests.knative import DEFAULT_CERTIFICATE
from components.settings import SettingsError
from tests.components.netpol import OURS, Address, Pod, allows
from tests.components.pulumi_mocks import environment, parse

SOLVER = Pod(OURS, {"acme.cert-manager.io/http01-solver": "true", "acme.cert-manager.io/http-domain": "1"})
GATEWAY = Pod("knative-serving", {"app": "3scale-kourier-gateway"})
PUBLIC = {"functionDomain": "fn.example.com", "knativeIssuer": "letsencrypt"}
SHARED_KNATIVE = {"functionDomain": "fn.example.com", "knativeManaged": "false"}


def find(kind, **keys):
    return list(environment("dev", **keys).of_kind(kind).values())


def test_solver_accepts_only_gateway_and_has_no_egress():
    policies = find("NetworkPolicy", **PUBLIC)
    function = Pod(
        OURS, {"app.kubernetes.io/name": "knative-lambda", "app.kubernetes.io/component": "function"}
    )
    assert allows(policies, GATEWAY, SOLVER, 8089)
    assert not allows(policies, GATEWAY, SOLVER, 8080)
    assert not allows(policies, function, SOLVER, 8089)
    assert not allows(policies, Pod("knative-serving", {"app": "webhook"}), SOLVER, 8089)
    assert not allows(policies, SOLVER, Address("192.0.2.1"), 443)
    assert not allows(find("NetworkPolicy"), GATEWAY, SOLVER, 8089)


def test_quota_reserves_room_for_ten_solvers():
    (closed,), (opened,) = find("ResourceQuota"), find("ResourceQuota", **PUBLIC)
    before, after = (
        {key: int(text.rstrip("mMi")) for key, text in one["spec"]["hard"].items()}
        for one in (closed, opened)
    )
    assert {key: after[key] - before[key] for key in after if after[key] != before[key]} == {
        "pods": 10,
        "services.nodeports": 10,
        "requests.cpu": 100,
        "requests.memory": 640,
        "limits.cpu": 1000,
        "limits.memory": 640,
    }


def test_kourier_waits_for_default_certificate():
    declared = environment("dev", **PUBLIC)
    (serving,) = declared.of_kind("KnativeServing").values()
    (certificate,) = (
        one for one in find("Certificate", **PUBLIC) if one["metadata"]["name"] == DEFAULT_CERTIFICATE
    )
    assert serving["spec"]["config"]["kourier"] == {
        "use-remote-address": "true",
        "trusted-hops-count": "1",
        "certs-secret-name": certificate["spec"]["secretName"],
        "certs-secret-namespace": certificate["metadata"]["namespace"],
    }
    assert certificate["metadata"]["annotations"] == {"pulumi.com/waitFor": "condition=Ready"}
    dependencies = declared.requests["platform-backing-knative-serving"].dependencies
    assert any(urn.endswith("-default-certificate") for urn in dependencies)


@pytest.mark.parametrize("keys", [{}, PUBLIC | {"knativeIngress": "contour"}])
def test_other_gateways_get_no_default_certificate(keys):
    assert DEFAULT_CERTIFICATE not in [one["metadata"]["name"] for one in find("Certificate", **keys)]


@pytest.mark.parametrize(
    ("keys", "expected"), [({}, []), (PUBLIC, ["certificates", "certificaterequests", "challenges"])]
)
def test_control_plane_can_list_cert_manager_objects(keys, expected):
    rules = [rule for role in find("rbac.authorization.k8s.io/v1:Role", **keys) for rule in role["rules"]]
    of_cert_manager = [rule for rule in rules if rule["apiGroups"][0].endswith("cert-manager.io")]
    assert [name for rule in of_cert_manager for name in rule["resources"]] == expected
    assert all(rule["verbs"] == ["list"] for rule in of_cert_manager)
    secret_verbs = [rule["verbs"] for rule in rules if "secrets" in rule["resources"]]
    assert secret_verbs == [["create", "patch", "delete"]], "it must not read the private keys"


@pytest.mark.parametrize(
    ("keys", "expected"),
    [(PUBLIC, "shorten"), (PUBLIC | {"functionLongHosts": "keep"}, "keep"), (SHARED_KNATIVE, None)],
)
def test_long_hosts_default_depends_on_managed_knative(keys, expected):
    assert service_variable("FUNCTION_LONG_HOSTS", keys) == expected


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        (PUBLIC, "X-Envoy-External-Address"),
        (PUBLIC | {"functionClientAddressHeader": "none"}, "none"),
        (PUBLIC | {"knativeIngress": "contour"}, None),
        (SHARED_KNATIVE, None),
        (SHARED_KNATIVE | {"functionClientAddressHeader": "X-Real-IP"}, "X-Real-IP"),
    ],
)
def test_only_managed_kourier_is_trusted_for_client_addresses_by_default(keys, expected):
    assert service_variable("FUNCTION_CLIENT_ADDRESS_HEADER", keys) == expected


def service_variable(name, keys):
    (service,) = (
        one for one in find("Deployment", **keys) if one["metadata"]["name"] == "knative-lambda-builder"
    )
    variables = service["spec"]["template"]["spec"]["containers"][0]["env"]
    return next((one.get("value") for one in variables if one["name"] == name), None)


def test_gateway_annotations_apply_only_to_an_exposed_gateway():
    keys = {"knativeGatewayAnnotations": '{"example.com/attributes": "a=1,b=2"}'}
    (exposed,), (internal,) = find("KnativeServing", **PUBLIC, **keys), find("KnativeServing", **keys)

    annotations = {"example.com/attributes": "a=1,b=2"}
    assert exposed["spec"]["services"] == [{"name": "kourier", "annotations": annotations}]
    assert "services" not in internal["spec"]


@pytest.mark.parametrize("value", ["a=b", "[]", '{"a": true}', '{"a b": "c"}'])
def test_rejects_invalid_gateway_annotations(value):
    with pytest.raises(SettingsError, match="expected a JSON object of annotations"):
        parse(knativeGatewayAnnotations=value)
