"""Parses `spec.rollout`: the traffic steps, and when a revision is rolled back."""

from itertools import pairwise

from automation.events.configuration import FailureLimit, RolloutPolicy
from automation.events.field_readers import Fields, as_integer, format_value, reject_unknown_fields, section
from automation.events.function_spec.scalars import CANARY_PERCENT, list_names, read_scalar, read_scalars


def failure_limit(rollout: Fields) -> FailureLimit:
    """Read the failure rate at which a revision is rolled back. Only `percent` is required."""
    failures = section(rollout, "failures", *list_names("rollout.failures"))
    if not failures.has("percent"):
        failures.add_problem(
            failures.path("percent"), "missing; send the percentage of a revision's invocations that may fail"
        )
    return FailureLimit(**{"percent": 1} | read_scalars(failures, "rollout.failures"))


def rollout_policy(rollout: Fields) -> RolloutPolicy | None:
    """Parse the rollout policy. Return None if `rollout` has only `failures`."""
    names = list_names("rollout", "steps")
    reject_unknown_fields(rollout, "spec.rollout", *names, "failures")
    if rollout.has("failures") and not rollout.has(*names):
        return None
    percent, steps = read_scalar(rollout, CANARY_PERCENT), traffic_steps(rollout, "steps")
    if rollout.has("percent") and rollout.has("steps"):
        rollout.add_problem("spec.rollout", "percent and steps are mutually exclusive; send only one of them")
    return RolloutPolicy(steps=steps if percent is None else (percent,), **read_scalars(rollout, "rollout"))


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
