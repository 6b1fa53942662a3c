"""Creates the local environment with the program and stack file of `pulumi up -s local`.

The embedded engine applies it through the emulated API server. Only the stack configuration is specific
to the local platform: loopback addresses and storage keys.
"""

import contextlib
import json
import re
import runpy
import urllib.request
from pathlib import Path
from typing import Any

import yaml

from emulator.addresses import ACCESS_KEY, ENVIRONMENT, INGRESS_HOST, NAMESPACE, SECRET_KEY, Addresses

ROOT = Path(__file__).resolve().parent.parent
PROJECT = "knative-lambda"
PASSPHRASE = "local"  # noqa: S105 - protects nothing: the state of an emulator, on its own disk
SERVICE_ACCOUNT = "knative-lambda-builder"
_TOKEN_SECONDS = 7 * 24 * 3600
_KUBECONFIG = re.compile(r'(?<="kubeconfig":)\s*"(?:[^"\\]|\\.)*/([\w-]+)"')
"""Path in a stack's state, which the engine uses to look at objects."""
_HISTORY = 20
"""Updates that the state keeps of this stack: each start adds one."""


def prepare() -> None:
    """Import the modules for `up`. This takes about 1 s of CPU and can run while other parts start."""
    import components.platform  # noqa: F401
    import engine.kubernetes  # noqa: F401


def settle(data: Path) -> None:
    """Have all stacks use the kubeconfigs of this folder, which may have been copied or moved."""
    for state in data.glob("state/.pulumi/stacks/*/*.json"):
        before = state.read_text()
        after = _KUBECONFIG.sub(lambda path: json.dumps(str(data / path[1])), before)
        if after != before:
            staging = state.with_suffix(".new")
            staging.write_text(after)
            staging.replace(state)


def up(addresses: Addresses, *, lost: bool = False) -> dict[str, int]:
    """Create or update the environment's stack, and return the engine's counts, such as {"create": 24}.

    `lost` says that the API server has none of the objects that the state lists. It also writes the
    automation service's kubeconfig with its own account's token. Raises engine.EngineError.
    """
    from engine import Engine, FileBackend, StackNotFound, StackRef
    from engine.kubernetes import KubernetesProviders

    providers = KubernetesProviders()
    try:
        engine = Engine(
            FileBackend(f"{addresses.data}/state"),
            {"kubernetes": providers},
            passphrase=PASSPHRASE,
            history_limit=_HISTORY,
        )
        stack = StackRef(PROJECT, ENVIRONMENT)
        engine.cancel(stack)  # This process alone has the folder: who held the lock was killed.
        if lost:
            with contextlib.suppress(StackNotFound):
                engine.remove(stack, force=True)
        result = engine.up(
            stack,
            _program,
            config=_stack_file() | _loopback(addresses),
            secret_config={f"{PROJECT}:storageSecretAccessKey": SECRET_KEY},
        )
    finally:
        providers.close()
    _write_service_kubeconfig(addresses)
    return result.changes


def setting(key: str) -> str:
    """Return a key of the stack file that the service is told of; empty: the service's default."""
    return _stack_file().get(f"{PROJECT}:{key}", "")


def _program() -> None:
    runpy.run_path(str(ROOT / "__main__.py"))["main"]()


def _stack_file() -> dict[str, str]:
    values: dict[str, Any] = yaml.safe_load((ROOT / "stacks" / f"Pulumi.{ENVIRONMENT}.yaml").read_text())
    return {key: str(value) for key, value in values["config"].items()}


def _loopback(addresses: Addresses) -> dict[str, str]:
    return {
        # A path: the content, with address and certificate, changes with every start.
        "kubernetes:kubeconfig": str(addresses.kubeconfig),
        f"{PROJECT}:subscriberUri": f"{addresses.service}/",
        f"{PROJECT}:deadLetterUri": f"http://{INGRESS_HOST}/dead-letters",
        f"{PROJECT}:storageAccessKeyId": ACCESS_KEY,
    }


def _write_service_kubeconfig(addresses: Addresses) -> None:
    """Request a token for the service's account, and write a kubeconfig with it."""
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
    with urllib.request.urlopen(request, timeout=10) as response:  # noqa: S310
        token = json.load(response)["status"]["token"]
    config["users"][0]["user"] = {"token": token}
    path = Path(addresses.data) / "service-kubeconfig"
    path.touch(mode=0o600)
    path.write_text(json.dumps(config))
