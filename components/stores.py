"""Stores: a registry and object storage inside the cluster, with generated credentials."""

import base64
import hashlib
import json
from typing import Final

import pulumi

from components.manifests import stores as manifests
from components.manifests.metadata import secret
from components.manifests.stores import ACCOUNT, CREDENTIAL, REGISTRY, STORAGE, StoresArgs
from components.resources.generated_secrets import generate_secret
from components.resources.kubernetes_objects import BaseComponent, kubernetes_object, version
from components.resources.retained_objects import retained_options

__all__ = ["Stores", "StoresArgs", "merge_docker_configs"]

_BCRYPT_COST: Final = 4
"""The minimum. The registry checks the password on every request, and a random one needs no slow hash."""


class Stores(BaseComponent):
    """The stores' pods, credentials and network policies. `destroy` keeps their namespace and volumes."""

    docker_config: pulumi.Output[str]
    """Docker `config.json` with the registry's credentials. Empty if there is no registry."""
    secret_access_key: pulumi.Output[str]
    """Secret access key of the storage. Empty if there is no storage."""

    def __init__(self, name: str, args: StoresArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Stores", name, opts)
        self._args, self._retained = args, retained_options(name, self)
        self._namespace = kubernetes_object(f"{name}-namespace", manifests.namespace(args), self._retained)
        self._finish(
            docker_config=self._add_registry() if args.node_port else "",
            secret_access_key=self._add_storage() if args.buckets else "",
        )

    def _add_registry(self) -> pulumi.Output[str]:
        args, password = self._args, self._generate_password(REGISTRY)
        store = self._add_store(REGISTRY, password.apply(_render_htpasswd))
        self._add("forwarder", manifests.forwarder(args), store)
        addresses = (f"localhost:{args.node_port}", manifests.registry_address(args.namespace))
        return password.apply(lambda text: _render_docker_config(addresses, text))

    def _add_storage(self) -> pulumi.Output[str]:
        key = self._generate_password(STORAGE)
        self._add_store(STORAGE, key)
        return key

    def _add_store(self, store: str, credential: pulumi.Output[str]) -> list[pulumi.CustomResource]:
        args, in_namespace = self._args, [self._namespace]
        retained = pulumi.ResourceOptions.merge(
            self._retained, pulumi.ResourceOptions(depends_on=in_namespace)
        )
        claim = kubernetes_object(
            f"{self._prefix}{store}-volume", manifests.volume_claim(store, args), retained
        )
        stored = self._add(
            f"{store}-secret", secret(store, args.namespace, store, {CREDENTIAL: credential}), in_namespace
        )
        policy = self._add(f"{store}-policy", manifests.network_policy(store, args), in_namespace)
        return [
            self._add(f"{store}-service", manifests.service(store, args), in_namespace),
            self._add(
                f"{store}-deployment", manifests.deployment(store, args, version(stored)), [claim, policy]
            ),
        ]

    def _generate_password(self, store: str) -> pulumi.Output[str]:
        return generate_secret(f"{self._prefix}{store}-password", self)


def merge_docker_configs(configured: str, generated: str) -> str:
    """Return a Docker `config.json` with the logins of both. Raises RunError if the first is invalid."""
    try:
        config = json.loads(configured)
        return json.dumps({**config, "auths": {**config.get("auths", {}), **json.loads(generated)["auths"]}})
    except (ValueError, TypeError, AttributeError):
        raise pulumi.RunError(
            "registryPullConfig or registryPushConfig is not a Docker config.json; set it to a JSON object "
            'such as {"auths": {"registry.example.com": {"auth": "..."}}}'
        ) from None


def _render_htpasswd(password: str) -> str:
    """Return the registry's user file. The salt derives from the password, so that updates change nothing."""
    import bcrypt  # The control plane's image includes this module, but not bcrypt.

    # bcrypt ignores the last four bits of its 22 digits, and requires them to be zero.
    digits = hashlib.sha256(password.encode()).hexdigest()[:21]
    salt = f"$2b${_BCRYPT_COST:02}${digits}."
    return f"{ACCOUNT}:{bcrypt.hashpw(password.encode(), salt.encode()).decode()}\n"


def _render_docker_config(addresses: tuple[str, ...], password: str) -> str:
    login = {"auth": base64.b64encode(f"{ACCOUNT}:{password}".encode()).decode()}
    return json.dumps({"auths": dict.fromkeys(addresses, login)})
