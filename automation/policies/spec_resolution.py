"""Completes a deployment with what its sender has left to the control plane.

That is the revision to promote, the settings in the code's function.yaml, and the Secret for each name in
`spec.secrets`. The result is an event that the CLI could have sent, so plans, gates and quotas apply to it.
A restart chooses the Secrets again.

The CLI applies the same rules itself, so that it works with earlier control planes.
"""

from dataclasses import replace

from automation.builds import preparation
from automation.dependencies import Dependencies
from automation.errors import InvalidEvent
from automation.events.configuration import ALL_FIELDS, Configuration
from automation.events.function_spec.aliases import to_documented_name
from automation.events.model import FunctionDeploy, FunctionEvent, FunctionRestart
from automation.functions import admission, setting_layers, spec_changes
from automation.functions.inputs import CodeRequest, EventInput, Promotion
from automation.functions.spec import Spec
from automation.functions.state import FunctionState
from automation.functions.texts import abbreviate
from automation.secrets import secret_values
from automation.secrets.function_secrets import secret_name_of, shared_owner
from automation.specs.archived_manifest import apply_manifest
from automation.specs.variables import choose_secrets
from automation.stages import promotion


def resolve(event: FunctionEvent, deps: Dependencies) -> tuple[FunctionEvent, list[str]]:
    """Return the event to process, and notes for its reply. Raises PlatformError."""
    if isinstance(event, FunctionRestart):
        return replace(event, secret_sources=_choose_sources(event, deps)), []
    if not isinstance(event, FunctionDeploy):
        return event, []
    if not (_is_incomplete(event) or _list_own_keys(event)):
        return event, []
    state = deps.state(event.function)
    if state.has_handled(event.meta):  # Its archive or its secrets may be gone by now.
        return event, []
    promoted, notes, before = None, list[str](), spec_changes.base_spec(state, EventInput(event=event))
    if event.promoted_from:
        source = deps.state(event.function.in_stage(event.promoted_from.stage))
        promoted = promotion.select_revision(event, source, deps.settings.scans)
    if event.manifest_overrides is not None:
        request = CodeRequest(event=event, handler=event.handler)
        with preparation.open_code(request.promoting(promoted), deps.store, deps.settings) as (_, code):
            event, notes = apply_manifest(event, code)
        admission.admit(event, deps.settings)
    if promoted:
        event = promotion.pin_revision(event, promoted)
        promotion.require_file_settings(event, before, promoted)
    if event.manifest_overrides is not None and event.manifest_settings is None:
        # A partial update keeps the settings of an earlier file, unless a new file replaces it.
        event = replace(
            event, manifest_settings=frozenset() if event.specified_fields == ALL_FIELDS else None
        )
        notes += _check_missing_manifest(event, before, promoted, deps)
    return _resolve_secrets(event, state, deps), notes


def _choose_sources(event: FunctionRestart, deps: Dependencies) -> tuple[tuple[str, str], ...]:
    """Return the Secret for each variable of `spec.secrets` that has a value."""
    function = event.function
    own, shared = secret_name_of(function), secret_name_of(shared_owner(function.third_party_id))
    state = deps.state(function)
    variables = state.configuration.secrets
    keys = [each.key for each in variables if each.name == each.key and each.secret in (own, shared)]
    if not keys:
        return ()
    try:
        deps.secret_owners.require_for_function(function, dry_run=True)
    except InvalidEvent:  # The Secret of that name is another function's.
        return ()
    own_data = deps.secret_storage.read(own)
    own_keys = own_data.keys() - secret_values.select_ended(own_data, state.ended_secrets)
    shared_keys = deps.secret_storage.read(shared)
    stored = [key for key in keys if key in own_keys or key in shared_keys]
    return tuple(choose_secrets(str(function), stored, own_keys).items())


def _check_missing_manifest(
    event: FunctionDeploy, before: Spec, promoted: Promotion | None, deps: Dependencies
) -> list[str]:
    """Return a note on the settings that are lost without function.yaml, or raise InvalidEvent."""
    assert event.manifest_overrides is not None
    after = setting_layers.apply_settings(before, event).spec
    paths = setting_layers.list_lost_settings(before, after)
    if promoted:
        paths += setting_layers.list_lost_settings(promoted.deployment.spec, after, only_from_file=True)
    cleared = {
        to_documented_name(name) for name, value in event.manifest_overrides["spec"].items() if not value
    }
    lost = abbreviate(
        sorted({path for path in paths if to_documented_name(path.split(".")[0]) not in cleared}), 20
    )
    if not lost:
        return []
    if promoted:
        raise promotion.rejection(
            event,
            f"its code has no function.yaml, so these settings would be lost: {lost}; send them in spec "
            "(CLI: promote the folder with --from-stage)",
        )
    # If no setting has come from a file, the sender only removes its own.
    if before.from_file != (setting_layers.FILE,):
        summary = "the code has no function.yaml in its top folder"
        raise InvalidEvent(
            f"{summary}, so these settings would be lost: {lost}; add the file, with only `spec: {{}}` if "
            "you want to remove them",
            public=summary,
        )
    return [f"these settings are removed, because neither function.yaml nor spec has them: {lost}"]


def _is_incomplete(event: FunctionDeploy) -> bool:
    return bool(event.promoted_from or event.manifest_overrides is not None or _list_unresolved_keys(event))


def _list_unresolved_keys(event: FunctionDeploy) -> list[str]:
    return [variable.key for variable in admission.list_secret_variables(event) if not variable.secret]


def _list_own_keys(event: FunctionDeploy) -> set[str]:
    own = secret_name_of(event.function)
    return {variable.key for variable in admission.list_secret_variables(event) if variable.secret == own}


def _may_inherit(event: FunctionDeploy, state: FunctionState) -> bool:
    """Return whether a deployment newly references a key that a deleted function may have left."""
    own = secret_name_of(event.function)
    in_use = {variable.key for variable in state.configuration.secrets if variable.secret == own}
    return bool(_list_own_keys(event) - in_use)


def _resolve_secrets(event: FunctionDeploy, state: FunctionState, deps: Dependencies) -> FunctionDeploy:
    function, keys = event.function, _list_unresolved_keys(event)
    if not (keys or _may_inherit(event, state)):
        return event
    deps.secret_owners.require_for_function(function, dry_run=True)
    own, shared = (
        deps.secret_storage.read(secret_name_of(owner))
        for owner in (function, shared_owner(function.third_party_id))
    )
    ended = secret_values.select_ended(own, state.ended_secrets)
    if needed := [
        key for key in ended if key in _list_own_keys(event) or (key in keys and key not in shared)
    ]:
        raise InvalidEvent(
            f"the value of {', '.join(needed)} belongs to a deleted function of the same name; store one for "
            f"{function.label}, and deploy again"
        )
    if missing := [key for key in keys if key not in own and key not in shared]:
        raise InvalidEvent(
            f"spec.secrets: no value is stored for {', '.join(missing)}; store one for {function.label}, or "
            "a shared one for its tenant and stage, and deploy again"
        )
    chosen = choose_secrets(str(function), keys, own.keys() - ended)

    def complete(configuration: Configuration) -> Configuration:
        secrets = (replace(each, secret=each.secret or chosen[each.key]) for each in configuration.secrets)
        return replace(configuration, secrets=tuple(secrets))

    layers = event.layers
    return replace(
        event,
        configuration=complete(event.configuration),
        layers=layers and replace(layers, file=complete(layers.file), flags=complete(layers.flags)),
    )
