"""Creates the local environment with the program and stack file of `pulumi up -s local`.

The standalone engine applies it through the emulated API server. Only the stack configuration is specific
to the local platform: loopback addresses and storage keys.
"""

import contextlib
import json
import re
import runpy
import threading
import urllib.request
from pathlib import Path

from kn_common.atomic_files import PRIVATE, write_atomically
from local.emulator.addresses import (
    ACCESS_KEY,
    ENVIRONMENT,
    INGRESS_HOST,
    NAMESPACE,
    Addresses,
    provide_storage_key,
)
from local.stack_configuration import OUTCOME_KEY, PROJECT, StackConfiguration

ROOT = Path(__file__).resolve().parent.parent
PASSPHRASE = "local"  # noqa: S105 - protects nothing: the state of an emulator, on its own disk
SERVICE_ACCOUNT = "knative-lambda-builder"
_TOKEN_SECONDS = 10 * 365 * 24 * 3600
"""Nothing renews the control plane's token while the platform runs."""
_KUBECONFIG = re.compile(r'(?<="kubeconfig":)\s*"(?:[^"\\]|\\.)*/([\w-]+)"')
"""Matches the kubeconfig path in a stack's state, which the engine uses to read objects."""
_HISTORY_LIMIT = 20
"""Number of updates retained in this stack's state. Each start adds one."""
_PROGRAM_LOCK = threading.Lock()
"""The Pulumi SDK loads its modules on first use, and a second thread would see them half initialized."""


def prepare() -> None:
    """Import the modules for `up`. This takes about 1.5 s of CPU, and can overlap with other startup."""
    import pulumi_kubernetes.core.v1  # noqa: F401

    import components.platform  # noqa: F401
    import engine.kubernetes  # noqa: F401


def rewrite_kubeconfig_paths(data: Path) -> None:
    """Point all stacks to this folder's kubeconfigs, because the folder may have been moved."""
    for state in data.glob("state/.pulumi/stacks/*/*.json"):
        before = state.read_text()
        after = _KUBECONFIG.sub(lambda path: json.dumps(str(data / path[1])), before)
        if after != before:
            write_atomically(state, after)


def up(addresses: Addresses, configuration: StackConfiguration, *, lost: bool = False) -> dict[str, int]:
    """Create or update the environment's stack, and return the counts, such as {"create": 24}.

    `lost` means that the API server has none of the objects in the state. This also writes the control
    plane's kubeconfig with a token for its service account. Raises engine.EngineError.
    """
    from engine import Engine, FileBackend, StackNotFound, StackRef
    from engine.kubernetes import KubernetesProviders

    storage_key = provide_storage_key(Path(addresses.data))
    secrets = {"storageSecretAccessKey": storage_key, OUTCOME_KEY: configuration.outcome_key}
    providers = KubernetesProviders()
    try:
        engine = Engine(
            FileBackend(f"{addresses.data}/state"),
            {"kubernetes": providers},
            passphrase=PASSPHRASE,
            history_limit=_HISTORY_LIMIT,
        )
        stack = StackRef(PROJECT, ENVIRONMENT)
        engine.cancel(stack)  # This process has exclusive use of the folder, so any lock is stale.
        if lost:
            with contextlib.suppress(StackNotFound):
                engine.remove(stack, force=True)
        with _PROGRAM_LOCK:
            result = engine.up(
                stack,
                _program,
                config={**configuration.values, **_loopback_config(addresses)},
                secret_config={f"{PROJECT}:{key}": value for key, value in secrets.items() if value},
            )
    finally:
        providers.close()
    _write_service_kubeconfig(addresses)
    return result.changes


def _program() -> None:
    runpy.run_path(str(ROOT / "__main__.py"))["main"]()


def _loopback_config(addresses: Addresses) -> dict[str, str]:
    return {
        # Pass a path, because the content (address and certificate) changes with every start.
        "kubernetes:kubeconfig": str(addresses.kubeconfig),
        f"{PROJECT}:subscriberUri": f"{addresses.service}/",
        f"{PROJECT}:deadLetterUri": f"http://{INGRESS_HOST}/dead-letters",
        f"{PROJECT}:storageAccessKeyId": ACCESS_KEY,
    }


def _write_service_kubeconfig(addresses: Addresses) -> None:
    """Request a token for the control plane's account, and write a kubeconfig with it."""
    config = json.loads(addresses.kubeconfig.read_text())
    admin = config["users"][0]["user"]["token"]
    request = urllib.request.Request(  # noqa: S310 - always http on loopback
        f"{addresses.api}/api/v1/namespaces/{NAMESPACE}/serviceaccounts/{SERVICE_ACCOUNT}/token",
        data=json.dumps(
            {
                "apiVersion": "authentication.k8s.io/v1",
                "kind": "TokenRequest",
                "spec": {"expirationSeconds": _TOKEN_SECONDS, "audiences": []},
            }
        ).encode(),
        headers={"Authorization": f"Bearer {admin}", "Content-Type": "application/json"},
    )
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
        token = json.load(response)["status"]["token"]
    config["users"][0]["user"] = {"token": token}
    path = Path(addresses.data) / "service-kubeconfig"
    write_atomically(path, json.dumps(config), PRIVATE)
