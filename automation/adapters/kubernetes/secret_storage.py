"""Writes the Secrets of functions, with only the verbs `create`, `patch` and `delete`.

An admission policy restricts those verbs to functions' Secrets. It could not restrict `get` or `list`.
"""

import base64
import contextlib
from collections.abc import Mapping
from typing import Any, Final

from automation.adapters.kubernetes.client import NamespaceClient, translate_errors
from automation.errors import InvalidEvent
from kn_common.kubernetes_client.rest import AlreadyExists, Conflict, Forbidden, Invalid, NotFound

_DRY_RUN: Final = {"dryRun": "All"}
_LABELS: Final = {"app.kubernetes.io/managed-by": "kn-lambda"}


class KubernetesSecretStorage(NamespaceClient):
    """See SecretStorage."""

    _ERROR_PREFIX = "cannot access the function's Secret"

    def list_keys(self, name: str) -> list[str]:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
            # An empty patch returns the Secret, and passes through the admission policy.
            secret = self._client.patch(self._path("/api/v1", f"secrets/{name}"), {}, "merge", **_DRY_RUN)
            return sorted(secret.get("data") or {})
        return []

    def write(self, name: str, key: str, value: bytes | None, *, dry_run: bool) -> None:
        encoded = None if value is None else base64.b64encode(value).decode()
        with translate_errors(self._ERROR_PREFIX):
            try:
                self._patch_or_create(name, key, encoded, _DRY_RUN if dry_run else {})
            except Invalid as error:
                raise InvalidEvent(f"the cluster rejected the Secret {name}: {error}") from error

    def delete(self, name: str) -> None:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
            self._client.delete(self._path("/api/v1", f"secrets/{name}"), {})

    def delete_certificate(self, name: str) -> None:
        # The admission policy forbids it if the Secret is not one of Knative's certificates.
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound, Forbidden):
            self._client.delete(self._path("/api/v1", f"secrets/{name}"), {})

    def _patch_or_create(self, name: str, key: str, encoded: str | None, options: dict[str, str]) -> None:
        path, change = self._path("/api/v1", "secrets"), {"data": {key: encoded}}
        with contextlib.suppress(NotFound):
            secret = self._client.patch(f"{path}/{name}", change, "merge", **options)
            if not options and not secret.get("data"):
                self._delete_empty(f"{path}/{name}", secret["metadata"])
            return
        if encoded is None:
            return
        metadata = {"name": name, "labels": _LABELS}
        secret = {"apiVersion": "v1", "kind": "Secret", "type": "Opaque", "metadata": metadata, **change}
        try:
            self._client.create(path, secret, **options)
        except AlreadyExists:  # Another request has just created it.
            self._client.patch(f"{path}/{name}", change, "merge", **options)

    def _delete_empty(self, path: str, metadata: Mapping[str, Any]) -> None:
        """Delete a Secret without keys, which no quota counts. An operator's own Secret stays."""
        if _LABELS.items() <= metadata.get("labels", {}).items():
            with contextlib.suppress(Conflict):  # Another request has just set a key.
                self._client.delete(path, {"preconditions": {"resourceVersion": metadata["resourceVersion"]}})
