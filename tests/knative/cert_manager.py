"""A stand-in for cert-manager: its CRDs without schemas, and a thread that issues every Certificate."""

import base64
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests import certificate_authority
from tests.cluster.server import Manifest, RequestRejected, Server, path_of
from tests.knative.installer import Installer

ISSUER = "tests"
_KINDS = {
    "Certificate": "cert-manager.io",
    "CertificateRequest": "cert-manager.io",
    "ClusterIssuer": "cert-manager.io",
    "Issuer": "cert-manager.io",
    "Challenge": "acme.cert-manager.io",
}
"""Knative's controller requires all of these."""


def define_kinds() -> list[Manifest]:
    return [_define(kind, group) for kind, group in _KINDS.items()]


def install(installer: Installer) -> None:
    installer.apply(define_kinds())
    issuer = {"kind": "ClusterIssuer", "metadata": {"name": ISSUER}, "spec": {"selfSigned": {}}}
    installer.apply([{"apiVersion": "cert-manager.io/v1", **issuer}])


@contextmanager
def issuing(server: Server) -> Iterator[None]:
    """Issue Certificates until the end of the block. Each Secret's `ca.crt` verifies its certificate."""
    stopped = threading.Event()

    def reconcile() -> None:
        while not stopped.wait(1):
            with suppress(RequestRejected, OSError):  # deleted meanwhile, or a busy API server
                for certificate in server.call("/apis/cert-manager.io/v1/certificates")["items"]:
                    if not certificate.get("status"):
                        _issue(server, certificate)

    thread = threading.Thread(target=reconcile)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def _define(kind: str, group: str) -> Manifest:
    plural = f"{kind.lower()}s"
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "subresources": {"status": {}},
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Cluster" if kind == "ClusterIssuer" else "Namespaced",
            "names": {"plural": plural, "kind": kind},
            "versions": [version],
        },
    }


def _issue(server: Server, certificate: Manifest) -> None:
    spec, metadata = certificate["spec"], certificate["metadata"]
    with tempfile.TemporaryDirectory() as name:
        certificate_authority.issue(Path(name), spec["dnsNames"][-1])
        files = {key: Path(name, key).read_bytes() for key in ("tls.crt", "tls.key", "ca.crt")}
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "kubernetes.io/tls",
        "metadata": {"name": spec["secretName"], "namespace": metadata["namespace"]},
        "data": {key: base64.b64encode(content).decode() for key, content in files.items()},
    }
    server.apply(secret, "tests")
    ready = {"type": "Ready", "status": "True", "observedGeneration": metadata["generation"]}
    server.merge(f"{path_of(certificate)}/status", {"status": {"conditions": [ready]}})
