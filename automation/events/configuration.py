"""A function's configuration: scaling, resources, environment variables, schedules, events and rollout.

The configuration is part of a deployment. A rollback restores it together with the image, and a rebuild
keeps it. It names Secrets and never holds their contents. If a field is None or empty, the environment's
default applies.
"""

from collections.abc import Iterable
from dataclasses import MISSING, dataclass, fields, replace
from typing import Any, Final

from automation.events.scalar_field import find_scalars, scalar
from automation.events.string_formats import VARIABLE_NAME, matching
from components.manifests.function_defaults import MAX_KEEP_WARM_SECONDS, MAX_TIMEOUT_SECONDS, RETRIES
from components.manifests.invocation_history import HistorySettings

HANDLER_EVENT: Final = "HANDLER_EVENT"
"""Selects the format of a handler's input: `data` alone, or `mixed` with its attributes."""

ENV_PREFIX: Final = "env."
"""Prefix that distinguishes environment variables from other setting names."""

PAYLOAD_FORMAT: Final = "HANDLER_PAYLOAD_FORMAT"
"""Selects the API Gateway format in which a handler gets HTTP requests."""

AWS_VARIABLES: Final = "HANDLER_AWS_VARIABLES"
"""Selects whether a Python or Node.js function gets AWS Lambda's environment variables."""

INPUT_FORMATS: Final = {
    HANDLER_EVENT: ("data", "mixed"),
    PAYLOAD_FORMAT: ("1.0", "2.0"),
    AWS_VARIABLES: ("true", "false"),
}
"""The values of the variables that a function's code relies on. The last applies if a variable is unset."""

_MAX_RUN_SECONDS: Final = 366 * 24 * 3600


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
    """Time zone from the IANA database. If it is empty, UTC applies."""
    payload: str = "null"
    """Input of the handler, as JSON text."""


@dataclass(frozen=True, kw_only=True)
class FailureLimit:
    """The failure rate at which a ready revision is rolled back."""

    percent: int = scalar(
        "rollout.failures.percent",
        (1, 100),
        "The revision is rolled back if more than this percentage of its invocations fail. 100 turns off the "
        "check.",
        default=MISSING,
    )
    min_calls: int = scalar(
        "rollout.failures.minCalls",
        (1, 100_000),
        "The minimum number of invocations before the error rate is evaluated.",
        default=20,
        is_default_in_schema=True,
    )
    watch_seconds: int = scalar(
        "rollout.failures.watchSeconds",
        (0, 3600),
        "How long the error rate is still checked after the revision has all traffic, in seconds.",
        default=600,
        is_default_in_schema=True,
    )


@dataclass(frozen=True, kw_only=True)
class RolloutPolicy:
    """Steps in which a new revision gets traffic, and the limits at which it is rolled back."""

    steps: tuple[int, ...] = ()
    """Ascending traffic percentages below 100.

    If there are none, the revision gets all traffic once it is ready.
    """
    pause_seconds: int = scalar(
        "rollout.pauseSeconds",
        (0, 86_400),
        "The time between canary steps, in seconds. With 0, each step waits for a manual promotion.",
        default=0,
    )
    ready_within_seconds: int = scalar(
        "rollout.readyWithinSeconds",
        (10, 3600),
        "How long a new revision can take to become ready before it is rolled back, in seconds.",
        default=600,
    )
    failures: FailureLimit | None = None
    """Limit for failed invocations. None means no limit."""


AT_ONCE: Final = RolloutPolicy()
"""The policy that gives a new revision all traffic as soon as it is ready."""


@dataclass(frozen=True, kw_only=True)
class Durable:
    """Limits of the runs of a durable function, see `automation.durable`."""

    timeout_seconds: int = scalar(
        "durable.timeoutSeconds",
        (1, _MAX_RUN_SECONDS),
        "The maximum duration of a run including its waits, in seconds.",
        aliases=("timeout_seconds",),
        default=_MAX_RUN_SECONDS,
    )
    retention_days: int = scalar(
        "durable.retentionDays",
        (1, 90),
        "How many days a run is stored after it ends.",
        aliases=("retention_days",),
        default=14,
    )


@dataclass(frozen=True, kw_only=True)
class Public:
    """Authentication for requests from the internet: a token or a signature. With neither, it is open."""

    token_from: str = scalar(
        "http.tokenFrom",
        VARIABLE_NAME,
        "Requires a bearer token from callers on the internet. The value names the environment variable that "
        "contains the valid tokens.",
        default="",
    )
    signature_from: str = scalar(
        "http.signatureFrom",
        VARIABLE_NAME,
        "Requires a Standard Webhooks signature from callers on the internet. The value names the "
        "environment variable that contains the keys.",
        default="",
    )


@dataclass(frozen=True, kw_only=True)
class Configuration:
    """Configuration of one function. CPU and memory are Kubernetes quantities.

    Each `scalar` is passed to the attribute of FunctionArgs that has the same name.
    """

    min_scale: int | None = scalar(
        "scaling.minReplicas",
        (0, 100),
        "The minimum number of instances. With 0, an idle function scales to zero. It cannot exceed "
        "`maxReplicas`.",
        aliases=("minScale",),
        label="minimum replicas",
    )
    max_scale: int | None = scalar(
        "scaling.maxReplicas",
        (1, 1000),
        "The maximum number of instances.",
        aliases=("maxScale",),
        label="maximum replicas",
    )
    target_concurrency: int | None = scalar(
        "scaling.targetConcurrency",
        (1, 10_000),
        "The number of concurrent invocations per instance that the autoscaler aims for.",
        aliases=("target",),
        label="target concurrency",
    )
    container_concurrency: int | None = scalar(
        "scaling.containerConcurrency",
        (0, 1000),
        "The maximum number of concurrent invocations per instance. 0 means no limit. The runtime wrapper "
        "runs at most `MAX_CONCURRENCY` (100) at once and queues the rest, so set that variable too if you "
        "need more.",
        label="concurrency limit",
    )
    default_concurrency: int | None = None
    """The default for `container_concurrency`. A new function's code sets it, and events cannot."""
    scale_down_delay_seconds: int | None = scalar(
        "scaling.scaleDownDelaySeconds",
        (0, 3600),
        "How long an instance keeps running after its last invocation, in seconds.",
        label="scale-down delay in seconds",
    )
    keep_warm_seconds: int | None = scalar(
        "scaling.keepWarmSeconds",
        (0, MAX_KEEP_WARM_SECONDS),
        "How much longer the last instance keeps running before an idle function scales to zero, in seconds. "
        "An invocation during that time has no cold start.",
        label="keep-warm period in seconds",
        environment_default="functions.keep_warm_seconds",
    )
    target_burst_capacity: int | None = scalar(
        "scaling.targetBurstCapacity",
        (0, 10_000),
        "Requests pass through Knative's activator unless the instances have room for this many more. With "
        "0, a running function gets its requests directly. That saves CPU time, but a burst of requests can "
        "fail.",
        label="target burst capacity",
    )
    cpu_request: str = ""
    memory_request: str = ""
    cpu_limit: str = ""
    memory_limit: str = ""
    timeout_seconds: int | None = scalar(
        "timeoutSeconds",
        (1, MAX_TIMEOUT_SECONDS),
        "The maximum duration of an invocation, in seconds.",
        label="timeout in seconds",
        environment_default="function_timeout_seconds",
    )
    retry_attempts: int | None = scalar(
        "retries.attempts",
        (1, RETRIES + 1),
        "How often an asynchronous invocation is attempted before it becomes a dead letter. With 1, an event "
        "whose handler has failed is neither retried nor replayed automatically. Jobs use `jobs.tries`.",
        label="number of attempts",
    )
    retry_errors: str | None = scalar(
        "retries.errors",
        matching("(transient|all)", "transient or all"),
        "The errors that are retried: `transient` for those that are known to be temporary, or `all` for "
        "every error that is not marked as permanent.",
        label="kind of retried errors",
    )
    ordered: bool | None = scalar(
        "ordered",
        bool,
        "Delivers events and asynchronous invocations one at a time, in the order in which the event API "
        "accepted them. A failed event is retried, and blocks later ones.",
        label="ordered delivery",
    )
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
    replay_test: bool | None = None
    """Whether each change that could alter a response must pass a replay test."""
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
    def scalars(self) -> dict[str, Any]:
        """The values of the scalar fields that are set, by attribute name."""
        values = {name: getattr(self, name) for name in SCALARS}
        values["container_concurrency"] = self.concurrency_limit
        return {name: value for name, value in values.items() if value is not None}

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
        if "secrets" in names and "env" not in names:
            overrides["env"] = tuple(item for item in self.env if item[0] not in other.variables)
        result = other if names == ALL_FIELDS else replace(self, **overrides)
        if self.default_concurrency:
            result = replace(result, default_concurrency=self.default_concurrency)
        retained = [item for item in self.env if item[0] in INPUT_FORMATS.keys() - result.variables]
        return replace(result, env=tuple(sorted([*result.env, *retained]))) if retained else result


EMPTY_CONFIGURATION: Final = Configuration()
"""A configuration with no settings."""

NEW_FUNCTION_CONFIGURATION: Final = Configuration(env=((HANDLER_EVENT, "data"),))
"""The initial configuration of new functions."""

PAYLOAD_FORMAT_1: Final = (PAYLOAD_FORMAT, "1.0")
"""The initial variable of code that was written for API Gateway's REST APIs."""

WITH_AWS_VARIABLES: Final = (AWS_VARIABLES, "true")
"""The initial variable of code that was written for AWS Lambda."""

SCALARS: Final = find_scalars(Configuration)
"""The declarations of the scalar fields, by attribute name."""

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
