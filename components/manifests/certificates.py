"""cert-manager's issuers and certificates.

An environment's own CA is a self-signed certificate in the namespace where cert-manager reads the
Secrets of ClusterIssuers. The Secret of every certificate also contains the CA's certificate, as
`ca.crt`. Pods of several namespaces can verify each other without a copy of a private key.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from components.manifests.metadata import Manifest, manifest_of, platform_labels, platform_meta, wait_for

LIFETIME: Final = "2160h0m0s"
RENEW_BEFORE: Final = "720h0m0s"
"""30 days before expiry. Durations have cert-manager's canonical form."""

AUTHORITY_LIFETIME: Final = "87600h0m0s"

_API: Final = "cert-manager.io/v1"


@dataclass(frozen=True, kw_only=True)
class Leaf:
    """A server's or client's certificate."""

    name: str
    """Name of the Certificate and of its Secret (type kubernetes.io/tls, with `ca.crt`)."""
    namespace: Any
    hosts: Sequence[str]
    """DNS names. The first one is the common name."""
    usages: Sequence[str]
    """`server auth`, `client auth`."""
    issuer: str
    """Name of the ClusterIssuer."""


def self_signed(name: str, namespace: Any) -> Manifest:
    """Return an Issuer of self-signed certificates, such as the CA's."""
    return manifest_of(_API, "Issuer", platform_meta(name, namespace, "tls"), spec={"selfSigned": {}})


def authority(name: str, namespace: str, *, issuer: str) -> Manifest:
    """Return the CA certificate. It can sign server and client certificates, but not other CAs."""
    spec = {
        "isCA": True,
        "commonName": name,
        "secretName": name,
        "duration": AUTHORITY_LIFETIME,
        "renewBefore": RENEW_BEFORE,
        "privateKey": {"algorithm": "ECDSA", "size": 256, "rotationPolicy": "Never"},
        "usages": ["cert sign", "crl sign"],
        "issuerRef": {"group": "cert-manager.io", "kind": "Issuer", "name": issuer},
    }
    return manifest_of(_API, "Certificate", platform_meta(name, namespace, "tls"), spec=spec)


def placeholder(name: str, namespace: Any, *, issuer: str) -> Manifest:
    """Return a self-signed certificate that is valid for no real host. Dependents wait until it is issued."""
    spec = {
        "commonName": "default.invalid",
        "dnsNames": ["default.invalid"],
        "secretName": name,
        "duration": AUTHORITY_LIFETIME,
        "renewBefore": RENEW_BEFORE,
        "privateKey": {"algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always"},
        "issuerRef": {"group": "cert-manager.io", "kind": "Issuer", "name": issuer},
    }
    metadata = platform_meta(name, namespace, "tls", wait_for("Ready"))
    return manifest_of(_API, "Certificate", metadata, spec=spec)


def cluster_issuer(name: str, *, secret: str) -> Manifest:
    """Return the ClusterIssuer that signs with the CA in the Secret."""
    spec = {"ca": {"secretName": secret}}
    return manifest_of(_API, "ClusterIssuer", {"name": name, "labels": platform_labels("tls")}, spec=spec)


def leaf(args: Leaf) -> Manifest:
    """Return a certificate that is renewed with a new key 30 days before it expires."""
    spec = {
        "commonName": args.hosts[0][:64],
        "dnsNames": list(args.hosts),
        "secretName": args.name,
        "duration": LIFETIME,
        "renewBefore": RENEW_BEFORE,
        "privateKey": {"algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always"},
        "usages": ["digital signature", *args.usages],
        "issuerRef": {"group": "cert-manager.io", "kind": "ClusterIssuer", "name": args.issuer},
    }
    return manifest_of(_API, "Certificate", platform_meta(args.name, args.namespace, "tls"), spec=spec)
