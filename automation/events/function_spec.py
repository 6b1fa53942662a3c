"""Parses function specifications, and the other commands for functions: promotion, rollback and deletion.

Pure. `deploy` has a complete specification: omitted fields get the environment's defaults. `update` replaces
the sections of `spec` that it has, each as a whole. Every problem is recorded, as in `parser`. An unknown
field is a problem, because a misspelt limit would have no effect. `triggers` has what starts a function.
"""

import re
from collections.abc import Callable, Mapping
from itertools import pairwise
from math import ceil
from typing import Any, Final

from automation.events import field_readers
from automation.events.configuration import (
    EVERYTHING,
    GPU,
    HANDLER_EVENT,
    HANDLER_EVENTS,
    LONGEST_SECONDS,
    MAX_PAYLOAD_BYTES,
    MOST_TRIES,
    SCALE,
    VARIABLE,
    Configuration,
    Durable,
    FailureLimit,
    JobChanges,
    JobLimits,
    Layers,
    Public,
    RolloutPolicy,
    SecretVariable,
    cores,
    octets,
)
from automation.events.field_readers import (
    LABEL,
    Fields,
    Reading,
    Syntax,
    given,
    matching,
    only,
    section,
    shown,
    whole,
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
    text_of,
)
from automation.events.triggers import answers, schedules, subscriptions
from automation.source.languages import LANGUAGES
from components.manifests.function import LONGEST_TIMEOUT, FunctionArgs
from components.manifests.function_variables import RESERVED, refusal
from components.manifests.kept_calls import MASKS_ALLOWED, Keeping, masks

# Parses quantities of CPU and memory, and the section `resources` of a specification.

CPU: Final = matching(
    r"[1-9][0-9]{0,6}m|(?![0.]+\Z)[0-9]{1,3}(\.[0-9]{1,3})?", "a CPU quantity such as 250m or 1.5"
)

MEMORY: Final = matching(
    r"[1-9][0-9]{0,12}(Ki|Mi|Gi|k|M|G)?|(?!0\.0+[MG])[0-9]{1,4}\.[0-9]{1,3}(Mi|Gi|M|G)",
    "a memory quantity such as 256Mi or 1Gi",
)

_SMALLER: Final = {"Gi": (1024, "Mi"), "Mi": (1024, "Ki"), "G": (1000, "M"), "M": (1000, "k")}

_LEAST_MEMORY: Final = 2**20
"""Bytes. Who gives fewer means another unit."""


def requests_and_limits(resources: Fields) -> dict[str, Any]:
    """Return the fields of a configuration that say what a container gets at least and at most."""
    only(resources, "spec.resources", "requests", "limits")
    found = {}
    for name, suffix in (("requests", "request"), ("limits", "limit")):
        block = section(resources, name, "cpu", "memory")
        found[f"cpu_{suffix}"] = quantity(block, "cpu", CPU, cores_text)
        found[f"memory_{suffix}"] = quantity(block, "memory", MEMORY, octets_text)
    for what, size in (("cpu", cores), ("memory", octets)):
        least, most = found[f"{what}_request"], found[f"{what}_limit"]
        if least and most and size(least) > size(most):
            resources.note(f"spec.resources.requests.{what}", f"{least} is greater than the limit {most}")
    limit = found["memory_limit"]
    if limit and octets(limit) < _LEAST_MEMORY:
        problem = f"{limit} is only {octets(limit)} bytes; add a unit, such as 512Mi"
        resources.note("spec.resources.limits.memory", problem)
    return found


def quantity(block: Fields, name: str, syntax: Syntax, written: Callable[[float], str | None]) -> str:
    """Return a quantity, or an empty text; as in Kubernetes a plain number is one as well."""
    value = block.value(name)
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    return (is_number and written(value)) or _whole(block.text(name, syntax=syntax) or "")


def _whole(quantity: str) -> str:
    """Return a quantity such as 1.5Gi in the next smaller unit, as 1536Mi; others as they are."""
    number, unit = quantity.rstrip("GMi"), quantity.lstrip("0123456789.")
    if "." not in number or unit not in _SMALLER:
        return quantity
    factor, smaller = _SMALLER[unit]
    return f"{ceil(round(float(number) * factor, 3))}{smaller}"


def cores_text(number: float) -> str | None:
    """Return a number of cores as a quantity; None if it is out of range."""
    return f"{number:.3f}".rstrip("0").removesuffix(".") if 0.001 <= number <= 999 else None


def octets_text(number: float) -> str | None:
    """Return a number of bytes as a quantity; None if it is out of range."""
    size = whole(number)
    return str(size) if size is not None and 1 <= size < 10**13 else None


# Parses what a run as a Job may take: `spec.jobs` of a function, and `job` of an event.

_OF_A_JOB: Final = ("timeout_seconds", "resources", "gpu", "devices", "node_selector", "tries")
_DEVICES: Final = 1000
_PART: Final = "[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?"
_RESOURCE: Final = matching(f"{_PART}/{_PART}", "an extended resource name, such as amd.com/gpu")
_LABEL: Final = matching(
    "[A-Za-z0-9]([A-Za-z0-9._/-]{0,251}[A-Za-z0-9])?", "a node label with a string value"
)


def job_limits(spec: Fields) -> JobLimits | None:
    """Return the limits in a specification; None if it allows no Jobs."""
    if not spec.has("jobs"):
        return None
    block = section(spec, "jobs", *_OF_A_JOB, "schedules")
    return JobLimits(**given(**vars(_changes(block))), schedules=_schedules(block))


def job_start(reading: Reading) -> JobStart | Notice:
    """Parse a `job.start`: a request for a run if it has a payload, else a notice, as it always was."""
    fields = reading.fields
    if not fields.has("payload"):
        return Notice(meta=reading.meta, kind="job.start", function=reading.function)
    payload = text_of(fields.value("payload"))
    if len(payload) > MAX_PAYLOAD_BYTES:
        problem = f"{len(payload)} bytes exceeds the limit of {MAX_PAYLOAD_BYTES}"
        fields.note("payload", f"{problem}; write the data to storage and send its location")
    return JobStart(
        meta=reading.meta,
        function=reading.required_function,
        payload=payload,
        changes=_changes(section(fields, "job", *_OF_A_JOB)),
    )


def _schedules(block: Fields) -> tuple[str, ...]:
    names = block.value("schedules")
    if names is None:
        return ()
    if not isinstance(names, list) or not all(
        isinstance(name, str) and re.fullmatch(LABEL, name) for name in names
    ):
        block.refuse("spec.jobs.schedules", names, "schedule names")
        return ()
    return tuple(sorted(set(names)))


def _changes(block: Fields) -> JobChanges:
    resources = section(block, "resources", "cpu", "memory")
    return JobChanges(
        timeout_seconds=block.integer("timeout_seconds", minimum=1, maximum=LONGEST_SECONDS),
        cpu=quantity(resources, "cpu", CPU, cores_text) or None,
        memory=quantity(resources, "memory", MEMORY, octets_text) or None,
        devices=_devices(block),
        node_selector=_labels(block),
        tries=block.integer("tries", minimum=1, maximum=MOST_TRIES),
    )


def _devices(block: Fields) -> tuple[tuple[str, int], ...] | None:
    if not block.has("gpu", "devices"):
        return None
    found = dict[str, int]()
    if gpus := block.integer("gpu", minimum=0, maximum=_DEVICES):
        found[GPU] = gpus
    for name, count in section(block, "devices").data.items():
        if _RESOURCE.accepts(name) and type(count) is int and 0 < count <= _DEVICES:
            found[name] = count
        else:
            allowed = f"{_RESOURCE.allowed}, with a count from 1 to {_DEVICES}"
            block.refuse(block.path("devices"), {name: count}, allowed)
    return tuple(sorted(found.items()))


def _labels(block: Fields) -> tuple[tuple[str, str], ...] | None:
    if not block.has("node_selector"):
        return None
    found = section(block, "node_selector").data
    for name, value in found.items():
        if (
            not _LABEL.accepts(name)
            or not isinstance(value, str)
            or (value and not re.fullmatch(LABEL, value))
        ):
            block.refuse(block.path("node_selector"), {name: value}, _LABEL.allowed)
    return tuple(sorted((name, str(value)) for name, value in found.items()))


# Parses the sections `durable`, `http`, `calls` and `scaling`.


def durable_limits(spec: Fields) -> Durable | None:
    """Return how long the runs of a durable function may take, and are kept; `false`: it is none any more."""
    if not spec.has("durable") or spec.value("durable") is False:
        return None
    durable = section(spec, "durable", "timeout_seconds", "retention_days")
    seconds = durable.integer("timeout_seconds", minimum=1, maximum=Durable.timeout_seconds)
    days = durable.integer("retention_days", minimum=1, maximum=90)
    return Durable(**given(timeout_seconds=seconds, retention_days=days))


def requests(spec: Fields) -> dict[str, Any]:
    """Return the fields of a configuration that say whose requests are answered; `false` takes all back."""
    value = spec.value("http")
    if value is None or value is False:
        return {}
    http = Fields({}, spec.problems) if value is True else section(spec, "http")
    only(http, "spec.http", "public", "token_from", "signature_from")
    guards = {name: http.text(name, syntax=_VARIABLE) or "" for name in ("token_from", "signature_from")}
    if http.flag("public"):
        return {"http": True, "public": Public(**guards)}
    if any(guards.values()):
        spec.note(
            "spec.http",
            "token and signature authentication apply only to public functions; add `public: true`",
        )
    return {"http": True}


def keeping(spec: Fields) -> Keeping | None:
    """Return what is kept of calls, by `false` or an object; `true` takes that back."""
    value = spec.value("calls")
    if value is None or isinstance(value, bool):
        return Keeping(off=True) if value is False else None
    calls = section(spec, "calls", "mask", "requests")
    try:
        mask = masks(calls.value("mask") if calls.has("mask") else [])
    except ValueError:
        calls.refuse("spec.calls.mask", calls.value("mask"), f"a list of {MASKS_ALLOWED}")
        return None
    found = Keeping(mask=mask, requests=calls.flag("requests"))
    return None if found == Keeping() else found


def scale(scaling: Fields) -> dict[str, Any]:
    """Return the fields of a configuration that say how many instances there are, and when."""
    only(
        scaling,
        "spec.scaling",
        *("min_replicas", "min_scale", "max_replicas", "max_scale", "target_concurrency", "target"),
        *("container_concurrency", "scale_down_delay_seconds"),
    )
    found = {
        "min_scale": scaling.integer("min_replicas", "min_scale", minimum=0, maximum=100),
        "max_scale": scaling.integer("max_replicas", "max_scale", minimum=1, maximum=1000),
        "target_concurrency": scaling.integer("target_concurrency", "target", minimum=1, maximum=10_000),
        "container_concurrency": scaling.integer("container_concurrency", minimum=0, maximum=1000),
        "scale_down_delay_seconds": scaling.integer("scale_down_delay_seconds", minimum=0, maximum=3600),
    }
    least, most = found["min_scale"], found["max_scale"] or FunctionArgs.max_scale
    if least is not None and least > most:
        scaling.note("spec.scaling.minReplicas", f"{least} is greater than maxReplicas {most}")
    return found


# Parses the section `rollout` of a specification: shares of the traffic, and when a revision is given up.


def failure_limit(rollout: Fields) -> FailureLimit:
    """Read the limit of failed calls at which a revision is given up; only `percent` is required."""
    failures = section(rollout, "failures", "percent", "min_calls", "watch_seconds")
    if not failures.has("percent"):
        failures.note(
            failures.path("percent"), "missing; send the percentage of a revision's invocations that may fail"
        )
    percent = failures.integer("percent", minimum=1, maximum=100)
    calls = failures.integer("min_calls", minimum=1, maximum=100_000)
    seconds = failures.integer("watch_seconds", minimum=0, maximum=3600)
    return FailureLimit(percent=percent or 1, **given(min_calls=calls, watch_seconds=seconds))


def rollout_policy(rollout: Fields) -> RolloutPolicy | None:
    """Read how revisions get their traffic; None if `rollout` has only `failures`."""
    names = ("steps", "percent", "pause_seconds", "ready_within_seconds")
    only(rollout, "spec.rollout", *names, "failures")
    if rollout.has("failures") and not rollout.has(*names):
        return None
    percent, steps = rollout.integer("percent", minimum=1, maximum=99), shares(rollout, "steps")
    if rollout.has("percent") and rollout.has("steps"):
        rollout.note("spec.rollout", "percent and steps are mutually exclusive; send only one of them")
    pause = rollout.integer("pause_seconds", minimum=0, maximum=86_400)
    ready = rollout.integer("ready_within_seconds", minimum=10, maximum=3600)
    times = given(pause_seconds=pause, ready_within_seconds=ready)
    return RolloutPolicy(steps=steps if percent is None else (percent,), **times)


def shares(fields: Fields, name: str) -> tuple[int, ...]:
    """Read the shares of the traffic that a new revision gets one after the other, in percent."""
    value = fields.value(name)
    steps = value if isinstance(value, list) else []
    allowed = f"{shown(value)} is not allowed; allowed: increasing percentages from 1 to 99"
    found = [step for step in map(whole, steps) if step is not None and 1 <= step <= 99]
    if value not in (None, steps) or len(found) < len(steps):
        fields.note(fields.path(name), allowed)
    elif any(low >= high for low, high in pairwise(found)):
        fields.note(fields.path(name), f"{allowed}; these values do not increase")
    return tuple(found)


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
        spec.refuse("spec.env", value, "a list of objects with name and value")
    plain: dict[str, str] = {}
    secrets: dict[str, SecretVariable] = {}
    for number, entry in enumerate(entries if isinstance(entries, list) else ()):
        fields = Fields(entry if isinstance(entry, dict) else {}, spec.problems, f"spec.env[{number}]")
        only(fields, "spec.env", "name", "value", "value_from")
        name = fields.required("name", syntax=_VARIABLE)
        if name in RESERVED:
            fields.note("spec.env", refusal(name))
        if name in plain or name in secrets:
            fields.note("spec.env", f"duplicate variable {name}; send it only once")
        if fields.has("value_from"):
            secrets[name] = _secret(fields, name)
        else:
            plain[name] = _text(fields, name)
    count, size = len(plain) + len(secrets), sum(len(text.encode()) for text in plain.values())
    if count > MAX_VARIABLES:
        spec.note("spec.env", f"{count} variables exceed the limit of {MAX_VARIABLES}")
    if size > MAX_ENV_BYTES:
        problem = f"the values total {size} bytes in UTF-8, which exceeds the limit of {MAX_ENV_BYTES}"
        spec.note("spec.env", f"{problem}; move larger data to a file that is deployed with the code")
    return tuple(sorted(plain.items())), tuple(secrets[name] for name in sorted(secrets))


def _text(fields: Fields, name: str) -> str:
    value = fields.value("value")
    if name == HANDLER_EVENT and value not in HANDLER_EVENTS:
        fields.refuse(f"spec.env.{name}", value, ", ".join(HANDLER_EVENTS))
        return ""
    if value is None:
        return ""
    if not isinstance(value, str) or "\x00" in value:
        quoted = f'; quote the value: "{shown(value)}"' if isinstance(value, bool | int | float) else ""
        fields.refuse(f"spec.env.{name}", value, f"a string without NUL characters{quoted}")
        return ""
    return value.encode("utf-8", "replace").decode()


def _secret(fields: Fields, name: str) -> SecretVariable:
    """Read `valueFrom.secretKeyRef`, the only supported kind of reference."""
    reference = section(fields, "value_from")
    only(reference, f"spec.env.{name}.valueFrom", "secret_key_ref")
    key = section(reference, "secret_key_ref")
    only(key, f"spec.env.{name}.valueFrom.secretKeyRef", "name", "key")
    if fields.has("value"):
        fields.note(f"spec.env.{name}", "value and valueFrom are mutually exclusive; send only one of them")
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
_FIELDS_OF: Final[Mapping[str, tuple[str, ...]]] = {
    **{name: (name,) for name in _SECTIONS if name in EVERYTHING},
    "scaling": SCALE,
    "resources": ("cpu_request", "memory_request", "cpu_limit", "memory_limit"),
    "env": ("env", "secrets"),
    "http": ("http", "public"),
    "rollout": ("rollout", "failures"),
}
"""Fields of the configuration that each section of `spec` sets."""

_SOURCES: Final = ("s3", "minio", "inline", "image")
_REFUSED: Final = {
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
_NAMING: Final = ("name", "namespace", "third_party_id", "organization_id", "parser_id")


def identify(meta: EventMeta, fields: Fields) -> FunctionId:
    """Read the function from `metadata`, or from the top level as in other commands."""
    metadata = section(fields, "metadata")
    named = metadata if metadata.has(*_NAMING) else fields
    return field_readers.from_name(meta, named)


def deploy(reading: Reading) -> FunctionDeploy | FunctionRestart:
    """Parse a restart, or a complete specification, whose omitted fields get the environment's defaults."""
    fields = reading.fields
    if not fields.flag("restart"):
        return _deploy(reading, whole=True)
    if fields.value("spec") not in (None, {}):
        fields.note("spec", "a restart cannot change settings; omit either spec or restart")
    reason = fields.prose("reason", limit=MAX_REASON_CHARACTERS)
    return FunctionRestart(meta=reading.meta, function=reading.required_function, reason=reason)


def update(reading: Reading) -> FunctionDeploy:
    """Parse the sections to change; the others stay as they are."""
    return _deploy(reading, whole=False)


def promote(reading: Reading) -> FunctionPromote:
    """Parse the percentage of traffic for the newest revision."""
    return FunctionPromote(
        meta=reading.meta,
        function=reading.required_function,
        percent=reading.fields.integer("percent", minimum=1, maximum=100) or 100,
        trial=reading.fields.text("trial", syntax=_TRIAL) or "",
        reason=reading.fields.prose("reason", limit=MAX_REASON_CHARACTERS),
    )


def rollback(reading: Reading) -> FunctionRollback:
    """Parse a request to roll back to an earlier revision; `revision` may be a number or a text."""
    revision = reading.fields.value("revision")
    number = whole(revision)
    fields = Fields({"revision": revision if number is None else str(number)}, reading.fields.problems)
    return FunctionRollback(
        meta=reading.meta,
        function=reading.required_function,
        revision=fields.text("revision", syntax=field_readers.PRINTABLE),
        reason=reading.fields.prose("reason", limit=MAX_REASON_CHARACTERS),
    )


def service_delete(reading: Reading) -> ServiceDelete:
    """Parse a request to delete a function."""
    reason = reading.fields.prose("reason", limit=MAX_REASON_CHARACTERS)
    return ServiceDelete(meta=reading.meta, function=reading.required_function, reason=reason)


def _deploy(reading: Reading, *, whole: bool) -> FunctionDeploy:
    fields = reading.fields
    if not fields.has("spec"):
        fields.note("spec", "missing; send an object with source, runtime and any non-default settings")
    spec = section(fields, "spec", *_SECTIONS)
    source, runtime = section(spec, "source"), section(spec, "runtime")
    if whole and not spec.has("source"):
        spec.note(
            "spec.source",
            f"missing; send an object with a type ({', '.join(_SOURCES)}) and the block for that type",
        )
    said = frozenset(field for name, some in _FIELDS_OF.items() if spec.has(name) for field in some)
    language, version = _runtime(runtime, required=source.value("type") == "inline")
    build = section(spec, "build", "force_rebuild", "force")
    place = _source(source, spec.has("source"), language)
    layers = _layers(fields) if fields.has("layers") else None
    configured = layers.file.having(layers.flags, layers.by_flags) if layers else configuration(spec)
    if configured.on:  # which `eventing` may have said
        said |= {"on"}
    return FunctionDeploy(
        meta=reading.meta,
        function=reading.required_function,
        **place,
        has_source=spec.has("source"),
        language=language,
        runtime=version,
        # Without a handler in a complete specification, the build finds it in the code.
        handler=runtime.text("handler", syntax=_HANDLER)
        or ("" if whole and not place.get("image") else None),
        configuration=configured,
        said=EVERYTHING if whole else said,
        layers=layers,
        canary=shares(spec, "canary"),
        tries=spec.flag("try"),
        jobs=job_limits(spec),
        keeps_jobs=not whole and not spec.has("jobs"),
        force=build.flag("force_rebuild", "force"),
        reason=fields.prose("reason", limit=MAX_REASON_CHARACTERS),
        commit=_commit(section(fields, "commit")) if fields.has("commit") else None,
    )


_UNSET: Final = {
    "scaling.minReplicas": "min_scale",
    "scaling.maxReplicas": "max_scale",
    "runtime.handler": "handler",
}
"""What flags can take back beside variables."""


def _layers(fields: Fields) -> Layers:
    """Read what function.yaml says, what flags set, and what they take back."""
    layers = section(fields, "layers", "file", "flags", "unset")
    file, flags = (section(layers, name) for name in ("file", "flags"))
    found = [configuration(part) for part in (file, flags)]
    in_file, by_flags = (
        one.settings | {name for name in ("jobs", "handler", "public") if _names_it(part, name)}
        for one, part in zip(found, (file, flags), strict=True)
    )
    value = layers.value("unset") or []
    unset = value if isinstance(value, list) else [value]
    if wrong := [name for name in unset if str(name) not in _UNSET and not str(name).startswith(VARIABLE)]:
        layers.refuse("layers.unset", wrong[0], ", ".join((*_UNSET, f"{VARIABLE}NAME")))
    return Layers(
        file=found[0],
        in_file=in_file if layers.has("file") else None,
        flags=found[1],
        by_flags=by_flags,
        unset=frozenset(_UNSET.get(str(name), str(name)) for name in unset),
    )


def _names_it(part: Fields, name: str) -> bool:
    if name == "handler":
        return section(part, "runtime").has(name)
    return part.has("http" if name == "public" else name)  # `http` without the word says that it is not


def configuration(spec: Fields) -> Configuration:
    """Return the configuration in a specification; omitted sections get the environment's defaults."""
    env, secrets = variables(spec)
    timeout = spec.integer("timeout_seconds", minimum=1, maximum=LONGEST_TIMEOUT)
    rollout = section(spec, "rollout")
    return Configuration(
        **scale(section(spec, "scaling")),
        **requests_and_limits(section(spec, "resources")),
        timeout_seconds=timeout,
        env=env,
        secrets=secrets,
        schedules=schedules(spec),
        on=subscriptions(spec),
        answers=answers(spec),
        calls=keeping(spec),
        connections=_connections(spec),
        durable=durable_limits(spec),
        **requests(spec),
        rollout=rollout_policy(rollout) if spec.has("rollout") else None,
        failures=failure_limit(rollout) if rollout.has("failures") else None,
    )


def _connections(spec: Fields) -> tuple[str, ...]:
    names = spec.value("connections")
    if names is None:
        return ()
    listed = names if isinstance(names, list) else [names]
    wrong = [each for each in listed if not isinstance(each, str) or not _CONNECTION(each)]
    if wrong or listed is not names:
        spec.refuse("spec.connections", (wrong or listed)[0], "a list of names, such as [orders-db]")
        return ()
    return tuple(sorted(set(listed)))


def _commit(fields: Fields) -> Commit:
    return Commit(
        id=fields.required("id", syntax=_COMMIT),
        author=" ".join(fields.prose("author", limit=_COMMIT_CHARACTERS).split()),
        subject=" ".join(fields.prose("subject", limit=_COMMIT_CHARACTERS).split()),
        files=fields.integer("files", minimum=0, maximum=1_000_000) or 0,
        edited=fields.flag("edited"),
    )


def _runtime(runtime: Fields, *, required: bool) -> tuple[str | None, str | None]:
    """Return language and runtime; the runtime is None without a version: the environment's default.

    Versions are those of `languages`, as `3.11` or `python3.11`.
    """
    only(runtime, "spec.runtime", "language", "version", "handler")
    language = runtime.choice("language", allowed=tuple(LANGUAGES))
    version = runtime.value("version")
    if (required or version is not None) and not runtime.has("language"):
        runtime.note("spec.runtime.language", f"missing; send one of {', '.join(LANGUAGES)}")
    if language is None or version is None:
        return language, None
    found = LANGUAGES[language]
    name = f"{language}{str(version).removeprefix(language)}"
    if isinstance(version, bool | dict | list) or name not in found.runtimes:
        allowed = ", ".join((*found.outdated, *found.versions))
        quoted = (
            "; quote the version, because a number loses its trailing zero"
            if isinstance(version, float)
            else ""
        )
        runtime.refuse("spec.runtime.version", version, f"{allowed}{quoted}")
    return language, name


def _source(source: Fields, present: bool, language: str | None) -> dict[str, Any]:
    """Return the fields of FunctionDeploy that describe the source."""
    kind = source.value("type")
    if not present:
        return {}
    if isinstance(kind, str) and kind in _REFUSED:
        source.note("spec.source.type", f"{kind} is not supported; {_REFUSED[kind]}")
        return {}
    if not isinstance(kind, str) or kind not in _SOURCES:
        source.refuse("spec.source.type", kind, ", ".join(_SOURCES))
        return {}
    only(source, "spec.source", "type", kind)
    if not source.has(kind):
        source.note(f"spec.source.{kind}", f"missing; required for type {kind}")
    block = section(source, kind)
    if kind == "image":
        return {"image": _image(block)}
    if kind == "inline":
        return {"code": _inline(block, language)}
    only(block, f"spec.source.{kind}", "bucket", "key", "prefix", "region", "endpoint")
    return {
        "source_bucket": block.text("bucket", syntax=field_readers.BUCKET),
        "source_prefix": block.required("key", "prefix", syntax=field_readers.OBJECT_KEY),
        "source_endpoint": block.text("endpoint", syntax=field_readers.PRINTABLE) or "",
    }


def _image(block: Fields) -> str:
    only(block, "spec.source.image", "repository", "tag", "digest", "pull_policy")
    repository = block.required("repository", syntax=field_readers.IMAGE)
    tag = block.text("tag", syntax=_TAG)
    digest = block.text("digest", syntax=field_readers.DIGEST)
    reference = repository + (f":{tag}" if tag and not digest else "") + (f"@{digest}" if digest else "")
    if repository and not field_readers.IMAGE.accepts(reference):
        block.refuse("spec.source.image", reference, field_readers.IMAGE.allowed)
    return reference


def _inline(block: Fields, language: str | None) -> Mapping[str, bytes]:
    """Return the files: the code as the language's entry file, the dependencies as its manifest."""
    only(block, "spec.source.inline", "code", "dependencies")
    found = LANGUAGES.get(language or "")
    code, dependencies = block.value("code"), block.value("dependencies")
    if not isinstance(code, str) or not code:
        block.refuse("spec.source.inline.code", code, "the handler's source code")
        return {}
    if isinstance(dependencies, list) and all(isinstance(each, str) for each in dependencies):
        dependencies = "".join(f"{each}\n" for each in dependencies)
    if dependencies is not None and not isinstance(dependencies, str):
        allowed = (
            "the contents of requirements.txt, package.json or go.mod, or a list of requirements.txt lines"
        )
        block.note("spec.source.inline.dependencies", f"{shown(dependencies)} is not allowed; {allowed}")
        return {}
    if found is None:
        return {}
    files = {found.entries[0]: code.encode("utf-8", "replace")}
    return {**files, found.manifest: dependencies.encode("utf-8", "replace")} if dependencies else files
