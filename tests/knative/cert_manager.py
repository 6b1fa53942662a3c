"""A stand-in for cert-manager's controller and CA injector. One authority signs all certificates."""

import base64
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from tests.cluster.server import Manifest, RequestRejected, Server, path_of
from tests.knative import releases
from tests.knative.installer import Installer
from tests.support.certificate_authority import Authority

ISSUER = "tests"
_WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/{}webhookconfigurations"


def install(installer: Installer) -> None:
    installer.apply(releases.read_cert_manager_definitions())
    issuer = {"kind": "ClusterIssuer", "metadata": {"name": ISSUER}, "spec": {"selfSigned": {}}}
    installer.apply([{"apiVersion": "cert-manager.io/v1", **issuer}])


@contextmanager
def issuing(server: Server) -> Iterator[None]:
    """Issue Certificates until the end of the block. Each Secret's `ca.crt` verifies its certificate."""
    stopped, authority = threading.Event(), Authority()

    def reconcile() -> None:
        while not stopped.wait(1):
            with suppress(RequestRejected, OSError):  # no CRDs yet, deleted meanwhile, or a busy API server
                _issue_certificates(server, authority)
                _inject_authority(server, authority)

    thread = threading.Thread(target=reconcile)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def _issue_certificates(server: Server, authority: Authority) -> None:
    for plural in ("issuers", "clusterissuers", "certificates"):
        for item in server.call(f"/apis/cert-manager.io/v1/{plural}")["items"]:
            if not item.get("status"):
                if plural == "certificates":
                    server.apply(_define_secret(item, authority), "tests")
                ready = {
                    "type": "Ready",
                    "status": "True",
                    "observedGeneration": item["metadata"]["generation"],
                }
                server.merge(f"{path_of(item)}/status", {"status": {"conditions": [ready]}})


def _define_secret(certificate: Manifest, authority: Authority) -> Manifest:
    spec = certificate["spec"]
    signed, key = authority.sign(*(spec.get("dnsNames") or [spec["commonName"]]))
    files = {"tls.crt": signed, "tls.key": key, "ca.crt": authority.certificate}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "kubernetes.io/tls",
        "metadata": {
            "name": spec["secretName"],
            "namespace": certificate["metadata"]["namespace"],
            "annotations": {"cert-manager.io/certificate-name": certificate["metadata"]["name"]},
        },
        "data": {name: base64.b64encode(content).decode() for name, content in files.items()},
    }


def _inject_authority(server: Server, authority: Authority) -> None:
    config = {"caBundle": base64.b64encode(authority.certificate).decode()}
    for path in map(_WEBHOOKS.format, ("mutating", "validating")):
        for item in server.call(path)["items"]:
            names = [
                hook["name"] for hook in item.get("webhooks", ()) if not hook["clientConfig"].get("caBundle")
            ]
            if names and "cert-manager.io/inject-ca-from" in item["metadata"].get("annotations", {}):
                webhooks = [{"name": name, "clientConfig": config} for name in names]
                server.patch(f"{path}/{item['metadata']['name']}", {"webhooks": webhooks})
