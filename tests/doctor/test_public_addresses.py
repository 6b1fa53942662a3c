"""The doctor's checks of certificates, HTTP-01 issuers, cert-manager and crashing controllers."""

import datetime

from components.manifests import public_api
from components.manifests.knative import (
    CALLER_ADDRESS_CONFIG,
    DOMAIN_MAPPING_CONFIG,
    INGRESSES,
    KnativeArgs,
    serving,
)
from doctor import operators, public_addresses
from doctor.command import _CHECKS
from tests.automation.tables import cases
from tests.doctor.test_checks import (
    FUNCTION,
    ISSUER,
    PUBLIC,
    cluster,
    configs,
    format_findings,
    make_object,
    ready,
    running,
    stack,
)
from tests.kn_lambda.cli_helpers import Like
from tests.support.public_addresses import HOST, SELF_CHECK, challenge, domain_mapping

SERVED = [("serving.knative.dev/v1beta1", "DomainMapping"), ("acme.cert-manager.io/v1", "Challenge")]
CONTROLLER = {"app": "controller", "app.kubernetes.io/name": "knative-serving"}


def minutes_ago(minutes):
    return datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=minutes)


def check(manifests=None, **objects):
    """Return the findings about public addresses that are not `ok`."""
    findings = public_addresses.check_public_addresses(
        cluster(*SERVED, **PUBLIC | objects), manifests or stack()
    )
    return format_findings(finding for finding in findings if finding.state != "ok")


def test_checks_the_host_of_the_api_without_a_function_domain():
    manifests = [*stack(domain="", header=""), public_api.mapping("lambda.example.com", "own")]

    findings = public_addresses.check_public_addresses(cluster(*SERVED, **PUBLIC), manifests)

    assert "; lambda.example.com must resolve to this address" in format_findings(findings)
    assert check(manifests) == ""
    assert "ClusterIssuer letsencrypt is not ready" in check(manifests, **{ISSUER: ready("False")})
    assert operators.required_kinds(manifests) >= operators.CERT_MANAGER_KINDS


@cases(
    ("issued", 60, ""),
    (
        "downgraded",
        3,
        f"note: {HOST} is waiting for its certificate: {SELF_CHECK} → kubectl …certificates…{HOST}",
    ),
    ("downgraded", 11, f"missing: {HOST} is waiting for its certificate: {SELF_CHECK} → …"),
    ("redirected", 3, f"note: {HOST} is waiting for its certificate: {SELF_CHECK} → …"),
    ("claimed", 3, f"note: {HOST} is not ready: The domain name is already in use → …domainmapping {HOST}"),
)
def test_reports_unready_address_with_reason(state, minutes, expected):
    mappings = [domain_mapping(state, minutes_ago(minutes))]
    assert check(domainmappings=mappings, challenges=[challenge()]) == Like(expected)


def test_lists_oldest_addresses_first():
    mappings = [domain_mapping("downgraded", minutes_ago(age), f"f{age}.example.com") for age in range(1, 8)]
    assert check(domainmappings=mappings) == Like("note: f7.example…f3.example…note: 2 more not ready → …")


def acme(solver):
    return {ISSUER: ready("True") | {"spec": {"acme": {"solvers": [{solver: {}}]}}}}


def gateway(ingress="kourier", **kourier):
    maps = configs(DOMAIN_MAPPING_CONFIG | {"ingress-class": INGRESSES[ingress]})["configmaps"]
    return {"configmaps": [*maps, make_object("/config-kourier") | {"data": CALLER_ADDRESS_CONFIG | kourier}]}


@cases(
    ({}, "Local", ""),
    ({"trusted-hops-count": "2"}, "Local", ""),
    ({"trusted-hops-count": "0"}, "Local", "note: …use-remote-address and trusted-hops-count → kubectl…"),
    ({"use-remote-address": "false"}, "Local", "missing: callers can forge X-Envoy…use-remote-address…"),
    ({}, "Cluster", "note: …externalTrafficPolicy Local → kubectl -n knative-serving patch service kourier…"),
)
def test_names_settings_for_caller_address(config, policy, expected):
    services = [PUBLIC["services"][0] | {"spec": {"externalTrafficPolicy": policy}}]
    assert check(services=services, **gateway(**config)) == Like(expected)


@cases(
    ("kourier", "", "note: …functionClientAddressHeader is not set → …to X-Envoy-External-Address…"),
    ("contour", "", "note: …functionClientAddressHeader is not set → …a header that the gateway overwrites…"),
    ("contour", "X-Real-IP", ""),
    ("kourier", "none", ""),
)
def test_names_stack_key_for_caller_address(ingress, header, expected):
    assert check(stack(header=header), **gateway(ingress)) == Like(expected)


def kourier_controller(variable):
    deployment = running("knative-serving/net-kourier-controller", "kourier")
    deployment["spec"]["template"]["spec"]["containers"][0]["env"] = [{"name": variable, "value": "x"}]
    return {"deployments": [deployment]}


RENEWAL = "note: ClusterIssuer letsencrypt uses HTTP-01, so …during a renewal → use a DNS-01 solver…"
NO_DEFAULT = "missing: …no default certificate… → openssl…create secret tls…patch configmap config-kourier…\n"


@cases(
    (acme("dns01") | gateway(), None, ""),
    (acme("http01") | gateway(), None, NO_DEFAULT + RENEWAL),
    (acme("http01") | gateway(**{"certs-secret-name": "wildcard"}), None, RENEWAL),
    (acme("http01") | gateway() | kourier_controller("CERTS_SECRET_NAME"), None, RENEWAL),
    (acme("http01") | gateway("contour"), None, RENEWAL),
    (acme("http01"), [*stack(), serving(KnativeArgs(replicas=1, issuer="letsencrypt"))], RENEWAL),
)
def test_http01_with_kourier_needs_default_certificate(objects, manifests, expected):
    assert check(manifests, **objects) == Like(expected)


def test_lists_cert_manager_before_restart():
    knative = [running("knative-serving/controller", "controller:1.23")]
    without_cert_manager = cluster(FUNCTION, deployments=knative, **configs({}))
    checks = (check for name, check in _CHECKS.items() if name in ("operators", "public addresses"))
    report = format_findings(finding for check in checks for finding in check(without_cert_manager, stack()))
    assert report == Like("missing: not installed → …cert-manager.yaml…external-domain-tls…rollout restart…")


@cases(
    (stack(domain=""), False),
    (stack(), True),
    ([serving(KnativeArgs(replicas=1))], False),
    ([serving(KnativeArgs(replicas=1, issuer="letsencrypt"))], True),
)
def test_domain_or_issuer_requires_cert_manager(manifests, is_needed):
    assert (("acme.cert-manager.io/v1", "Challenge") in operators.required_kinds(manifests)) == is_needed


def pod(place="knative-serving/new", labels=CONTROLLER, *, is_ready=False, restarts=3, **metadata):
    container = {"name": "main", "ready": is_ready, "restartCount": restarts, "state": {}}
    container["lastState"] = {"terminated": {"exitCode": 1}} if restarts else {}
    return make_object(place, status={"containerStatuses": [container]}, labels=labels, **metadata)


CRASHES = (
    "missing: …, but its pod new is crashing with exit code 1 → kubectl -n knative-serving logs new -c main…"
)


@cases(
    (pod(), CRASHES),
    (pod(labels=CONTROLLER | {"app": "webhook"}), CRASHES),
    (pod(is_ready=True), "ok: …"),
    (pod(restarts=0), "ok: …"),
    (pod(deletionTimestamp="2026-01-01T00:00:00Z"), "ok: …"),
    (pod(labels={"app": "other"}), "ok: …"),
    (pod("elsewhere/new"), "ok: …"),
)
def test_reports_operator_with_crashing_pod(new, expected):
    controller = running("knative-serving/controller", "controller:1.23", labels=CONTROLLER)
    controller["spec"]["selector"] = {"matchLabels": {"app": "controller"}}
    live = cluster(FUNCTION, deployments=[controller], pods=[new])
    assert format_findings(operators.check_operators(live, frozenset({FUNCTION}))) == Like(expected)
