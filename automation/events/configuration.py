"""What a function's specification sets, and that and its changes in people's words."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, fields, replace
from typing import Any, Final

from components.manifests.function import OWN_SERVER, WEB, FunctionArgs
from components.manifests.kept_calls import Keeping

# Configuration of a function: scale, resources, environment variables, schedules, events and rollout.
#
# It is part of a deployment: a rollback restores it together with the image, a rebuild keeps it. It names
# Secrets and never holds their contents. For a field that is None or empty, the environment's default
# applies.

HANDLER_EVENT: Final = "HANDLER_EVENT"
"""Selects the format of a handler's input, one of HANDLER_EVENTS. See docs/guides/handlers.md."""

VARIABLE: Final = "env."
"""Comes before the name of an environment variable among other settings."""

HANDLER_EVENTS: Final = ("data", "mixed")
"""The event's data alone, or with its attributes behind it, as for functions without the variable."""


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
    """A schedule on which a function is called."""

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
    """Share of failed calls at which a ready revision is rolled back."""

    percent: int
    """Failed calls in percent, 1 to 100, above which the revision is rolled back; 100: never."""
    min_calls: int = 20
    """Number of calls below which the limit does not apply."""
    watch_seconds: int = 600
    """Seconds for which calls are watched after the revision has all of the traffic; 0: not watched then."""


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
    """Limit for failed calls; None: no limit."""


AT_ONCE: Final = RolloutPolicy()
"""All of the traffic for a new revision as soon as it is ready."""


@dataclass(frozen=True, kw_only=True)
class Durable:
    """Limits of the runs of a durable function, see `automation.durable`."""

    timeout_seconds: int = 366 * 24 * 3600
    """Longest duration of a run, its waits included."""
    retention_days: int = 14
    """Days for which a run is kept after its end."""


@dataclass(frozen=True, kw_only=True)
class Public:
    """Who may call a function from the internet: with a token or a signature, or without both anybody."""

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
    """Longest duration of one call."""
    env: tuple[tuple[str, str], ...] = ()
    """Names and values of environment variables, sorted by name."""
    secrets: tuple[SecretVariable, ...] = ()
    """Environment variables from Secrets, sorted by name."""
    schedules: tuple[Schedule, ...] = ()
    """Schedules, sorted by name."""
    on: str = ""
    """Events that start the function, as JSON text: a list of filters, see `automation.events.triggers`."""
    answers: str = ""
    """Events that the handler answers with, as JSON text: `types`, and `mayCircle` if they may lead back."""
    connections: tuple[str, ...] = ()
    """Names of what it reaches beside port 443, sorted; see `components.manifests.function_connections`."""
    durable: Durable | None = None
    """Limits of its runs if the handler is durable; None: it is not."""
    http: bool | None = None
    """True: the handler answers requests of the web; None: only if it is a web application."""
    calls: Keeping | None = None
    """What is kept of its calls; None: as the environment has it."""
    public: Public | None = None
    """Its callers from the internet; None: it is reached inside of the cluster only."""
    rollout: RolloutPolicy | None = None
    """Rollout policy of the function; None: the environment's."""
    failures: FailureLimit | None = None
    """Limit for failed calls, which overrides the one in `rollout`; None: the environment's."""

    @property
    def variables(self) -> frozenset[str]:
        """Names of all environment variables."""
        return frozenset([*(name for name, _ in self.env), *(each.name for each in self.secrets)])

    @property
    def by_name(self) -> dict[str, "str | SecretVariable"]:
        """All environment variables by name: texts, and those from Secrets."""
        return {**dict(self.env), **{one.name: one for one in self.secrets}}

    def having(self, other: "Configuration", names: Iterable[str]) -> "Configuration":
        """Return this configuration with the named `settings` as the other one has them, or without them."""
        variables, others, changed = self.by_name, other.by_name, dict[str, Any]()
        for name in names:
            key = name.removeprefix(VARIABLE)
            if key == name:
                changed |= {name: getattr(other, name)} if name in EVERYTHING else {}
            else:
                variables.pop(key, None)
                variables |= {key: others[key]} if key in others else {}
        secrets = [one for one in variables.values() if isinstance(one, SecretVariable)]
        texts = [(name, value) for name, value in variables.items() if isinstance(value, str)]
        ordered = tuple(sorted(secrets, key=lambda one: one.name))
        return replace(self, env=tuple(sorted(texts)), secrets=ordered, **changed)

    @property
    def settings(self) -> frozenset[str]:
        """Names of all that is set: of fields, and `env.NAME` for variables."""
        plain = (
            name for name in EVERYTHING - {"env", "secrets"} if getattr(self, name) != getattr(PLAIN, name)
        )
        return frozenset([*plain, *(VARIABLE + name for name in self.variables)])

    def changed(self, other: "Configuration", names: frozenset[str]) -> "Configuration":
        """Return this configuration with the named fields taken from the other one, which may replace it.

        HANDLER_EVENT stays unless the other one has it, because the function's code relies on it.
        """
        some = {name: getattr(other, name) for name in names}
        changed = other if names == EVERYTHING else replace(self, **some)
        if HANDLER_EVENT in changed.variables:
            return changed
        kept = [each for each in self.env if each[0] == HANDLER_EVENT]
        return replace(changed, env=tuple(sorted([*changed.env, *kept]))) if kept else changed


PLAIN: Final = Configuration()
"""Configuration of a function that sets none."""

NEW: Final = Configuration(env=((HANDLER_EVENT, "data"),))
"""Configuration that new functions begin with."""

MIXED: Final = Configuration(env=((HANDLER_EVENT, "mixed"),))
"""The same for code that reads the event's attributes from the handler's first argument."""

SCALE: Final = (
    "min_scale",
    "max_scale",
    "target_concurrency",
    "container_concurrency",
    "scale_down_delay_seconds",
)
"""Names of the fields that say how many instances there are, and when."""

EVERYTHING: Final = frozenset(field.name for field in fields(Configuration))
"""Names of all fields of a configuration."""


@dataclass(frozen=True, kw_only=True)
class Layers:
    """Where the settings come from, see `functions.setting_layers`. Names are those of `settings`."""

    file: Configuration = PLAIN
    in_file: frozenset[str] | None = None
    """Names of what function.yaml sets; None: nobody has looked at it."""
    flags: Configuration = PLAIN
    by_flags: frozenset[str] = frozenset()
    unset: frozenset[str] = frozenset()


# Converts Kubernetes quantities of CPU and memory to numbers.


def cores(quantity: str) -> float:
    """Return the number of cores of a CPU quantity."""
    return float(quantity[:-1]) / 1000 if quantity.endswith("m") else float(quantity)


def octets(quantity: str) -> int:
    """Return the number of bytes of a memory quantity."""
    number = re.match(r"[0-9]+", quantity)
    assert number is not None
    factors = {"": 1, "Ki": 2**10, "Mi": 2**20, "Gi": 2**30, "k": 10**3, "M": 10**6, "G": 10**9}
    return int(number[0]) * factors[quantity[number.end() :]]


# Limits of a function's runs as Jobs.

GPU: Final = "nvidia.com/gpu"
LONGEST_SECONDS: Final = 7 * 24 * 3600
MOST_TRIES: Final = 10
MAX_PAYLOAD_BYTES: Final = 64 * 1024
"""Largest data of an event that runs a function as a Job: it travels in the Job."""


@dataclass(frozen=True, kw_only=True)
class JobLimits:
    """What one run may take, and where it runs."""

    timeout_seconds: int = 3600
    cpu: str = "1"
    memory: str = "1Gi"
    """Kubernetes quantities, for request and limit: a run of hours should not depend on its neighbours."""
    devices: tuple[tuple[str, int], ...] = ()
    """Extended resources of nodes with their number, sorted."""
    node_selector: tuple[tuple[str, str], ...] = ()
    """Labels of the nodes that it may run on, sorted."""
    tries: int = 3
    """How often it is begun if its pod is lost or a try may help; 1: once."""
    schedules: tuple[str, ...] = ()
    """Names of the function's schedules that run it as a Job."""

    @property
    def _sizes(self) -> dict[str, tuple[float, object]]:
        """What a run may take, by name: as a number, and as it is written."""
        whole = {"timeoutSeconds": self.timeout_seconds, "tries": self.tries, **dict(self.devices)}
        return {
            "cpu": (cores(self.cpu), self.cpu),
            "memory": (octets(self.memory), self.memory),
            **{name: (number, number) for name, number in whole.items()},
        }

    def exceeded_by(self, wanted: "JobLimits") -> list[str]:
        """Return what a run wants above these limits, with what is allowed."""
        most = self._sizes
        return [
            f"{name} {text} is not allowed; allowed: at most {most[name][1] if name in most else 0}"
            for name, (size, text) in wanted._sizes.items()
            if size > (most[name][0] if name in most else 0)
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


# Differences of two configurations in people's words.

_SHOWN: Final = 60
"""Characters of a value."""

_SETTINGS: Final[Mapping[str, tuple[str, object]]] = {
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
"""Fields of a configuration with their name for people, and the value that applies without one."""


def changed_variables(old: Configuration, new: Configuration) -> Iterator[str]:
    """Yield the variables that differ."""
    before, after = _values(old), _values(new)
    for name in sorted({*before, *after}):
        if name not in after:
            yield f"{name} is removed"
        elif name not in before:
            yield f"{name} is added: {after[name]}"
        elif before[name] != after[name]:
            yield f"{name} changes from {before[name]} to {after[name]}"


def _values(configuration: Configuration) -> dict[str, str]:
    """Return the variables' values for people, and the places of those from Secrets."""
    plain = {name: _short(value) or "empty" for name, value in configuration.env}
    return plain | {one.name: f"key {one.key} of Secret {one.secret}" for one in configuration.secrets}


def changed_settings(old: Configuration, new: Configuration) -> Iterator[str]:
    """Yield what differs in scale, resources, time limit and rollout."""
    for name, (label, usual) in _SETTINGS.items():
        before, after = (getattr(one, name) for one in (old, new))
        before, after = (usual if one in (None, "") else one for one in (before, after))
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
        yield kept_of_calls(new.calls or Keeping())
    if new.public and old.public != new.public:
        yield f"the function is public {callers(vars(new.public))}"
    if old.rollout != new.rollout:
        steps = "".join(f"{step}%, then " for step in new.rollout.steps) if new.rollout else ""
        yield (
            f"new revisions receive {steps}all "
            f"traffic{('' if new.rollout else ', unless the platform sets canary steps')}"
        )
    if old.failures != new.failures:
        most = f"more than {new.failures.percent}%" if new.failures else "the platform's default percentage"
        yield f"new revisions are rolled back if {most} of their invocations fail"


def kept_of_calls(keeping: Keeping) -> str:
    """Return what is kept of a function's calls."""
    if keeping.off:
        return "only failed invocations are recorded"
    requests = ", including outgoing HTTP requests" if keeping.requests else ""
    return f"recent invocations are recorded{requests}" + (
        f", masking {', '.join(keeping.mask)}" if keeping.mask else ""
    )


def callers(public: Mapping[str, str]) -> str:
    """Return who may call a function from the internet, by the fields of its Public."""
    ways = {"token_from": "a token from", "signature_from": "a signature made with a key from"}
    needed = [f"{way} {public[name]}" for name, way in ways.items() if public.get(name)]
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
    before, after = ({one.name: one for one in each.schedules} for each in (old, new))
    for name in sorted({*before, *after}):
        if name not in after:
            yield f"{name} is removed"
        elif name not in before:
            yield f"{name} is added: {_times(after[name])}"
        elif _times(before[name]) != _times(after[name]):
            yield f"{name} changes from {_times(before[name])} to {_times(after[name])}"
        elif before[name] != after[name]:
            payloads = [_short(one[name].payload) for one in (after, before)]
            yield f"the payload of {name} changes from {payloads[1]} to {payloads[0]}"


def changed_events(old: Configuration, new: Configuration) -> Iterator[str]:
    """Yield the events that start the function from now on, and those that do so no more."""
    before, after = ([taken(entry) for entry in json.loads(one.on or "[]")] for one in (old, new))
    yield from (f"subscribes to {text}" for text in after if text not in before)
    yield from (f"unsubscribes from {text}" for text in before if text not in after)


def taken(entry: Mapping[str, Any]) -> str:
    """Return an entry of `on` in words, such as `order.paid from shop`."""
    said = {
        name: " or ".join([value] if isinstance(value, str) else value)
        for name, value in entry.items()
        if name != "filters"
    }
    text = said.get("type", "any event")
    text += f" from {said['source']}" if "source" in said else ""
    text += f" with subject {said['subject']}" if "subject" in said else ""
    filters = [json.dumps(each) for each in entry.get("filters", ())]
    return text + (f" matching {' and '.join(filters)}" if filters else "")


def _times(schedule: Schedule) -> str:
    return schedule.cron + (f" in {schedule.time_zone}" if schedule.time_zone else "")


def _short(value: str) -> str:
    return value if len(value) <= _SHOWN else f"{value[:_SHOWN]}…"


# What a configuration says in people's words; the input is the REST API's.


def is_web(revision: Mapping[str, Any]) -> bool:
    """Return whether a revision answers requests of the web."""
    return bool(revision["handler"].startswith(WEB) or {"http", "public"} & revision["configuration"].keys())


def kind_of(revision: Mapping[str, Any]) -> str:
    """Return what a revision does at its address."""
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


def settings_of(found: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield what a configuration sets, with a label; what it leaves out is the environment's default."""
    least, most = found.get("min_scale"), found.get("max_scale")
    if least is not None or most is not None:
        yield "Replicas", f"minimum {least or 0}" + (f", maximum {most}" if most is not None else "")
    if limit := found.get("container_concurrency"):
        yield "Concurrency limit", f"{limit} per replica"
    sizes = [
        found.get("cpu_limit") or found.get("cpu_request"),
        found.get("memory_limit") or found.get("memory_request"),
    ]
    if any(sizes):
        said = [f"{sizes[0]} CPU" if sizes[0] else "", f"{sizes[1]} of memory" if sizes[1] else ""]
        yield "Resources per replica", ", ".join(filter(None, said))
    if timeout := found.get("timeout_seconds"):
        yield "Timeout", f"{timeout} s"
    if connections := found.get("connections"):
        yield "Connections", ", ".join(connections)
    if calls := found.get("calls"):
        keeping = Keeping(off=calls["off"], mask=calls["mask"], requests=calls["requests"])
        yield "Invocation history", kept_of_calls(keeping)
    if "public" in found:
        yield "Public", callers(found["public"])
    for one in found.get("schedules", ()):
        yield f"Schedule {one['name']}", f"{one['schedule']} ({one['time_zone'] or 'UTC'})"
    for name, text in found.get("env", {}).items():
        if name != "HANDLER_EVENT":
            yield name, str(text)
    for one in found.get("secrets", ()):
        yield one["name"], f"from key {one['key']} of Secret {one['secret']}"
    if rollout := found.get("rollout"):
        steps = ", ".join(f"{step}%" for step in (*rollout["steps"], 100))
        pause = (
            f"advancing every {rollout['pause_seconds']} s"
            if rollout["pause_seconds"]
            else "promoted manually"
        )
        shares = f"{steps} of traffic, {pause}" if rollout["steps"] else "all traffic at once"
        yield "Rollout", shares
