"""Parses function specs, and the commands that promote, roll back and delete functions. Pure.

`deploy` takes a complete spec, and omitted fields get the environment's defaults. `update` replaces each
section of `spec` that it contains. Every problem is recorded, as in `parser`. An unknown field is a problem,
because a misspelled limit would have no effect. `triggers` parses schedules and subscriptions.
"""

import re
from collections.abc import Callable, Mapping
from itertools import pairwise
from math import ceil
from typing import Any, Final

from automation.events import field_readers
from automation.events.configuration import (
    ALL_FIELDS,
    ENV_PREFIX,
    HANDLER_EVENT,
    HANDLER_EVENTS,
    SCALE_FIELDS,
    Configuration,
    Durable,
    FailureLimit,
    Layers,
    Public,
    RolloutPolicy,
    SecretVariable,
)
from automation.events.field_readers import (
    LABEL,
    Fields,
    ParseContext,
    Syntax,
    as_integer,
    format_value,
    matching,
    reject_unknown_fields,
    section,
    without_none,
)
from automation.events.job_limits import (
    GPU,
    MAX_JOB_ATTEMPTS,
    MAX_JOB_SECONDS,
    MAX_PAYLOAD_BYTES,
    JobChanges,
    JobLimits,
)
from automation.events.model import (
    Commit,
    EventMeta,
    FunctionDeploy,
    FunctionId,
    FunctionPromote,
    FunctionRestart,
    FunctionRollback,
    JobStart,
    Notice,
    ServiceDelete,
    to_json_text,
)
from automation.events.quantities import parse_cpu, parse_memory
from automation.events.triggers import returned_event_types, schedules, subscriptions
from automation.source.languages import LANGUAGES
from components.manifests.function import MAX_TIMEOUT_SECONDS, FunctionArgs
from components.manifests.function_variables import RESERVED, reserved_name_message
from components.manifests.kept_calls import MASKS_ALLOWED, HistorySettings, parse_masks

# Parses quantities of CPU and memory, and the section `resources` of a specification.

CPU: Final = matching(
    r"[1-9][0-9]{0,6}m|(?![0.]+\Z)[0-9]{1,3}(\.[0-9]{1,3})?", "a CPU quantity such as 250m or 1.5"
)

MEMORY: Final = matching(
    r"[1-9][0-9]{0,12}(Ki|Mi|Gi|k|M|G)?|(?!0\.0+[MG])[0-9]{1,4}\.[0-9]{1,3}(Mi|Gi|M|G)",
    "a memory quantity such as 256Mi or 1Gi",
)

_SMALLER_UNITS: Final = {"Gi": (1024, "Mi"), "Mi": (1024, "Ki"), "G": (1000, "M"), "M": (1000, "k")}

_MIN_MEMORY_BYTES: Final = 2**20
"""A smaller limit means that the unit was forgotten."""


def requests_and_limits(resources: Fields) -> dict[str, Any]:
    """Return the configuration fields for a container's resource requests and limits."""
    reject_unknown_fields(resources, "spec.resources", "requests", "limits")
    values = {}
    for name, suffix in (("requests", "request"), ("limits", "limit")):
        block = section(resources, name, "cpu", "memory")
        values[f"cpu_{suffix}"] = quantity(block, "cpu", CPU, format_cpu)
        values[f"memory_{suffix}"] = quantity(block, "memory", MEMORY, format_memory)
    for resource, size in (("cpu", parse_cpu), ("memory", parse_memory)):
        request, resource_limit = values[f"{resource}_request"], values[f"{resource}_limit"]
        if request and resource_limit and size(request) > size(resource_limit):
            resources.add_problem(
                f"spec.resources.requests.{resource}", f"{request} is greater than the limit {resource_limit}"
            )
    limit = values["memory_limit"]
    if limit and parse_memory(limit) < _MIN_MEMORY_BYTES:
        problem = f"{limit} is only {parse_memory(limit)} bytes; add a unit, such as 512Mi"
        resources.add_problem("spec.resources.limits.memory", problem)
    return values


def quantity(block: Fields, name: str, syntax: Syntax, format_number: Callable[[float], str | None]) -> str:
    """Return a quantity or an empty string. As in Kubernetes, a plain number is a quantity."""
    value = block.value(name)
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    return (is_number and format_number(value)) or _without_fraction(block.text(name, syntax=syntax) or "")


def _without_fraction(quantity: str) -> str:
    """Return a quantity such as 1.5Gi in the next smaller unit, as 1536Mi; others as they are."""
    number, unit = quantity.rstrip("GMi"), quantity.lstrip("0123456789.")
    if "." not in number or unit not in _SMALLER_UNITS:
        return quantity
    factor, smaller = _SMALLER_UNITS[unit]
    return f"{ceil(round(float(number) * factor, 3))}{smaller}"


def format_cpu(number: float) -> str | None:
    """Return a number of cores as a quantity; None if it is out of range."""
    return f"{number:.3f}".rstrip("0").removesuffix(".") if 0.001 <= number <= 999 else None


def format_memory(number: float) -> str | None:
    """Return a number of bytes as a quantity; None if it is out of range."""
    size = as_integer(number)
    return str(size) if size is not None and 1 <= size < 10**13 else None


# Parses Job limits: a function's `spec.jobs` and an event's `job`.

_JOB_FIELDS: Final = ("timeout_seconds", "resources", "gpu", "devices", "node_selector", "tries")
_MAX_DEVICES: Final = 1000
_PART: Final = "[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?"
_RESOURCE: Final = matching(f"{_PART}/{_PART}", "an extended resource name, such as amd.com/gpu")
_LABEL: Final = matching(
    "[A-Za-z0-9]([A-Za-z0-9._/-]{0,251}[A-Za-z0-9])?", "a node label with a string value"
)


def job_limits(spec: Fields) -> JobLimits | None:
    """Return the limits in a specification; None if it allows no Jobs."""
    if not spec.has("jobs"):
        return None
    block = section(spec, "jobs", *_JOB_FIELDS, "schedules")
    return JobLimits(**without_none(**vars(_job_overrides(block))), schedules=_schedules(block))


def job_start(reading: ParseContext) -> JobStart | Notice:
    """Parse a `job.start`. With a payload it requests a run. Without one it is a notice."""
    fields = reading.fields
    if not fields.has("payload"):
        return Notice(meta=reading.meta, kind="job.start", function=reading.function)
    payload = to_json_text(fields.value("payload"))
    if len(payload) > MAX_PAYLOAD_BYTES:
        problem = f"{len(payload)} bytes exceeds the limit of {MAX_PAYLOAD_BYTES}"
        fields.add_problem("payload", f"{problem}; write the data to storage and send its location")
    return JobStart(
        meta=reading.meta,
        function=reading.required_function,
        payload=payload,
        changes=_job_overrides(section(fields, "job", *_JOB_FIELDS)),
    )


def _schedules(block: Fields) -> tuple[str, ...]:
    names = block.value("schedules")
    if names is None:
        return ()
    if not isinstance(names, list) or not all(
        isinstance(name, str) and re.fullmatch(LABEL, name) for name in names
    ):
        block.reject("spec.jobs.schedules", names, "schedule names")
        return ()
    return tuple(sorted(set(names)))


def _job_overrides(block: Fields) -> JobChanges:
    resources = section(block, "resources", "cpu", "memory")
    return JobChanges(
        timeout_seconds=block.integer("timeout_seconds", minimum=1, maximum=MAX_JOB_SECONDS),
        cpu=quantity(resources, "cpu", CPU, format_cpu) or None,
        memory=quantity(resources, "memory", MEMORY, format_memory) or None,
        devices=_devices(block),
        node_selector=_labels(block),
        tries=block.integer("tries", minimum=1, maximum=MAX_JOB_ATTEMPTS),
    )


def _devices(block: Fields) -> tuple[tuple[str, int], ...] | None:
    if not block.has("gpu", "devices"):
        return None
    devices = dict[str, int]()
    if gpus := block.integer("gpu", minimum=0, maximum=_MAX_DEVICES):
        devices[GPU] = gpus
    for name, count in section(block, "devices").data.items():
        if _RESOURCE.accepts(name) and type(count) is int and 0 < count <= _MAX_DEVICES:
            devices[name] = count
        else:
            allowed = f"{_RESOURCE.allowed}, with a count from 1 to {_MAX_DEVICES}"
            block.reject(block.path("devices"), {name: count}, allowed)
    return tuple(sorted(devices.items()))


def _labels(block: Fields) -> tuple[tuple[str, str], ...] | None:
    if not block.has("node_selector"):
        return None
    labels = section(block, "node_selector").data
    for name, value in labels.items():
        if (
            not _LABEL.accepts(name)
            or not isinstance(value, str)
            or (value and not re.fullmatch(LABEL, value))
        ):
            block.reject(block.path("node_selector"), {name: value}, _LABEL.allowed)
    return tuple(sorted((name, str(value)) for name, value in labels.items()))


# Parses the sections `durable`, `http`, `calls` and `scaling`.


def durable_limits(spec: Fields) -> Durable | None:
    """Return a durable function's run timeout and retention, or None if it is not durable."""
    if not spec.has("durable") or spec.value("durable") is False:
        return None
    durable = section(spec, "durable", "timeout_seconds", "retention_days")
    seconds = durable.integer("timeout_seconds", minimum=1, maximum=Durable.timeout_seconds)
    days = durable.integer("retention_days", minimum=1, maximum=90)
    return Durable(**without_none(timeout_seconds=seconds, retention_days=days))


def http_settings(spec: Fields) -> dict[str, Any]:
    """Return the configuration fields for HTTP and public access. `false` unsets them all."""
    value = spec.value("http")
    if value is None or value is False:
        return {}
    http = Fields({}, spec.problems) if value is True else section(spec, "http")
    reject_unknown_fields(http, "spec.http", "public", "token_from", "signature_from")
    guards = {name: http.text(name, syntax=_VARIABLE) or "" for name in ("token_from", "signature_from")}
    if http.flag("public"):
        return {"http": True, "public": Public(**guards)}
    if any(guards.values()):
        spec.add_problem(
            "spec.http",
            "token and signature authentication apply only to public functions; add `public: true`",
        )
    return {"http": True}


def history_settings(spec: Fields) -> HistorySettings | None:
    """Return the invocation history settings from `false` or an object. `true` unsets them."""
    value = spec.value("calls")
    if value is None or isinstance(value, bool):
        return HistorySettings(off=True) if value is False else None
    calls = section(spec, "calls", "mask", "requests")
    try:
        mask = parse_masks(calls.value("mask") if calls.has("mask") else [])
    except ValueError:
        calls.reject("spec.calls.mask", calls.value("mask"), f"a list of {MASKS_ALLOWED}")
        return None
    settings = HistorySettings(mask=mask, requests=calls.flag("requests"))
    return None if settings == HistorySettings() else settings


def scaling_settings(scaling: Fields) -> dict[str, Any]:
    """Return the configuration fields for autoscaling."""
    reject_unknown_fields(
        scaling,
        "spec.scaling",
        *("min_replicas", "min_scale", "max_replicas", "max_scale", "target_concurrency", "target"),
        *("container_concurrency", "scale_down_delay_seconds"),
    )
    values = {
        "min_scale": scaling.integer("min_replicas", "min_scale", minimum=0, maximum=100),
        "max_scale": scaling.integer("max_replicas", "max_scale", minimum=1, maximum=1000),
        "target_concurrency": scaling.integer("target_concurrency", "target", minimum=1, maximum=10_000),
        "container_concurrency": scaling.integer("container_concurrency", minimum=0, maximum=1000),
        "scale_down_delay_seconds": scaling.integer("scale_down_delay_seconds", minimum=0, maximum=3600),
    }
    min_scale, max_scale = values["min_scale"], values["max_scale"] or FunctionArgs.max_scale
    if min_scale is not None and min_scale > max_scale:
        scaling.add_problem(
            "spec.scaling.minReplicas", f"{min_scale} is greater than maxReplicas {max_scale}"
        )
    return values


# Parses `spec.rollout`: the traffic steps, and when a revision is rolled back.


def failure_limit(rollout: Fields) -> FailureLimit:
    """Read the failure rate at which a revision is rolled back. Only `percent` is required."""
    failures = section(rollout, "failures", "percent", "min_calls", "watch_seconds")
    if not failures.has("percent"):
        failures.add_problem(
            failures.path("percent"), "missing; send the percentage of a revision's invocations that may fail"
        )
    percent = failures.integer("percent", minimum=1, maximum=100)
    calls = failures.integer("min_calls", minimum=1, maximum=100_000)
    seconds = failures.integer("watch_seconds", minimum=0, maximum=3600)
    return FailureLimit(percent=percent or 1, **without_none(min_calls=calls, watch_seconds=seconds))


def rollout_policy(rollout: Fields) -> RolloutPolicy | None:
    """Read how revisions get their traffic; None if `rollout` has only `failures`."""
    names = ("steps", "percent", "pause_seconds", "ready_within_seconds")
    reject_unknown_fields(rollout, "spec.rollout", *names, "failures")
    if rollout.has("failures") and not rollout.has(*names):
        return None
    percent, steps = rollout.integer("percent", minimum=1, maximum=99), traffic_steps(rollout, "steps")
    if rollout.has("percent") and rollout.has("steps"):
        rollout.add_problem("spec.rollout", "percent and steps are mutually exclusive; send only one of them")
    pause = rollout.integer("pause_seconds", minimum=0, maximum=86_400)
    ready = rollout.integer("ready_within_seconds", minimum=10, maximum=3600)
    times = without_none(pause_seconds=pause, ready_within_seconds=ready)
    return RolloutPolicy(steps=steps if percent is None else (percent,), **times)


def traffic_steps(fields: Fields, name: str) -> tuple[int, ...]:
    """Read the increasing traffic percentages that a new revision receives."""
    value = fields.value(name)
    steps = value if isinstance(value, list) else []
    allowed = f"{format_value(value)} is not allowed; allowed: increasing percentages from 1 to 99"
    percentages = [step for step in map(as_integer, steps) if step is not None and 1 <= step <= 99]
    if value not in (None, steps) or len(percentages) < len(steps):
        fields.add_problem(fields.path(name), allowed)
    elif any(low >= high for low, high in pairwise(percentages)):
        fields.add_problem(fields.path(name), f"{allowed}; these values do not increase")
    return tuple(percentages)


# Parses the section `env` of a specification: environment variables, and those from Secrets.

SECRET_PREFIX: Final = "function-"  # noqa: S105 - of a name
"""Prefix of Secrets for functions. It keeps events from using the platform's own Secrets."""

MAX_VARIABLES: Final = 100

MAX_ENV_BYTES: Final = 64 * 1024
"""The state stores variables with every revision that it keeps. Linux starts no process that has a variable
of over 128 KiB."""

_VARIABLE: Final = matching(
    r"[A-Za-z_][A-Za-z0-9_]{0,252}", "a name of letters, digits and '_' that does not start with a digit"
)

_SECRET: Final = Syntax(
    f"the name of a function Secret, which starts with {SECRET_PREFIX}",
    lambda text: text.startswith(SECRET_PREFIX) and field_readers.OBJECT_NAME.accepts(text),
)

_SECRET_KEY: Final = matching(r"[A-Za-z0-9._-]{1,253}", "1 to 253 letters, digits, '.', '-' and '_'")


def variables(spec: Fields) -> tuple[tuple[tuple[str, str], ...], tuple[SecretVariable, ...]]:
    """Return plain variables, and those from Secrets; `env` is an object, or a list as in a container."""
    value = spec.value("env")
    entries = (
        [{"name": name, "value": text} for name, text in value.items()] if isinstance(value, dict) else value
    )
    if entries is not None and not isinstance(entries, list):
        spec.reject("spec.env", value, "a list of objects with name and value")
    plain: dict[str, str] = {}
    secrets: dict[str, SecretVariable] = {}
    for number, entry in enumerate(entries if isinstance(entries, list) else ()):
        fields = Fields(entry if isinstance(entry, dict) else {}, spec.problems, f"spec.env[{number}]")
        reject_unknown_fields(fields, "spec.env", "name", "value", "value_from")
        name = fields.required("name", syntax=_VARIABLE)
        if name in RESERVED:
            fields.add_problem("spec.env", reserved_name_message(name))
        if name in plain or name in secrets:
            fields.add_problem("spec.env", f"duplicate variable {name}; send it only once")
        if fields.has("value_from"):
            secrets[name] = _secret(fields, name)
        else:
            plain[name] = _variable_value(fields, name)
    count, size = len(plain) + len(secrets), sum(len(text.encode()) for text in plain.values())
    if count > MAX_VARIABLES:
        spec.add_problem("spec.env", f"{count} variables exceed the limit of {MAX_VARIABLES}")
    if size > MAX_ENV_BYTES:
        problem = f"the values total {size} bytes in UTF-8, which exceeds the limit of {MAX_ENV_BYTES}"
        spec.add_problem("spec.env", f"{problem}; move larger data to a file that is deployed with the code")
    return tuple(sorted(plain.items())), tuple(secrets[name] for name in sorted(secrets))


def _variable_value(fields: Fields, name: str) -> str:
    value = fields.value("value")
    if name == HANDLER_EVENT and value not in HANDLER_EVENTS:
        fields.reject(f"spec.env.{name}", value, ", ".join(HANDLER_EVENTS))
        return ""
    if value is None:
        return ""
    if not isinstance(value, str) or "\x00" in value:
        quoted = (
            f'; quote the value: "{format_value(value)}"' if isinstance(value, bool | int | float) else ""
        )
        fields.reject(f"spec.env.{name}", value, f"a string without NUL characters{quoted}")
        return ""
    return value.encode("utf-8", "replace").decode()


def _secret(fields: Fields, name: str) -> SecretVariable:
    """Read `valueFrom.secretKeyRef`, the only supported kind of reference."""
    reference = section(fields, "value_from")
    reject_unknown_fields(reference, f"spec.env.{name}.valueFrom", "secret_key_ref")
    key = section(reference, "secret_key_ref")
    reject_unknown_fields(key, f"spec.env.{name}.valueFrom.secretKeyRef", "name", "key")
    if fields.has("value"):
        fields.add_problem(
            f"spec.env.{name}", "value and valueFrom are mutually exclusive; send only one of them"
        )
    return SecretVariable(
        name=name,
        secret=key.required("name", syntax=_SECRET),
        key=key.required("key", syntax=_SECRET_KEY),
    )


# The specification as a whole, and the other commands for functions.

_SECTIONS: Final = (
    *("source", "runtime", "scaling", "resources", "timeout_seconds", "env", "schedules", "on", "answers"),
    *("connections", "eventing", "build", "calls", "try", "rollout", "canary", "jobs", "durable", "http"),
)
_FIELDS_BY_SECTION: Final[Mapping[str, tuple[str, ...]]] = {
    **{name: (name,) for name in _SECTIONS if name in ALL_FIELDS},
    "scaling": SCALE_FIELDS,
    "resources": ("cpu_request", "memory_request", "cpu_limit", "memory_limit"),
    "env": ("env", "secrets"),
    "http": ("http", "public"),
    "rollout": ("rollout", "failures"),
}
"""Fields of the configuration that each section of `spec` sets."""

_SOURCES: Final = ("s3", "minio", "inline", "image")
_UNSUPPORTED_SOURCES: Final = {
    "git": "send the code inline, or have CI upload it to the source bucket and use type s3",
    "gcs": "upload the code to the source bucket and use type s3",
}

_HANDLER: Final = matching(
    r"(?=.{1,128}\Z)"
    r"((?:[A-Za-z0-9_][A-Za-z0-9_.-]*/)*(?:[A-Za-z0-9_][A-Za-z0-9_-]*\.)+)?[A-Za-z_][A-Za-z0-9_-]*",
    "a function name or `module.function`, where the module is a dotted name or a path",
)
_TAG: Final = matching(
    r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}",
    "1 to 128 letters, digits, '_', '.' and '-', not starting with '.' or '-'",
)
_CONNECTION: Final = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?").fullmatch
_TRIAL: Final = matching(r"[0-9a-f]{8}", "a replay test ID of 8 hexadecimal digits")
_COMMIT: Final = matching(r"[0-9a-f]{7,64}", "7 to 64 hexadecimal digits")
_COMMIT_CHARACTERS: Final = 256
MAX_REASON_CHARACTERS: Final = 2048
_ID_FIELDS: Final = ("name", "namespace", "third_party_id", "organization_id", "parser_id")


def identify(meta: EventMeta, fields: Fields) -> FunctionId:
    """Read the function from `metadata`, or from the top level as in other commands."""
    metadata = section(fields, "metadata")
    id_fields = metadata if metadata.has(*_ID_FIELDS) else fields
    return field_readers.from_name(meta, id_fields)


def deploy(reading: ParseContext) -> FunctionDeploy | FunctionRestart:
    """Parse a restart, or a complete specification, whose omitted fields get the environment's defaults."""
    fields = reading.fields
    if not fields.flag("restart"):
        return _deploy(reading, whole=True)
    if fields.value("spec") not in (None, {}):
        fields.add_problem("spec", "a restart cannot change settings; omit either spec or restart")
    reason = fields.free_text("reason", limit=MAX_REASON_CHARACTERS)
    return FunctionRestart(meta=reading.meta, function=reading.required_function, reason=reason)


def update(reading: ParseContext) -> FunctionDeploy:
    """Parse the sections to change; the others stay as they are."""
    return _deploy(reading, whole=False)


def promote(reading: ParseContext) -> FunctionPromote:
    """Parse the percentage of traffic for the newest revision."""
    return FunctionPromote(
        meta=reading.meta,
        function=reading.required_function,
        percent=reading.fields.integer("percent", minimum=1, maximum=100) or 100,
        trial=reading.fields.text("trial", syntax=_TRIAL) or "",
        reason=reading.fields.free_text("reason", limit=MAX_REASON_CHARACTERS),
    )


def rollback(reading: ParseContext) -> FunctionRollback:
    """Parse a request to roll back to an earlier revision; `revision` may be a number or a text."""
    revision = reading.fields.value("revision")
    number = as_integer(revision)
    fields = Fields({"revision": revision if number is None else str(number)}, reading.fields.problems)
    return FunctionRollback(
        meta=reading.meta,
        function=reading.required_function,
        revision=fields.text("revision", syntax=field_readers.PRINTABLE),
        reason=reading.fields.free_text("reason", limit=MAX_REASON_CHARACTERS),
    )


def service_delete(reading: ParseContext) -> ServiceDelete:
    """Parse a request to delete a function."""
    reason = reading.fields.free_text("reason", limit=MAX_REASON_CHARACTERS)
    return ServiceDelete(meta=reading.meta, function=reading.required_function, reason=reason)


def _deploy(reading: ParseContext, *, whole: bool) -> FunctionDeploy:
    fields = reading.fields
    if not fields.has("spec"):
        fields.add_problem(
            "spec", "missing; send an object with source, runtime and any non-default settings"
        )
    spec = section(fields, "spec", *_SECTIONS)
    source, runtime = section(spec, "source"), section(spec, "runtime")
    if whole and not spec.has("source"):
        spec.add_problem(
            "spec.source",
            f"missing; send an object with a type ({', '.join(_SOURCES)}) and the block for that type",
        )
    set_fields = frozenset(
        field for name, field_names in _FIELDS_BY_SECTION.items() if spec.has(name) for field in field_names
    )
    language, version = _runtime(runtime, required=source.value("type") == "inline")
    build = section(spec, "build", "force_rebuild", "force")
    source_fields = _source(source, spec.has("source"), language)
    layers = _layers(fields) if fields.has("layers") else None
    configured = (
        layers.file.with_settings_from(layers.flags, layers.by_flags) if layers else configuration(spec)
    )
    if configured.on:  # it may come from `spec.eventing`
        set_fields |= {"on"}
    return FunctionDeploy(
        meta=reading.meta,
        function=reading.required_function,
        **source_fields,
        has_source=spec.has("source"),
        language=language,
        runtime=version,
        # Without a handler in a complete specification, the build finds it in the code.
        handler=runtime.text("handler", syntax=_HANDLER)
        or ("" if whole and not source_fields.get("image") else None),
        configuration=configured,
        said=ALL_FIELDS if whole else set_fields,
        layers=layers,
        canary=traffic_steps(spec, "canary"),
        tries=spec.flag("try"),
        jobs=job_limits(spec),
        keeps_jobs=not whole and not spec.has("jobs"),
        force=build.flag("force_rebuild", "force"),
        reason=fields.free_text("reason", limit=MAX_REASON_CHARACTERS),
        commit=_commit(section(fields, "commit")) if fields.has("commit") else None,
    )


_UNSETTABLE: Final = {
    "scaling.minReplicas": "min_scale",
    "scaling.maxReplicas": "max_scale",
    "runtime.handler": "handler",
}
"""The settings other than variables that flags can unset."""


def _layers(fields: Fields) -> Layers:
    """Read the settings from function.yaml, those that flags set, and those that flags unset."""
    layers = section(fields, "layers", "file", "flags", "unset")
    file, flags = (section(layers, name) for name in ("file", "flags"))
    configurations = [configuration(layer) for layer in (file, flags)]
    in_file, by_flags = (
        parsed.settings | {name for name in ("jobs", "handler", "public") if _mentions(layer, name)}
        for parsed, layer in zip(configurations, (file, flags), strict=True)
    )
    value = layers.value("unset") or []
    unset = value if isinstance(value, list) else [value]
    if invalid := [
        name for name in unset if str(name) not in _UNSETTABLE and not str(name).startswith(ENV_PREFIX)
    ]:
        layers.reject("layers.unset", invalid[0], ", ".join((*_UNSETTABLE, f"{ENV_PREFIX}NAME")))
    return Layers(
        file=configurations[0],
        in_file=in_file if layers.has("file") else None,
        flags=configurations[1],
        by_flags=by_flags,
        unset=frozenset(_UNSETTABLE.get(str(name), str(name)) for name in unset),
    )


def _mentions(layer: Fields, name: str) -> bool:
    if name == "handler":
        return section(layer, "runtime").has(name)
    return layer.has("http" if name == "public" else name)  # `http` without `public` means not public


def configuration(spec: Fields) -> Configuration:
    """Return the configuration in a specification; omitted sections get the environment's defaults."""
    env, secrets = variables(spec)
    timeout = spec.integer("timeout_seconds", minimum=1, maximum=MAX_TIMEOUT_SECONDS)
    rollout = section(spec, "rollout")
    return Configuration(
        **scaling_settings(section(spec, "scaling")),
        **requests_and_limits(section(spec, "resources")),
        timeout_seconds=timeout,
        env=env,
        secrets=secrets,
        schedules=schedules(spec),
        on=subscriptions(spec),
        answers=returned_event_types(spec),
        calls=history_settings(spec),
        connections=_connections(spec),
        durable=durable_limits(spec),
        **http_settings(spec),
        rollout=rollout_policy(rollout) if spec.has("rollout") else None,
        failures=failure_limit(rollout) if rollout.has("failures") else None,
    )


def _connections(spec: Fields) -> tuple[str, ...]:
    names = spec.value("connections")
    if names is None:
        return ()
    items = names if isinstance(names, list) else [names]
    invalid = [item for item in items if not isinstance(item, str) or not _CONNECTION(item)]
    if invalid or items is not names:
        spec.reject("spec.connections", (invalid or items)[0], "a list of names, such as [orders-db]")
        return ()
    return tuple(sorted(set(items)))


def _commit(fields: Fields) -> Commit:
    return Commit(
        id=fields.required("id", syntax=_COMMIT),
        author=" ".join(fields.free_text("author", limit=_COMMIT_CHARACTERS).split()),
        subject=" ".join(fields.free_text("subject", limit=_COMMIT_CHARACTERS).split()),
        files=fields.integer("files", minimum=0, maximum=1_000_000) or 0,
        edited=fields.flag("edited"),
    )


def _runtime(runtime: Fields, *, required: bool) -> tuple[str | None, str | None]:
    """Return language and runtime; the runtime is None without a version: the environment's default.

    Versions are those of `languages`, as `3.11` or `python3.11`.
    """
    reject_unknown_fields(runtime, "spec.runtime", "language", "version", "handler")
    language = runtime.choice("language", allowed=tuple(LANGUAGES))
    version = runtime.value("version")
    if (required or version is not None) and not runtime.has("language"):
        runtime.add_problem("spec.runtime.language", f"missing; send one of {', '.join(LANGUAGES)}")
    if language is None or version is None:
        return language, None
    language_info = LANGUAGES[language]
    name = f"{language}{str(version).removeprefix(language)}"
    if isinstance(version, bool | dict | list) or name not in language_info.runtimes:
        allowed = ", ".join((*language_info.outdated, *language_info.versions))
        quoted = (
            "; quote the version, because a number loses its trailing zero"
            if isinstance(version, float)
            else ""
        )
        runtime.reject("spec.runtime.version", version, f"{allowed}{quoted}")
    return language, name


def _source(source: Fields, present: bool, language: str | None) -> dict[str, Any]:
    """Return the fields of FunctionDeploy that describe the source."""
    kind = source.value("type")
    if not present:
        return {}
    if isinstance(kind, str) and kind in _UNSUPPORTED_SOURCES:
        source.add_problem("spec.source.type", f"{kind} is not supported; {_UNSUPPORTED_SOURCES[kind]}")
        return {}
    if not isinstance(kind, str) or kind not in _SOURCES:
        source.reject("spec.source.type", kind, ", ".join(_SOURCES))
        return {}
    reject_unknown_fields(source, "spec.source", "type", kind)
    if not source.has(kind):
        source.add_problem(f"spec.source.{kind}", f"missing; required for type {kind}")
    block = section(source, kind)
    if kind == "image":
        return {"image": _image(block)}
    if kind == "inline":
        return {"code": _inline(block, language)}
    reject_unknown_fields(block, f"spec.source.{kind}", "bucket", "key", "prefix", "region", "endpoint")
    return {
        "source_bucket": block.text("bucket", syntax=field_readers.BUCKET),
        "source_prefix": block.required("key", "prefix", syntax=field_readers.OBJECT_KEY),
        "source_endpoint": block.text("endpoint", syntax=field_readers.PRINTABLE) or "",
    }


def _image(block: Fields) -> str:
    reject_unknown_fields(block, "spec.source.image", "repository", "tag", "digest", "pull_policy")
    repository = block.required("repository", syntax=field_readers.IMAGE)
    tag = block.text("tag", syntax=_TAG)
    digest = block.text("digest", syntax=field_readers.DIGEST)
    reference = repository + (f":{tag}" if tag and not digest else "") + (f"@{digest}" if digest else "")
    if repository and not field_readers.IMAGE.accepts(reference):
        block.reject("spec.source.image", reference, field_readers.IMAGE.allowed)
    return reference


def _inline(block: Fields, language: str | None) -> Mapping[str, bytes]:
    """Return the files: the code as the language's entry file, the dependencies as its manifest."""
    reject_unknown_fields(block, "spec.source.inline", "code", "dependencies")
    language_info = LANGUAGES.get(language or "")
    code, dependencies = block.value("code"), block.value("dependencies")
    if not isinstance(code, str) or not code:
        block.reject("spec.source.inline.code", code, "the handler's source code")
        return {}
    if isinstance(dependencies, list) and all(isinstance(line, str) for line in dependencies):
        dependencies = "".join(f"{line}\n" for line in dependencies)
    if dependencies is not None and not isinstance(dependencies, str):
        allowed = (
            "the contents of requirements.txt, package.json or go.mod, or a list of requirements.txt lines"
        )
        block.add_problem(
            "spec.source.inline.dependencies", f"{format_value(dependencies)} is not allowed; {allowed}"
        )
        return {}
    if language_info is None:
        return {}
    files = {language_info.entries[0]: code.encode("utf-8", "replace")}
    return (
        {**files, language_info.manifest: dependencies.encode("utf-8", "replace")} if dependencies else files
    )
