"""Enforces NetworkPolicies on the node with kube-network-policies."""

import shutil

from tests.infrastructure import go, host, node
from tests.infrastructure.layout import API_SERVICE_IP, BRIDGE, NODE_NAME, Layout
from tests.infrastructure.processes import Supervisor

COMPONENT = "kube-network-policies"
_MODULE, _VERSION = "sigs.k8s.io/kube-network-policies", "v0.8.0"
_METRICS_ADDRESS = "127.0.0.1:9080"
# The program reads only in-cluster credentials. A private /run keeps them from other processes.
_RUN_LIKE_A_POD = f"""set -e
account=/var/run/secrets/kubernetes.io/serviceaccount
mount -t tmpfs tmpfs /var/run/
mkdir -p $account
mount --bind "$0" $account
KUBERNETES_SERVICE_HOST={API_SERVICE_IP} KUBERNETES_SERVICE_PORT=443 exec "$@"
"""


def prepare(layout: Layout) -> None:
    """Build the program if it is missing."""
    workspace = layout.home / "src-policies"
    go.build(layout.bin / COMPONENT, f"{_MODULE}/cmd", workspace, [f"require {_MODULE} {_VERSION}"])


def start(layout: Layout, supervisor: Supervisor) -> None:
    """Start the program unless it is running, and send new connections through it."""
    account = layout.home / "account"
    account.mkdir(mode=0o700, exist_ok=True)
    shutil.copy(layout.token_file, account / "token")
    shutil.copy(layout.pki / "apiserver.crt", account / "ca.crt")
    supervisor.start(
        COMPONENT,
        *("unshare", "--mount", "sh", "-c", _RUN_LIKE_A_POD, account),
        layout.bin / COMPONENT,
        f"--hostname-override={NODE_NAME}",
        "--disable-nri",
        f"--metrics-bind-address={_METRICS_ADDRESS}",
        "--v=1",
    )
    supervisor.wait_until(COMPONENT, lambda: node.responds(f"http://{_METRICS_ADDRESS}/metrics"))
    # The program's own nftables rules fail on kernels without the nftables queue module.
    for traffic in ("FORWARD", f"INPUT -i {BRIDGE}"):
        host.add_rule(
            "filter", f"{traffic} -m conntrack --ctstate NEW -j NFQUEUE --queue-num 100 --queue-bypass"
        )
