"""Describes the differences between two configurations for users."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import fields
from typing import Final

from automation.events.configuration import SCALARS, Configuration, Schedule
from automation.events.configuration_summary import (
    describe_authentication,
    describe_history_settings,
    describe_secret,
    describe_subscription,
)
from automation.events.job_limits import JobLimits
from automation.events.scalar_field import ScalarField
from components.manifests.function import FunctionArgs
from components.manifests.invocation_history import HistorySettings

_MAX_VALUE_CHARACTERS: Final = 60


def _describe_default(name: str, field: ScalarField) -> object:
    if field.environment_default:
        return "the platform default"
    default = getattr(FunctionArgs, name)
    return "Knative's default" if default is None else default


_LABELS_AND_DEFAULTS: Final[Mapping[str, tuple[str, object]]] = {
    **{name: (field.label, _describe_default(name, field)) for name, field in SCALARS.items()},
    "replay_test": ("the replay test of each change", False),
    "cpu_request": ("CPU request", FunctionArgs.requests[0]),
    "memory_request": ("memory request", FunctionArgs.requests[1]),
    "cpu_limit": ("CPU limit", FunctionArgs.limits[0]),
    "memory_limit": ("memory limit", FunctionArgs.limits[1]),
}
"""Each field's label for users, and its default value."""


def changed_variables(old: Configuration, new: Configuration, own_secret: str) -> Iterator[str]:
    """Describe the changes to environment variables."""
    before, after = _variable_descriptions(old, own_secret), _variable_descriptions(new, own_secret)
    for name in sorted({*before, *after}):
        if name not in after:
            yield f"{name} is removed"
        elif name not in before:
            yield f"{name} is added: {after[name]}"
        elif before[name] != after[name]:
            yield f"{name} changes from {before[name]} to {after[name]}"


def _variable_descriptions(configuration: Configuration, own_secret: str) -> dict[str, str]:
    """Describe each variable's value or Secret reference."""
    literals = {name: _truncate(value) or "empty" for name, value in configuration.env}
    return literals | {
        secret.name: describe_secret(secret.secret, secret.key, own_secret)
        for secret in configuration.secrets
    }


def changed_settings(
    old: Configuration, new: Configuration, default_cpu_limit: str = FunctionArgs.limits[0]
) -> Iterator[str]:
    """Describe the changes to scaling, resources, timeout and rollout settings."""
    for name in (field.name for field in fields(Configuration) if field.name in _LABELS_AND_DEFAULTS):
        label, default = _LABELS_AND_DEFAULTS[name]
        default = default_cpu_limit if name == "cpu_limit" else default
        before, after = ((vars(side) | side.scalars)[name] for side in (old, new))
        before, after = (default if value in (None, "") else value for value in (before, after))
        if before != after and isinstance(after, bool):
            yield f"{label} is turned {'on' if after else 'off'}"
        elif before != after:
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


def changed_jobs(old: JobLimits | None, new: JobLimits | None) -> Iterator[str]:
    """Describe the changes to Job settings."""
    if new is None and old:
        yield "Jobs are disabled"
    elif new and new != old:
        devices = "".join(f", {count} {name}" for name, count in new.devices)
        yield (
            f"Jobs are enabled: timeout {new.timeout_seconds} s, {new.cpu} CPU, {new.memory} of "
            f"memory{devices}, up to {new.tries} attempts"
        )


def changed_schedules(old: Configuration, new: Configuration) -> Iterator[str]:
    """Describe the changes to schedules."""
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


def _describe_schedule(schedule: Schedule) -> str:
    return schedule.cron + (f" in {schedule.time_zone}" if schedule.time_zone else "")


def _truncate(value: str) -> str:
    return value if len(value) <= _MAX_VALUE_CHARACTERS else f"{value[:_MAX_VALUE_CHARACTERS]}…"
