"""Compares what was last applied to a function's objects with what the environment's settings require."""

from collections.abc import Callable, Mapping
from typing import Any

from automation.events.model import FunctionId
from automation.function_stacks import compat
from automation.function_stacks.records import Record
from automation.functions.program import (
    OLD_INSTANCES,
    TEMPLATE,
    environment_outputs,
    template_digest,
    template_digest_of,
)
from automation.functions.state import FunctionState
from automation.settings import AutomationSettings


def is_outdated(outputs: Mapping[str, Any], state: FunctionState, settings: AutomationSettings) -> bool:
    """Whether a function needs an update to get the settings that must not wait for its next change."""
    if state.deployment is None:
        return False
    required = environment_outputs(state, settings)
    is_applied = all(outputs.get(name, "") == value for name, value in required.items())
    return not is_applied or compat.has_unverified_outputs(outputs)


def needs_new_instances(
    record: Record,
    settings: AutomationSettings,
    read_service: Callable[[FunctionId], Mapping[str, Any] | None],
) -> bool:
    """Whether applying the recorded state leads to another Knative revision than the recorded one.

    Every update that applies objects writes the digest of its own template. The result is therefore false
    afterwards, until the settings change again. Raises DependencyUnavailable.
    """
    state, snapshot = record.state, record.snapshot
    if state.applied is None:
        return False
    required = template_digest(state, settings)
    if compat.has_unverified_outputs(snapshot.outputs):
        return _has_other_template(record, required) or compat.names_replaced_revision(state, read_service)
    return bool(snapshot.outputs[TEMPLATE] != required)


def reverts_template(
    record: Record, state: FunctionState, settings: AutomationSettings, *, restores_drift: bool
) -> bool:
    """Whether an update to `state` reverts a template that a user or an interrupted update has written.

    Knative then creates a revision, although the template is that of the recorded one. A rollout in progress
    finds the revision of an interrupted update by itself.
    """
    drifted = record.state.drift.resources if restores_drift and record.state.drift else ()
    paths = (one.path for resource in drifted if resource.kind == "Service" for one in resource.properties)
    if any(path.startswith("spec.template") for path in paths):
        return True
    if not record.is_behind or state.applied is None or state.rollout is not None:
        return False
    return _has_other_template(record, template_digest(state, settings))


def _has_other_template(record: Record, digest: str) -> bool:
    return any(template_digest_of(service) != digest for service in record.snapshot.services)


def has_old_instances(
    outputs: Mapping[str, Any], state: FunctionState, *, replaces_instances: bool = False
) -> bool:
    """Whether instances from before a change of the settings serve a function in this state.

    `outputs` are the stack's. `replaces_instances` means that the update to this state makes such a change.
    """
    rollout = state.rollout
    if rollout is None or rollout.has_arrived or state.is_stopped:
        return False
    # A canary's stable revision stays outdated if its new instances did not start.
    is_pending = rollout.step_at is None or rollout.is_stable_outdated
    has_served = any(deployment.ready_at for deployment in state.deployments)
    return is_pending and has_served and (replaces_instances or OLD_INSTANCES in outputs)
