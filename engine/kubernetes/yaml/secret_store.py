"""The ExternalSecrets that `manifests --secret-store` writes in place of Secrets."""

from dataclasses import dataclass
from typing import Any

Json = dict[str, Any]


@dataclass(frozen=True, kw_only=True)
class SecretStore:
    """The External Secrets store with the values of Secrets."""

    kind: str
    """SecretStore or ClusterSecretStore."""
    name: str

    @classmethod
    def parse(cls, text: str) -> "SecretStore":
        """Parse `name` (a ClusterSecretStore) or `SecretStore/name`. Raises ValueError if it is invalid."""
        kind, _, name = text.rpartition("/")
        kind = kind or "ClusterSecretStore"
        if kind not in ("SecretStore", "ClusterSecretStore") or not name:
            raise ValueError(text)
        return cls(kind=kind, name=name)


def external_secret(secret: Json, store: SecretStore) -> Json:
    """Return the ExternalSecret for a Secret. It reads the store's entry `{namespace}/{name}`."""
    metadata = secret["metadata"]
    template_metadata = {key: metadata[key] for key in ("labels", "annotations") if key in metadata}
    template = {
        **({"type": secret["type"]} if "type" in secret else {}),
        **({"metadata": template_metadata} if template_metadata else {}),
    }
    remote = f"{metadata.get('namespace') or 'default'}/{metadata['name']}"
    return {
        "apiVersion": "external-secrets.io/v1",
        "kind": "ExternalSecret",
        "metadata": metadata,
        "spec": {
            "refreshInterval": "1h",
            "secretStoreRef": {"kind": store.kind, "name": store.name},
            "target": {"name": metadata["name"], **({"template": template} if template else {})},
            "dataFrom": [{"extract": {"key": remote}}],
        },
    }
