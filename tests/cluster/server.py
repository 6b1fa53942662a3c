"""A direct client for the real API server, and helpers to read objects from stack state."""

import json
import ssl
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import pytest
import yaml

from engine import Engine, FileBackend, StackRef
from engine.values.model import unwrap
from kn_common.kubernetes_client.kubeconfig import Source, connect
from tests.support.waiting import eventually

Manifest = dict[str, Any]

WITHOUT_PODS = {"serviceImageBuild": "false", "waitForReady": "false", "knativeEventingMinimal": "false"}
"""Stack keys for a cluster that runs neither pods nor operators, so that an update waits for none."""

USES_DEV_NAMESPACES = pytest.mark.xdist_group("dev-namespaces")
"""Marks tests that use the default namespaces of the environment `dev`. They run one at a time."""


def declared_objects(backend: Path, stack: StackRef) -> list[Manifest]:
    """Return the objects declared in a stack's state."""
    records = Engine(FileBackend(str(backend)), {}).resources(stack)
    return [unwrap(record.inputs) for record in records if "apiVersion" in record.inputs]


class RequestRejected(Exception):
    """The server returned an error. The text is its message with all causes."""


class Server:
    """A kubeconfig's API server."""

    def __init__(self, kubeconfig: str) -> None:
        self.kubeconfig = kubeconfig
        self.config: Manifest = yaml.safe_load(Path(kubeconfig).read_text())
        self._server = self.config["clusters"][0]["cluster"]["server"]
        self._connection = connect(Source(kubeconfig=kubeconfig))
        # A client certificate, as in kind's kubeconfig, would take precedence over another user's token.
        self._without_certificate = ssl._create_unverified_context()

    def config_for(self, user: Manifest) -> Manifest:
        """Return the kubeconfig with other credentials for its user."""
        return {**self.config, "users": [{"name": self.config["users"][0]["name"], "user": user}]}

    def call(self, path: str, body: Manifest | None = None, token: str = "") -> Manifest:
        """GET the path, or POST the body to it. Raises RequestRejected."""
        return self._send("POST" if body else "GET", path, body, token)

    def patch(self, path: str, change: Manifest) -> Manifest:
        """Merge a change into the object at the path. Raises RequestRejected."""
        return self._send("PATCH", path, change)

    def merge(self, path: str, change: Manifest) -> Manifest:
        """Apply a JSON merge patch, which also works for custom resources. Raises RequestRejected."""
        return self._send("PATCH", path, change, kind="application/merge-patch+json")

    def apply(self, manifest: Manifest, manager: str) -> Manifest:
        """Apply an object server-side with strict validation. Raises RequestRejected."""
        path = f"{path_of(manifest)}?fieldManager={manager}&fieldValidation=Strict"
        return self._send("PATCH", path, manifest, kind="application/apply-patch+yaml")

    def delete(self, path: str) -> None:
        """Delete the object at the path. Raises RequestRejected."""
        self._send("DELETE", path, None)

    def create_namespace(self, name: str) -> None:
        """Create a namespace, and wait until it accepts pods."""
        self.call("/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        self.wait_for_default_account(name)

    def wait_for_default_account(self, namespace: str) -> None:
        """Wait until a controller has created the ServiceAccount `default`. Pods are rejected without it."""
        eventually(lambda: self.exists(f"/api/v1/namespaces/{namespace}/serviceaccounts/default"))

    def read_log(self, pod_path: str) -> str:
        """Return the log of a pod's default container. Raises RequestRejected."""
        return self._request("GET", f"{pod_path}/log", None).decode(errors="replace")

    def _send(
        self, method: str, path: str, body: Manifest | None, token: str = "", kind: str = ""
    ) -> Manifest:
        return json.loads(self._request(method, path, body, token, kind))

    def _request(
        self, method: str, path: str, body: Manifest | None, token: str = "", kind: str = ""
    ) -> bytes:
        merge = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Content-Type": kind or merge}
        if authorization := f"Bearer {token}" if token else self._connection.authorization():
            headers["Authorization"] = authorization
        tls = self._without_certificate if token else self._connection.tls
        request = urllib.request.Request(
            self._server + path,
            data=json.dumps(body).encode() if body else None,
            headers=headers,
            method=method,
        )
        try:
            with urllib.request.urlopen(request, timeout=10, context=tls) as response:
                return response.read()
        except urllib.error.HTTPError as error:
            with error:
                raise RequestRejected(error.read().decode()) from error

    def token(self, namespace: str, account: str) -> str:
        """A token of a service account, good for an hour."""
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token"
        return str(self.call(path, {"spec": {"expirationSeconds": 3600}})["status"]["token"])

    def would_create(self, manifest: Manifest, token: str = "") -> Manifest:
        """Let the server check an object strictly, unknown fields included; nothing is created."""
        query = "?dryRun=All&fieldValidation=Strict"
        return self.call(f"{collection_of(manifest)}{query}", manifest, token)

    def accepts(self, manifest: Manifest) -> None:
        """Check an object that exists already under another name."""
        name = manifest["metadata"]["name"][:40] + "-strict"
        self.would_create({**manifest, "metadata": {**manifest["metadata"], "name": name}})

    def exists(self, path: str) -> bool:
        """Return whether an object exists at the path."""
        try:
            self.call(path)
        except RequestRejected as error:
            if '"reason":"NotFound"' in str(error):
                return False
            raise
        return True


def rejection_message(server: Server, manifest: Manifest, token: str = "") -> str:
    """Return the server's rejection message for an object, or an empty string if it is accepted."""
    try:
        server.would_create(manifest, token)
    except RequestRejected as error:
        return str(error)
    return ""


def path_of(manifest: Manifest) -> str:
    """Return the API path of an object."""
    return f"{collection_of(manifest)}/{manifest['metadata']['name']}"


def collection_of(manifest: Manifest) -> str:
    """Return the API path of the object's collection."""
    group, namespace = manifest["apiVersion"], manifest["metadata"].get("namespace")
    root = f"/apis/{group}" if "/" in group else f"/api/{group}"
    scope = f"/namespaces/{namespace}" if namespace else ""
    return f"{root}{scope}/{plural_of(manifest['kind'])}"


def plural_of(kind: str) -> str:
    """The name of a kind in paths."""
    if kind.endswith("y"):
        return kind.lower()[:-1] + "ies"
    return kind.lower() + ("es" if kind.endswith("s") else "s")
