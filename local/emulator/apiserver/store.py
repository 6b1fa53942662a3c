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

import builtins
from pathlib import Path
from typing import Any, NamedTuple

from local.emulator.apiserver import defaults, deletion, managed_fields, schemas
from local.emulator.apiserver.errors import (
    ApiError,
    Cause,
    bad_request,
    conflict,
    forbidden,
    not_found,
    object_details,
)
from local.emulator.apiserver.etcd import Storage, Watch
from local.emulator.apiserver.kinds import CONFIGMAP, NAMESPACE, SERVICEACCOUNT, Kind
from local.emulator.apiserver.managed_fields import Manager, Managers
from local.emulator.apiserver.patches import PatchType, apply_patch
from local.emulator.apiserver.schemas.decode import decode
from local.emulator.apiserver.selectors import compile_selectors
from local.emulator.apiserver.validation import validate
from local.emulator.objects import Json, at, generated_name, is_terminating, key, with_metadata

SYSTEM_NAMESPACES = ("default", "kube-system")
"""Namespaces that always exist and cannot be deleted."""


class Write(NamedTuple):
    """The options of a write."""

    manager: str = ""
    """The field manager. Empty for the controllers in this process, which have none."""
    subresource: str = ""
    dry_run: bool = False
    strict: bool = False
    """Whether unknown fields are rejected instead of dropped."""
    force: bool = False
    """Whether an apply takes fields from other managers."""

    def field_manager(self, operation: str, kind: Kind) -> Manager:
        """Return the field manager."""
        return Manager(operation, self.manager, kind.api_version, self.subresource)


INTERNAL_WRITE = Write()


class Store:
    """All objects. The namespaces `default` and `kube-system` exist from the start.

    `path` is a file that persists the objects, except pods and events, for the next process.
    """

    def __init__(self, path: Path | None = None) -> None:
        self.storage = Storage(path)
        self.find = self.storage.find
        for name in SYSTEM_NAMESPACES:
            if self.find(NAMESPACE, None, name) is None:
                self.create(NAMESPACE, {"metadata": {"name": name}})
        deletion.resume(self.storage)

    def get(self, kind: Kind, namespace: str | None, name: str) -> Json:
        """Return one object. Unlike `find`, raises ApiError 404 if it does not exist."""
        if (obj := self.find(kind, namespace, name)) is None:
            raise not_found(kind, name)
        return obj

    def list(
        self, kind: Kind, namespace: str | None = None, *, labels: str = "", fields: str = ""
    ) -> builtins.list[Json]:
        """Return the selected objects, sorted by name."""
        return self.storage.select(kind, compile_selectors(namespace, labels, fields))

    def watch(
        self, kind: Kind, namespace: str | None = None, *, since: str = "", labels: str = "", fields: str = ""
    ) -> Watch:
        """Watch the selected objects. Without `since`, start with an ADDED event for each one.

        Raises ApiError 410 if the changes after `since` have been compacted.
        """
        return self.storage.watch(kind, compile_selectors(namespace, labels, fields), since)

    def create(self, kind: Kind, obj: Json, write: Write = INTERNAL_WRITE) -> Json:
        """Create an object, named by `name` or `generateName`."""
        new = _decode_with_defaults(kind, obj, write)
        metadata = new["metadata"]
        if metadata.get("resourceVersion"):
            raise bad_request("resourceVersion should not be set on objects to be created")
        if not metadata.get("name") and metadata.get("generateName"):
            metadata["name"] = generated_name(metadata["generateName"])
        # The fields of the kind's empty Go struct have no owner.
        managers = _update_managers(kind, {}, decode(kind, {}), _writable_fields(kind, new, write), write)
        return self._insert(kind, new, managers, write)

    def update(self, kind: Kind, obj: Json, write: Write = INTERNAL_WRITE) -> Json:
        """Replace an object, or its status. Raises ApiError 409 if `obj` has an old resourceVersion."""
        requested = _decode_with_defaults(kind, obj, write)
        live = self.get(kind, requested["metadata"].get("namespace"), requested["metadata"].get("name", ""))
        new = _checked_update(kind, live, requested, write)
        # A writer may transfer ownership of fields, or reset it with `[{}]`.
        entries = new["metadata"].get("managedFields") or live["metadata"].get("managedFields")
        return self._replace(
            kind, live, new, _update_managers(kind, managed_fields.load(entries), live, new, write), write
        )

    def patch(
        self,
        kind: Kind,
        namespace: str | None,
        name: str,
        patch: Any,
        how: PatchType = "merge",
        write: Write = INTERNAL_WRITE,
    ) -> Json:
        """Change an object by a JSON merge patch, a JSON patch (a list) or a strategic merge patch."""
        new = apply_patch(kind, self.get(kind, namespace, name), patch, how)
        return self.update(kind, with_identity(kind, new, namespace, name), write)

    def apply(self, kind: Kind, namespace: str | None, name: str, obj: Json, write: Write) -> Json:
        """Apply a configuration: create the object, or set its fields and remove omitted ones.

        Raises ApiError 409 with the conflicting fields if other managers own them, unless the apply is
        forced.
        """
        config = decode(kind, with_identity(kind, obj, namespace, name), "apply")
        if config["metadata"].get("managedFields"):
            raise bad_request("metadata.managedFields must be nil")
        live = (self.get if write.subresource else self.find)(kind, namespace, name)
        if live is None and (uid := config["metadata"].get("uid")):
            message = (
                f"uid mismatch: the provided object specified uid {uid}, and no existing object was found"
            )
            raise conflict(kind, name, message)
        merged, managers = managed_fields.apply(
            schemas.root(kind),
            managed_fields.load(at(live, "metadata.managedFields")),
            write.field_manager("Apply", kind),
            live or {},
            _writable_fields(kind, config, write),
            force=write.force,
        )
        new = _decode_with_defaults(kind, with_metadata(merged, managedFields=None), INTERNAL_WRITE)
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
        for title, field, expected in (("UID", "uid", uid), ("ResourceVersion", "resourceVersion", revision)):
            if expected not in (None, actual := live["metadata"][field]):
                message = (
                    f"the {title} in the precondition ({expected}) does not match the {title} in record "
                    f"({actual})"
                )
                raise conflict(kind, name, message)
        if kind is NAMESPACE and name in SYSTEM_NAMESPACES:
            raise forbidden(kind, name, "this namespace may not be deleted")
        return live if dry_run else deletion.delete(self.storage, kind, live, propagation)

    def _insert(self, kind: Kind, new: Json, managers: Managers, write: Write) -> Json:
        namespace, name = new["metadata"].get("namespace", ""), new["metadata"].get("name", "")
        if kind.namespaced and is_terminating(self.get(NAMESPACE, None, namespace)):
            message = f"unable to create new content in namespace {namespace} because it is being terminated"
            cause = Cause(
                "NamespaceTerminating", f"namespace {namespace} is being terminated", "metadata.namespace"
            )
            raise forbidden(kind, name, message, causes=[cause._asdict()])
        if self.find(kind, namespace, name) is not None:
            raise ApiError(
                409, "AlreadyExists", f'{kind.resource} "{name}" already exists', **object_details(kind, name)
            )
        new = with_metadata(_writable_fields(kind, new, write), managedFields=managed_fields.dump(managers))
        new = defaults.with_server_fields(kind, new)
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
        """Validate and commit a new state of a live object. An unchanged state is not committed."""
        new = with_metadata(new, managedFields=managed_fields.dump(managers))
        if new == live:
            return live
        validate(kind, new, live)
        return new if write.dry_run else deletion.commit(self.storage, kind, new)


def with_identity(kind: Kind, obj: Any, namespace: str | None, name: str | None = None) -> Json:
    """Return a request's object with its namespace and name set.

    Raises ApiError 400 if the object does not match the URL.
    """
    if not isinstance(obj, dict) or not isinstance(metadata := obj.get("metadata") or {}, dict):
        raise bad_request(f"a {kind.kind} must be a JSON object with metadata")
    identity = {"namespace": namespace if kind.namespaced else None, "name": name}
    for field, expected in {"apiVersion": kind.api_version, "kind": kind.kind, **identity}.items():
        if (
            expected
            and (actual := (metadata if field in identity else obj).get(field) or expected) != expected
        ):
            raise bad_request(
                f"the {field} of the object ({actual}) does not match that of the URL ({expected})"
            )
    return obj | {
        "metadata": metadata | {field: expected for field, expected in identity.items() if expected}
    }


def _decode_with_defaults(kind: Kind, obj: Json, write: Write) -> Json:
    new = decode(kind, obj, "strict" if write.strict else "lenient")
    if not kind.namespaced:
        new["metadata"].pop("namespace", None)
    defaults.set_defaults(kind, new)
    return new


def _writable_fields(kind: Kind, obj: Json, write: Write) -> Json:
    """Return the parts of an object that a write may set.

    A write to the status subresource cannot set the spec. Other writes cannot set the status.
    """
    if write.subresource:
        return {name: value for name, value in obj.items() if name != "spec"}
    return {name: value for name, value in obj.items() if name != "status" or not kind.status}


def _checked_update(kind: Kind, live: Json, new: Json, write: Write) -> Json:
    """Return the next state of a live object. Raises ApiError 409 if `new` is outdated."""
    name, uid, revision = key(live)[1], live["metadata"]["uid"], live["metadata"]["resourceVersion"]
    if (new_uid := new["metadata"].get("uid") or uid) != uid:
        raise conflict(
            kind, name, f"Precondition failed: UID in precondition: {new_uid}, UID in object meta: {uid}"
        )
    if (new["metadata"].get("resourceVersion") or revision) != revision:
        message = (
            "the object has been modified; please apply your changes to the latest version and try again"
        )
        raise conflict(kind, name, message)
    return defaults.merge_update(kind, live, new, write.subresource)


def _update_managers(kind: Kind, managers: Managers, old: Json, new: Json, write: Write) -> Managers:
    if not write.manager:
        return managers
    return managed_fields.after_update(
        schemas.root(kind), managers, write.field_manager("Update", kind), old, new
    )
