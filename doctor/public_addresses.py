"""Checks what public addresses need: Knative's settings, an issuer, and a gateway on the internet."""

import contextlib
import datetime
import functools
import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from automation.functions.address_status import find_problem
from components.constants.operator_releases import CERT_MANAGER
from components.manifests import public_address
from components.manifests.knative import (
    CALLER_ADDRESS_CONFIG,
    CALLER_ADDRESS_HEADER,
    CALLER_ADDRESS_SERVICE,
    DEFAULT_CERTIFICATE,
    DOMAIN_MAPPING_CONFIG,
    INGRESSES,
    default_certificate_config,
)
from components.manifests.service import NAME as SERVICE
from components.naming import MAX_CERTIFICATE_HOST
from doctor.cluster import Cluster, Manifest
from doctor.environment import LiveObjects
from doctor.finding import Finding, State
from doctor.knative_config import format_patch_command, read_config, read_ingress_class
from doctor.load_balancer import check_annotations
from doctor.network import (
    FUNCTIONS_POLICY,
    allowed_peers,
    find_manifest,
    list_public_hosts,
    read_service_variable,
)
from doctor.operators import find_owned
from engine.kubernetes.readiness.rules import condition
from kn_common.kubernetes_client.rest import ApiError, NotFound

_SUBJECT: Final = "public addresses"
_EXTERNAL_GATEWAYS: Final = r".*/(kourier|istio-ingressgateway)|contour-external/envoy"
"""The external gateway Services that Knative Serving supports, as `namespace/name`."""
_ISSUERS: Final = "/apis/cert-manager.io/v1/clusterissuers"
_MAX_SHOWN: Final = 5
_KOURIER_OVERRIDES: Final = frozenset({"CERTS_SECRET_NAME", "KOURIER_HTTPOPTION_DISABLED"})
"""Variables of Kourier's controller that set a default certificate, or turn the redirect to HTTPS off."""


def check_public_addresses(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check the prerequisites of public addresses, if the environment has any."""
    service, policy = (
        find_manifest(manifests, "Deployment", SERVICE),
        find_manifest(manifests, "NetworkPolicy", FUNCTIONS_POLICY),
    )
    hosts = " and ".join(list_public_hosts(manifests))
    if service is None or policy is None or not hosts:
        return
    managed_serving = next((manifest for manifest in manifests if manifest["kind"] == "KnativeServing"), None)
    serving = allowed_peers(policy)[0][0]
    config = managed_serving["spec"]["config"] if managed_serving else read_config(cluster, serving)
    yield from _check_network_settings(config, serving)
    # A ClusterIssuer can be created only after the update that installs cert-manager.
    is_too_early = CERT_MANAGER in find_owned(manifests) and not LiveObjects(cluster).find(service)
    for finding in _check_issuer(cluster, config, serving):
        yield replace(finding, state=State.NOTE) if is_too_early else finding
    if read_service_variable(manifests, "FUNCTION_DOMAIN"):
        header = read_service_variable(manifests, "FUNCTION_CLIENT_ADDRESS_HEADER")
        yield from _check_caller_address(cluster, config, serving, header)
    if managed_serving:
        yield from check_annotations(cluster, managed_serving, _SUBJECT)
    yield from _check_gateway(cluster, hosts, is_managed=managed_serving is not None)
    yield from _check_mappings(cluster, service["metadata"]["namespace"])


def _check_network_settings(config: Manifest, namespace: str) -> Iterator[Finding]:
    network = config.get("network", {})
    missing = {
        key: text
        for key, text in DOMAIN_MAPPING_CONFIG.items()
        if network.get(key, "").lower() != text.lower()
    }
    if missing:
        restart = f"kubectl -n {namespace} rollout restart deployment/controller"
        remedy = f"{format_patch_command(namespace, 'network', missing)} && {restart}"
        yield Finding(
            _SUBJECT, State.MISSING, f"Knative's config-network does not enable {', '.join(missing)}", remedy
        )


def _check_issuer(cluster: Cluster, config: Manifest, namespace: str) -> Iterator[Finding]:
    reference = config.get("certmanager", {}).get("issuerRef", "")
    if not (name := re.search(r"\bname:\s*['\"]?([\w.-]+)", reference)):
        remedy = format_patch_command(
            namespace, "certmanager", {"issuerRef": "{kind: ClusterIssuer, name: NAME}"}
        )
        yield Finding(
            _SUBJECT, State.MISSING, "Knative has no certificate issuer that browsers trust", remedy
        )
        return
    if "ClusterIssuer" not in reference:  # An Issuer is namespaced, so it is not checked here.
        return
    try:
        issuer = cluster.client.get(f"{_ISSUERS}/{name[1]}")
    except NotFound:
        remedy = (
            "install cert-manager and create the ClusterIssuer: "
            "https://cert-manager.io/docs/configuration/acme/"
        )
        yield Finding(_SUBJECT, State.MISSING, f"ClusterIssuer {name[1]} not found", remedy)
        return
    if (ready := condition(issuer, "Ready")).get("status") != "True":
        message = f"ClusterIssuer {name[1]} is not ready: {ready.get('message', 'it has no status')}"
        yield Finding(_SUBJECT, State.MISSING, message, f"kubectl describe clusterissuer {name[1]}")
    solvers = issuer["spec"].get("acme", {}).get("solvers") or [{}]
    if "http01" in solvers[0]:  # Knative routes challenges only if this is the first solver
        yield from _check_http01(cluster, config, namespace, name[1])


def _check_http01(cluster: Cluster, config: Manifest, namespace: str, issuer: str) -> Iterator[Finding]:
    """Check that HTTP-01 challenges reach cert-manager's solver."""
    if _lacks_default_certificate(cluster, config):
        commands = (
            "openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=default.invalid"
            " -keyout kourier-default.key -out kourier-default.crt",
            f"kubectl -n {namespace} create secret tls {DEFAULT_CERTIFICATE}"
            " --key kourier-default.key --cert kourier-default.crt",
            format_patch_command(namespace, "kourier", default_certificate_config(namespace)),
        )
        message = (
            f"ClusterIssuer {issuer} uses HTTP-01; Kourier redirects challenges to HTTPS, and has no default "
            "certificate to serve them with"
        )
        yield Finding(_SUBJECT, State.MISSING, message, " && ".join(commands))
    # A DomainMapping has either a certificate or challenges, never both. See
    # pkg/reconciler/domainmapping/reconciler.go in Knative Serving.
    message = (
        f"ClusterIssuer {issuer} uses HTTP-01, so an address can be without a certificate during a renewal"
    )
    yield Finding(_SUBJECT, State.NOTE, message, "use a DNS-01 solver in production")


def _check_caller_address(
    cluster: Cluster, config: Manifest, namespace: str, header: str
) -> Iterator[Finding]:
    """Report the settings without which functions do not get a caller's address, or get a forged one."""
    is_kourier = _uses_kourier(config)
    if not header:
        problem = "functions do not get the caller's address: functionClientAddressHeader is not set"
        value = CALLER_ADDRESS_HEADER if is_kourier else "a header that the gateway overwrites"
        yield Finding(
            _SUBJECT, State.NOTE, problem, f"set functionClientAddressHeader to {value}, or to none"
        )
    if not is_kourier or header.lower() not in ("", CALLER_ADDRESS_HEADER.lower()):
        return
    kourier = config.get("kourier", {})
    # A proxy in front of the gateway needs more than one trusted hop.
    overwrites_header = kourier.get("use-remote-address") == "true"
    if not overwrites_header or kourier.get("trusted-hops-count", "0") == "0":
        is_forgeable = bool(header) and not overwrites_header
        effect = (
            f"callers can forge {header}" if is_forgeable else "functions do not get the caller's address"
        )
        yield Finding(
            _SUBJECT,
            State.MISSING if is_forgeable else State.NOTE,
            f"{effect}: config-kourier needs {' and '.join(CALLER_ADDRESS_CONFIG)}",
            format_patch_command(namespace, "kourier", CALLER_ADDRESS_CONFIG),
        )
    for service in cluster.services:
        metadata = service["metadata"]
        if metadata["name"] == "kourier" and service["spec"].get("externalTrafficPolicy") == "Cluster":
            problem = (
                "functions get a node's address as the caller's: Kourier needs externalTrafficPolicy Local"
            )
            patch = json.dumps({"spec": CALLER_ADDRESS_SERVICE})
            remedy = f"kubectl -n {metadata['namespace']} patch service kourier -p '{patch}'"
            yield Finding(_SUBJECT, State.NOTE, problem, remedy)


def _uses_kourier(config: Manifest) -> bool:
    return read_ingress_class(config) == INGRESSES["kourier"]


def _lacks_default_certificate(cluster: Cluster, config: Manifest) -> bool:
    if not _uses_kourier(config):
        return False
    overrides = (
        variable["name"]
        for deployment in cluster.deployments
        if deployment["metadata"]["name"] == "net-kourier-controller"
        for variable in deployment["spec"]["template"]["spec"]["containers"][0].get("env", ())
        if variable.get("value") or "valueFrom" in variable
    )
    return not config.get("kourier", {}).get("certs-secret-name") and _KOURIER_OVERRIDES.isdisjoint(overrides)


def _check_gateway(cluster: Cluster, hosts: str, *, is_managed: bool) -> Iterator[Finding]:
    """Report the address that the hosts must resolve to.

    A gateway without an address is not an error, because it may be behind a proxy.
    """
    addresses = [
        ingress.get("hostname") or ingress["ip"]
        for service in cluster.services
        if re.fullmatch(
            _EXTERNAL_GATEWAYS, f"{service['metadata']['namespace']}/{service['metadata']['name']}"
        )
        for ingress in service.get("status", {}).get("loadBalancer", {}).get("ingress", ())
    ]
    if addresses:
        yield Finding(
            _SUBJECT, State.OK, f"the gateway is at {addresses[0]}; {hosts} must resolve to this address"
        )
        return
    first_step = (
        "python -m engine up" if is_managed else "set the type of the gateway's Service to LoadBalancer"
    )
    remedy = f"{first_step}; then point the DNS record {hosts} to the gateway's address"
    yield Finding(_SUBJECT, State.NOTE, "Knative's gateway has no external address", remedy)


def _check_mappings(cluster: Cluster, namespace: str) -> Iterator[Finding]:
    """Report the addresses that are not ready, longest wait first."""
    list_objects = functools.cache(functools.partial(_list_readable, cluster, namespace))
    now = datetime.datetime.now(datetime.UTC)
    checked = (
        find_problem(mapping, list_objects, now) for mapping in list_domain_mappings(cluster, namespace)
    )
    problems = sorted(filter(None, checked), key=lambda entry: (not entry.overdue, entry.since))
    for problem in problems[:_MAX_SHOWN]:
        message = "is waiting for its certificate" if problem.waits_for_certificate else "is not ready"
        remedy = f"kubectl -n {namespace} describe domainmapping {problem.host}"
        if problem.waits_for_certificate and len(problem.host) <= MAX_CERTIFICATE_HOST:
            remedy = f"kubectl -n {namespace} describe certificates.cert-manager.io {problem.host}"
        message = ": ".join(filter(None, (f"{problem.host} {message}", problem.message)))
        yield Finding(_SUBJECT, State.MISSING if problem.overdue else State.NOTE, message, remedy)
    if omitted := problems[_MAX_SHOWN:]:
        yield Finding(_SUBJECT, State.NOTE, f"{len(omitted)} more not ready", "kn-lambda ls")


def list_domain_mappings(cluster: Cluster, namespace: str) -> list[Manifest]:
    """List the DomainMappings of a namespace. The list is empty without Knative Serving."""
    kind = cluster.kind(public_address.API_VERSION, "DomainMapping")
    mappings = cluster.client.pages(kind.path(namespace)) if kind else ()
    return [mapping for mapping in mappings if "deletionTimestamp" not in mapping["metadata"]]


def _list_readable(cluster: Cluster, namespace: str, api_version: str, kind: str) -> list[Manifest]:
    """List cert-manager objects of a kind. Errors are ignored, because the objects only add detail."""
    with contextlib.suppress(ApiError):
        if served := cluster.kind(api_version, kind):
            return list(cluster.client.pages(served.path(namespace)))
    return []
