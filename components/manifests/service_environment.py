"""The control plane's environment variables, which `service/config/settings.py` reads.

Values with a default in the control plane are left out, so that each default is defined once.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from components.engines import EMBEDDED
from components.manifests import kaniko
from components.manifests.capacity import Capacity
from components.manifests.containers import from_field, from_secret, variable
from components.manifests.metadata import Manifest
from components.manifests.network_policies import API_HTTP, BROKER_HTTP, DURABLE_HTTP

if TYPE_CHECKING:
    import pulumi

STATE_SECRET: Final = "knative-lambda-state"  # noqa: S105 - an object's name
PASSPHRASE: Final = "passphrase"  # noqa: S105 - a key's name
TOKENS: Final = "tokens"
TOKENS_FOLDER: Final = "/etc/knative-lambda/api"
TLS_FOLDER: Final = "/etc/knative-lambda/tls"
KEYS: Final = "keys"
KEYS_FOLDER: Final = "/etc/knative-lambda/signatures"
LOGIN_FOLDER: Final = "/etc/knative-lambda/registry"
ATTESTATION_KEY: Final = "attestation-key"
ATTESTATION_FOLDER: Final = "/etc/knative-lambda/attestation"
LOKI_LOGIN: Final = "loki-login"
LOKI_FOLDER: Final = "/etc/knative-lambda/loki"


@dataclass(frozen=True, kw_only=True)
class ServiceArgs:
    """The control plane's configuration.

    `variables` carries the stack's options. Some options also have a field, for programs that use only the
    Service component.
    """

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
    region: str
    source_bucket: "pulumi.Input[str]"
    """Bucket for the source code of functions."""
    context_bucket: "pulumi.Input[str]"
    state_url: "pulumi.Input[str]"
    """URL of functions' stacks in object storage, which all pods share."""
    log_level: str = "info"
    """debug, info, warn or error."""
    engine: str = EMBEDDED
    """Engine that updates functions, one of ENGINES."""
    broker_url: str = ""
    """In-cluster URL of the Broker's ingress. Defaults to the RabbitMQ Broker's Service."""
    emits: tuple[str, ...] = ()
    """Categories of events to publish, from EVENT_CATEGORIES."""
    sink_uri: str = ""
    """URL that receives the published events. Defaults to the Broker."""
    scheduler_uri: str = ""
    """URL of Notifi's scheduler, which receives the results of builds with a context ID. Optional."""
    pull_secret: "pulumi.Input[str]" = ""
    """Image pull Secret for functions. Optional."""
    push_secret: "pulumi.Input[str]" = ""
    """Secret with credentials to push images. Optional."""
    registry_login: str = ""
    """Secret with the control plane's own registry credentials, mounted as a file. Optional."""
    insecure_registry: bool = False
    """Whether the registry uses plain HTTP."""
    storage_endpoint: str = ""
    """URL of S3-compatible storage. If empty, AWS S3 is used."""
    storage_path_style: bool = True
    """Whether URLs have the bucket in the path instead of the host name."""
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
    signed_paths: Sequence[str] = ()
    """Paths that require signed events. If empty, the control plane's default applies."""
    source_rate: int | None = None
    """Maximum number of events per second from one source, per pod. None means no limit."""
    source_burst: int | None = None
    """Maximum burst of events from one source, per pod. If None, the control plane's default applies."""
    wait_for_ready: bool = False
    """Whether `up` waits until the pods are ready."""


def environment(args: ServiceArgs) -> list[Manifest]:
    """Return the container's variables: plain values, then secrets, each sorted."""
    plain = {name: value for name, value in _values(args).items() if value}
    secret = {}
    if args.static_keys:  # set twice: for the storage client and for the state backend client
        for prefix in ("STORAGE", "AWS"):
            secret[f"{prefix}_ACCESS_KEY_ID"] = (kaniko.STORAGE_SECRET, kaniko.ACCESS_KEY_ID)
            secret[f"{prefix}_SECRET_ACCESS_KEY"] = (kaniko.STORAGE_SECRET, kaniko.SECRET_ACCESS_KEY)
    if args.passphrase is not None or args.passphrase_stored:
        secret["PULUMI_CONFIG_PASSPHRASE"] = (STATE_SECRET, PASSPHRASE)
    return [
        *(variable(name, plain[name]) for name in sorted(plain)),
        from_field("NAMESPACE", "metadata.namespace"),
        *(from_secret(name, *secret[name]) for name in sorted(secret)),
        *args.telemetry,
    ]


def _values(args: ServiceArgs) -> dict[str, Any]:
    """Return the plain values. An empty string selects the control plane's default."""
    return {
        "ENVIRONMENT": args.environment,
        "LOG_LEVEL": args.log_level,
        "API_PORT": str(API_HTTP) if args.api_tokens is not None else "",
        "BROKER_PORT": str(BROKER_HTTP),
        "DURABLE_PORT": str(DURABLE_HTTP),
        "BROKER_NAME": args.broker_name,
        "BROKER_URL": args.broker_url,
        "EMIT_EVENTS": ",".join(args.emits),
        "K_SINK": args.sink_uri,
        "SCHEDULER_URL": args.scheduler_uri,
        "PULUMI_ENGINE": args.engine,
        "PULUMI_BACKEND_URL": args.state_url,
        "ECR_REGISTRY": args.registry,
        "ECR_REPOSITORY": args.repository,
        "ECR_CACHE_REPOSITORY": args.cache_repository,
        "REGISTRY_PULL_SECRET": args.pull_secret,
        "REGISTRY_PUSH_SECRET": args.push_secret,
        "REGISTRY_LOGIN_FILE": f"{LOGIN_FOLDER}/.dockerconfigjson" if args.registry_login else "",
        "REGISTRY_INSECURE": "true" if args.insecure_registry else "",
        "MONITOR_IMAGE": args.image,
        "MAX_CONCURRENT_JOBS": str(args.capacity.builds),
        "AWS_REGION": args.region,
        "S3_SOURCE_BUCKET": args.source_bucket,
        "S3_TMP_BUCKET": args.context_bucket,
        "S3_ENDPOINT": args.storage_endpoint,
        "S3_FORCE_PATH_STYLE": "" if args.storage_path_style else "false",
        "STORAGE_USE_IAM": "" if args.static_keys else "true",
        "API_TOKENS_FILE": f"{TOKENS_FOLDER}/{TOKENS}" if args.api_tokens is not None else "",
        "TLS_CERT_FILE": f"{TLS_FOLDER}/tls.crt" if args.tls else "",
        "TLS_KEY_FILE": f"{TLS_FOLDER}/tls.key" if args.tls else "",
        "SIGNATURE_KEYS_FILE": f"{KEYS_FOLDER}/{KEYS}" if args.signature_keys is not None else "",
        "ATTESTATION_KEY_FILE": f"{ATTESTATION_FOLDER}/{ATTESTATION_KEY}"
        if args.attestation_key is not None
        else "",
        "LOKI_LOGIN_FILE": f"{LOKI_FOLDER}/{LOKI_LOGIN}" if args.loki_login is not None else "",
        "SIGNED_PATHS": ",".join(args.signed_paths),
        "SOURCE_RATE": str(args.source_rate or ""),
        "SOURCE_BURST": str(args.source_burst or ""),
        **args.variables,
    }
