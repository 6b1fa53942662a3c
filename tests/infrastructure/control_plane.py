"""Starts etcd, the API server and the controller manager."""

import json
import secrets
import socket
import ssl
import urllib.error
import urllib.request

from tests.infrastructure import debian, kubernetes_binaries
from tests.infrastructure.commands import run
from tests.infrastructure.layout import API_PORT, HOST_IP, SERVICE_CIDR, Layout
from tests.infrastructure.processes import Supervisor

COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager")


def prepare(layout: Layout) -> None:
    """Provide the missing programs."""
    debian.install({"openssl": "openssl"})
    debian.unpack({"etcd": "etcd-server"}, layout.home / "debian")
    kubernetes_binaries.provide(layout, ["kube-apiserver", "kube-controller-manager"])


def start(layout: Layout, supervisor: Supervisor, *controller_flags: str) -> None:
    """Start the components that are not running, and wait until they are ready."""
    if not layout.kubeconfig.exists():
        _create_credentials(layout)
    etcd_url, peer_url = (f"http://{layout.host}:{port}" for port in layout.etcd_ports)
    supervisor.start(
        "etcd",
        "etcd",
        f"--data-dir={layout.home / 'etcd'}",
        f"--listen-client-urls={etcd_url}",
        f"--advertise-client-urls={etcd_url}",
        f"--listen-peer-urls={peer_url}",
    )
    supervisor.start(
        "kube-apiserver",
        layout.bin / "kube-apiserver",
        f"--etcd-servers={etcd_url}",
        f"--cert-dir={layout.pki}",
        f"--service-account-key-file={layout.pki / 'sa.key'}",
        f"--service-account-signing-key-file={layout.pki / 'sa.key'}",
        "--service-account-issuer=https://kubernetes.default.svc",
        f"--token-auth-file={layout.pki / 'tokens.csv'}",
        "--authorization-mode=Node,RBAC",
        f"--secure-port={layout.api_port}",
        f"--bind-address={layout.bind_address}",
        f"--advertise-address={HOST_IP}",
        f"--service-cluster-ip-range={SERVICE_CIDR}",
        "--allow-privileged=true",
        "--kubelet-preferred-address-types=InternalIP",
    )
    supervisor.wait_until("kube-apiserver", lambda: get(layout, "/readyz"))
    supervisor.start(
        "kube-controller-manager",
        layout.bin / "kube-controller-manager",
        f"--kubeconfig={layout.kubeconfig}",
        f"--service-account-private-key-file={layout.pki / 'sa.key'}",
        f"--root-ca-file={layout.pki / 'apiserver.crt'}",
        "--leader-elect=false",
        "--secure-port=0",
        *controller_flags,
    )
    default_account = "/api/v1/namespaces/default/serviceaccounts/default"
    supervisor.wait_until("kube-controller-manager", lambda: get(layout, default_account))


def get(layout: Layout, path: str) -> bytes:
    """GET a path of the API server as the administrator. Raises OSError."""
    context = ssl.create_default_context(cafile=layout.pki / "apiserver.crt")
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the API server's self-signed certificate is minimal
    context.check_hostname = False  # it does not list 127.0.0.1
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    )
    headers = {"Authorization": f"Bearer {layout.token_file.read_text()}"}
    try:
        with opener.open(
            urllib.request.Request(layout.api_url + path, headers=headers), timeout=5
        ) as response:
            return bytes(response.read())
    except urllib.error.HTTPError as error:
        error.close()
        raise


def is_port_in_use() -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", API_PORT)) == 0


def _create_credentials(layout: Layout) -> None:
    token = secrets.token_hex(32)
    layout.pki.mkdir(mode=0o700, exist_ok=True)
    run("openssl", "genrsa", "-out", layout.pki / "sa.key", "2048")
    layout.token_file.write_text(token)
    (layout.pki / "tokens.csv").write_text(f'{token},admin,admin,"system:masters"\n')
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "testcluster",
        "clusters": [
            {"name": "testcluster", "cluster": {"server": layout.api_url, "insecure-skip-tls-verify": True}}
        ],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "testcluster", "context": {"cluster": "testcluster", "user": "admin"}}],
    }
    layout.kubeconfig.touch(mode=0o600)
    layout.kubeconfig.write_text(json.dumps(kubeconfig, indent=1))
