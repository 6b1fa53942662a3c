"""The format of Kubernetes resources in Pulumi's state: the live object and three keys of the provider."""

import secrets
from collections.abc import Callable
from typing import Any

from engine.kubernetes.objects import creation_id
from engine.kubernetes.objects.check import mark_secrets_like
from engine.kubernetes.objects.diff import SERVER_METADATA, prune
from engine.kubernetes.objects.normalization import (
    floats_to_ints,
    with_dashed_schema_keys,
    with_underscored_schema_keys,
)
from engine.provider import Properties
from engine.values.model import Secret, unwrap

Json = dict[str, Any]

INPUTS, INITIAL_API_VERSION, FIELD_MANAGER = "__inputs", "__initialApiVersion", "__fieldManager"

_SECRET_KEYS = ("data", "stringData")
_ANNOTATIONS_DROPPED_ON_IMPORT = frozenset(
    ("kubectl.kubernetes.io/last-applied-configuration", "deployment.kubernetes.io/revision")
)


def recorded_live(outputs: Properties) -> Json:
    """Return the live object from recorded outputs, in plain text and in the API server's spelling."""
    live = {key: unwrap(value) for key, value in outputs.items() if not key.startswith("__")}
    return _convert_schema_keys(live, with_dashed_schema_keys)


def recorded_inputs(outputs: Properties) -> Json:
    """Return `__inputs` from recorded outputs, in plain text and in the API server's spelling."""
    inputs = unwrap(outputs.get(INPUTS)) or {}
    return _convert_schema_keys(inputs, with_dashed_schema_keys)


def document_of(inputs: Properties) -> Json:
    """Return the document to send for checked inputs, with secrets in plain text."""
    plain: Json = floats_to_ints(unwrap(inputs))
    return plain


def outputs_of(live: Json, inputs: Properties, *, manager: str, initial_api_version: str) -> Properties:
    """Return the outputs to record for a live object and its inputs, with secrets marked."""
    outputs: Properties = mark_secrets_like(creation_id.remove(live), inputs)
    stored_inputs = inputs
    if live.get("kind") == "Secret" and live.get("apiVersion") == "v1":
        outputs = {key: _secret(value) if key in _SECRET_KEYS else value for key, value in outputs.items()}
    if live.get("kind") == "CustomResourceDefinition":
        outputs, stored_inputs = with_underscored_schema_keys(outputs), with_underscored_schema_keys(inputs)
    return {
        **outputs,
        INPUTS: stored_inputs,
        INITIAL_API_VERSION: initial_api_version,
        FIELD_MANAGER: manager,
    }


def refreshed_inputs(live: Json, inputs: Properties) -> Properties:
    """Return the inputs with their current values in the live object."""
    refreshed: Properties = mark_secrets_like(prune(live, unwrap(inputs)), inputs)
    return _secret_inputs(refreshed)


def read(
    live: Json, inputs: Properties, outputs: Properties, *, builtin: bool
) -> tuple[Properties, Properties]:
    """Return inputs and outputs for a live object that was refreshed or imported.

    `inputs` and `outputs` are the recorded ones, empty for an import.
    """
    live = creation_id.remove(live)
    if outputs.get(INPUTS):
        new_inputs = refreshed_inputs(live, inputs or outputs[INPUTS])
    else:
        new_inputs = imported_inputs(live, builtin=builtin)
    manager = outputs.get(FIELD_MANAGER) or new_manager()
    initial = outputs.get(INITIAL_API_VERSION) or live["apiVersion"]
    return new_inputs, outputs_of(live, new_inputs, manager=manager, initial_api_version=initial)


def imported_inputs(live: Json, *, builtin: bool) -> Properties:
    """Return inputs for an imported object.

    For a custom resource these are only apiVersion, kind, name and namespace, as in Pulumi's provider,
    because its other fields may come from controllers.
    """
    metadata = live["metadata"]
    if not builtin:
        identity = {key: metadata[key] for key in ("name", "namespace") if key in metadata}
        return {"apiVersion": live["apiVersion"], "kind": live["kind"], "metadata": identity}
    inputs = {key: value for key, value in live.items() if key != "status"}
    dropped = SERVER_METADATA - {"deletionGracePeriodSeconds", "deletionTimestamp"}
    input_metadata = {key: value for key, value in metadata.items() if key not in dropped}
    if "annotations" in input_metadata:
        input_metadata["annotations"] = {
            key: v
            for key, v in input_metadata["annotations"].items()
            if key not in _ANNOTATIONS_DROPPED_ON_IMPORT
        }
        if not input_metadata["annotations"]:
            del input_metadata["annotations"]
    return _secret_inputs({**inputs, "metadata": input_metadata})


def new_manager() -> str:
    """Return a new field manager for a resource: `pulumi-kubernetes-` and 8 random hex digits."""
    return f"pulumi-kubernetes-{secrets.token_hex(4)}"


def preview_outputs(live: Json, old_inputs: Json, news: Properties) -> Properties:
    """Return the likely outputs of an update: the live object with the new inputs.

    Status and version metadata are omitted, so that they count as unknown.
    """
    return without_server_fields(_overlay(live, old_inputs, news))


def without_server_fields(outputs: Properties, *, new: bool = False) -> Properties:
    """Return preview outputs without status and version metadata, which only a real run knows.

    For a `new` object, the UID and creation time are also omitted.
    """
    rest = {key: value for key, value in outputs.items() if key != "status"}
    if isinstance(rest.get("metadata"), dict):
        omitted_keys = ("generation", "managedFields", "resourceVersion") + ("creationTimestamp", "uid") * new
        rest["metadata"] = {key: value for key, value in rest["metadata"].items() if key not in omitted_keys}
    return rest


def _overlay(live: Any, old: Any, new: Any) -> Any:
    """Return `live` overwritten by `new`. Keys of `old` that `new` lacks are removed."""
    if isinstance(live, dict) and isinstance(new, dict):
        before = old if isinstance(old, dict) else {}
        server_fields = {key: value for key, value in live.items() if key not in before and key not in new}
        return {
            **server_fields,
            **{key: _overlay(live.get(key), before.get(key), value) for key, value in new.items()},
        }
    if isinstance(live, list) and isinstance(new, list) and len(live) == len(new):
        olds = old if isinstance(old, list) and len(old) == len(new) else [None] * len(new)
        return [_overlay(*items) for items in zip(live, olds, new, strict=True)]
    return new


def _convert_schema_keys(document: Json, convert: Callable[[Any], Any]) -> Json:
    return dict(convert(document)) if document.get("kind") == "CustomResourceDefinition" else document


def _secret_inputs(inputs: Properties) -> Properties:
    if inputs.get("kind") != "Secret" or inputs.get("apiVersion") != "v1":
        return inputs
    return {key: _secret(value) if key in _SECRET_KEYS else value for key, value in inputs.items()}


def _secret(value: Any) -> Any:
    return value if isinstance(value, Secret) else Secret(unwrap(value))
