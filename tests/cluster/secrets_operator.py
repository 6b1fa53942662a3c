"""A fake External Secrets operator that creates Secrets after a short delay."""

import contextlib
import threading
from collections.abc import Iterator

from tests.cluster.server import Server


@contextlib.contextmanager
def fake_secrets_operator(server: Server, namespace: str) -> Iterator[None]:
    """Create empty Secrets for a namespace's ExternalSecrets and mark them ready."""
    secrets = f"/api/v1/namespaces/{namespace}/secrets"
    wanted = f"/apis/external-secrets.io/v1/namespaces/{namespace}/externalsecrets"
    stop = threading.Event()

    def work() -> None:
        created = set()
        while not stop.wait(0.5):
            for external_secret in server.call(wanted)["items"]:
                name, template = (
                    external_secret["metadata"]["name"],
                    external_secret["spec"]["target"]["template"],
                )
                if name in created:
                    continue
                metadata = {**template["metadata"], "name": name}
                server.call(secrets, {"apiVersion": "v1", "kind": "Secret", "metadata": metadata})
                ready = {"type": "Ready", "status": "True"}
                server.merge(f"{wanted}/{name}/status", {"status": {"conditions": [ready]}})
                created.add(name)

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
