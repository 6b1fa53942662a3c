"""DomainMappings with the statuses that Knative Serving writes, and cert-manager's objects for them."""

from components.manifests.metadata import function_labels

HOST = "tp1-p1.fn.example.com"
SELF_CHECK = "Waiting for HTTP-01 challenge propagation: no such host"


def condition(name, status="True", reason="", message=""):
    return {"type": name, "status": status, "reason": reason, "message": message}


NOT_READY = ("Unknown", "CertificateNotReady", "Certificate is not ready.")
CONDITIONS = {
    "issued": [condition("CertificateProvisioned"), condition("Ready")],
    "no-tls": [condition("CertificateProvisioned", reason="TLSNotEnabled"), condition("Ready")],
    "downgraded": [
        condition(
            "CertificateProvisioned", "True", "HTTPDowngrade", "Certificate is not ready downgrade HTTP."
        ),
        condition("Ready"),
    ],
    "redirected": [condition("CertificateProvisioned", *NOT_READY), condition("Ready", *NOT_READY)],
    "claimed": [
        condition("CertificateProvisioned", "Unknown"),
        condition("Ready", "False", "DomainAlreadyClaimed", "The domain name is already in use"),
    ],
    "new": [],
}


def domain_mapping(state, created_at, host=HOST, function=("tp1", "p1")):
    labels = function_labels(*function, "function")
    metadata = {"name": host, "labels": labels, "creationTimestamp": created_at.isoformat()}
    return {"metadata": metadata, "status": {"conditions": CONDITIONS[state]}}


def challenge(host=HOST, reason=SELF_CHECK, state="pending"):
    return {"spec": {"dnsName": host}, "status": {"state": state, "reason": reason}}


def certificate_request(message, host=HOST):
    metadata = {"annotations": {"cert-manager.io/certificate-name": host}}
    return {"metadata": metadata, "status": {"conditions": [condition("Ready", "False", "Pending", message)]}}


def certificate(failure="", host=HOST):
    issuing = condition("Issuing", "False", "Failed", failure) if failure else condition("Issuing")
    ready = condition("Ready", "False", "DoesNotExist", "Issuing certificate as Secret does not exist")
    return {"metadata": {"name": host}, "status": {"conditions": [issuing, ready]}}
