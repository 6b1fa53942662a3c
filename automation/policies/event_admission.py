"""Decides whether the environment accepts an event that changes a function.

As in Kubernetes, admission follows authentication, authorization and rate limits, which `service` applies to
the sender. It has three steps, because each check runs as soon as the data that it needs is available:

1. `check_spec` needs only the settings, so an invalid event never takes a place in a queue.
2. `admit_to_stage` runs when it is the event's turn, and checks the function's tenant and stage.
3. `check_with_state` runs once the function's state is read, which shows whether the event is a duplicate.

Quotas and approval gates judge the state that would result from an event, so they follow the decision.
`check_upgrade_evidence` runs once the code has shown that nothing else rules out an upgrade.
"""

import contextlib
import datetime
import functools
from collections.abc import Iterator
from dataclasses import replace

from automation.dependencies import Dependencies
from automation.errors import (
    DependencyUnavailable,
    EventNotAllowed,
    InvalidEvent,
    PlatformError,
    ReplayTestUnavailable,
    StackBusy,
)
from automation.events.configuration import Configuration
from automation.events.model import (
    BuildComplete,
    BuildFailed,
    BuildRequest,
    FunctionDeploy,
    FunctionEvent,
    FunctionId,
    FunctionRollback,
    ServiceDelete,
)
from automation.functions import admission, releases, replay_tests, revisions, texts, upgrades
from automation.functions.isolation_status import ENFORCEMENT_REMEDY, IGNORED, POLICIES
from automation.functions.state import Deployment, FunctionState
from automation.quotas.stage_expiries import Expiry
from automation.settings import AutomationSettings
from automation.stages.inventory import Stage, read_stages
from automation.updates.event_processor import is_image_missing
from components.naming import stages


def check_spec(event: FunctionEvent, settings: AutomationSettings) -> FunctionEvent:
    """Return the event to queue, if the settings allow its spec or its image. Raises InvalidEvent."""
    if isinstance(event, FunctionDeploy):
        admission.admit(event, settings)
    return admission.validate_build_image(event, settings) if isinstance(event, BuildComplete) else event


@contextlib.contextmanager
def admit_to_stage(event: FunctionEvent, deps: Dependencies) -> Iterator[tuple[FunctionEvent, list[str]]]:
    """Yield the event to process, and notes for its reply.

    The event's time to live applies unless the block rejects the event. Raises PlatformError.
    """
    if isinstance(event, BuildRequest | FunctionRollback):
        deps.tenants.require_active(event.function.owner)
    elif not isinstance(event, ServiceDelete):
        deps.tenants.require_existing(event.function.owner)
    if event.meta.sender and event.meta.sender.temporary_only:
        _check_limited_token(event, deps)
    notes = admission.list_notes(event, deps.settings) if isinstance(event, FunctionDeploy) else []
    if isinstance(event, BuildRequest | FunctionRollback) and deps.tenants.is_suspended(event.function):
        notes.append(
            "the function is paused, so it gets no traffic and its rollout does not advance; "
            f"resume it (CLI: `kn-lambda resume {event.function}`)"
        )
    if not (event.function.stage and isinstance(event, BuildRequest | FunctionRollback)):
        yield event, notes
        return
    tenant_id, now = event.function.third_party_id, deps.clock()
    ttl_seconds = event.ttl_seconds if isinstance(event, FunctionDeploy) else None
    expiry = deps.stage_expiries.read(tenant_id)
    _require_open_stage(tenant_id, expiry, now, deps, has_ttl=ttl_seconds is not None)
    if (expiry or ttl_seconds) and isinstance(event, FunctionDeploy):
        if deps.settings.functions.keep_warm_seconds:
            event = replace(event, is_preview=True)
        if event.configuration.schedules:
            names = ", ".join(schedule.name for schedule in event.configuration.schedules)
            notes.append(f"a temporary stage runs no schedules; skipped: {names}")
            event = _without_schedules(event)
    if ttl_seconds is None or event.meta.dry_run:
        yield event, notes
        return
    # The expiry is written first, so that a crash cannot leave a function in a stage without one.
    added = deps.stage_expiries.add(tenant_id, now + datetime.timedelta(seconds=ttl_seconds))
    try:
        yield event, notes
    except DependencyUnavailable:  # The change may still take effect.
        raise
    except PlatformError:
        with contextlib.suppress(DependencyUnavailable):  # The stage then expires by itself.
            _withdraw_expiry(tenant_id, added, deps)
        raise
    if expiry:
        deps.stage_expiries.remove(expiry)


def check_with_state(event: FunctionEvent, state: FunctionState, deps: Dependencies) -> FunctionEvent:
    """Return the event to process, with the function's recorded name. Raises PlatformError."""
    dry_run = event.meta.dry_run
    if state.function.is_renamed:
        # The first check has accepted image tags of both possible names.
        event = check_spec(replace(event, function=state.function), deps.settings)
    if state.has_handled(event.meta):
        return event
    if isinstance(event, FunctionRollback) and event.release:
        event = releases.resolve_rollback(event, state)
        _require_startable(state, revisions.rollback_target(state, event), deps)
    if isinstance(event, BuildRequest) and state.deployment is None:
        _require_isolation(event.function, deps)
    if isinstance(event, FunctionDeploy):
        _require_ownership(event, state)
    if isinstance(event, BuildComplete | BuildFailed):
        admission.require_verified_result(event, deps.settings)
    if isinstance(event, FunctionDeploy) and event.upgrade:
        event = upgrades.resolve_upgrade(event, state)
    if isinstance(event, FunctionDeploy) and (variables := admission.list_secret_variables(event)):
        secrets = (variable.secret for variable in variables)
        deps.secret_owners.require_for_tenant(event.function.third_party_id, secrets, dry_run=dry_run)
    return event


def _require_isolation(function: FunctionId, deps: Dependencies) -> None:
    """Reject a further tenant's first function while the cluster is known to ignore NetworkPolicies."""
    if not (deps.settings.tenants.isolation and deps.settings.closed_url):
        return
    if deps.task_cursor(POLICIES).position().last != IGNORED:
        return
    owners = {each.owner for each in deps.function_list.ids(skip_unreadable=True)}
    if owners and function.owner not in owners:
        raise EventNotAllowed(
            f"tenant {function.owner} cannot deploy its first function, because the cluster ignores "
            "NetworkPolicies, so tenants could reach each other; if all tenants trust each other, set the "
            f"stack key tenantIsolation to false; otherwise {ENFORCEMENT_REMEDY}",
            public="this environment cannot accept further tenants; ask its operator to run the doctor",
        )


def _require_ownership(event: FunctionDeploy, state: FunctionState) -> None:
    """Reject a deployment that replaces another application's function without a confirmation."""
    claim = event.application
    if claim and state.application not in ("", claim.id, claim.replaces):
        remedy = "rename your function, or replace it with application.replaces (CLI: --yes)"
        raise InvalidEvent(
            f"{state.function} belongs to the application {state.application}, not {claim.id}; {remedy}",
            public=f"{state.function} belongs to another application; {remedy}",
        )


def _require_startable(state: FunctionState, target: Deployment, deps: Dependencies) -> None:
    """Reject a rollback to a revision that lacks a secret or an image. A failed check must not block it."""
    if state.is_newest(target):
        return
    problems = []
    read_secret = functools.cache(deps.secret_storage.read)  # Most keys are in the same Secret.
    for variable in target.configuration.secrets:
        with contextlib.suppress(PlatformError):
            if variable.key not in read_secret(variable.secret):
                command = texts.secret_set_command(str(state.function), variable.secret, variable.key)
                remedy = (
                    f"store it (CLI: `kn-lambda {command}`)" if command else f"add it to {variable.secret}"
                )
                problems.append(f"the secret {variable.key} no longer exists; {remedy}")
    with contextlib.suppress(PlatformError):
        is_missing = is_image_missing(target.image, deps.images)
        if is_missing and target.content_hash not in deps.revision_code.available(state.function):
            problems.append(f"its image is missing and cannot be rebuilt; push {target.image} again")
    if problems:
        summary = f"revision {target.number} of {state.function} could not start"
        raise InvalidEvent(f"{summary}: {'; '.join(problems)}", public=summary)


def check_upgrade_evidence(event: FunctionEvent, state: FunctionState, deps: Dependencies) -> list[str]:
    """Return notes on an upgrade's safeguards. Raises ReplayTestUnavailable if its test could never pass.

    Such an upgrade would only cost a build, and leave a blocked change for the function's owner.
    """
    if not (isinstance(event, FunctionDeploy) and event.upgrade and state.deployment):
        return []
    if not event.tries:
        note = "this environment has no invocation metrics, so only a failure to start rolls the canary back"
        return [] if deps.call_counts else [note]
    if reason := replay_tests.replay_test_unsupported_reason(state.function, state.deployment):
        raise upgrades.rejection(ReplayTestUnavailable, event, reason)
    invocations, omission = deps.invocation_history.select_replayable(state.function)
    if not invocations:
        reason = omission or "it has no recorded invocations to replay"
        raise upgrades.rejection(ReplayTestUnavailable, event, reason)
    return []


def require_temporary_stage(tenant_id: str, stage: Stage | None) -> None:
    """Reject a limited token's change if the stage is permanent. Raises EventNotAllowed.

    A stage without functions passes, because its first deployment needs its code and its secrets.
    """
    if stage and stage.functions and stage.expires_at is None:
        raise EventNotAllowed(
            f"this token is limited to temporary stages, but stage {stages.stage_of(tenant_id)} is "
            "permanent; choose another stage, or use a token without that limit"
        )


def _check_limited_token(event: FunctionEvent, deps: Dependencies) -> None:
    """Reject the event of a token for temporary stages, if it would create or change a permanent stage."""
    tenant_id = event.function.third_party_id
    if deps.stage_expiries.read(tenant_id):
        return
    require_temporary_stage(tenant_id, _read_stage(tenant_id, deps))
    has_ttl = isinstance(event, FunctionDeploy) and event.ttl_seconds is not None
    if isinstance(event, BuildRequest | FunctionRollback) and not has_ttl:
        raise EventNotAllowed(
            f"this token is limited to temporary stages, and would create {event.function.stage} as a "
            "permanent stage; deploy with a time to live (CLI: --ttl 3d)"
        )


def _require_open_stage(
    tenant_id: str, expiry: Expiry | None, now: datetime.datetime, deps: Dependencies, *, has_ttl: bool
) -> None:
    """Raise PlatformError unless the stage accepts a deployment or a rollback."""
    name = stages.stage_of(tenant_id)
    if not has_ttl:
        if expiry and expiry.at <= now:
            raise InvalidEvent(
                f"the temporary stage {name} ended at {expiry.at.isoformat()}; to create it again, "
                "deploy with a time to live (CLI: --ttl 3d)"
            )
    elif expiry is None or expiry.at <= now:
        stage = _read_stage(tenant_id, deps)
        if stage.functions and stage.expires_at is None:
            raise InvalidEvent(
                f"stage {name} is permanent, and a time to live would delete its functions; deploy "
                "without one (CLI: omit --ttl), or choose another stage"
            )
        if stage.functions and stage.has_expired(now):
            raise StackBusy(f"stage {name} has expired and is being deleted; retry in a minute")


def _withdraw_expiry(tenant_id: str, added: Expiry, deps: Dependencies) -> None:
    """Remove the expiry of a rejected deployment, unless that would make a function permanent."""
    stage = _read_stage(tenant_id, deps)
    if not stage.functions or deps.stage_expiries.read(tenant_id) != added:
        deps.stage_expiries.remove(added)


def _read_stage(tenant_id: str, deps: Dependencies) -> Stage:
    found = read_stages(tenant_id, deps.function_list, deps.objects, deps.stage_expiries)
    return found.get(tenant_id, Stage())


def _without_schedules(event: FunctionDeploy) -> FunctionDeploy:
    def remove(configuration: Configuration) -> Configuration:
        return replace(configuration, schedules=())

    layers, jobs = event.layers, event.jobs
    return replace(
        event,
        configuration=remove(event.configuration),
        layers=layers and replace(layers, file=remove(layers.file), flags=remove(layers.flags)),
        jobs=jobs and replace(jobs, schedules=()),
    )
