"""Determines whether a public address is ready, and whether its host can get a certificate.

A DomainMapping without a certificate has `Ready=True` unless the cluster redirects all HTTP. Only the reason
`HTTPDowngrade` of `CertificateProvisioned` shows that the certificate is missing (knative/serving,
pkg/reconciler/domainmapping/reconciler.go).
"""

import datetime
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from automation.api_types.functions import AddressProblemJson
from automation.functions.pod_status import condition
from automation.functions.state import FunctionState
from components.naming import MAX_CERTIFICATE_HOST, public_host
from components.settings.functions import KEEP, SHORTEN, FunctionSettings

Json = Mapping[str, Any]

ListObjects = Callable[[str, str], Sequence[Json]]
"""Returns a namespace's objects by apiVersion and kind. Empty if they cannot be read."""

OVERDUE_AFTER: Final = datetime.timedelta(minutes=10)
"""ACME normally issues a certificate within minutes, including DNS propagation."""

CERTIFICATE: Final = ("cert-manager.io/v1", "Certificate")
CERTIFICATE_REQUEST: Final = ("cert-manager.io/v1", "CertificateRequest")
CHALLENGE: Final = ("acme.cert-manager.io/v1", "Challenge")

_MAX_MESSAGE: Final = 600


@dataclass(frozen=True, kw_only=True)
class AddressProblem:
    """Why a public address does not serve requests."""

    host: str
    waits_for_certificate: bool
    message: str
    """The reason that cert-manager or Knative reports. Empty if there is none yet."""
    since: str
    overdue: bool
    """Whether it has lasted so long that waiting is unlikely to help."""

    def as_json(self) -> AddressProblemJson:
        """Return the field `address_problem` of a function."""
        return {
            "host": self.host,
            "waits_for_certificate": self.waits_for_certificate,
            "message": self.message,
            "since": self.since,
            "overdue": self.overdue,
        }


def find_problem(mapping: Json, list_objects: ListObjects, now: datetime.datetime) -> AddressProblem | None:
    """Return why a DomainMapping does not serve requests, or None if it does."""
    host = mapping["metadata"]["name"]
    ready, certificate = condition(mapping, "Ready"), condition(mapping, "CertificateProvisioned")
    # Covers every reason that Knative gives for a missing certificate. A condition without a reason has not
    # been evaluated yet.
    lacks_certificate = certificate.get("reason") == "HTTPDowngrade" or (
        certificate.get("status") != "True" and bool(certificate.get("reason"))
    )
    if not lacks_certificate and ready.get("status") == "True":
        return None
    failing = certificate if lacks_certificate else ready
    message = failing.get("message", "") if failing.get("status") != "True" else ""
    is_too_long = lacks_certificate and len(host) > MAX_CERTIFICATE_HOST
    if is_too_long:
        message = (
            f"the host name has {len(host)} characters, but Knative issues certificates for at most "
            f"{MAX_CERTIFICATE_HOST}; to get a shorter one, set functionLongHosts to shorten in the "
            "environment's stack and restart the function"
        )
    elif lacks_certificate:
        message = next(filter(None, _issuance_messages(host, list_objects)), message)
    since = datetime.datetime.fromisoformat(
        failing.get("lastTransitionTime") or mapping["metadata"]["creationTimestamp"]
    )
    return AddressProblem(
        host=host,
        waits_for_certificate=lacks_certificate,
        message=" ".join(message.split())[:_MAX_MESSAGE],
        since=since.isoformat(),
        overdue=is_too_long or now - since > OVERDUE_AFTER,
    )


def check_host_length(state: FunctionState, settings: FunctionSettings) -> list[str]:
    """Return an error if a function is about to get a host that is too long for a certificate.

    A function that was already public keeps its host, because a wildcard certificate on the gateway may cover
    it.
    """
    name, domain = state.function.name, settings.domain
    host = public_host(name, domain, shorten=settings.long_hosts == SHORTEN)
    was_public = any(
        deployment.configuration.public is not None and deployment.ready_at
        for deployment in state.deployments
    )
    if len(host) <= MAX_CERTIFICATE_HOST or settings.long_hosts == KEEP or was_public:
        return []
    can_shorten = len(public_host(name, domain, shorten=True)) <= MAX_CERTIFICATE_HOST
    remedy = f"set functionLongHosts to {SHORTEN}" if can_shorten else "set a shorter functionDomain"
    return [
        f"spec.http.public: the host name {host} has {len(host)} characters, but Knative issues "
        f"certificates for at most {MAX_CERTIFICATE_HOST}; choose a shorter function name, or {remedy} in "
        "the environment's stack; if the gateway has a wildcard certificate, set functionLongHosts to "
        f"{KEEP}"
    ]


def _issuance_messages(host: str, list_objects: ListObjects) -> Iterator[str]:
    """Yield what cert-manager reports about a host, the most specific message first.

    During issuance a Certificate only says that its Secret does not exist. The cause is on the Challenge or
    on the CertificateRequest. Knative names the Certificate after the host.
    """
    for challenge in list_objects(*CHALLENGE):
        if challenge["spec"].get("dnsName") == host and challenge.get("status", {}).get("state") != "valid":
            yield challenge.get("status", {}).get("reason", "")
    for request in list_objects(*CERTIFICATE_REQUEST):
        if (request["metadata"].get("annotations") or {}).get("cert-manager.io/certificate-name") == host:
            yield _false_message(request, "Ready")
    for certificate in list_objects(*CERTIFICATE):
        if certificate["metadata"]["name"] == host:
            yield _false_message(certificate, "Issuing") or _false_message(certificate, "Ready")


def _false_message(resource: Json, condition_type: str) -> str:
    matching = condition(resource, condition_type)
    return str(matching.get("message", "")) if matching.get("status") == "False" else ""
