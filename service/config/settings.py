"""The control plane's settings, read once from environment variables.

`read` is pure and takes any mapping, so only the entry point uses `os.environ`. All errors are reported
together. An empty variable counts as unset, and unknown variables are ignored. Stack options are declared in
`components.settings`, and the other variables in `components.manifests.control_plane_variables`.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from automation.events.configuration import AT_ONCE, FailureLimit, RolloutPolicy
from automation.events.field_readers import without_none
from automation.settings import AutomationSettings
from components.manifests.control_plane_variables import ControlPlaneVariables
from components.manifests.server_variables import ProgramVariables
from components.manifests.variable_formats import FLAG, WEB_URL, one_of
from components.settings.approval_rules import GateSettings
from components.settings.builds import BuildSettings
from components.settings.delivery import DeliverySettings
from components.settings.drift import DriftSettings
from components.settings.environment_defaults import CAPACITIES, LOCAL_BUILDS
from components.settings.functions import FunctionSettings
from components.settings.registry import RegistrySettings
from components.settings.scan import ScanSettings
from components.settings.stack_configuration import PlatformSettings
from components.settings.storage import StorageSettings
from components.settings.tenants import TenantSettings
from kn_common.variables import setting
from service.config.http_settings import HttpSettings, ProgramSettings, read_http
from service.config.variables import Variables

_INVOCATION_TIMEOUT_SHARE: Final = 0.95
"""The fraction of the request timeout that an invoked function gets, so that its response arrives in time."""

GRPC: Final = "grpc"
HTTP: Final = "http/protobuf"


@dataclass(frozen=True, kw_only=True)
class TracingSettings:
    """Where spans are sent. OpenTelemetry's SDK reads its other variables itself."""

    endpoint: str = setting(WEB_URL, "", variable="OTEL_EXPORTER_OTLP_ENDPOINT")
    protocol: str = setting(one_of(GRPC, HTTP), HTTP, variable="OTEL_EXPORTER_OTLP_PROTOCOL")
    is_disabled: bool = setting(FLAG, False, variable="OTEL_SDK_DISABLED")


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
    """The dead-letter service, to which `/api/dlq` is forwarded. Empty if there is none."""
    allows_anonymous_events: bool = False
    """Whether the event API accepts an event without a token on a path that needs no signature."""
    broker_key: str = field(default="", repr=False)
    """If set, only a request with this key counts as the Broker's."""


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
    values = variables.values(ControlPlaneVariables)
    environment = values.get("environment", ControlPlaneVariables.environment)
    program, http = variables.values(ProgramVariables), read_http(variables, environment)
    tracing, functions = variables.group(TracingSettings), variables.group(FunctionSettings)
    build = BuildSettings(**variables.values(BuildSettings, required=["executor_image"]))
    _check_storage_keys(variables, values)
    automation = AutomationSettings(
        **values | _select_build_limits(values.get("build_limit"), build, environment),
        **variables.values(PlatformSettings),
        build=build,
        functions=functions,
        rollout=_default_rollout_policy(functions),
        call_seconds=_INVOCATION_TIMEOUT_SHARE * http.request_timeout_seconds,
        delivery=variables.group(DeliverySettings),
        drift=variables.group(DriftSettings),
        gates=variables.group(GateSettings),
        registry_options=variables.group(RegistrySettings),
        scans=variables.group(ScanSettings),
        storage=variables.group(StorageSettings),
        tenants=variables.group(TenantSettings),
    )
    variables.check()
    app = AppSettings(
        source=f"io.knative.lambda/builder/{automation.namespace}",
        namespace=automation.namespace,
        refused_events_url=automation.refused_events_url,
        dead_letters_url=automation.dead_letters_url,
        allows_anonymous_events=not automation.tenants.isolation,
        broker_key=automation.broker_key,
        **vars(http),
    )
    is_traced = tracing.endpoint and not tracing.is_disabled
    return Settings(**program, http=app, automation=automation, tracing=tracing if is_traced else None)


def _select_build_limits(total: int | None, build: BuildSettings, environment: str) -> dict[str, Any]:
    """Return the limits of running and queued builds. The defaults depend on the environment.

    A tenant may use half of the build slots, so that others need not wait. The local platform has one user,
    who may use all.
    """
    capacity = CAPACITIES.get(environment)
    if total is None:
        total = capacity.builds if capacity else LOCAL_BUILDS
    per_tenant = (total + 1) // 2 if capacity else total
    return {
        "build_limit": total,
        "third_party_build_limit": per_tenant if build.third_party_limit is None else build.third_party_limit,
        **without_none(waiting_build_limit=build.waiting_limit),
    }


def _check_storage_keys(variables: Variables, values: Mapping[str, Any]) -> None:
    variables.check_pair(ControlPlaneVariables, values, "access_key_id", "secret_access_key")
    if values.get("uses_iam") is ("access_key_id" in values):
        variables.problems.append(
            "STORAGE_USE_IAM: storage keys must be unset if it is true, and set if it is false; correct "
            "or unset one of them"
        )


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
