"""Secrets that the External Secrets operator copies from a store and keeps up to date."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from components.manifests import kaniko, rabbitmq_topology
from components.manifests.metadata import Manifest, manifest_of, platform_labels, platform_meta
from components.manifests.service_environment import PASSPHRASE, STATE_SECRET

STORAGE: Final = "storage"
STATE: Final = "state"
REGISTRY: Final = "registry"
RABBITMQ: Final = "rabbitmq"
KINDS: Final = (STORAGE, STATE, REGISTRY, RABBITMQ)
"""Kinds of Secrets that a store can hold: the storage's static key, the passphrase of functions' stacks,
registry credentials, and the credentials of RabbitMQ's users."""

REFRESH_INTERVAL: Final = "1h0m0s"
"""Refresh interval, in the operator's canonical form."""

_URL_SAFE_CHECK: Final = (
    '{{ if not (regexMatch "^[A-Za-z0-9._:~!$&\'()*+,;=@-]+$" .password) }}{{ fail "eventing-rabbitmq '
    'puts this password into a URL: use only letters, digits and -._~" }}{{ end }}'
)
"""Rejects passwords that would break eventing-rabbitmq's URL.

The error is reported on the ExternalSecret. The password cannot be escaped here, because RabbitMQ's operator
creates the user from the same Secret.
"""

STORES: Final = ("ClusterSecretStore", "SecretStore")

_TOPOLOGY_OPERATOR_LABELS: Final = {"rabbitmq.com/topology-operator": "true"}
"""Label that RabbitMQ's topology operator requires on Secrets (rabbitmq/messaging-topology-operator,
api/v1beta1/labels.go)."""
_WAIT_UNTIL_READY: Final = {"pulumi.com/waitFor": "condition=Ready", "pulumi.com/timeoutSeconds": "120"}
"""Makes `up` wait for the Secret: the operator's webhook rejects a User without one
(internal/webhook/v1beta1/label_validation.go)."""


@dataclass(frozen=True, kw_only=True)
class Stored:
    """A Secret that is copied from one entry of the store."""

    name: str
    """Name of the ExternalSecret and of its Secret."""
    entry: str
    """Name of the store's entry. Its properties have the names of the Secret's keys."""
    keys: tuple[str, ...]
    """Keys of the Secret that come from the store."""
    constants: Mapping[str, str] = field(default_factory=dict)
    """Additional keys with values that are not secret."""
    type: str = "Opaque"
    """Type of the Secret."""
    in_url: bool = False
    """Whether the password becomes part of a URL, unescaped."""
    imported: bool = False
    """Whether RabbitMQ's topology operator reads the Secret."""


def stored_secrets(
    kinds: Sequence[str], prefix: str, users: Sequence[str], connection: Mapping[str, str]
) -> list[Stored]:
    """Return the Secrets of the given kinds (see KINDS).

    `users` are the RabbitMQ users. `connection` contains additional keys for the Secret of a RabbitmqSource.
    """
    keys = (kaniko.ACCESS_KEY_ID, kaniko.SECRET_ACCESS_KEY)
    by_kind = {
        STORAGE: [Stored(name=kaniko.STORAGE_SECRET, entry=f"{prefix}/storage", keys=keys)],
        STATE: [Stored(name=STATE_SECRET, entry=f"{prefix}/state", keys=(PASSPHRASE,))],
        REGISTRY: [
            Stored(
                name=f"knative-lambda-registry-{use}",
                entry=f"{prefix}/registry-{use}",
                keys=(".dockerconfigjson",),
                type="kubernetes.io/dockerconfigjson",
            )
            for use in ("pull", "push")
        ],
    }
    user_secrets = [
        Stored(
            name=rabbitmq_topology.stored_secret(user),
            entry=f"{prefix}/rabbitmq/{user}",
            keys=("username", "password"),
            # eventing-rabbitmq also connects with the credentials of the source.
            constants=connection if user == rabbitmq_topology.SOURCE_USER else {},
            in_url=user == rabbitmq_topology.SOURCE_USER,
            imported=True,
        )
        for user in (users if RABBITMQ in kinds else ())
    ]
    return [stored for kind in kinds for stored in by_kind.get(kind, ())] + user_secrets


def external_secret(stored: Stored, namespace: Any, *, store: str, store_kind: str) -> Manifest:
    """Return the ExternalSecret. Its Secret is deleted with it."""
    spec = {
        "refreshInterval": REFRESH_INTERVAL,
        "secretStoreRef": {"kind": store_kind, "name": store},
        "target": {
            "name": stored.name,
            "creationPolicy": "Owner",
            "deletionPolicy": "Retain",
            "template": _template(stored),
        },
        "data": [
            {"secretKey": _variable(key), "remoteRef": {"key": stored.entry, "property": key}}
            for key in stored.keys
        ],
    }
    metadata = platform_meta(
        stored.name, namespace, "secrets", _WAIT_UNTIL_READY if stored.imported else None
    )
    return manifest_of("external-secrets.io/v1", "ExternalSecret", metadata, spec=spec)


def _template(stored: Stored) -> Manifest:
    data = {key: f"{{{{ .{_variable(key)} }}}}" for key in stored.keys}
    if stored.in_url:
        data["password"] = _URL_SAFE_CHECK + data["password"]
    return {
        "engineVersion": "v2",
        "type": stored.type,
        "metadata": {
            "labels": platform_labels("secrets") | (_TOPOLOGY_OPERATOR_LABELS if stored.imported else {})
        },
        "data": {**data, **stored.constants},
    }


def _variable(key: str) -> str:
    """Return a key as a template variable: letters, digits and underscores."""
    return "".join(char if char.isalnum() else "_" for char in key)
