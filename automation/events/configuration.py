"""A function's configuration: scaling, resources, environment variables, schedules, events and rollout.

The configuration is part of a deployment. A rollback restores it together with the image, and a rebuild
keeps it. It names Secrets and never holds their contents. If a field is None or empty, the environment's
default applies.
"""

from collections.abc import Iterable
from dataclasses import dataclass, fields, replace
from typing import Any, Final

from components.manifests.invocation_history import HistorySettings

HANDLER_EVENT: Final = "HANDLER_EVENT"
"""Selects the format of a handler's input: `data` alone, or `mixed` with its attributes."""

ENV_PREFIX: Final = "env."
"""Prefix that distinguishes environment variables from other setting names."""

PAYLOAD_FORMAT: Final = "HANDLER_PAYLOAD_FORMAT"
"""Selects the API Gateway format in which a handler gets HTTP requests."""

INPUT_FORMATS: Final = {HANDLER_EVENT: ("data", "mixed"), PAYLOAD_FORMAT: ("1.0", "2.0")}
"""The values of the variables that a function's code relies on. The last applies if a variable is unset."""


@dataclass(frozen=True, kw_only=True)
class SecretVariable:
    """An environment variable with its value in a Secret of the functions' namespace."""

    name: str
    secret: str
    """Name of the Secret."""
    key: str
    """Key of the entry in the Secret."""


@dataclass(frozen=True, kw_only=True)
class Schedule:
    """A schedule on which a function is invoked."""

    name: str
    """Name of the schedule, unique in the function."""
    cron: str
    """Cron expression, see `automation.events.cron`."""
    time_zone: str = ""
    """Time zone from the IANA database. If it is empty, the cluster's time zone applies."""
    payload: str = "null"
    """Input of the handler, as JSON text."""


@dataclass(frozen=True, kw_only=True)
class FailureLimit:
    """The failure rate at which a ready revision is rolled back."""

    percent: int
    """Percentage of failed invocations, 1 to 100, above which it is rolled back. 100 means never."""
    min_calls: int = 20
    """Number of invocations below which the limit does not apply."""
    watch_seconds: int = 600
    """Seconds for which invocations are watched after the revision has all traffic. 0 disables this."""


@dataclass(frozen=True, kw_only=True)
class RolloutPolicy:
    """Steps in which a new revision gets traffic, and the limits at which it is rolled back."""

    steps: tuple[int, ...] = ()
    """Ascending traffic percentages below 100.

    If there are none, the revision gets all traffic once it is ready.
    """
    pause_seconds: int = 0
    """Seconds between two steps. If it is 0, each step requires a promote event."""
    ready_within_seconds: int = 600
    """Seconds in which the revision must become ready: Knative's progress deadline."""
    failures: FailureLimit | None = None
    """Limit for failed invocations. None means no limit."""


AT_ONCE: Final = RolloutPolicy()
"""The policy that gives a new revision all traffic as soon as it is ready."""


@dataclass(frozen=True, kw_only=True)
class Durable:
    """Limits of the runs of a durable function, see `automation.durable`."""

    timeout_seconds: int = 366 * 24 * 3600
    """Maximum duration of a run, including its waits."""
    retention_days: int = 14
    """Number of days for which a finished run is retained."""


@dataclass(frozen=True, kw_only=True)
class Public:
    """Authentication for requests from the internet: a token or a signature. With neither, it is open."""

    token_from: str = ""
    """Name of the environment variable with the bearer tokens."""
    signature_from: str = ""
    """Name of the environment variable with the signing keys."""


@dataclass(frozen=True, kw_only=True)
class Configuration:
    """Configuration of one function. CPU and memory are Kubernetes quantities."""

    min_scale: int | None = None
    max_scale: int | None = None
    target_concurrency: int | None = None
    container_concurrency: int | None = None
    default_concurrency: int | None = None
    """The default for `container_concurrency`. A new function's code sets it, and events cannot."""
    scale_down_delay_seconds: int | None = None
    target_burst_capacity: int | None = None
    cpu_request: str = ""
    memory_request: str = ""
    cpu_limit: str = ""
    memory_limit: str = ""
    timeout_seconds: int | None = None
    """Maximum duration of one invocation."""
    env: tuple[tuple[str, str], ...] = ()
    """Names and values of environment variables, sorted by name."""
    secrets: tuple[SecretVariable, ...] = ()
    """Environment variables from Secrets, sorted by name."""
    schedules: tuple[Schedule, ...] = ()
    """Schedules, sorted by name."""
    on: str = ""
    """The function's subscriptions, as a JSON list of filters. See `automation.events.triggers`."""
    answers: str = ""
    """The events that the handler returns, as JSON: `types`, and `mayCircle` if they may form a cycle."""
    connections: tuple[str, ...] = ()
    """Sorted names of its connections other than port 443.

    See `components.manifests.function_connections`.
    """
    durable: Durable | None = None
    """Run limits of a durable handler, or None if the handler is not durable."""
    http: bool | None = None
    """True if the handler serves HTTP requests. None means only if it is a web application."""
    calls: HistorySettings | None = None
    """Invocation history settings. None means the environment's default."""
    public: Public | None = None
    """Its public access settings. None means that it is reachable only inside the cluster."""
    rollout: RolloutPolicy | None = None
    """Rollout policy of the function. None means the environment's default."""
    failures: FailureLimit | None = None
    """Limit for failed invocations, which overrides the limit in `rollout`.

    None means the environment's default.
    """

    @property
    def concurrency_limit(self) -> int | None:
        """Maximum number of concurrent invocations per instance. None means the platform's default."""
        return self.default_concurrency if self.container_concurrency is None else self.container_concurrency

    @property
    def variables(self) -> frozenset[str]:
        """Names of all environment variables."""
        return frozenset([*(name for name, _ in self.env), *(secret.name for secret in self.secrets)])

    @property
    def by_name(self) -> dict[str, "str | SecretVariable"]:
        """All environment variables by name, both literal values and Secret references."""
        return {**dict(self.env), **{secret.name: secret for secret in self.secrets}}

    def with_settings_from(self, other: "Configuration", names: Iterable[str]) -> "Configuration":
        """Return a copy in which the named settings have the other configuration's values, or are unset."""
        variables, other_variables, changed = self.by_name, other.by_name, dict[str, Any]()
        for name in names:
            key = name.removeprefix(ENV_PREFIX)
            if key == name:
                changed |= {name: getattr(other, name)} if name in ALL_FIELDS else {}
            else:
                variables.pop(key, None)
                variables |= {key: other_variables[key]} if key in other_variables else {}
        secrets = [variable for variable in variables.values() if isinstance(variable, SecretVariable)]
        literals = [(name, value) for name, value in variables.items() if isinstance(value, str)]
        ordered = tuple(sorted(secrets, key=lambda variable: variable.name))
        return replace(self, env=tuple(sorted(literals)), secrets=ordered, **changed)

    @property
    def settings(self) -> frozenset[str]:
        """Names of all settings that are set: field names, and `env.NAME` for variables."""
        field_names = (
            name
            for name in ALL_FIELDS - {"env", "secrets"}
            if getattr(self, name) != getattr(EMPTY_CONFIGURATION, name)
        )
        return frozenset([*field_names, *(ENV_PREFIX + name for name in self.variables)])

    def with_fields_from(self, other: "Configuration", names: frozenset[str]) -> "Configuration":
        """Return a copy with the named fields taken from the other configuration.

        The variables in INPUT_FORMATS are retained unless the other one sets them.
        """
        overrides = {name: getattr(other, name) for name in names}
        result = other if names == ALL_FIELDS else replace(self, **overrides)
        if self.default_concurrency:
            result = replace(result, default_concurrency=self.default_concurrency)
        retained = [item for item in self.env if item[0] in INPUT_FORMATS.keys() - result.variables]
        return replace(result, env=tuple(sorted([*result.env, *retained]))) if retained else result


EMPTY_CONFIGURATION: Final = Configuration()
"""A configuration with no settings."""

NEW_FUNCTION_CONFIGURATION: Final = Configuration(env=((HANDLER_EVENT, "data"),))
"""The initial configuration of new functions."""

MIXED_EVENT_CONFIGURATION: Final = Configuration(env=((HANDLER_EVENT, "mixed"),))
"""The initial configuration for code that reads event attributes from the handler's first argument."""

PAYLOAD_FORMAT_1: Final = (PAYLOAD_FORMAT, "1.0")
"""The initial variable of code that was written for API Gateway's REST APIs."""

SCALE_FIELDS: Final = (
    "min_scale",
    "max_scale",
    "target_concurrency",
    "container_concurrency",
    "scale_down_delay_seconds",
    "target_burst_capacity",
)
"""Names of the autoscaling fields."""

ALL_FIELDS: Final = frozenset(field.name for field in fields(Configuration)) - {"default_concurrency"}
"""Names of all fields that events can set."""


@dataclass(frozen=True, kw_only=True)
class Layers:
    """The source of each setting. See `functions.setting_layers`.

    Names have the format of `Configuration.settings`.
    """

    file: Configuration = EMPTY_CONFIGURATION
    in_file: frozenset[str] | None = None
    """Names of the settings in function.yaml. None if the file has not been read."""
    flags: Configuration = EMPTY_CONFIGURATION
    by_flags: frozenset[str] = frozenset()
    unset: frozenset[str] = frozenset()
