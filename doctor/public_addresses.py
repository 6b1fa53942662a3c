"""Checks what public functions need: Knative's settings, an issuer, and a gateway on the internet."""

import json
import re
from collections.abc import Iterator, Sequence
from typing import Final

from components.manifests import public_address
from components.manifests.knative import FOR_DOMAINS
from components.manifests.service import NAME as SERVICE
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.network import INTO_FUNCTIONS, let_in, named
from engine.kubernetes.readiness.rules import condition
from kubernetes_client.rest import NotFound

_SUBJECT: Final = "public addresses"
_OUTSIDE: Final = r".*/(kourier|istio-ingressgateway)|contour-external/envoy"
"""Services, as `namespace/name`, of the gateways for the internet that Knative Serving can have."""
_ISSUERS: Final = "/apis/cert-manager.io/v1/clusterissuers"


def lacks(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Tell what is lacking in an environment with a domain."""
    service, policy = (
        named(manifests, "Deployment", SERVICE),
        named(manifests, "NetworkPolicy", INTO_FUNCTIONS),
    )
    if service is None or policy is None:
        return
    variables = service["spec"]["template"]["spec"]["containers"][0]["env"]
    domain = next((one.get("value") for one in variables if one["name"] == "FUNCTION_DOMAIN"), "")
    if not domain:
        return
    own = next((one for one in manifests if one["kind"] == "KnativeServing"), None)
    serving = let_in(policy)[0][0]
    config = own["spec"]["config"] if own else _config(cluster, serving)
    yield from _settings(config, serving)
    yield from _issuer(cluster, config, serving)
    yield from _gateway(cluster, domain, is_coming=own is not None)
    yield from _mappings(cluster, service["metadata"]["namespace"])


def _config(cluster: Cluster, namespace: str) -> Manifest:
    """Return Knative's settings as its operator has them: by their ConfigMaps' names without `config-`."""
    found = cluster.client.pages(f"/api/v1/namespaces/{namespace}/configmaps")
    return {one["metadata"]["name"].removeprefix("config-"): one.get("data", {}) for one in found}


def _settings(config: Manifest, namespace: str) -> Iterator[Finding]:
    said = config.get("network", {})
    off = {key: text for key, text in FOR_DOMAINS.items() if said.get(key, "").lower() != text.lower()}
    if off:
        restart = f"kubectl -n {namespace} rollout restart deployment/controller"
        remedy = f"{_patch(namespace, 'network', off)} && {restart}"
        yield Finding(_SUBJECT, State.MISSING, f"Knative's config-network lacks {', '.join(off)}", remedy)


def _issuer(cluster: Cluster, config: Manifest, namespace: str) -> Iterator[Finding]:
    reference = config.get("certmanager", {}).get("issuerRef", "")
    if not (name := re.search(r"\bname:\s*['\"]?([\w.-]+)", reference)):
        remedy = _patch(namespace, "certmanager", {"issuerRef": "{kind: ClusterIssuer, name: NAME}"})
        yield Finding(_SUBJECT, State.MISSING, "Knative has no issuer that browsers trust", remedy)
        return
    if "ClusterIssuer" not in reference:  # an Issuer is in each function's namespace
        return
    try:
        ready = condition(cluster.client.get(f"{_ISSUERS}/{name[1]}"), "Ready")
    except NotFound:
        remedy = "install cert-manager, and make it: https://cert-manager.io/docs/configuration/acme/"
        yield Finding(_SUBJECT, State.MISSING, f"there is no ClusterIssuer {name[1]}", remedy)
        return
    if ready.get("status") != "True":
        found = f"ClusterIssuer {name[1]} is not ready: {ready.get('message', 'it has no status')}"
        yield Finding(_SUBJECT, State.MISSING, found, f"kubectl describe clusterissuer {name[1]}")


def _gateway(cluster: Cluster, domain: str, *, is_coming: bool) -> Iterator[Finding]:
    """Tell where the domain has to lead. A gateway without an address may have a proxy before it."""
    places = [
        place.get("hostname") or place["ip"]
        for one in cluster.client.pages("/api/v1/services")
        if re.fullmatch(_OUTSIDE, f"{one['metadata']['namespace']}/{one['metadata']['name']}")
        for place in one.get("status", {}).get("loadBalancer", {}).get("ingress", ())
    ]
    if places:
        yield Finding(_SUBJECT, State.OK, f"the gateway is at {places[0]}, where *.{domain} has to lead")
        return
    then = "python -m engine up" if is_coming else "give the gateway's Service the type LoadBalancer"
    remedy = f"{then}; then have your DNS lead *.{domain} to its address"
    yield Finding(_SUBJECT, State.NOTE, "Knative's gateway has no address outside of the cluster", remedy)


def _mappings(cluster: Cluster, namespace: str) -> Iterator[Finding]:
    """Name the first function whose address does not work, as for want of a certificate."""
    if not (kind := cluster.kind(public_address.API_VERSION, "DomainMapping")):
        return
    for one in cluster.client.pages(kind.path(namespace)):
        if (ready := condition(one, "Ready")).get("status") != "True":
            name = one["metadata"]["name"]
            found = f"{name} is not ready: {ready.get('message') or 'Knative has not looked at it'}"
            yield Finding(
                _SUBJECT, State.NOTE, found, f"kubectl -n {namespace} describe domainmapping {name}"
            )
            return


def _patch(namespace: str, config: str, data: Manifest) -> str:
    patch = json.dumps({"data": data})
    return f"kubectl -n {namespace} patch configmap config-{config} --type merge -p '{patch}'"
