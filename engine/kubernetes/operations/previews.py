"""Server-side dry runs for previews: the API server returns a result without storing it.

This is optional, because it needs write permissions and one request per resource. Otherwise previews are
computed from the state (`recorded_state.preview_outputs`).
"""

from typing import Any

from engine.kubernetes.objects import recorded_state
from engine.kubernetes.objects.cluster import Target
from engine.kubernetes.objects.error_messages import provider_error
from engine.kubernetes.operations.field_ownership import CREATE_MANAGER
from engine.provider import Properties
from kn_common.kubernetes_client.rest import (
    AlreadyExists,
    ApiError,
    Forbidden,
    NotFound,
    Unreachable,
)

Json = dict[str, Any]

_NO_DRY_RUN = "dry run"
"""Part of the message if an admission webhook with side effects rejects dry runs."""


def create(target: Target, document: Json, inputs: Properties) -> Properties:
    """Return the result of a create, without a status.

    Returns the inputs if a dry run is impossible: without write permission, in a missing namespace, with a
    webhook that rejects dry runs, or if an old object still has the name. Raises ProviderError if the server
    rejects the object.
    """
    query = {"fieldManager": CREATE_MANAGER, "dryRun": "All"}
    try:
        live = target.cluster.client.create(target.collection, document, **query)
    except (Forbidden, NotFound, AlreadyExists):
        return inputs
    except (ApiError, Unreachable) as error:
        if _rejects_dry_run(error):
            return inputs
        raise provider_error(error, "create", target) from error
    outputs = recorded_state.outputs_of(
        live, inputs, manager=recorded_state.new_manager(), initial_api_version=document["apiVersion"]
    )
    return recorded_state.without_server_fields(outputs, new=True)


def update(
    target: Target, document: Json, news: Properties, recorded: Properties, *, force: bool
) -> Properties:
    """Return the result of an update. Without write permission, it is computed from the state.

    Fields that the create manager owns do not conflict, because an update would transfer them first. Raises
    ProviderError if the server rejects the change.
    """
    live = recorded_state.recorded_live(recorded)
    local = recorded_state.preview_outputs(live, recorded_state.recorded_inputs(recorded), news)
    manager = str(recorded.get(recorded_state.FIELD_MANAGER) or recorded_state.new_manager())
    force = force or _is_owned_by_create_manager(live)
    query = {"fieldManager": manager, "dryRun": "All"} | ({"force": "true"} if force else {})
    try:
        result = target.cluster.client.patch(target.path, document, "apply", **query)
    except Forbidden:
        return local
    except (ApiError, Unreachable) as error:
        if _rejects_dry_run(error):
            return local
        raise provider_error(error, "update", target) from error
    initial = str(recorded.get(recorded_state.INITIAL_API_VERSION) or document["apiVersion"])
    return recorded_state.without_server_fields(
        recorded_state.outputs_of(result, news, manager=manager, initial_api_version=initial)
    )


def _is_owned_by_create_manager(live: Json) -> bool:
    """Return whether the field manager used for creates still owns fields."""
    entries = (live.get("metadata") or {}).get("managedFields") or []
    return any(entry.get("manager") == CREATE_MANAGER for entry in entries)


def _rejects_dry_run(error: ApiError | Unreachable) -> bool:
    return isinstance(error, ApiError) and _NO_DRY_RUN in error.message.lower().replace("-", " ")
