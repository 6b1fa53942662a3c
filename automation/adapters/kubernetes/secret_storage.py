"""Writes the Secrets of functions, with only the verbs `create`, `patch` and `delete`.

An admission policy restricts those verbs to functions' Secrets. It could not restrict `get` or `list`.
"""

import base64
import contextlib
from collections.abc import Callable, Mapping
from typing import Any, Final

from automation.adapters.kubernetes.client import NamespaceClient, translate_errors
from automation.errors import InvalidEvent, StackBusy
from automation.secrets.secret_values import Data
from kn_common.kubernetes_client.rest import AlreadyExists, Conflict, Forbidden, Invalid, NotFound

_DRY_RUN: Final = {"dryRun": "All"}
_MAX_ATTEMPTS: Final = 5
_LABELS: Final = {"app.kubernetes.io/managed-by": "kn-lambda"}


class KubernetesSecretStorage(NamespaceClient):
    """See SecretStorage."""

    _ERROR_PREFIX = "cannot access the function's Secret"

    def read(self, name: str) -> Data:
        with translate_errors(self._ERROR_PREFIX):
            return _decode(self._read_secret(name))

    def update(self, name: str, edit: Callable[[Data], Data], *, dry_run: bool) -> None:
        for _ in range(_MAX_ATTEMPTS):
            with translate_errors(self._ERROR_PREFIX), contextlib.suppress(AlreadyExists, Conflict):
                try:
                    return self._update(name, edit, _DRY_RUN if dry_run else {})
                except Invalid as error:
                    raise InvalidEvent(f"the cluster rejected the Secret {name}: {error}") from error
        raise StackBusy(f"other requests keep changing the Secret {name}; retry shortly")

    def delete(self, name: str) -> None:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
            self._client.delete(self._path("/api/v1", f"secrets/{name}"), {})

    def delete_certificate(self, name: str) -> None:
        # The admission policy forbids it if the Secret is not one of Knative's certificates.
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound, Forbidden):
            self._client.delete(self._path("/api/v1", f"secrets/{name}"), {})

    def _read_secret(self, name: str) -> dict[str, Any]:
        with contextlib.suppress(NotFound):
            # An empty patch returns the Secret, and passes through the admission policy.
            return self._client.patch(self._path("/api/v1", f"secrets/{name}"), {}, "merge", **_DRY_RUN)
        return {}

    def _update(self, name: str, edit: Callable[[Data], Data], options: dict[str, str]) -> None:
        """Write what `edit` changes. Raises AlreadyExists or Conflict after a concurrent write."""
        path, secret = self._path("/api/v1", "secrets"), self._read_secret(name)
        old = _decode(secret)
        new = edit(old)
        changes: dict[str, str | None] = dict.fromkeys(old.keys() - new.keys())
        changes |= {key: base64.b64encode(new[key]).decode() for key in new if old.get(key) != new[key]}
        if changes and secret:
            patch = {"metadata": {"resourceVersion": secret["metadata"]["resourceVersion"]}, "data": changes}
            secret = self._client.patch(f"{path}/{name}", patch, "merge", **options)
            if not options and not new:
                self._delete_empty(f"{path}/{name}", secret["metadata"])
        elif changes:
            metadata = {"name": name, "labels": _LABELS}
            secret = {"apiVersion": "v1", "kind": "Secret", "type": "Opaque", "metadata": metadata}
            self._client.create(path, {**secret, "data": changes}, **options)

    def _delete_empty(self, path: str, metadata: Mapping[str, Any]) -> None:
        """Delete a Secret without keys, which no quota counts. An operator's own Secret stays."""
        if _LABELS.items() <= metadata.get("labels", {}).items():
            with contextlib.suppress(Conflict):  # Another request has just set a key.
                self._client.delete(path, {"preconditions": {"resourceVersion": metadata["resourceVersion"]}})


def _decode(secret: Mapping[str, Any]) -> Data:
    return {key: base64.b64decode(text) for key, text in (secret.get("data") or {}).items()}
