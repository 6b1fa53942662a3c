"""Compares what was last applied to a function's objects with what the environment's settings require."""

from collections.abc import Mapping
from typing import Any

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
    return any(outputs.get(name, "") != value for name, value in required.items())


def needs_new_instances(record: Record, settings: AutomationSettings) -> bool:
    """Whether applying the recorded state leads to another Knative revision than the recorded one.

    Every update that applies objects writes the digest of its own template. The result is therefore false
    afterwards, until the settings change again.
    """
    state = record.state
    return state.applied is not None and record.snapshot.outputs.get(TEMPLATE) != template_digest(
        state, settings
    )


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
    digest = template_digest(state, settings)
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
