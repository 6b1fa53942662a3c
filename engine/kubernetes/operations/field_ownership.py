"""Transfers the ownership of an object's fields (managedFields) to the manager that applies them.

After a create by POST, the fields belong to `pulumi-kubernetes` with operation Update. A server-side apply by
the resource's own manager would conflict with this, and a forced one would keep fields that the program
removes later. Therefore the entry in managedFields is renamed by a JSON patch, which tests that the entry is
unchanged.
"""

import itertools
from typing import Any

from engine.kubernetes.objects import creation_id
from engine.values.paths import Path

Json = dict[str, Any]

CREATE_MANAGER = "pulumi-kubernetes"
"""The field manager of creates for all resources."""

_UPDATE_MANAGERS = ("kubectl", "before-first-apply", CREATE_MANAGER, "pulumi-resource-kubernetes")
_APPLY_MANAGERS = ("kubectl",)
# These are prefixes, as in pulumi-kubernetes, because kubectl commands use names such as kubectl-label.


def transfer_by_index(metadata: Json, manager: str, previous: str | None = None) -> list[Json] | None:
    """Return the JSON patch that transfers a single entry, based on recorded metadata.

    Returns None if there is nothing to transfer, and an empty list if current metadata is needed
    (`transfer_all`). The server rejects the patch with 422 if the entry has moved or the object was replaced.
    """
    entries = metadata.get("managedFields") or []
    to_transfer = [index for index, entry in enumerate(entries) if _should_transfer(entry, manager, previous)]
    if not to_transfer:
        return None
    if len(to_transfer) > 1 or any(_is_manager_entry(entry, manager) for entry in entries):
        return []
    index, entry = to_transfer[0], entries[to_transfer[0]]
    entry_path = f"/metadata/managedFields/{index}"
    patch = [
        {"op": "test", "path": "/metadata/uid", "value": metadata.get("uid")},
        {"op": "test", "path": f"{entry_path}/manager", "value": entry["manager"]},
        {"op": "test", "path": f"{entry_path}/operation", "value": entry["operation"]},
        {"op": "replace", "path": f"{entry_path}/manager", "value": manager},
        {"op": "replace", "path": f"{entry_path}/operation", "value": "Apply"},
    ]
    fields = entry.get("fieldsV1") or {}
    if (released := _release_creation_id(fields)) != fields:
        patch += [
            {"op": "test", "path": f"{entry_path}/fieldsV1", "value": fields},
            {"op": "replace", "path": f"{entry_path}/fieldsV1", "value": released},
        ]
    return patch


def transfer_all(metadata: Json, manager: str, previous: str | None = None) -> list[Json] | None:
    """Return the JSON patch that merges all transferable entries, or None if there are none.

    `metadata` must be current: the server rejects the patch with 422 if the resourceVersion has changed.
    """
    entries = metadata.get("managedFields") or []
    to_transfer = [entry for entry in entries if _should_transfer(entry, manager, previous)]
    if not to_transfer:
        return None
    manager_entries = [entry for entry in entries if _is_manager_entry(entry, manager)]
    fields: Json = {}
    for entry in manager_entries + to_transfer:
        fields = _union(fields, _release_creation_id(entry.get("fieldsV1") or {}))
    merged = {
        **(manager_entries or to_transfer)[0],
        "manager": manager,
        "operation": "Apply",
        "fieldsV1": fields,
    }
    rest = [entry for entry in entries if entry not in to_transfer and entry not in manager_entries]
    return [
        {"op": "test", "path": "/metadata/resourceVersion", "value": metadata.get("resourceVersion")},
        {"op": "replace", "path": "/metadata/managedFields", "value": [merged, *rest]},
    ]


def without_defaults(metadata: Json, manager: str, document: Json) -> list[Json] | None:
    """Return the JSON patch that releases the manager's fields inside objects declared as empty.

    Returns None if there are no such fields. `metadata` must be current, as for `transfer_all`.
    """
    entries = metadata.get("managedFields") or []
    new_entries = [
        {**entry, "fieldsV1": _without_empty_objects(entry.get("fieldsV1") or {}, document)}
        if _is_manager_entry(entry, manager)
        else entry
        for entry in entries
    ]
    if new_entries == entries:
        return None
    return [
        {"op": "test", "path": "/metadata/resourceVersion", "value": metadata.get("resourceVersion")},
        {"op": "replace", "path": "/metadata/managedFields", "value": new_entries},
    ]


def owned_by(metadata: Json, path: Path, manager: str) -> tuple[bool, bool]:
    """Return whether the manager owns the field at a path by apply, and whether others own it.

    Inside a list the owners of the whole list count, because managedFields identifies items by key, not by
    index.
    """
    owned_by_manager = owned_by_others = False
    keys = tuple(str(key) for key in itertools.takewhile(lambda key: isinstance(key, str), path))
    for entry in metadata.get("managedFields") or []:
        if _contains_path(entry.get("fieldsV1") or {}, keys):
            owned_by_manager, owned_by_others = (
                owned_by_manager or _is_manager_entry(entry, manager),
                owned_by_others or not _is_manager_entry(entry, manager),
            )
    return owned_by_manager, owned_by_others


def _release_creation_id(fields: Json) -> Json:
    """Return the owned fields as they would be if the create had not written a creation id.

    Otherwise the manager of an object that declares no annotations would own the whole map. Its first apply
    would then remove the annotations that admission webhooks have added.
    """
    key = f"f:{creation_id.ANNOTATION}"
    annotations = fields.get("f:metadata", {}).get("f:annotations", {})
    if key not in annotations:
        return fields
    metadata = _without(fields["f:metadata"], "f:annotations")
    if annotations.keys() - {key, "."}:
        metadata["f:annotations"] = _without(annotations, key)
    return {**fields, "f:metadata": metadata} if metadata else _without(fields, "f:metadata")


def _without(fields: Json, key: str) -> Json:
    return {name: children for name, children in fields.items() if name != key}


def _without_empty_objects(fields: Json, document: Json) -> Json:
    """Return the owned fields without those inside objects that are empty in the document."""
    values = {f"f:{key}": value for key, value in document.items() if isinstance(value, dict)}
    return {
        key: (_without_empty_objects(children, values[key]) if values[key] else {})
        if key in values
        else children
        for key, children in fields.items()
    }


def _should_transfer(entry: Json, manager: str, previous: str | None) -> bool:
    if entry.get("subresource") or _is_manager_entry(entry, manager):
        return False
    name, operation = str(entry.get("manager")), entry.get("operation")
    if operation == "Update":
        return name.startswith(_UPDATE_MANAGERS)
    return name.startswith(_APPLY_MANAGERS) or name == previous


def _is_manager_entry(entry: Json, manager: str) -> bool:
    matches = entry.get("manager") == manager and entry.get("operation") == "Apply"
    return matches and not entry.get("subresource")


def _contains_path(fields: Json, keys: tuple[str, ...]) -> bool:
    for key in keys:
        if f"f:{key}" not in fields:
            return False
        fields = fields[f"f:{key}"]
    return True


def _union(left: Json, right: Json) -> Json:
    return {
        key: _union(left.get(key, {}), right.get(key, {}))
        if isinstance(left.get(key, {}), dict)
        else left[key]
        for key in left.keys() | right.keys()
    }
