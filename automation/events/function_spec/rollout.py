"""Parses `spec.rollout`: the traffic steps, and when a revision is rolled back."""

from itertools import pairwise

from automation.events.configuration import FailureLimit, RolloutPolicy
from automation.events.field_readers import (
    Fields,
    as_integer,
    format_value,
    reject_unknown_fields,
    section,
    without_none,
)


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
    """Parse the rollout policy. Return None if `rollout` has only `failures`."""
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
