"""Deletion: finalizers, dependents by ownerReferences, and the contents of namespaces.

In a real cluster, the garbage collector and the namespace controller do this asynchronously. Here it happens
synchronously, in the same order: an object is marked, its dependents are deleted, and then the object itself
is deleted.
"""

from collections.abc import Callable, Iterator

from local.emulator.apiserver.etcd import Storage
from local.emulator.apiserver.kinds import NAMESPACE, Kind, kind_of
from local.emulator.objects import Json, is_terminating, key, timestamp, with_metadata

FOREGROUND = "foregroundDeletion"


def delete(storage: Storage, kind: Kind, live: Json, propagation: str = "Background") -> Json:
    """Delete an object, or mark it if it has to wait. Return its last state."""
    uid, finalizers = live["metadata"]["uid"], live["metadata"].get("finalizers", [])
    if propagation == "Orphan":
        for child_kind, dependent in _dependents(storage, uid):
            storage.put(child_kind, _without_owner(dependent, uid))
    if propagation == "Foreground" and FOREGROUND not in finalizers:
        finalizers = [*finalizers, FOREGROUND]
    if not finalizers and kind is not NAMESPACE:
        return _remove(storage, kind, live)
    if (marked := _mark_deleted(kind, live, finalizers)) != live:
        live = storage.put(kind, marked)
    if FOREGROUND in finalizers:
        _delete_dependents(storage, uid, "Foreground")
    for child_kind, member in _namespace_contents(storage, kind, live):
        if not is_terminating(member):
            delete(storage, child_kind, member)
    _continue_deletion(storage, kind, storage.find(kind, *key(live)))
    return live


def commit(storage: Storage, kind: Kind, new: Json) -> Json:
    """Store an object, or remove it if its deletion is unblocked. Delete it if its owners are gone."""
    if _is_ready_to_remove(storage, kind, new):
        return _remove(storage, kind, new)
    stored = storage.put(kind, new)
    if _is_orphan(storage, stored):
        delete(storage, kind, stored)
    return stored


def resume(storage: Storage) -> None:
    """Finish the deletions that were interrupted when an earlier process exited."""
    for kind, obj in _select_all(storage, lambda obj: is_terminating(obj) or _is_orphan(storage, obj)):
        delete(storage, kind, obj)


def _mark_deleted(kind: Kind, live: Json, finalizers: list[str]) -> Json:
    since = live["metadata"].get("deletionTimestamp") or timestamp()
    # `kubectl describe` crashes on a pod that has a deletion timestamp but no grace period.
    marked = with_metadata(
        live, finalizers=finalizers or None, deletionTimestamp=since, deletionGracePeriodSeconds=0
    )
    return marked | {"status": {"phase": "Terminating"}} if kind is NAMESPACE else marked


def _remove(storage: Storage, kind: Kind, obj: Json) -> Json:
    last = storage.remove(kind, obj)
    for reference in last["metadata"].get("ownerReferences", ()):
        if owner_kind := kind_of(reference):
            _continue_deletion(storage, owner_kind, _owner(storage, last, reference))
    _delete_dependents(storage, last["metadata"]["uid"], "Background")
    _continue_deletion(storage, NAMESPACE, storage.find(NAMESPACE, None, key(last)[0]))
    return last


def _continue_deletion(storage: Storage, kind: Kind, obj: Json | None) -> None:
    """Continue the deletion of an object that may have waited for its dependents or its content."""
    if obj is None:
        return
    uid, finalizers = obj["metadata"]["uid"], obj["metadata"].get("finalizers", ())
    if FOREGROUND in finalizers and not any(
        reference["uid"] == uid and reference.get("blockOwnerDeletion")
        for _, dependent in _dependents(storage, uid)
        for reference in dependent["metadata"]["ownerReferences"]
    ):
        remaining = [name for name in finalizers if name != FOREGROUND]
        commit(storage, kind, with_metadata(obj, finalizers=remaining or None))
    elif _is_ready_to_remove(storage, kind, obj):
        _remove(storage, kind, obj)


def _is_ready_to_remove(storage: Storage, kind: Kind, obj: Json) -> bool:
    return (
        is_terminating(obj)
        and not obj["metadata"].get("finalizers")
        and not any(_namespace_contents(storage, kind, obj))
    )


def _delete_dependents(storage: Storage, uid: str, propagation: str) -> None:
    """Delete the dependents that have no other owner, and remove the owner reference from the rest.

    With foreground propagation, a dependent waits for its own dependents.
    """
    for kind, obj in _dependents(storage, uid):
        disowned = _without_owner(obj, uid)
        if "ownerReferences" in disowned["metadata"] and not _is_orphan(storage, disowned):
            storage.put(kind, disowned)
        elif not is_terminating(obj):
            has_dependents = any(_dependents(storage, obj["metadata"]["uid"]))
            delete(storage, kind, obj, propagation if has_dependents else "Background")


def _without_owner(obj: Json, uid: str) -> Json:
    other_owners = [reference for reference in obj["metadata"]["ownerReferences"] if reference["uid"] != uid]
    return with_metadata(obj, ownerReferences=other_owners or None)


def _is_orphan(storage: Storage, obj: Json) -> bool:
    """Return whether an object has owners and all are gone. Owners of unknown kinds count as present."""
    references = obj["metadata"].get("ownerReferences", ())
    return bool(references) and all(
        kind_of(reference) and not _owner(storage, obj, reference) for reference in references
    )


def _owner(storage: Storage, obj: Json, reference: Json) -> Json | None:
    kind = kind_of(reference)
    owner = storage.find(kind, key(obj)[0], reference["name"]) if kind else None
    return owner if owner and owner["metadata"]["uid"] == reference["uid"] else None


def _dependents(storage: Storage, uid: str) -> Iterator[tuple[Kind, Json]]:
    return _select_all(
        storage,
        lambda obj: any(reference["uid"] == uid for reference in obj["metadata"].get("ownerReferences", ())),
    )


def _namespace_contents(storage: Storage, kind: Kind, obj: Json) -> Iterator[tuple[Kind, Json]]:
    """Yield all objects in a namespace. Yield nothing if `obj` is not a Namespace."""
    if kind is NAMESPACE:
        yield from _select_all(
            storage, lambda member: member["metadata"].get("namespace") == obj["metadata"]["name"]
        )


def _select_all(storage: Storage, predicate: Callable[[Json], bool]) -> Iterator[tuple[Kind, Json]]:
    """Yield the current state of matching objects of all kinds. Deleting one may delete others."""
    for kind, table in list(storage.tables.items()):
        for object_key in [object_key for object_key, obj in table.items() if predicate(obj)]:
            if object_key in table and predicate(table[object_key]):
                yield kind, table[object_key]
