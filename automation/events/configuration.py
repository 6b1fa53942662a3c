"""A function's configuration, and descriptions of its settings and changes for users."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, fields, replace
from typing import Any, Final

from components.manifests.function import OWN_SERVER, WEB, FunctionArgs
from components.manifests.invocation_history import HistorySettings

# Configuration of a function: scale, resources, environment variables, schedules, events and rollout.
#
# It is part of a deployment: a rollback restores it together with the image, a rebuild keeps it. It names
# Secrets and never holds their contents. For a field that is None or empty, the environment's default
# applies.

HANDLER_EVENT: Final = "HANDLER_EVENT"
"""Selects the format of a handler's input, one of HANDLER_EVENTS. See docs/guides/handlers.md."""

ENV_PREFIX: Final = "env."
"""Prefix that distinguishes environment variables from other setting names."""

HANDLER_EVENTS: Final = ("data", "mixed")
"""`data` is the event's data alone. `mixed` adds its attributes, and applies if the variable is unset."""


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
    """Time zone from the IANA database; empty: the cluster's."""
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
    """Shares of the traffic in percent, ascending, below 100; empty: all traffic once it is ready."""
    pause_seconds: int = 0
    """Seconds between two steps; 0: each step needs an event that promotes the revision."""
    ready_within_seconds: int = 600
    """Seconds in which the revision must become ready: Knative's progress deadline."""
    failures: FailureLimit | None = None
    """Limit for failed invocations. None means no limit."""


AT_ONCE: Final = RolloutPolicy()
"""All of the traffic for a new revision as soon as it is ready."""


@dataclass(frozen=True, kw_only=True)
class Durable:
    """Limits of the runs of a durable function, see `automation.durable`."""

    timeout_seconds: int = 366 * 24 * 3600
    """Maximum duration of a run, including its waits."""
    retention_days: int = 14
    """Days for which a run is kept after its end."""


@dataclass(frozen=True, kw_only=True)
class Public:
    """Authentication for requests from the internet: a token or a signature. With neither, it is open."""

    token_from: str = ""
    """Name of the environment variable with the bearer tokens."""
    signature_from: str = ""
    """Name of the environment variable with the keys of signatures."""


@dataclass(frozen=True, kw_only=True)
class Configuration:
    """Configuration of one function. CPU and memory are Kubernetes quantities."""

    min_scale: int | None = None
    max_scale: int | None = None
    target_concurrency: int | None = None
    container_concurrency: int | None = None
    scale_down_delay_seconds: int | None = None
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
    """Limits of its runs if the handler is durable; None: it is not."""
    http: bool | None = None
    """True if the handler serves HTTP requests. None means only if it is a web application."""
    calls: HistorySettings | None = None
    """Invocation history settings. None means the environment's."""
    public: Public | None = None
    """Its public access settings. None means that it is reachable only inside the cluster."""
    rollout: RolloutPolicy | None = None
    """Rollout policy of the function; None: the environment's."""
    failures: FailureLimit | None = None
    """Limit for failed invocations, which overrides the one in `rollout`. None means the environment's."""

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
        """Names of all that is set: of fields, and `env.NAME` for variables."""
        field_names = (
            name
            for name in ALL_FIELDS - {"env", "secrets"}
            if getattr(self, name) != getattr(EMPTY_CONFIGURATION, name)
        )
        return frozenset([*field_names, *(ENV_PREFIX + name for name in self.variables)])

    def with_fields_from(self, other: "Configuration", names: frozenset[str]) -> "Configuration":
        """Return a copy with the named fields taken from the other configuration.

        HANDLER_EVENT is retained unless the other one sets it, because the function's code relies on it.
        """
        overrides = {name: getattr(other, name) for name in names}
        result = other if names == ALL_FIELDS else replace(self, **overrides)
        if HANDLER_EVENT in result.variables:
            return result
        handler_event = [variable for variable in self.env if variable[0] == HANDLER_EVENT]
        return replace(result, env=tuple(sorted([*result.env, *handler_event]))) if handler_event else result


EMPTY_CONFIGURATION: Final = Configuration()
"""Configuration of a function that sets none."""

NEW_FUNCTION_CONFIGURATION: Final = Configuration(env=((HANDLER_EVENT, "data"),))
"""Configuration that new functions begin with."""

MIXED_EVENT_CONFIGURATION: Final = Configuration(env=((HANDLER_EVENT, "mixed"),))
"""The initial configuration for code that reads event attributes from the handler's first argument."""

SCALE_FIELDS: Final = (
    "min_scale",
    "max_scale",
    "target_concurrency",
    "container_concurrency",
    "scale_down_delay_seconds",
)
"""Names of the autoscaling fields."""

ALL_FIELDS: Final = frozenset(field.name for field in fields(Configuration))
"""Names of all fields of a configuration."""


@dataclass(frozen=True, kw_only=True)
class Layers:
    """Where the settings come from, see `functions.setting_layers`. Names are those of `settings`."""

    file: Configuration = EMPTY_CONFIGURATION
    in_file: frozenset[str] | None = None
    """Names of the settings in function.yaml. None if the file has not been read."""
    flags: Configuration = EMPTY_CONFIGURATION
    by_flags: frozenset[str] = frozenset()
    unset: frozenset[str] = frozenset()


# Converts Kubernetes quantities of CPU and memory to numbers.


def parse_cpu(quantity: str) -> float:
    """Return the number of cores of a CPU quantity."""
    return float(quantity[:-1]) / 1000 if quantity.endswith("m") else float(quantity)


def parse_memory(quantity: str) -> int:
    """Return the number of bytes of a memory quantity."""
    number = re.match(r"[0-9]+", quantity)
    assert number is not None
    factors = {"": 1, "Ki": 2**10, "Mi": 2**20, "Gi": 2**30, "k": 10**3, "M": 10**6, "G": 10**9}
    return int(number[0]) * factors[quantity[number.end() :]]


# Limits of a function's runs as Jobs.

GPU: Final = "nvidia.com/gpu"
MAX_JOB_SECONDS: Final = 7 * 24 * 3600
MAX_JOB_ATTEMPTS: Final = 10
MAX_PAYLOAD_BYTES: Final = 64 * 1024
"""Maximum data size of an event that starts a Job, because the Job object contains it."""


@dataclass(frozen=True, kw_only=True)
class JobLimits:
    """The resource limits and placement of one run."""

    timeout_seconds: int = 3600
    cpu: str = "1"
    memory: str = "1Gi"
    """Kubernetes quantities for both request and limit, so that a long run is isolated from other pods."""
    devices: tuple[tuple[str, int], ...] = ()
    """Extended resources of nodes with their number, sorted."""
    node_selector: tuple[tuple[str, str], ...] = ()
    """Labels of the nodes that it may run on, sorted."""
    tries: int = 3
    """Maximum number of attempts after a lost pod or a retryable error. 1 means no retry."""
    schedules: tuple[str, ...] = ()
    """Names of the function's schedules that run it as a Job."""

    @property
    def _sizes(self) -> dict[str, tuple[float, object]]:
        """Each limit by name, as a number and as it is written."""
        counts = {"timeoutSeconds": self.timeout_seconds, "tries": self.tries, **dict(self.devices)}
        return {
            "cpu": (parse_cpu(self.cpu), self.cpu),
            "memory": (parse_memory(self.memory), self.memory),
            **{name: (number, number) for name, number in counts.items()},
        }

    def exceeded_by(self, requested: "JobLimits") -> list[str]:
        """Describe each requested value that exceeds these limits."""
        limits = self._sizes
        return [
            f"{name} {text} is not allowed; allowed: at most {limits[name][1] if name in limits else 0}"
            for name, (size, text) in requested._sizes.items()
            if size > (limits[name][0] if name in limits else 0)
        ]


@dataclass(frozen=True, kw_only=True)
class JobChanges:
    """Limits that one event sets for its run; None: those of the function."""

    timeout_seconds: int | None = None
    cpu: str | None = None
    memory: str | None = None
    devices: tuple[tuple[str, int], ...] | None = None
    node_selector: tuple[tuple[str, str], ...] | None = None
    tries: int | None = None


# Describes the differences between two configurations for users.

_MAX_VALUE_CHARACTERS: Final = 60

_LABELS_AND_DEFAULTS: Final[Mapping[str, tuple[str, object]]] = {
    "min_scale": ("minimum replicas", FunctionArgs.min_scale),
    "max_scale": ("maximum replicas", FunctionArgs.max_scale),
    "target_concurrency": ("target concurrency", FunctionArgs.target_concurrency),
    "container_concurrency": ("concurrency limit", FunctionArgs.container_concurrency),
    "scale_down_delay_seconds": ("scale-down delay in seconds", FunctionArgs.scale_down_delay_seconds),
    "cpu_request": ("CPU request", FunctionArgs.requests[0]),
    "memory_request": ("memory request", FunctionArgs.requests[1]),
    "cpu_limit": ("CPU limit", FunctionArgs.limits[0]),
    "memory_limit": ("memory limit", FunctionArgs.limits[1]),
    "timeout_seconds": ("timeout in seconds", "the platform default"),
}
"""Each field's label for users, and its default value."""


def changed_variables(old: Configuration, new: Configuration) -> Iterator[str]:
    """Yield the variables that differ."""
    before, after = _variable_descriptions(old), _variable_descriptions(new)
    for name in sorted({*before, *after}):
        if name not in after:
            yield f"{name} is removed"
        elif name not in before:
            yield f"{name} is added: {after[name]}"
        elif before[name] != after[name]:
            yield f"{name} changes from {before[name]} to {after[name]}"


def _variable_descriptions(configuration: Configuration) -> dict[str, str]:
    """Describe each variable's value or Secret reference."""
    literals = {name: _truncate(value) or "empty" for name, value in configuration.env}
    return literals | {
        secret.name: f"key {secret.key} of Secret {secret.secret}" for secret in configuration.secrets
    }


def changed_settings(old: Configuration, new: Configuration) -> Iterator[str]:
    """Yield what differs in scale, resources, time limit and rollout."""
    for name, (label, default) in _LABELS_AND_DEFAULTS.items():
        before, after = (getattr(configuration, name) for configuration in (old, new))
        before, after = (default if value in (None, "") else value for value in (before, after))
        if before != after:
            yield f"{label} changes from {before} to {after}"
    if old.durable != new.durable:
        days = (
            f"runs time out after {round(new.durable.timeout_seconds / 86400, 1):g} days"
            if new.durable
            else ""
        )
        yield f"the function is durable: {days}" if new.durable else "the function is no longer durable"
    if old.http != new.http:
        yield f"the handler {('serves' if new.http else 'no longer serves')} HTTP requests"
    if old.calls != new.calls:
        yield describe_history_settings(new.calls or HistorySettings())
    if new.public and old.public != new.public:
        yield f"the function is public {describe_authentication(vars(new.public))}"
    if old.rollout != new.rollout:
        steps = "".join(f"{step}%, then " for step in new.rollout.steps) if new.rollout else ""
        yield (
            f"new revisions receive {steps}all "
            f"traffic{('' if new.rollout else ', unless the platform sets canary steps')}"
        )
    if old.failures != new.failures:
        threshold = (
            f"more than {new.failures.percent}%" if new.failures else "the platform's default percentage"
        )
        yield f"new revisions are rolled back if {threshold} of their invocations fail"


def describe_history_settings(keeping: HistorySettings) -> str:
    """Describe which of a function's invocations are recorded."""
    if keeping.off:
        return "only failed invocations are recorded"
    requests = ", including outgoing HTTP requests" if keeping.requests else ""
    return f"recent invocations are recorded{requests}" + (
        f", masking {', '.join(keeping.mask)}" if keeping.mask else ""
    )


def describe_authentication(public: Mapping[str, str]) -> str:
    """Describe who may invoke a function from the internet, from the fields of its Public."""
    methods = {"token_from": "a token from", "signature_from": "a signature made with a key from"}
    needed = [f"{method} {public[name]}" for name, method in methods.items() if public.get(name)]
    return f"for callers with {' or '.join(needed)}" if needed else "without authentication"


def changed_jobs(old: JobLimits | None, new: JobLimits | None) -> Iterator[str]:
    """Yield what changes in runs as Jobs."""
    if new is None and old:
        yield "Jobs are disabled"
    elif new and new != old:
        devices = "".join(f", {count} {name}" for name, count in new.devices)
        yield (
            f"Jobs are enabled: timeout {new.timeout_seconds} s, {new.cpu} CPU, {new.memory} of "
            f"memory{devices}, up to {new.tries} attempts"
        )


def changed_schedules(old: Configuration, new: Configuration) -> Iterator[str]:
    """Yield the schedules that differ."""
    before, after = (
        {schedule.name: schedule for schedule in configuration.schedules} for configuration in (old, new)
    )
    for name in sorted({*before, *after}):
        if name not in after:
            yield f"{name} is removed"
        elif name not in before:
            yield f"{name} is added: {_describe_schedule(after[name])}"
        elif _describe_schedule(before[name]) != _describe_schedule(after[name]):
            yield (
                f"{name} changes from {_describe_schedule(before[name])} to {_describe_schedule(after[name])}"
            )
        elif before[name] != after[name]:
            payloads = [_truncate(schedules[name].payload) for schedules in (after, before)]
            yield f"the payload of {name} changes from {payloads[1]} to {payloads[0]}"


def changed_events(old: Configuration, new: Configuration) -> Iterator[str]:
    """Yield the subscriptions that are added and removed."""
    before, after = (
        [describe_subscription(entry) for entry in json.loads(configuration.on or "[]")]
        for configuration in (old, new)
    )
    yield from (f"subscribes to {text}" for text in after if text not in before)
    yield from (f"unsubscribes from {text}" for text in before if text not in after)


def describe_subscription(entry: Mapping[str, Any]) -> str:
    """Describe an entry of `on`, such as `order.paid from shop`."""
    conditions = {
        name: " or ".join([value] if isinstance(value, str) else value)
        for name, value in entry.items()
        if name != "filters"
    }
    text = conditions.get("type", "any event")
    text += f" from {conditions['source']}" if "source" in conditions else ""
    text += f" with subject {conditions['subject']}" if "subject" in conditions else ""
    filters = [json.dumps(condition) for condition in entry.get("filters", ())]
    return text + (f" matching {' and '.join(filters)}" if filters else "")


def _describe_schedule(schedule: Schedule) -> str:
    return schedule.cron + (f" in {schedule.time_zone}" if schedule.time_zone else "")


def _truncate(value: str) -> str:
    return value if len(value) <= _MAX_VALUE_CHARACTERS else f"{value[:_MAX_VALUE_CHARACTERS]}…"


# Describes a configuration for users. The input is the JSON of the REST API.


def is_web(revision: Mapping[str, Any]) -> bool:
    """Return whether a revision serves HTTP requests."""
    return bool(revision["handler"].startswith(WEB) or {"http", "public"} & revision["configuration"].keys())


def describe_handler(revision: Mapping[str, Any]) -> str:
    """Describe how a revision handles requests."""
    if revision["handler"] == "Dockerfile":
        return "a custom server built from a Dockerfile"
    if revision["handler"] == WEB + OWN_SERVER:
        return (
            "a server started by its Procfile or `start` script: it serves HTTP requests and "
            "receives events as POST /"
        )
    if revision["handler"].startswith(WEB):
        return "a web application: it serves HTTP requests and receives events as POST /"
    if "durable" in revision["configuration"]:
        return "a durable event handler: it rejects HTTP requests"
    if is_web(revision):
        return "a handler for HTTP requests and events"
    return "a handler: JSON sent to POST / is an event; GET, forms and other paths are HTTP requests"


def describe_settings(configuration: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield a label and a value for each explicit setting. Others use the environment's default."""
    min_scale, max_scale = configuration.get("min_scale"), configuration.get("max_scale")
    if min_scale is not None or max_scale is not None:
        yield (
            "Replicas",
            f"minimum {min_scale or 0}" + (f", maximum {max_scale}" if max_scale is not None else ""),
        )
    if limit := configuration.get("container_concurrency"):
        yield "Concurrency limit", f"{limit} per replica"
    sizes = [
        configuration.get("cpu_limit") or configuration.get("cpu_request"),
        configuration.get("memory_limit") or configuration.get("memory_request"),
    ]
    if any(sizes):
        resources = [f"{sizes[0]} CPU" if sizes[0] else "", f"{sizes[1]} of memory" if sizes[1] else ""]
        yield "Resources per replica", ", ".join(filter(None, resources))
    if timeout := configuration.get("timeout_seconds"):
        yield "Timeout", f"{timeout} s"
    if connections := configuration.get("connections"):
        yield "Connections", ", ".join(connections)
    if calls := configuration.get("calls"):
        keeping = HistorySettings(off=calls["off"], mask=calls["mask"], requests=calls["requests"])
        yield "Invocation history", describe_history_settings(keeping)
    if "public" in configuration:
        yield "Public", describe_authentication(configuration["public"])
    for entry in configuration.get("schedules", ()):
        yield f"Schedule {entry['name']}", f"{entry['schedule']} ({entry['time_zone'] or 'UTC'})"
    for name, text in configuration.get("env", {}).items():
        if name != "HANDLER_EVENT":
            yield name, str(text)
    for entry in configuration.get("secrets", ()):
        yield entry["name"], f"from key {entry['key']} of Secret {entry['secret']}"
    if rollout := configuration.get("rollout"):
        steps = ", ".join(f"{step}%" for step in (*rollout["steps"], 100))
        pause = (
            f"advancing every {rollout['pause_seconds']} s"
            if rollout["pause_seconds"]
            else "promoted manually"
        )
        shares = f"{steps} of traffic, {pause}" if rollout["steps"] else "all traffic at once"
        yield "Rollout", shares
