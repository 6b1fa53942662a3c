"""The rules for reading and changing the objects of the local platform.

Every write, over HTTP or by a controller in this process, goes through this module. It is synchronous and for
one thread, that of the event loop; only watches wait. The steps of a write are pure functions of other
modules (`schemas`, `defaults`, `validation`, `managed_fields`). This module runs them in order and commits
the result to `etcd`.

Returned objects belong to the store: copy them before editing. Objects passed in are copied. Every method
raises ApiError with the Status that a real server would send.

Departures from a real server:
- one version per kind
- no admission: quotas and limit ranges are stored, not enforced; pods get no token volume, services no
  cluster IP
- dependents, a namespace's content and pods are deleted at once instead of by controllers later, so there is
  no grace period
- the server never splits lists into chunks
"""

from pathlib import Path
from typing import Any, NamedTuple

from emulator.apiserver import defaults, deletion, managed_fields, schemas
from emulator.apiserver.errors import ApiError, Cause, about, bad_request, conflict, forbidden, not_found
from emulator.apiserver.etcd import Storage, Watch
from emulator.apiserver.kinds import CONFIGMAP, NAMESPACE, SERVICEACCOUNT, Kind
from emulator.apiserver.managed_fields import Manager, Managers
from emulator.apiserver.patches import PatchType, patched
from emulator.apiserver.schemas.decode import decode
from emulator.apiserver.selectors import compile_selectors
from emulator.apiserver.validation import validate
from emulator.objects import Json, at, generated_name, is_going, key, with_metadata

IMMORTAL = ("default", "kube-system")
"""Namespaces that always exist and cannot be deleted."""


class Write(NamedTuple):
    """The options of a write."""

    manager: str = ""
    """Who owns the written fields. Empty: nobody, as for the controllers in this process."""
    subresource: str = ""
    dry_run: bool = False
    strict: bool = False
    """Whether unknown fields are refused instead of dropped."""
    force: bool = False
    """Whether an apply takes fields from other managers."""

    def by(self, operation: str, kind: Kind) -> Manager:
        """Return the field manager."""
        return Manager(operation, self.manager, kind.api_version, self.subresource)


OWN = Write()


class Store:
    """All objects. The namespaces `default` and `kube-system` exist from the start.

    `path` is a file that keeps the objects for the next process, but for pods and events.
    """

    def __init__(self, path: Path | None = None) -> None:
        self.storage = Storage(path)
        self.find = self.storage.find
        for name in IMMORTAL:
            if self.find(NAMESPACE, None, name) is None:
                self.create(NAMESPACE, {"metadata": {"name": name}})
        deletion.resume(self.storage)

    def get(self, kind: Kind, namespace: str | None, name: str) -> Json:
        """Return one object. Raises ApiError 404, where `find` returns None."""
        if (found := self.find(kind, namespace, name)) is None:
            raise not_found(kind, name)
        return found

    def list(
        self, kind: Kind, namespace: str | None = None, *, labels: str = "", fields: str = ""
    ) -> list[Json]:
        """Return the selected objects, sorted by name."""
        return self.storage.select(kind, compile_selectors(namespace, labels, fields))

    def watch(
        self, kind: Kind, namespace: str | None = None, *, since: str = "", labels: str = "", fields: str = ""
    ) -> Watch:
        """Watch the selected objects. Without `since` it starts with ADDED of all existing ones.

        Raises ApiError 410 if the changes since then are no longer kept.
        """
        return self.storage.watch(kind, compile_selectors(namespace, labels, fields), since)

    def create(self, kind: Kind, obj: Json, write: Write = OWN) -> Json:
        """Create an object, with its own name or one made from generateName."""
        new = _decoded(kind, obj, write)
        metadata = new["metadata"]
        if metadata.get("resourceVersion"):
            raise bad_request("resourceVersion should not be set on objects to be created")
        if not metadata.get("name") and metadata.get("generateName"):
            metadata["name"] = generated_name(metadata["generateName"])
        # What Go's empty struct of the kind has belongs to nobody.
        managers = _owners(kind, {}, decode(kind, {}), _settable(kind, new, write), write)
        return self._insert(kind, new, managers, write)

    def update(self, kind: Kind, obj: Json, write: Write = OWN) -> Json:
        """Replace an object, or its status. Raises ApiError 409 if `obj` has an old resourceVersion."""
        given = _decoded(kind, obj, write)
        live = self.get(kind, given["metadata"].get("namespace"), given["metadata"].get("name", ""))
        new = _checked_update(kind, live, given, write)
        # A writer may hand fields over, or reset their owners by `[{}]`.
        entries = new["metadata"].get("managedFields") or live["metadata"].get("managedFields")
        return self._replace(
            kind, live, new, _owners(kind, managed_fields.load(entries), live, new, write), write
        )

    def patch(
        self,
        kind: Kind,
        namespace: str | None,
        name: str,
        patch: Any,
        how: PatchType = "merge",
        write: Write = OWN,
    ) -> Json:
        """Change an object by a JSON merge patch, a JSON patch (a list) or a strategic merge patch."""
        new = patched(kind, self.get(kind, namespace, name), patch, how)
        return self.update(kind, placed(kind, new, namespace, name), write)

    def apply(self, kind: Kind, namespace: str | None, name: str, obj: Json, write: Write) -> Json:
        """Apply a configuration: create the object, or set its fields and remove those left out since.

        Raises ApiError 409 with the conflicting fields if other managers own them, unless it is forced.
        """
        config = decode(kind, placed(kind, obj, namespace, name), "apply")
        if config["metadata"].get("managedFields"):
            raise bad_request("metadata.managedFields must be nil")
        live = (self.get if write.subresource else self.find)(kind, namespace, name)
        if live is None and (uid := config["metadata"].get("uid")):
            why = f"uid mismatch: the provided object specified uid {uid}, and no existing object was found"
            raise conflict(kind, name, why)
        merged, managers = managed_fields.apply(
            schemas.root(kind),
            managed_fields.load(at(live, "metadata.managedFields")),
            write.by("Apply", kind),
            live or {},
            _settable(kind, config, write),
            force=write.force,
        )
        new = _decoded(kind, with_metadata(merged, managedFields=None), OWN)
        if live is None:
            return self._insert(kind, new, managers, write)
        return self._replace(kind, live, _checked_update(kind, live, new, write), managers, write)

    def update_status(self, kind: Kind, namespace: str | None, name: str, status: Json) -> Json:
        """Replace the status, for controllers. An equal status changes nothing. Raises ApiError 404."""
        live, status = self.get(kind, namespace, name), decode(kind, {"status": status})["status"]
        return live if live.get("status") == status else self.storage.put(kind, live | {"status": status})

    def delete(
        self,
        kind: Kind,
        namespace: str | None,
        name: str,
        *,
        propagation: str = "Background",
        uid: str | None = None,
        revision: str | None = None,
        dry_run: bool = False,
    ) -> Json:
        """Delete an object, and its dependents as `propagation` says. Return its last state.

        An object with finalizers (or with Foreground and blocking dependents) stays with a deletionTimestamp
        until these are gone. Raises ApiError 404, and 409 if the uid or resourceVersion does not match.
        """
        live = self.get(kind, namespace, name)
        for word, field, wanted in (("UID", "uid", uid), ("ResourceVersion", "resourceVersion", revision)):
            if wanted not in (None, found := live["metadata"][field]):
                why = (
                    f"the {word} in the precondition ({wanted}) does not match the {word} in record ({found})"
                )
                raise conflict(kind, name, why)
        if kind is NAMESPACE and name in IMMORTAL:
            raise forbidden(kind, name, "this namespace may not be deleted")
        return live if dry_run else deletion.delete(self.storage, kind, live, propagation)

    def _insert(self, kind: Kind, new: Json, managers: Managers, write: Write) -> Json:
        namespace, name = new["metadata"].get("namespace", ""), new["metadata"].get("name", "")
        if kind.namespaced and is_going(self.get(NAMESPACE, None, namespace)):
            why = f"unable to create new content in namespace {namespace} because it is being terminated"
            cause = Cause(
                "NamespaceTerminating", f"namespace {namespace} is being terminated", "metadata.namespace"
            )
            raise forbidden(kind, name, why, causes=[cause._asdict()])
        if self.find(kind, namespace, name) is not None:
            raise ApiError(
                409, "AlreadyExists", f'{kind.resource} "{name}" already exists', **about(kind, name)
            )
        new = with_metadata(_settable(kind, new, write), managedFields=managed_fields.dump(managers))
        new = defaults.stamped(kind, new)
        validate(kind, new)
        if write.dry_run:
            return new
        new = deletion.commit(self.storage, kind, new)
        if kind is NAMESPACE and self.find(kind, None, name):  # as a real cluster's controllers do
            self.create(SERVICEACCOUNT, {"metadata": {"name": "default", "namespace": name}})
            root = {"metadata": {"name": "kube-root-ca.crt", "namespace": name}, "data": {"ca.crt": ""}}
            self.create(CONFIGMAP, root)
        return new

    def _replace(self, kind: Kind, live: Json, new: Json, managers: Managers, write: Write) -> Json:
        """Check and commit a new state of a live object; an equal state commits nothing."""
        new = with_metadata(new, managedFields=managed_fields.dump(managers))
        if new == live:
            return live
        validate(kind, new, live)
        return new if write.dry_run else deletion.commit(self.storage, kind, new)


def placed(kind: Kind, obj: Any, namespace: str | None, name: str | None = None) -> Json:
    """Return a request's object with its namespace and name. Raises ApiError 400 if it names others."""
    if not isinstance(obj, dict) or not isinstance(metadata := obj.get("metadata") or {}, dict):
        raise bad_request(f"a {kind.kind} must be a JSON object with metadata")
    place = {"namespace": namespace if kind.namespaced else None, "name": name}
    for field, wanted in {"apiVersion": kind.api_version, "kind": kind.kind, **place}.items():
        if wanted and (given := (metadata if field in place else obj).get(field) or wanted) != wanted:
            raise bad_request(
                f"the {field} of the object ({given}) does not match that of the URL ({wanted})"
            )
    return obj | {"metadata": metadata | {field: wanted for field, wanted in place.items() if wanted}}


def _decoded(kind: Kind, obj: Json, write: Write) -> Json:
    new = decode(kind, obj, "strict" if write.strict else "lenient")
    if not kind.namespaced:
        new["metadata"].pop("namespace", None)
    defaults.set_defaults(kind, new)
    return new


def _settable(kind: Kind, obj: Json, write: Write) -> Json:
    """Return what a write may set of an object: the status by its subresource, else all but that."""
    if write.subresource:
        return {name: value for name, value in obj.items() if name != "spec"}
    return {name: value for name, value in obj.items() if name != "status" or not kind.status}


def _checked_update(kind: Kind, live: Json, new: Json, write: Write) -> Json:
    """Return the next state of a live object. Raises ApiError 409 if `new` is made from another state."""
    name, uid, revision = key(live)[1], live["metadata"]["uid"], live["metadata"]["resourceVersion"]
    if (given := new["metadata"].get("uid") or uid) != uid:
        raise conflict(
            kind, name, f"Precondition failed: UID in precondition: {given}, UID in object meta: {uid}"
        )
    if (new["metadata"].get("resourceVersion") or revision) != revision:
        why = "the object has been modified; please apply your changes to the latest version and try again"
        raise conflict(kind, name, why)
    return defaults.carried_over(kind, live, new, write.subresource)


def _owners(kind: Kind, managers: Managers, old: Json, new: Json, write: Write) -> Managers:
    if not write.manager:
        return managers
    return managed_fields.after_update(schemas.root(kind), managers, write.by("Update", kind), old, new)
