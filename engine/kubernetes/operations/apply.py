"""Updates objects by server-side apply.

The first update takes two requests, because it first transfers the ownership of fields (see `ownership`).
Later ones take one: the applied document has the object's uid, so that no read is needed to detect another
object with its name.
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
    transfer_by_index,
    transfer_whole,
    without_defaults,
)
from engine.values import paths
from kubernetes_client.rest import Conflict, Invalid, NotFound

Json = dict[str, Any]

_NULL = 'Invalid value: "null"'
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
    """Apply the document with the manager and return the object.

    `live` is the recorded object, `previous` the last manager if it was another one, and `ignored` has the
    paths of ignoreChanges. Raises Conflict if others own a changed field, and ApiErrors for which
    `error_messages.is_missing` is true if the object does not exist.
    """
    metadata = live["metadata"]
    if target.kind.kind == "CustomResourceDefinition":
        return _replace(target, document, metadata["uid"])
    force = force or forced(document) or not metadata.get("managedFields")
    transfer = _OwnershipTransfer(target, manager, previous, metadata["uid"])
    transfer.by_recorded(metadata)
    if ignored:
        document = without_ignored(document, target.get(), ignored, manager)
    guarded = {**document, "metadata": {**document["metadata"], "uid": metadata["uid"]}}
    try:
        return _apply(target, guarded, manager, force)
    except Conflict as conflict:
        # The recorded managedFields may be outdated, so read the present ones before giving up.
        if UID_MISMATCH in conflict.message or not transfer.by_live():
            raise
        return _apply(target, guarded, manager, force)
    except Invalid as refusal:
        if _NULL not in refusal.message or not transfer.release_defaults(document):
            raise
        return _apply(target, guarded, manager, force)


def forced(document: Json) -> bool:
    """Return whether the program requests to take fields from their owners."""
    return is_true(document, "patchForce")


def manager_of(document: Json, recorded: str | None, minted: str) -> str:
    """Return the field manager: from the annotation, the recorded one, or the new one."""
    return annotation(document, "patchFieldManager") or recorded or minted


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

    def by_recorded(self, metadata: Json) -> None:
        """Transfer ownership by the recorded metadata in one request.

        If it is outdated, use the live object.
        """
        patch = transfer_by_index(metadata, self.manager, self.previous)
        if patch is None:
            return
        if not (patch and self._sent(patch)):
            self.by_live()

    def by_live(self) -> bool:
        """Transfer ownership by the present managedFields. Returns whether there was anything to transfer."""
        for _ in range(3):  # controllers may write in between
            metadata = _own(self.target, self.uid)["metadata"]
            patch = transfer_whole(metadata, self.manager, self.previous)
            if patch is None:
                return False
            if self._sent(patch):
                return True
        return False

    def release_defaults(self, document: Json) -> bool:
        """Release fields that the server added to objects declared as empty. Returns whether there were any.

        If the owner of defaults in `spec` applied `spec: {}`, the server would remove them and convert the
        empty object to null.
        """
        metadata = _own(self.target, self.uid)["metadata"]
        patch = without_defaults(metadata, self.manager, document)
        return patch is not None and self._sent(patch)

    def _sent(self, patch: list[Json]) -> bool:
        """Send the patch. Returns whether its tests succeeded."""
        try:
            self.target.cluster.client.patch(self.target.path, patch, "json")
        except (Invalid, Conflict):
            return False
        return True


def _own(target: Target, uid: str) -> Json:
    """Read the object with this uid. Raises NotFound if it does not exist or was replaced."""
    live = target.get()
    found = live["metadata"]["uid"]
    if found != uid:
        raise NotFound(
            404, "NotFound", f"{target} was replaced by another object: its uid is {found}, not {uid}"
        )
    return live


def _replace(target: Target, document: Json, uid: str) -> Json:
    """Replace a CustomResourceDefinition.

    Its lists have no merge keys, so that an apply cannot remove versions.
    """
    live = _own(target, uid)["metadata"]
    metadata = {**document["metadata"], "resourceVersion": live["resourceVersion"], "uid": uid}
    return target.cluster.client.replace(
        target.path, {**document, "metadata": metadata}, fieldManager=CREATE_MANAGER
    )


def without_ignored(document: Json, live: Json, ignored: tuple[str, ...], manager: str) -> Json:
    """Remove ignored fields that others own from the document, and use the live values of the rest."""
    metadata = {name: value for name, value in live["metadata"].items() if name not in SERVER_METADATA}
    writable = {**live, "metadata": metadata}
    for text in ignored:
        path = paths.parse(text)
        ours, others = owned_by(live["metadata"], path, manager)
        if others and not ours:
            document = _with(document, path, None)
        elif (value := _value(writable, path)) is not None:
            document = _with(document, path, value)
    return document


def _with(document: Any, path: paths.Path, value: Any) -> Any:
    """Return the document with the value at the path, or without the field if the value is None.

    Unchanged if the path does not exist.
    """
    key, *rest = path
    if isinstance(key, int):
        if not isinstance(document, list) or key >= len(document):
            return document
        put = _with(document[key], tuple(rest), value) if rest else value
        return [put if index == key else item for index, item in enumerate(document)]
    if not isinstance(document, dict) or key not in document:
        return document
    if rest:
        return {**document, key: _with(document[key], tuple(rest), value)}
    others = {name: item for name, item in document.items() if name != key}
    return others if value is None else {**others, key: value}


def _value(document: Any, path: paths.Path) -> Any:
    for key in path:
        if isinstance(key, int):
            document = document[key] if isinstance(document, list) and key < len(document) else None
        else:
            document = document.get(key) if isinstance(document, dict) else None
    return document
