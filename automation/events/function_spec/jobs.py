"""Parses Job limits: a function's `spec.jobs`, and the `job` of a `job.start` event."""

import re
from typing import Final

from automation.events.field_readers import Fields, ParseContext, section, without_none
from automation.events.function_ids import LABEL
from automation.events.function_spec.resources import CPU, MEMORY, format_cpu, format_memory, quantity
from automation.events.function_spec.scalars import GPUS, list_names, read_scalar, read_scalars
from automation.events.job_limits import GPU, MAX_DEVICES, MAX_PAYLOAD_BYTES, JobChanges, JobLimits
from automation.events.json_text import to_json_text
from automation.events.model import JobStart, Notice
from automation.events.string_formats import matching

_JOB_FIELDS: Final = list_names(
    "jobs", "timeout_seconds", "resources", "gpu", "devices", "node_selector", "tries"
)
_PART: Final = "[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?"
_RESOURCE: Final = matching(f"{_PART}/{_PART}", "an extended resource name, such as amd.com/gpu")
_LABEL: Final = matching(
    "[A-Za-z0-9]([A-Za-z0-9._/-]{0,251}[A-Za-z0-9])?", "a node label with a string value"
)


def job_limits(spec: Fields) -> JobLimits | None:
    """Return the Job limits in a spec, or None if it does not enable Jobs."""
    if not spec.has("jobs"):
        return None
    block = section(spec, "jobs", *_JOB_FIELDS, "schedules")
    return JobLimits(**without_none(**vars(_job_overrides(block))), schedules=_parse_schedules(block))


def job_start(context: ParseContext) -> JobStart | Notice:
    """Parse a `job.start`. With a payload it requests a run. Without one it is a notice."""
    fields = context.fields
    if not fields.has("payload"):
        return Notice(meta=context.meta, kind="job.start", function=context.function)
    payload = to_json_text(fields.value("payload"))
    if len(payload) > MAX_PAYLOAD_BYTES:
        problem = f"{len(payload)} bytes exceeds the limit of {MAX_PAYLOAD_BYTES}"
        fields.add_problem("payload", f"{problem}; write the data to storage and send its location")
    return JobStart(
        meta=context.meta,
        function=context.required_function,
        payload=payload,
        changes=_job_overrides(section(fields, "job", *_JOB_FIELDS)),
    )


def _parse_schedules(block: Fields) -> tuple[str, ...]:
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
        **read_scalars(block, "jobs"),
        cpu=quantity(resources, "cpu", CPU, format_cpu) or None,
        memory=quantity(resources, "memory", MEMORY, format_memory) or None,
        devices=_parse_devices(block),
        node_selector=_parse_node_selector(block),
    )


def _parse_devices(block: Fields) -> tuple[tuple[str, int], ...] | None:
    if not block.has("gpu", "devices"):
        return None
    devices = dict[str, int]()
    if gpus := read_scalar(block, GPUS):
        devices[GPU] = gpus
    for name, count in section(block, "devices").data.items():
        if _RESOURCE.accepts(name) and type(count) is int and 0 < count <= MAX_DEVICES:
            devices[name] = count
        else:
            allowed = f"{_RESOURCE.allowed}, with a count from 1 to {MAX_DEVICES}"
            block.reject(block.path("devices"), {name: count}, allowed)
    return tuple(sorted(devices.items()))


def _parse_node_selector(block: Fields) -> tuple[tuple[str, str], ...] | None:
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
