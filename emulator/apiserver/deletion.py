"""Deletion: finalizers, dependents by ownerReferences, and the content of namespaces.

In a real cluster the garbage collector and the namespace controller do this asynchronously. Here it
happens at once in the same order: an object is marked, then its dependents are deleted, then the object
itself.
"""

from collections.abc import Callable, Iterator

from emulator.apiserver.etcd import Storage
from emulator.apiserver.kinds import NAMESPACE, Kind, kind_of
from emulator.objects import Json, is_going, key, timestamp, with_metadata

FOREGROUND = "foregroundDeletion"


def delete(storage: Storage, kind: Kind, live: Json, propagation: str = "Background") -> Json:
    """Delete an object, or mark it if it has to wait. Return its last state."""
    uid, finalizers = live["metadata"]["uid"], live["metadata"].get("finalizers", [])
    if propagation == "Orphan":
        for other, dependent in _dependents(storage, uid):
            storage.put(other, _disowned(dependent, uid))
    if propagation == "Foreground" and FOREGROUND not in finalizers:
        finalizers = [*finalizers, FOREGROUND]
    if not finalizers and kind is not NAMESPACE:
        return _remove(storage, kind, live)
    if (marked := _marked(kind, live, finalizers)) != live:
        live = storage.put(kind, marked)
    if FOREGROUND in finalizers:
        _delete_dependents(storage, uid, "Foreground")
    for other, inside in _content(storage, kind, live):
        if not is_going(inside):
            delete(storage, other, inside)
    _go_on(storage, kind, storage.find(kind, *key(live)))
    return live


def commit(storage: Storage, kind: Kind, new: Json) -> Json:
    """Store an object, unless it is marked and waits for nothing. One whose owners are gone follows them."""
    if _waits_no_more(storage, kind, new):
        return _remove(storage, kind, new)
    stored = storage.put(kind, new)
    if _is_orphan(storage, stored):
        delete(storage, kind, stored)
    return stored


def resume(storage: Storage) -> None:
    """Finish the deletions that the end of an earlier process broke off."""
    for kind, obj in _all(storage, lambda obj: is_going(obj) or _is_orphan(storage, obj)):
        delete(storage, kind, obj)


def _marked(kind: Kind, live: Json, finalizers: list[str]) -> Json:
    since = live["metadata"].get("deletionTimestamp") or timestamp()
    # `kubectl describe` crashes on a pod that has the time without the grace period.
    marked = with_metadata(
        live, finalizers=finalizers or None, deletionTimestamp=since, deletionGracePeriodSeconds=0
    )
    return marked | {"status": {"phase": "Terminating"}} if kind is NAMESPACE else marked


def _remove(storage: Storage, kind: Kind, obj: Json) -> Json:
    last = storage.remove(kind, obj)
    for reference in last["metadata"].get("ownerReferences", ()):
        if owner_kind := kind_of(reference):
            _go_on(storage, owner_kind, _owner(storage, last, reference))
    _delete_dependents(storage, last["metadata"]["uid"], "Background")
    _go_on(storage, NAMESPACE, storage.find(NAMESPACE, None, key(last)[0]))
    return last


def _go_on(storage: Storage, kind: Kind, obj: Json | None) -> None:
    """Go on with the deletion of an object that may have waited for its dependents or its content."""
    if obj is None:
        return
    uid, finalizers = obj["metadata"]["uid"], obj["metadata"].get("finalizers", ())
    if FOREGROUND in finalizers and not any(
        reference["uid"] == uid and reference.get("blockOwnerDeletion")
        for _, dependent in _dependents(storage, uid)
        for reference in dependent["metadata"]["ownerReferences"]
    ):
        left = [name for name in finalizers if name != FOREGROUND]
        commit(storage, kind, with_metadata(obj, finalizers=left or None))
    elif _waits_no_more(storage, kind, obj):
        _remove(storage, kind, obj)


def _waits_no_more(storage: Storage, kind: Kind, obj: Json) -> bool:
    return is_going(obj) and not obj["metadata"].get("finalizers") and not any(_content(storage, kind, obj))


def _delete_dependents(storage: Storage, uid: str, propagation: str) -> None:
    """Delete dependents without other owners; remove the reference from the others.

    In the foreground a dependent waits for its own dependents, if it has any.
    """
    for kind, obj in _dependents(storage, uid):
        left = _disowned(obj, uid)
        if "ownerReferences" in left["metadata"] and not _is_orphan(storage, left):
            storage.put(kind, left)
        elif not is_going(obj):
            has_own = any(_dependents(storage, obj["metadata"]["uid"]))
            delete(storage, kind, obj, propagation if has_own else "Background")


def _disowned(obj: Json, uid: str) -> Json:
    others = [reference for reference in obj["metadata"]["ownerReferences"] if reference["uid"] != uid]
    return with_metadata(obj, ownerReferences=others or None)


def _is_orphan(storage: Storage, obj: Json) -> bool:
    """Return whether an object has owners, all of which are gone. Those of unknown kinds count as there."""
    references = obj["metadata"].get("ownerReferences", ())
    return bool(references) and all(kind_of(one) and not _owner(storage, obj, one) for one in references)


def _owner(storage: Storage, obj: Json, reference: Json) -> Json | None:
    kind = kind_of(reference)
    owner = storage.find(kind, key(obj)[0], reference["name"]) if kind else None
    return owner if owner and owner["metadata"]["uid"] == reference["uid"] else None


def _dependents(storage: Storage, uid: str) -> Iterator[tuple[Kind, Json]]:
    return _all(
        storage, lambda obj: any(one["uid"] == uid for one in obj["metadata"].get("ownerReferences", ()))
    )


def _content(storage: Storage, kind: Kind, obj: Json) -> Iterator[tuple[Kind, Json]]:
    """Yield all that is in a namespace; nothing for other kinds."""
    if kind is NAMESPACE:
        yield from _all(
            storage, lambda inside: inside["metadata"].get("namespace") == obj["metadata"]["name"]
        )


def _all(storage: Storage, wanted: Callable[[Json], bool]) -> Iterator[tuple[Kind, Json]]:
    """Yield objects of all kinds, each as it is when its turn comes: deleting one may take others along."""
    for kind, table in list(storage.tables.items()):
        for place in [place for place, obj in table.items() if wanted(obj)]:
            if place in table and wanted(table[place]):
                yield kind, table[place]
