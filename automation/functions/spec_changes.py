"""Computes the spec that an event asks for: what it builds on, what it changes, and whether that is valid."""

from dataclasses import astuple, fields, replace
from typing import Any, Final

from automation.errors import InvalidEvent
from automation.events import cron
from automation.events.configuration import (
    HANDLER_EVENT,
    NEW_FUNCTION_CONFIGURATION,
    PAYLOAD_FORMAT_1,
    WITH_AWS_VARIABLES,
    Configuration,
)
from automation.events.function_spec import sizes
from automation.events.function_spec.aliases import to_documented_name
from automation.events.model import BuildStart, FunctionDeploy, FunctionEvent
from automation.functions import setting_layers
from automation.functions.description import describe
from automation.functions.inputs import EventInput, PreparedBuild, Promotion
from automation.functions.remedies import RolloutConflict, promotions, rollback_remedy
from automation.functions.spec import Spec
from automation.functions.state import Build, Deployment, FunctionState
from automation.source import protocols
from components.manifests.function_variables import RESERVED_IF_DURABLE, reserved_name_message

_NEW_FUNCTION_SPEC: Final = Spec(configuration=NEW_FUNCTION_CONFIGURATION, runtime="")


def select_base(state: FunctionState, request: EventInput) -> Build | Deployment | None:
    """Return the build or deployment that an event builds on, or None for a new function.

    That is the newest deployment, or the build in progress if that needs no replay test. An attempt that has
    failed, was cancelled or is blocked counts only for its own retry, or if there is no deployment yet.
    The same holds for the build of an upgrade.
    """
    event, build, running = request.event, state.build, state.deployment
    if (
        isinstance(event, BuildStart)
        and event.revision
        and (rebuilt := state.find_deployment(event.revision))
    ):
        return rebuilt
    if build is None or running is None:
        return running or build
    if is_rebuild(state, event):
        return running
    if isinstance(event, BuildStart) and event.retry:
        return _select_retried(state, build, running)
    has_code = not isinstance(event, FunctionDeploy) or event.has_source
    is_untested = state.build_needs_replay_test or request.differing_calls is not None
    return build if build.is_live and has_code and not (is_untested or state.upgrade) else running


def is_rebuild(state: FunctionState, event: FunctionEvent) -> bool:
    """Return whether an event builds the serving code again. If none has ever served, it is a retry."""
    return (
        isinstance(event, BuildStart) and event.serving and any(each.ready_at for each in state.deployments)
    )


def reject_during_rollout(state: FunctionState) -> InvalidEvent:
    """Return the error for a change that names no code, while two revisions have a claim to the traffic."""
    function, newest, stable = state.function, state.deployment, state.serving
    assert newest is not None
    assert stable is not None
    summary = f"{function} is rolling out a revision, and this change does not say which code it is for"
    first = f"promote it (CLI: `kn-lambda promote {function} --all`)" if state.has_canary else "wait for it"
    description = describe(state)
    rollback = rollback_remedy(description, stable.number, f"Roll back to revision {stable.number}")
    return RolloutConflict(
        f"{summary}; revision {newest.number} is replacing revision {stable.number}, so {first}, or "
        f"roll back (CLI: `kn-lambda rollback {function} {stable.number}`); then repeat the change",
        str(function),
        (promotions(description)[-1], rollback) if state.has_canary else (rollback,),
        public=f"{summary}; promote it or roll back first",
    )


def _select_retried(state: FunctionState, build: Build, running: Deployment) -> Build | Deployment:
    """Return what a retry repeats. If later changes have replaced that, their settings stay."""
    if state.replay_test and state.replay_test.is_open and state.replay_test.is_built:
        return state.replay_test.candidate
    return build if build.is_unfinished else running


def base_spec(state: FunctionState, request: EventInput) -> Spec:
    """Return the spec that an event builds on."""
    base = select_base(state, request)
    if base is None:
        return _initial_spec(request.build, request.promotion)
    return base.current_spec if isinstance(base, Deployment) else base.spec


def _initial_spec(build: PreparedBuild | None, promotion: Promotion | None) -> Spec:
    """Return a new function's defaults, which depend on its code."""
    if build is None:
        return _NEW_FUNCTION_SPEC
    configuration = NEW_FUNCTION_CONFIGURATION
    if promotion:  # The code gets its events as in the stage where it was tested.
        event_format = dict(promotion.deployment.spec.configuration.env).get(HANDLER_EVENT, "mixed")
        configuration = replace(configuration, env=((HANDLER_EVENT, event_format),))
    if build.reads_payload_format_1:
        configuration = replace(configuration, env=(*configuration.env, PAYLOAD_FORMAT_1))
    if build.needs_aws_variables:
        configuration = replace(configuration, env=(*configuration.env, WITH_AWS_VARIABLES))
    if build.is_aws_lambda:
        configuration = replace(configuration, default_concurrency=1)
    return replace(_NEW_FUNCTION_SPEC, configuration=configuration)


def apply_event(base: Spec, request: EventInput) -> Spec:
    """Return the spec with an event's settings. Only `function.deploy` and its aliases have any.

    Raises InvalidEvent if the spec becomes too large, or has a setting that a durable or an ordered function
    cannot have.
    """
    event = request.event
    if not isinstance(event, FunctionDeploy):
        return base
    spec = replace(setting_layers.apply_settings(base, event).spec, is_preview=event.is_preview)
    # Partial updates add up. A spec that an earlier release has stored may stay as large as it is.
    sizes.check(_list_sections(spec), allowed_bytes=sizes.measure(_list_sections(base)))
    configuration = spec.configuration
    if configuration.ordered:
        _check_ordered(configuration)
    if not configuration.durable:
        return spec
    if reserved := event.configuration.variables & RESERVED_IF_DURABLE:
        raise InvalidEvent(f"spec.env: {reserved_name_message(min(reserved))}")
    if configuration.http or configuration.public:
        raise InvalidEvent(
            "spec.http: a durable function cannot serve HTTP requests; remove `durable` or `http`"
        )
    if configuration.retry_attempts or configuration.retry_errors:
        raise InvalidEvent(
            "spec.retries: a durable function retries its steps, not its events; remove `retries`, and give "
            "the steps a retry strategy"
        )
    protocol, _ = protocols.parse_setting(spec.handler or "")
    if protocol in (protocols.HTTP, protocols.LAMBDA):
        raise InvalidEvent(
            f"spec.durable: a function with the protocol {protocol} cannot be durable; set `durable: false`, "
            "or write it in Python, JavaScript or TypeScript"
        )
    return spec


def _check_ordered(configuration: Configuration) -> None:
    if configuration.durable:
        raise InvalidEvent(
            "spec.ordered: a durable function cannot be ordered, because its runs overlap; remove `durable` "
            "or `ordered`"
        )
    if configuration.retry_attempts:
        raise InvalidEvent(
            "spec.ordered: an ordered function retries its event until it succeeds; remove "
            "`retries.attempts` or `ordered`"
        )


def _list_sections(spec: Spec) -> dict[str, Any]:
    """Return the values of a spec by the documented name of their setting."""
    values = zip(fields(spec.configuration), astuple(spec.configuration), strict=True)
    sections = {to_documented_name(field.name): value for field, value in values}
    return {**sections, "runtime": spec.handler, "jobs": spec.jobs and astuple(spec.jobs)}


def notes(state: FunctionState, request: EventInput) -> tuple[str, ...]:
    """Return notes for an event's sender about the resulting settings."""
    event = request.event
    if not isinstance(event, FunctionDeploy):
        return ()
    found = setting_layers.apply_settings(base_spec(state, request), event).notes if event.layers else ()
    for schedule in event.configuration.schedules:
        if translated := cron.translate_from_aws(schedule.cron):
            found += (
                f"warning: the schedule `{schedule.cron}` has AWS's format, but its first field means "
                f"seconds here; for its meaning on AWS, write `{translated}`",
            )
    if request.build and (manifest := request.build.unpinned_manifest):
        found += (f"the packages in {manifest} are not pinned, so the build may also update them",)
    if event.has_source and state.managed_by not in ("", event.managed_by):
        found += (f"{state.managed_by} has managed this function; its next update overwrites this change",)
    return found
