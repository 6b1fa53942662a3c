"""The control plane's environment variables, which `service/config/settings.py` reads.

Values with a default in the control plane are left out, so that each default is defined once.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from components.manifests import kaniko
from components.manifests.capacity import Capacity
from components.manifests.containers import from_field, from_secret, variable
from components.manifests.control_plane_variables import ControlPlaneVariables
from components.manifests.metadata import Manifest
from components.manifests.network_policies import API_HTTP, BROKER_HTTP, DURABLE_HTTP
from components.manifests.server_variables import (
    HttpVariables,
    ProgramVariables,
    RateVariables,
    SignatureSettings,
    TlsSettings,
)
from kn_common.variables import to_variables, variable_name

if TYPE_CHECKING:
    import pulumi

STATE_SECRET: Final = "knative-lambda-state"  # noqa: S105 - an object's name
PASSPHRASE: Final = "passphrase"  # noqa: S105 - a key's name
TOKENS: Final = "tokens"
TOKENS_FOLDER: Final = "/etc/knative-lambda/api"
TOKENS_FILE: Final = f"{TOKENS_FOLDER}/{TOKENS}"
TLS_FOLDER: Final = "/etc/knative-lambda/tls"
KEYS: Final = "keys"
KEYS_FOLDER: Final = "/etc/knative-lambda/signatures"
LOGIN_FOLDER: Final = "/etc/knative-lambda/registry"
ATTESTATION_KEY: Final = "attestation-key"
ATTESTATION_FOLDER: Final = "/etc/knative-lambda/attestation"
OUTCOME_KEY: Final = "outcome-key"
OUTCOME_FOLDER: Final = "/etc/knative-lambda/outcomes"
LOKI_LOGIN: Final = "loki-login"
LOKI_FOLDER: Final = "/etc/knative-lambda/loki"


@dataclass(frozen=True, kw_only=True)
class ServiceArgs:
    """The control plane's configuration. `variables` carries the stack's options."""

    namespace: "pulumi.Input[str]"
    """Namespace of the control plane, functions and builds. The control plane's account must exist in it."""
    environment: str
    """dev, stg or prd."""
    capacity: Capacity
    """Number and size of the pods."""
    image: "pulumi.Input[str]"
    """Image of the control plane and of the build monitor."""
    broker_name: str
    """Name of the Broker for functions' Triggers."""
    registry: "pulumi.Input[str]"
    """Registry of functions' images, without a repository."""
    repository: "pulumi.Input[str]"
    """Repository of functions' images."""
    cache_repository: "pulumi.Input[str]"
    """Repository of cached image layers."""
    source_bucket: "pulumi.Input[str]"
    """Bucket for the source code of functions."""
    context_bucket: "pulumi.Input[str]"
    state_url: "pulumi.Input[str]"
    """URL of functions' stacks in object storage, which all pods share."""
    log_level: str = "info"
    """debug, info, warn or error."""
    pull_secret: "pulumi.Input[str]" = ""
    """Image pull Secret for functions. Optional."""
    push_secret: "pulumi.Input[str]" = ""
    """Secret with credentials to push images. Optional."""
    registry_login: str = ""
    """Secret with the control plane's own registry credentials, mounted as a file. Optional."""
    static_keys: bool = False
    """Whether storage keys come from the Secret `knative-lambda-storage`.

    If false, the service account's IAM role is used.
    """
    passphrase: "pulumi.Input[str] | None" = None
    """Passphrase that encrypts secrets in function stacks. None if the stacks contain no secrets."""
    passphrase_stored: bool = False
    """Whether the Secret `knative-lambda-state` comes from the external store."""
    secret_versions: "Mapping[str, pulumi.Input[str]]" = field(default_factory=dict)
    """Version strings of the Secrets that the control plane reads only at startup, by name."""
    tls: bool = False
    """Whether the control plane also serves HTTPS, with the Secret `knative-lambda-builder-tls`."""
    variables: Mapping[str, str] = field(default_factory=dict)
    """Additional environment variables. An empty string selects the control plane's default."""
    telemetry: Sequence[Manifest] = ()
    """OpenTelemetry variables."""
    api_tokens: "pulumi.Input[str] | None" = None
    """API tokens, one per line. None disables the API and its port."""
    signature_keys: "pulumi.Input[str] | None" = None
    """Keys that verify external events, one per line. If None, no signature is required."""
    attestation_key: "pulumi.Input[str] | None" = None
    """Ed25519 key in PEM format that signs attestations. If None, attestations are unsigned."""
    loki_login: "pulumi.Input[str] | None" = None
    """`user:password` or a bearer token for Loki. None if Loki needs no authentication."""
    outcome_key: "pulumi.Input[str] | None" = None
    """Key that signs outcome callbacks."""
    source_rate: int | None = None
    """Maximum number of events per second from one source, per pod. None means no limit."""
    source_burst: int | None = None
    """Maximum burst of events from one source, per pod. If None, the control plane's default applies."""
    wait_for_ready: bool = True
    """Whether `up` waits until the pods are ready."""
    priority_class: str = ""
    """Existing PriorityClass of the pods. If empty, the cluster's default is used."""
    architecture: "pulumi.Input[str]" = ""
    """CPU architecture of the image, and therefore of the nodes. If empty, any node is used."""


def environment(args: ServiceArgs) -> list[Manifest]:
    """Return the container's variables: plain values, then secrets, each sorted."""
    plain = {name: value for name, value in _values(args).items() if value}
    secret = {}
    if args.static_keys:  # set twice: for the storage client and for the state backend client
        keys = {"access_key_id": kaniko.ACCESS_KEY_ID, "secret_access_key": kaniko.SECRET_ACCESS_KEY}
        for name, key in keys.items():
            for target in (variable_name(ControlPlaneVariables, name), f"AWS_{name.upper()}"):
                secret[target] = (kaniko.STORAGE_SECRET, key)
    if args.passphrase is not None or args.passphrase_stored:
        secret[variable_name(ControlPlaneVariables, "passphrase")] = (STATE_SECRET, PASSPHRASE)
    return [
        *(variable(name, plain[name]) for name in sorted(plain)),
        from_field(variable_name(ControlPlaneVariables, "namespace"), "metadata.namespace"),
        *(from_secret(name, *secret[name]) for name in sorted(secret)),
        *args.telemetry,
    ]


def _values(args: ServiceArgs) -> dict[str, Any]:
    """Return the plain values. An empty string selects the control plane's default."""
    has_tokens, has_keys = args.api_tokens is not None, args.signature_keys is not None
    is_attested = args.attestation_key is not None
    tls = to_variables(TlsSettings, certificate=f"{TLS_FOLDER}/tls.crt", key=f"{TLS_FOLDER}/tls.key")
    return {
        **to_variables(ProgramVariables, log_level=args.log_level),
        **to_variables(HttpVariables, broker_port=BROKER_HTTP, durable_port=DURABLE_HTTP),
        **(to_variables(HttpVariables, api_port=API_HTTP, api_tokens_file=TOKENS_FILE) if has_tokens else {}),
        **(to_variables(SignatureSettings, keys_file=f"{KEYS_FOLDER}/{KEYS}") if has_keys else {}),
        **(tls if args.tls else {}),
        **to_variables(
            RateVariables, source_rate=args.source_rate or "", source_burst=args.source_burst or ""
        ),
        **to_variables(
            ControlPlaneVariables,
            environment=args.environment,
            broker_name=args.broker_name,
            backend_url=args.state_url,
            registry=args.registry,
            repository=args.repository,
            cache_repository=args.cache_repository,
            pull_secret=args.pull_secret,
            push_secret=args.push_secret,
            registry_login_file=f"{LOGIN_FOLDER}/.dockerconfigjson" if args.registry_login else "",
            monitor_image=args.image,
            monitor_architecture=args.architecture or None,
            build_limit=args.capacity.builds,
            source_bucket=args.source_bucket,
            context_bucket=args.context_bucket,
            uses_iam=None if args.static_keys else True,
            attestation_key_file=f"{ATTESTATION_FOLDER}/{ATTESTATION_KEY}" if is_attested else "",
            outcome_key_file=f"{OUTCOME_FOLDER}/{OUTCOME_KEY}" if args.outcome_key is not None else "",
            loki_login_file=f"{LOKI_FOLDER}/{LOKI_LOGIN}" if args.loki_login is not None else "",
        ),
        **args.variables,
    }
