"""Kubernetes' API, with the rights of the person who runs the command: the service may not read Secrets."""

import http.client
import json
import re
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final, Literal

from kn_lambda.errors import CommandError, Exit
from kn_lambda.proxies import Way

Verb = Literal["get", "create", "replace", "delete"]

_METHODS: Final = {"get": "GET", "create": "POST", "replace": "PUT", "delete": "DELETE"}
_REFUSED: Final = re.compile(r"Error from server \((\w+)\)")
_SECONDS: Final = 30


class Conflict(Exception):
    """Somebody else has changed the object meanwhile."""


class Cluster:
    """The cluster of a service. A local platform is asked directly, others by kubectl."""

    def __init__(self, place: Mapping[str, str]) -> None:
        """`place` has `api` and `kubeconfig` of a local platform, or a `context` of the user's kubeconfig."""
        self._place = place

    def __str__(self) -> str:
        """How a person names it."""
        if "api" in self._place:
            return "on the local platform"
        return f"in the cluster {self._place.get('context') or 'of the current kubeconfig context'}"

    def ask(
        self, verb: Verb, path: str, document: Mapping[str, Any] | None = None, *, timeout: int | None = None
    ) -> Any:
        """Return the object at a path; None if there is none. Raises Conflict and CommandError.

        Without a `timeout` in seconds, kubectl may wait for the user to sign in.
        """
        body = b"" if document is None else json.dumps(document).encode()
        reason, said = (self._directly if "api" in self._place else self._by_kubectl)(
            verb, path, body, timeout
        )
        if reason == "NotFound" and verb == "get":
            return None
        if reason in ("Conflict", "AlreadyExists"):
            raise Conflict
        if reason:
            raise CommandError(f"the cluster rejected the request: {said}", Exit.UNREACHED)
        return json.loads(said)

    def _by_kubectl(self, verb: Verb, path: str, body: bytes, timeout: int | None) -> tuple[str, str]:
        """Return the reason of a refusal, empty if there is none, and what was said."""
        if not shutil.which("kubectl"):
            raise CommandError("kubectl is not installed; it is required to manage Secrets", Exit.UNREACHED)
        where = [f"--context={self._place['context']}"] if self._place.get("context") else []
        # The body goes by the standard input: others can read the arguments of programs.
        command = ["kubectl", *where, verb, "--raw", path, *(["-f", "-"] if body else [])]
        try:
            done = subprocess.run(command, input=body, capture_output=True, check=False, timeout=timeout)
        except subprocess.TimeoutExpired as error:
            raise CommandError(f"the cluster did not respond within {timeout} s", Exit.UNREACHED) from error
        if not done.returncode:
            return "", done.stdout.decode()
        said = done.stderr.decode(errors="replace").strip()
        refused = _REFUSED.search(said)
        return refused[1] if refused else "Failed", said

    def _directly(self, verb: Verb, path: str, body: bytes, timeout: int | None) -> tuple[str, str]:
        try:
            user = json.loads(Path(self._place["kubeconfig"]).read_text())["users"][0]["user"]
            connection = Way.to(self._place["api"]).connection(timeout or _SECONDS)
            headers = {"Authorization": f"Bearer {user['token']}", "Content-Type": "application/json"}
            connection.request(_METHODS[verb], path, body or None, headers)
            response = connection.getresponse()
            said = response.read().decode()
            connection.close()
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise CommandError(f"the cluster is not responding: {error}", Exit.UNREACHED) from error
        if response.status < 400:
            return "", said
        refused = json.loads(said)
        return refused.get("reason") or "Failed", str(refused.get("message"))
