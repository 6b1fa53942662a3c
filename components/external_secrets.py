"""ExternalSecrets: Secrets from an external store instead of the stack."""

from dataclasses import dataclass

import pulumi

from components.manifests.external_secrets import STORES, Stored, external_secret
from components.resources.kubernetes_objects import BaseComponent


@dataclass(frozen=True, kw_only=True)
class ExternalSecretsArgs:
    """The store and its Secrets."""

    namespace: pulumi.Input[str]
    store: str
    store_kind: str = STORES[0]
    """ClusterSecretStore, or SecretStore for one in the namespace."""
    secrets: tuple[Stored, ...]


class ExternalSecrets(BaseComponent):
    """One ExternalSecret per Secret. The operator reads the values every hour; the platform never does."""

    names: pulumi.Output[list[str]]
    """Names of the Secrets, in order."""

    def __init__(
        self, name: str, args: ExternalSecretsArgs, opts: pulumi.ResourceOptions | None = None
    ) -> None:
        super().__init__("ExternalSecrets", name, opts)
        for stored in args.secrets:
            manifest = external_secret(stored, args.namespace, store=args.store, store_kind=args.store_kind)
            self._add(stored.name, manifest)
        self._finish(names=[stored.name for stored in args.secrets])
