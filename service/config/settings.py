"""The control plane's settings, read once from environment variables.

`read` is pure and takes any mapping, so only the entry point uses `os.environ`. All errors are reported
together. An empty variable counts as unset, and unknown variables are ignored. Stack options are read by
their declarations in `components.settings`. Unset variables are not passed to AutomationSettings, which has
its own defaults.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from automation.events.configuration import AT_ONCE, FailureLimit, RolloutPolicy
from automation.events.string_formats import BUCKET, IMAGE
from automation.settings import AutomationSettings
from components.settings.approval_rules import GateSettings
from components.settings.builds import BuildSettings
from components.settings.delivery import DELIVERIES, DeliverySettings
from components.settings.drift import DriftSettings
from components.settings.environment_defaults import CAPACITIES, ENVIRONMENTS, LOCAL_BUILDS
from components.settings.functions import FunctionSettings
from components.settings.registry import RegistrySettings
from components.settings.scan import ScanSettings
from components.settings.stack_configuration import PlatformSettings
from components.settings.storage import StorageSettings
from components.settings.tenants import TenantSettings
from service.config.http_settings import HttpSettings, ProgramSettings, read_http
from service.config.variables import (
    BACKEND_URL,
    FUNCTION_URL,
    KMS_KEY,
    LABEL,
    PATH,
    REGISTRY,
    REPOSITORY,
    WEB_URL,
    Variables,
)

_MAX_SOURCE_BYTES: Final = 1024**3
"""The control plane's volume can hold several sources of this size."""

_INVOCATION_TIMEOUT_SHARE: Final = 0.95
"""The fraction of the request timeout that an invoked function gets, so that its response arrives in time."""

GRPC: Final = "grpc"
HTTP: Final = "http/protobuf"


@dataclass(frozen=True, kw_only=True)
class TracingSettings:
    """Where spans are sent. OpenTelemetry's SDK reads its other variables itself."""

    endpoint: str
    """OTEL_EXPORTER_OTLP_ENDPOINT: the collector."""
    protocol: str = HTTP
    """OTEL_EXPORTER_OTLP_PROTOCOL: GRPC or HTTP."""


@dataclass(frozen=True, kw_only=True)
class AppSettings(HttpSettings):
    """Settings of the application."""

    source: str
    """The `source` attribute of the control plane's own events."""
    namespace: str = ""
    """Namespace of the functions."""
    refused_events_url: str = ""
    """URL of the dead-letter sink for rejected events from the Broker. Empty if there is none."""
    dead_letters_url: str = ""
    """DEAD_LETTERS_URL: the dead-letter service, to which `/api/dlq` is forwarded. Empty if there is none."""
    allows_anonymous_events: bool = True
    """Whether the event API accepts an event without a token on a path that needs no signature."""


@dataclass(frozen=True, kw_only=True)
class Settings(ProgramSettings):
    """The control plane's settings."""

    http: AppSettings
    automation: AutomationSettings
    tracing: TracingSettings | None = None
    """None if tracing is disabled."""


def read(environ: Mapping[str, str]) -> Settings:
    """Return the settings. Raises SettingsError with all errors."""
    variables = Variables(environ)
    environment = variables.choice("ENVIRONMENT", ENVIRONMENTS, aliases={"staging": "stg"}) or "dev"
    log_level = variables.log_level()
    http = read_http(variables, environment)
    tracing = _read_tracing(variables)
    dead_letters = variables.text("DEAD_LETTERS_URL", WEB_URL)
    build = variables.group(BuildSettings, "executor_image")
    values = {
        **_platform(variables),
        **_builds(variables, build),
        **_read_build_limits(variables, build, environment),
        **_storage(variables),
        **_read_functions(variables),
        "delivery": variables.group(DeliverySettings),
        "drift": variables.group(DriftSettings),
        "gates": variables.group(GateSettings),
        "registry_options": variables.group(RegistrySettings),
        "scans": variables.group(ScanSettings),
        "tenants": variables.group(TenantSettings),
    }
    variables.check()
    automation = AutomationSettings(
        environment=environment,
        call_seconds=_INVOCATION_TIMEOUT_SHARE * http.request_timeout_seconds,
        **{name: value for name, value in values.items() if value not in (None, "")},
    )
    app = AppSettings(
        source=f"io.knative.lambda/builder/{automation.namespace}",
        namespace=automation.namespace,
        refused_events_url=automation.refused_events_url,
        dead_letters_url=dead_letters,
        allows_anonymous_events=not automation.tenants.isolation,
        **vars(http),
    )
    return Settings(log_level=log_level, http=app, automation=automation, tracing=tracing)


def _read_tracing(variables: Variables) -> TracingSettings | None:
    endpoint = variables.text("OTEL_EXPORTER_OTLP_ENDPOINT", WEB_URL)
    protocol = variables.choice("OTEL_EXPORTER_OTLP_PROTOCOL", (GRPC, HTTP)) or HTTP
    disabled = variables.flag("OTEL_SDK_DISABLED")
    return TracingSettings(endpoint=endpoint, protocol=protocol) if endpoint and not disabled else None


def _platform(variables: Variables) -> dict[str, Any]:
    return {
        "namespace": variables.text("NAMESPACE", LABEL),
        "kubeconfig": variables.text("KUBECONFIG", PATH),
        "broker_name": variables.text("BROKER_NAME", LABEL),
        "refused_events_url": variables.text("REFUSED_EVENTS_URL", WEB_URL),
        "closed_url": variables.text("CLOSED_URL", WEB_URL),
        "triggers": variables.flag("FUNCTION_TRIGGERS"),
        "switching_to": variables.choice("SWITCHING_TO", DELIVERIES),
        "function_report_refused": variables.flag("FUNCTION_REPORT_REFUSED"),
        "engine": variables.option(PlatformSettings, "engine"),
        "backend_url": variables.required("PULUMI_BACKEND_URL", BACKEND_URL),
        "passphrase": variables.secret("PULUMI_CONFIG_PASSPHRASE"),
        "project": variables.text("FUNCTIONS_PROJECT", LABEL),
        "workers": variables.count("WORKERS", maximum=256),
        "queue_limit": variables.count("QUEUE_LIMIT", maximum=100_000),
    }


def _builds(variables: Variables, build: BuildSettings) -> dict[str, Any]:
    return {
        "registry": variables.required("ECR_REGISTRY", REGISTRY),
        "repository": variables.text("ECR_REPOSITORY", REPOSITORY),
        "cache_repository": variables.text("ECR_CACHE_REPOSITORY", REPOSITORY),
        "registry_kms_key_arn": variables.text("ECR_KMS_KEY_ARN", KMS_KEY),
        "pull_secret": variables.text("REGISTRY_PULL_SECRET", LABEL),
        "push_secret": variables.text("REGISTRY_PUSH_SECRET", LABEL),
        "registry_login_file": variables.path("REGISTRY_LOGIN_FILE"),
        "monitor_image": variables.required("MONITOR_IMAGE", IMAGE),
        "attestation_key_file": variables.path("ATTESTATION_KEY_FILE"),
        "loki_login_file": variables.path("LOKI_LOGIN_FILE"),
        "build": build,
    }


def _read_build_limits(variables: Variables, build: BuildSettings, environment: str) -> dict[str, Any]:
    """Return the limits of running and queued builds. The defaults depend on the environment.

    A tenant may use half of the build slots, so that others need not wait. The local platform has one user,
    who may use all.
    """
    maximum = 10_000
    capacity = CAPACITIES.get(environment)
    total = variables.integer(
        "MAX_CONCURRENT_JOBS", capacity.builds if capacity else LOCAL_BUILDS, minimum=0, maximum=maximum
    )
    per_tenant = (total + 1) // 2 if capacity else total
    return {
        "build_limit": total,
        "third_party_build_limit": per_tenant if build.third_party_limit is None else build.third_party_limit,
        "waiting_build_limit": 100 if build.waiting_limit is None else build.waiting_limit,
    }


def _storage(variables: Variables) -> dict[str, Any]:
    key = variables.secret("STORAGE_ACCESS_KEY_ID")
    secret = variables.secret("STORAGE_SECRET_ACCESS_KEY")
    if bool(key) != bool(secret):
        variables.problems.append(
            "STORAGE_ACCESS_KEY_ID and STORAGE_SECRET_ACCESS_KEY: only one is set; set both or neither"
        )
    uses_iam = variables.flag("STORAGE_USE_IAM")
    if uses_iam is not None and uses_iam == bool(key):
        variables.problems.append(
            "STORAGE_USE_IAM: storage keys must be unset if it is true, and set if it is false; correct "
            "or unset one of them"
        )
    return {
        "source_bucket": variables.text("S3_SOURCE_BUCKET", BUCKET),
        "context_bucket": variables.text("S3_TMP_BUCKET", BUCKET),
        "source_max_file_bytes": variables.count("SOURCE_MAX_FILE_BYTES", maximum=_MAX_SOURCE_BYTES),
        "source_max_total_bytes": variables.count("SOURCE_MAX_TOTAL_BYTES", maximum=_MAX_SOURCE_BYTES),
        "storage": variables.group(StorageSettings),
        "access_key_id": key,
        "secret_access_key": secret,
    }


def _read_functions(variables: Variables) -> dict[str, Any]:
    folder, options = variables.path("RUNTIMES_FOLDER"), variables.group(FunctionSettings)
    return {
        "functions": options,
        "rollout": _default_rollout_policy(options),
        "durable_url": variables.text("DURABLE_URL", WEB_URL),
        "start_events_url": variables.text("START_EVENTS_URL", WEB_URL),
        "function_url": variables.text("FUNCTION_URL", FUNCTION_URL),
        "function_timeout_seconds": variables.count("PARSER_TIMEOUT_SECONDS", maximum=300),
        "function_log_level": variables.choice("FUNCTION_LOG_LEVEL", ("debug", "info", "warning", "error")),
        "function_otlp_endpoint": variables.text("FUNCTION_OTLP_ENDPOINT", WEB_URL),
        "function_trace_ratio": variables.share("FUNCTION_TRACE_RATIO"),
        "runtimes_folder": folder,
    }


def _default_rollout_policy(options: FunctionSettings) -> RolloutPolicy:
    """Return the default rollout policy."""
    watch_seconds, percent = options.rollout_watch_seconds, options.rollout_failure_percent
    limit = FailureLimit(
        percent=percent or 0,
        min_calls=options.rollout_min_calls or FailureLimit.min_calls,
        watch_seconds=FailureLimit.watch_seconds if watch_seconds is None else watch_seconds,
    )
    return RolloutPolicy(
        steps=options.rollout_steps,
        pause_seconds=options.rollout_pause_seconds or 0,
        ready_within_seconds=options.rollout_ready_seconds or AT_ONCE.ready_within_seconds,
        failures=limit if percent else None,
    )
