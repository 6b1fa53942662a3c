"""Accesses the Kubernetes API as the user, to read and write Secrets."""

import http.client
import json
import re
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final, Literal

from kn_lambda.api.proxies import Endpoint
from kn_lambda.errors import CommandError, Exit

Verb = Literal["get", "create", "replace", "delete"]

_METHODS: Final = {"get": "GET", "create": "POST", "replace": "PUT", "delete": "DELETE"}
_SERVER_ERROR: Final = re.compile(r"Error from server \((\w+)\)")
_TIMEOUT_SECONDS: Final = 30


class Conflict(Exception):
    """The object was modified concurrently."""


class Cluster:
    """A control plane's cluster. A local platform is accessed directly, others through kubectl."""

    def __init__(self, location: Mapping[str, str]) -> None:
        """`location` has a local platform's `api` and `kubeconfig`, or a kubeconfig `context`."""
        self._location = location

    def __str__(self) -> str:
        """Describe the cluster for messages."""
        if "api" in self._location:
            return "on the local platform"
        return f"in the cluster {self._location.get('context') or 'of the current kubeconfig context'}"

    def request(
        self, verb: Verb, path: str, document: Mapping[str, Any] | None = None, *, timeout: int | None = None
    ) -> Any:
        """Send a request and return the object, or None if it does not exist.

        Without a `timeout` in seconds, kubectl may wait for the user to sign in. Raises Conflict or
        CommandError.
        """
        body = b"" if document is None else json.dumps(document).encode()
        reason, text = (self._request_directly if "api" in self._location else self._request_with_kubectl)(
            verb, path, body, timeout
        )
        if reason == "NotFound" and verb == "get":
            return None
        if reason in ("Conflict", "AlreadyExists"):
            raise Conflict
        if reason:
            raise CommandError(f"the cluster rejected the request: {text}", Exit.UNREACHABLE)
        return json.loads(text)

    def _request_with_kubectl(
        self, verb: Verb, path: str, body: bytes, timeout: int | None
    ) -> tuple[str, str]:
        """Return the failure reason, which is empty on success, and the output."""
        if not shutil.which("kubectl"):
            raise CommandError("kubectl is not installed; it is required to manage Secrets", Exit.UNREACHABLE)
        context_flags = [f"--context={self._location['context']}"] if self._location.get("context") else []
        # Pass the body on standard input, because other users can read process arguments.
        command = ["kubectl", *context_flags, verb, "--raw", path, *(["-f", "-"] if body else [])]
        try:
            result = subprocess.run(command, input=body, capture_output=True, check=False, timeout=timeout)
        except subprocess.TimeoutExpired as error:
            raise CommandError(f"the cluster did not respond within {timeout} s", Exit.UNREACHABLE) from error
        if not result.returncode:
            return "", result.stdout.decode()
        stderr = result.stderr.decode(errors="replace").strip()
        match = _SERVER_ERROR.search(stderr)
        return match[1] if match else "Failed", stderr

    def _request_directly(self, verb: Verb, path: str, body: bytes, timeout: int | None) -> tuple[str, str]:
        try:
            user = json.loads(Path(self._location["kubeconfig"]).read_text())["users"][0]["user"]
            connection = Endpoint.for_url(self._location["api"]).connection(timeout or _TIMEOUT_SECONDS)
            headers = {"Authorization": f"Bearer {user['token']}", "Content-Type": "application/json"}
            connection.request(_METHODS[verb], path, body or None, headers)
            response = connection.getresponse()
            text = response.read().decode()
            connection.close()
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise CommandError(f"the cluster is not responding: {error}", Exit.UNREACHABLE) from error
        if response.status < 400:
            return "", text
        status = json.loads(text)
        return status.get("reason") or "Failed", str(status.get("message"))
