"""Completes a deployment with what its sender has left to the control plane.

That is the revision to promote, the settings in the code's function.yaml, and the Secret for each name in
`spec.secrets`. The result is an event that the CLI could have sent, so plans, gates and quotas apply to it.
"""

from dataclasses import replace

from automation.builds import preparation
from automation.dependencies import Dependencies
from automation.errors import InvalidEvent
from automation.events.configuration import Configuration
from automation.events.model import FunctionDeploy, FunctionEvent
from automation.functions import admission
from automation.functions.inputs import CodeRequest
from automation.secrets.function_secrets import secret_name_of, shared_owner
from automation.specs.archived_manifest import apply_manifest
from automation.specs.variables import choose_secrets
from automation.stages import promotion


def resolve(event: FunctionEvent, deps: Dependencies) -> tuple[FunctionEvent, list[str]]:
    """Return the event to process, and notes for its reply. Raises PlatformError."""
    if not (isinstance(event, FunctionDeploy) and _is_incomplete(event)):
        return event, []
    if deps.state(event.function).has_handled(event.meta):  # Its archive or its secrets may be gone by now.
        return event, []
    promoted, notes = None, list[str]()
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
    return _resolve_secrets(event, deps), notes


def _is_incomplete(event: FunctionDeploy) -> bool:
    is_open_promotion = event.promoted_from and (
        event.promotes_stored_code or not event.promoted_from.revision
    )
    return bool(is_open_promotion or event.manifest_overrides is not None or _list_unresolved_keys(event))


def _list_unresolved_keys(event: FunctionDeploy) -> list[str]:
    return [variable.key for variable in admission.list_secret_variables(event) if not variable.secret]


def _resolve_secrets(event: FunctionDeploy, deps: Dependencies) -> FunctionDeploy:
    function, keys = event.function, _list_unresolved_keys(event)
    if not keys:
        return event
    deps.secret_owners.require_for_function(function, dry_run=True)
    own, shared = (
        deps.secret_storage.read(secret_name_of(owner))
        for owner in (function, shared_owner(function.third_party_id))
    )
    if missing := [key for key in keys if key not in own and key not in shared]:
        raise InvalidEvent(
            f"spec.secrets: no value is stored for {', '.join(missing)}; store one for {function.label}, or "
            "a shared one for its tenant and stage, and deploy again"
        )
    chosen = choose_secrets(str(function), keys, own)

    def complete(configuration: Configuration) -> Configuration:
        secrets = (replace(each, secret=each.secret or chosen[each.key]) for each in configuration.secrets)
        return replace(configuration, secrets=tuple(secrets))

    layers = event.layers
    return replace(
        event,
        configuration=complete(event.configuration),
        layers=layers and replace(layers, file=complete(layers.file), flags=complete(layers.flags)),
    )
