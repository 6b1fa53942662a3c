"""The control plane's environment variables that have no stack key. AutomationSettings inherits them."""

from dataclasses import dataclass
from pathlib import Path
from typing import Final

from components.constants.delivery_modes import DELIVERIES
from components.manifests.function_defaults import (
    MAX_TIMEOUT_SECONDS,
    SOURCE_FILE_BYTES,
    SOURCE_TOTAL_BYTES,
    TIMEOUT_SECONDS,
)
from components.manifests.variable_formats import (
    BACKEND_URL,
    BUCKET,
    FLAG,
    FUNCTION_URL,
    IMAGE,
    KMS_KEY,
    LABEL,
    PATH,
    PATH_TEXT,
    REGISTRY,
    REPOSITORY,
    SHARE,
    WEB_URL,
    integer,
    one_of,
)
from components.naming import ENVIRONMENTS
from kn_common.variables import SECRET, setting

CREATED: Final = "created"
CLAIMED: Final = "claimed"
_FUNCTION_URL: Final = "http://{name}.{namespace}.svc.cluster.local"
_FUNCTION_LOG_LEVEL: Final = one_of("debug", "info", "warning", "error")
_SOURCE_BYTES: Final = integer(1, 1024**3)
"""The control plane's volume can hold several sources of the largest size."""


@dataclass(frozen=True, kw_only=True)
class ControlPlaneVariables:
    """Where the control plane finds the environment's resources, and how it runs functions."""

    environment: str = setting(one_of(*ENVIRONMENTS, staging="stg"), "dev", variable="ENVIRONMENT")
    """local, dev, stg or prd. Determines the default names of the namespace, Broker and buckets."""
    backend_url: str = setting(BACKEND_URL, variable="PULUMI_BACKEND_URL")
    """State backend of the stacks: `file://` and a directory, or `s3://bucket/prefix?region=…`."""
    passphrase: str = setting(SECRET, "", variable="PULUMI_CONFIG_PASSPHRASE")
    """Decrypts secrets in the state. Function stacks contain no secrets."""
    project: str = setting(LABEL, "knative-lambda-functions", variable="FUNCTIONS_PROJECT")
    """Pulumi project of all functions' stacks."""
    kubeconfig: str = setting(PATH_TEXT, "", variable="KUBECONFIG")
    """Path of a kubeconfig. If empty: `$KUBECONFIG`, `~/.kube/config`, or the pod's service account."""
    namespace: str = setting(LABEL, "", variable="NAMESPACE")
    """Namespace of functions and builds. Defaults to the environment's namespace."""
    registry: str = setting(REGISTRY, variable="ECR_REGISTRY")
    """Registry that images are pushed to, without a repository."""
    repository: str = setting(REPOSITORY, "knative-lambdas", variable="ECR_REPOSITORY")
    """Repository of all functions' images."""
    cache_repository: str = setting(REPOSITORY, "kaniko-cache", variable="ECR_CACHE_REPOSITORY")
    """Repository of cached layers."""
    pull_secret: str = setting(LABEL, "", variable="REGISTRY_PULL_SECRET")
    """Name of the Secret for pulling function images, if any."""
    push_secret: str = setting(LABEL, "", variable="REGISTRY_PUSH_SECRET")
    """Name of the Secret with which builds push images, if any."""
    registry_login_file: Path | None = setting(PATH, None, variable="REGISTRY_LOGIN_FILE")
    """Docker's config.json with credentials for reading images. If None, requests are anonymous."""
    registry_kms_key_arn: str = setting(KMS_KEY, "", variable="ECR_KMS_KEY_ARN")
    """KMS key that ECR encrypts layers with. If it is empty, ECR uses its own key."""
    monitor_image: str = setting(IMAGE, variable="MONITOR_IMAGE")
    """Image with the `monitor` package."""
    monitor_architecture: str = setting(LABEL, "", variable="MONITOR_ARCHITECTURE")
    """The only CPU architecture on which that image runs. Empty if it is not known."""
    attestation_key_file: Path | None = setting(PATH, None, variable="ATTESTATION_KEY_FILE")
    """PEM file of the Ed25519 key that signs build attestations. If None, they are unsigned."""
    outcome_key_file: Path | None = setting(PATH, None, variable="OUTCOME_KEY_FILE")
    """File with the key that signs outcome callbacks."""
    loki_login_file: Path | None = setting(PATH, None, variable="LOKI_LOGIN_FILE")
    """File with `user:password` or a bearer token for Loki. If None, requests are anonymous."""
    build_limit: int = setting(integer(0, 10_000), 0, variable="MAX_CONCURRENT_JOBS")
    """Maximum number of concurrent builds. 0 means no limit. If unset, the environment's capacity applies."""
    access_key_id: str = setting(str, "", variable="STORAGE_ACCESS_KEY_ID")
    """Static storage access key. If it is empty, IAM is used.

    Builds read it from the Secret `knative-lambda-storage`.
    """
    secret_access_key: str = setting(SECRET, "", variable="STORAGE_SECRET_ACCESS_KEY")
    """The secret for `access_key_id`."""
    broker_key: str = setting(SECRET, "", variable="BROKER_KEY")
    """What the Broker sends in the header `Broker-Key`, where no network policy restricts its routes."""
    uses_iam: bool | None = setting(FLAG, None, variable="STORAGE_USE_IAM")
    """Whether the storage keys are meant to be unset. None skips this check."""
    source_bucket: str = setting(BUCKET, "", variable="S3_SOURCE_BUCKET")
    """Bucket of function code. Defaults to the environment's bucket."""
    context_bucket: str = setting(BUCKET, "", variable="S3_TMP_BUCKET")
    """Bucket of build contexts. Defaults to the environment's bucket."""
    storage_ownership: str = setting(one_of(CREATED, CLAIMED), "", variable="STORAGE_OWNERSHIP")
    """Whether the stack has created the buckets, or the operator has claimed the context bucket."""
    source_max_file_bytes: int = setting(_SOURCE_BYTES, SOURCE_FILE_BYTES, variable="SOURCE_MAX_FILE_BYTES")
    """Maximum size of one file of a function."""
    source_max_total_bytes: int = setting(
        _SOURCE_BYTES, SOURCE_TOTAL_BYTES, variable="SOURCE_MAX_TOTAL_BYTES"
    )
    """Maximum total size of a function's files."""
    broker_name: str = setting(LABEL, "", variable="BROKER_NAME")
    """Name of the Broker of functions' Triggers. Defaults to the environment's Broker."""
    refused_events_url: str = setting(WEB_URL, "", variable="REFUSED_EVENTS_URL")
    """Dead letter sink for events that can be neither accepted nor forwarded."""
    dead_letters_url: str = setting(WEB_URL, "", variable="DEAD_LETTERS_URL")
    """The dead-letter service, to which `/api/dlq` is forwarded. Empty if there is none."""
    closed_url: str = setting(WEB_URL, "", variable="CLOSED_URL")
    """A URL that network policies block for the control plane, to test that they are enforced."""
    triggers: bool = setting(FLAG, True, variable="FUNCTION_TRIGGERS")
    """Whether functions have Triggers. If not, the platform's own consumer delivers their events."""
    switching_to: str = setting(one_of(*DELIVERIES), "", variable="SWITCHING_TO")
    """The delivery mode of new events while both modes run. Otherwise empty."""
    function_report_refused: bool = setting(FLAG, False, variable="FUNCTION_REPORT_REFUSED")
    """Whether function responses include permanently rejected events, which the Broker would drop."""
    function_url: str = setting(FUNCTION_URL, _FUNCTION_URL, variable="FUNCTION_URL")
    """URL template of a function, for synchronous invocations. It has `{name}` and `{namespace}`."""
    function_timeout_seconds: int = setting(
        integer(1, MAX_TIMEOUT_SECONDS), TIMEOUT_SECONDS, variable="PARSER_TIMEOUT_SECONDS"
    )
    """Maximum duration of one invocation."""
    function_log_level: str = setting(_FUNCTION_LOG_LEVEL, "info", variable="FUNCTION_LOG_LEVEL")
    function_notifi_namespace: str = setting(LABEL, "", variable="FUNCTION_NOTIFI_NAMESPACE")
    """Namespace of the Notifi services whose addresses functions get. Empty means none."""
    function_otlp_endpoint: str = setting(WEB_URL, "", variable="FUNCTION_OTLP_ENDPOINT")
    """OTLP/HTTP collector that functions send their spans to. Empty means none."""
    function_trace_ratio: float = setting(SHARE, 1.0, variable="FUNCTION_TRACE_RATIO")
    """Sampling ratio for traces that start in a function."""
    durable_url: str = setting(WEB_URL, "", variable="DURABLE_URL")
    """URL where durable functions record their steps. The default is the control plane's."""
    start_events_url: str = setting(WEB_URL, "", variable="START_EVENTS_URL")
    """URL for events that start a durable function. The default is the control plane's."""
    runtimes_folder: Path = setting(PATH, Path(__file__).parents[2] / "runtimes", variable="RUNTIMES_FOLDER")
    """Folder with the runtime wrappers."""
    workers: int = setting(integer(1, 256), 8, variable="WORKERS")
    """Number of events that are processed concurrently."""
    queue_limit: int = setting(integer(1, 100_000), 100, variable="QUEUE_LIMIT")
    """Maximum number of queued and running events. Further events raise Saturated."""
