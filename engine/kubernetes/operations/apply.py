"""Updates objects by server-side apply.

The first update takes two requests, because it first transfers the ownership of fields (see
`field_ownership`). Later updates take one request. The applied document has the object's UID, so no read is
needed to detect a different object with the same name.
"""

from dataclasses import dataclass
from typing import Any

from engine.kubernetes.objects.annotations import annotation, is_true
from engine.kubernetes.objects.cluster import Target
from engine.kubernetes.objects.diff import SERVER_METADATA
from engine.kubernetes.objects.error_messages import UID_MISMATCH
from engine.kubernetes.operations.field_ownership import (
    CREATE_MANAGER,
    owned_by,
    transfer_all,
    transfer_by_index,
    without_defaults,
)
from engine.values import paths
from kn_common.kubernetes_client.rest import Conflict, Invalid, NotFound

Json = dict[str, Any]

_NULL_VALUE_ERROR = 'Invalid value: "null"'
"""Part of the server's rejection of an object that becomes empty by an apply (API server 1.34)."""


def update(
    target: Target,
    document: Json,
    live: Json,
    *,
    manager: str,
    previous: str | None = None,
    force: bool = False,
    ignored: tuple[str, ...] = (),
) -> Json:
    """Apply the document with the field manager, and return the object.

    `live` is the recorded object. `previous` is the previous field manager, if it was different. `ignored`
    lists the ignoreChanges paths. Raises Conflict if another manager owns a changed field. If the object does
    not exist, raises an ApiError for which `error_messages.is_missing` is true.
    """
    metadata = live["metadata"]
    if target.kind.kind == "CustomResourceDefinition":
        return _replace(target, document, metadata["uid"])
    force = force or forced(document) or not metadata.get("managedFields")
    transfer = _OwnershipTransfer(target, manager, previous, metadata["uid"])
    transfer.transfer_from_recorded(metadata)
    if ignored:
        document = without_ignored(document, target.get(), ignored, manager)
    guarded = {**document, "metadata": {**document["metadata"], "uid": metadata["uid"]}}
    try:
        return _apply(target, guarded, manager, force)
    except Conflict as conflict:
        # The recorded managedFields may be outdated, so read the current ones before giving up.
        if UID_MISMATCH in conflict.message or not transfer.transfer_from_live():
            raise
        return _apply(target, guarded, manager, force)
    except Invalid as error:
        if _NULL_VALUE_ERROR not in error.message or not transfer.release_defaults(document):
            raise
        return _apply(target, guarded, manager, force)


def forced(document: Json) -> bool:
    """Return whether `pulumi.com/patchForce` requests ownership of conflicting fields."""
    return is_true(document, "patchForce")


def manager_of(document: Json, recorded: str | None, new_manager: str) -> str:
    """Return the field manager: from the annotation, the recorded one, or the new one."""
    return annotation(document, "patchFieldManager") or recorded or new_manager


def _apply(target: Target, document: Json, manager: str, force: bool) -> Json:
    query = {"fieldManager": manager} | ({"force": "true"} if force else {})
    return target.cluster.client.patch(target.path, document, "apply", **query)


@dataclass(frozen=True)
class _OwnershipTransfer:
    """Transfers the ownership of an object's fields to the manager that will apply them."""

    target: Target
    manager: str
    previous: str | None
    uid: str

    def transfer_from_recorded(self, metadata: Json) -> None:
        """Transfer ownership by the recorded metadata in one request.

        If it is outdated, use the live object.
        """
        patch = transfer_by_index(metadata, self.manager, self.previous)
        if patch is None:
            return
        if not (patch and self._try_patch(patch)):
            self.transfer_from_live()

    def transfer_from_live(self) -> bool:
        """Transfer ownership by the current managedFields. Returns whether anything was transferred."""
        for _ in range(3):  # controllers may write concurrently
            metadata = _get_with_uid(self.target, self.uid)["metadata"]
            patch = transfer_all(metadata, self.manager, self.previous)
            if patch is None:
                return False
            if self._try_patch(patch):
                return True
        return False

    def release_defaults(self, document: Json) -> bool:
        """Release fields that the server added to objects declared as empty. Returns whether there were any.

        If the owner of defaults in `spec` applied `spec: {}`, the server would remove them and convert the
        empty object to null.
        """
        metadata = _get_with_uid(self.target, self.uid)["metadata"]
        patch = without_defaults(metadata, self.manager, document)
        return patch is not None and self._try_patch(patch)

    def _try_patch(self, patch: list[Json]) -> bool:
        """Send the patch. Returns whether its tests succeeded."""
        try:
            self.target.cluster.client.patch(self.target.path, patch, "json")
        except (Invalid, Conflict):
            return False
        return True


def _get_with_uid(target: Target, uid: str) -> Json:
    """Read the object with this uid. Raises NotFound if it does not exist or was replaced."""
    live = target.get()
    live_uid = live["metadata"]["uid"]
    if live_uid != uid:
        raise NotFound(
            404, "NotFound", f"{target} was replaced by another object: its uid is {live_uid}, not {uid}"
        )
    return live


def _replace(target: Target, document: Json, uid: str) -> Json:
    """Replace a CustomResourceDefinition.

    Its lists have no merge keys, so an apply cannot remove versions.
    """
    live = _get_with_uid(target, uid)["metadata"]
    metadata = {**document["metadata"], "resourceVersion": live["resourceVersion"], "uid": uid}
    return target.cluster.client.replace(
        target.path, {**document, "metadata": metadata}, fieldManager=CREATE_MANAGER
    )


def without_ignored(document: Json, live: Json, ignored: tuple[str, ...], manager: str) -> Json:
    """Remove ignored fields that other managers own, and use the live values for the rest."""
    metadata = {name: value for name, value in live["metadata"].items() if name not in SERVER_METADATA}
    writable = {**live, "metadata": metadata}
    for text in ignored:
        path = paths.parse(text)
        owned_by_manager, owned_by_others = owned_by(live["metadata"], path, manager)
        if owned_by_others and not owned_by_manager:
            document = _with_value(document, path, None)
        elif (value := _value(writable, path)) is not None:
            document = _with_value(document, path, value)
    return document


def _with_value(document: Any, path: paths.Path, value: Any) -> Any:
    """Return the document with the value at the path, or without the field if the value is None.

    Unchanged if the path does not exist.
    """
    key, *rest = path
    if isinstance(key, int):
        if not isinstance(document, list) or key >= len(document):
            return document
        new_item = _with_value(document[key], tuple(rest), value) if rest else value
        return [new_item if index == key else item for index, item in enumerate(document)]
    if not isinstance(document, dict) or key not in document:
        return document
    if rest:
        return {**document, key: _with_value(document[key], tuple(rest), value)}
    other_fields = {name: item for name, item in document.items() if name != key}
    return other_fields if value is None else {**other_fields, key: value}


def _value(document: Any, path: paths.Path) -> Any:
    for key in path:
        if isinstance(key, int):
            document = document[key] if isinstance(document, list) and key < len(document) else None
        else:
            document = document.get(key) if isinstance(document, dict) else None
    return document
