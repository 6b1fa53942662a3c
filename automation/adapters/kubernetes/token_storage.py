"""Stores the hashes of API tokens in a ConfigMap.

The buckets are not used, because a build may have credentials for them and could then add a token.
"""

from typing import Final

from automation.adapters.kubernetes.client import TASK_CONFIG_MAP_NAME, NamespaceClient

_NAME: Final = "tokens"
CONFIG_MAP: Final = TASK_CONFIG_MAP_NAME.format(task=_NAME)
DOCUMENT_KEY: Final = "tokens.json"


class KubernetesTokenStorage(NamespaceClient):
    """See TokenStorage."""

    _ERROR_PREFIX = "cannot access the stored tokens"

    def read(self) -> tuple[str, str]:
        data, version = self._read_shared(_NAME)
        return data.get(DOCUMENT_KEY, ""), version

    def write(self, document: str, version: str) -> bool:
        return bool(self._write_shared(_NAME, {DOCUMENT_KEY: document}, version))
