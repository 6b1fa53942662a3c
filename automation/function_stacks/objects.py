"""Creates, changes and deletes a stack's objects on the API server."""

import contextlib
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from automation.function_stacks.steps import JOB, Json, differences, merge_patch
from automation.functions.plan_model import Difference
from kn_common.kubernetes_client.kubeconfig import ConfigError
from kn_common.kubernetes_client.rest import (
    AlreadyExists,
    ApiError,
    Client,
    Conflict,
    Invalid,
    NotFound,
    Unreachable,
)
from kn_common.system import REAL, System

_DELETION_WAIT_PAUSES: Final = (0.1, 0.2, 0.5, 1.0, 2.0, 4.0, 4.0)
"""Seconds between polls of an object that is being deleted and whose name is needed."""
_NO_DRY_RUN: Final = 400
"""Status when a webhook does not support dry runs."""
_MANAGER: Final = "pulumi-kubernetes"
"""Field manager of all changes. Pulumi's provider and the engine take over its fields."""


_REJECTIONS: Final = (400, 403, 413, 422)
"""Statuses with which validation, webhooks, policies and quotas reject an object."""
NOT_A_REJECTION: Final = re.compile(
    r'forbidden: User ".*" cannot |jobs\.batch ".*" is forbidden: exceeded quota'
)
"""A missing permission is the platform's fault, and the quota of Jobs has room again when builds end."""
_CHANGE_ATTEMPTS: Final = 8
"""Attempts to change an object whose controller keeps writing its status."""
UPDATE_ID: Final = "build.notifi.network/update-id"
"""Annotation with the ID of the update that created or last changed an object."""
_ENGINE_ID: Final = "engine.notifi.network/creation-id"
"""Annotation with the ID of a creation by `engine`."""
_PENDING_ID: Final = "__updateId"
"""Output of a pending resource that holds its update ID."""


class ObjectRequestFailed(Exception):
    """An API server request failed. The message names the operation and the cause."""

    def __init__(self, text: str, *, is_unanswered: bool = False, is_unavailable: bool = False) -> None:
        super().__init__(text)
        self.is_unanswered = is_unanswered
        """Whether the request may have taken effect anyway."""
        self.is_unavailable = is_unavailable or is_unanswered
        """Whether the cause is the state of the cluster rather than the object."""


class ObjectGone(ObjectRequestFailed):
    """A required object does not exist."""


class ObjectRejected(ObjectRequestFailed):
    """The API server will not accept an object as it is declared."""


class Writer(NamedTuple):
    """The update on whose behalf objects are written."""

    update_id: str
    confirm: Callable[[], None]
    """Called right before each write. Raises an error if the update has lost its lease."""


def with_update_id(resource: Json, writer: Writer) -> Json:
    """Return the record of a pending resource, with the update ID that identifies its object."""
    return {**resource, "outputs": {**resource["outputs"], _PENDING_ID: writer.update_id}}


def is_written_by(live: Json, pending: Json) -> bool:
    """Whether an object is the result of a pending request."""
    if update_id := (pending.get("outputs") or {}).get(_PENDING_ID):
        return bool((live["metadata"].get("annotations") or {}).get(UPDATE_ID) == update_id)
    if creation_id := pending["inputs"].get("__creationId"):  # recorded by `engine`
        return bool((live["metadata"].get("annotations") or {}).get(_ENGINE_ID) == creation_id)
    return _is_created_from(live["metadata"], pending["inputs"]["metadata"])


def _is_created_from(live: Json, declared: Json) -> bool:
    """Whether the platform created an object from a declaration, judging by the metadata of both.

    Pulumi records pending operations without an update ID. Its provider appends a random suffix to the name
    of the field manager.
    """
    managers = (entry.get("manager", "") for entry in live.get("managedFields") or ())
    has_labels = (declared.get("labels") or {}).items() <= (live.get("labels") or {}).items()
    return has_labels and any(manager.startswith(_MANAGER) for manager in managers)


def uid_of(recorded: Json) -> str:
    """Return the UID of a recorded object, or an empty string if it is unknown."""
    return str(_precondition(recorded).get("uid", ""))


def _with_annotations(manifest: Mapping[str, Any]) -> Json:
    """Return a manifest with an annotations map, so that a patch removes keys individually."""
    return {**manifest, "metadata": {"annotations": {}, **manifest["metadata"]}}


def _annotate(body: Mapping[str, Any], writer: Writer, **metadata: str) -> Json:
    """Return a manifest or a patch with its update ID and additional metadata."""
    current = body.get("metadata", {})
    annotations = {**(current.get("annotations") or {}), UPDATE_ID: writer.update_id}
    return {**body, "metadata": {**current, **metadata, "annotations": annotations}}


class ObjectClient:
    """Manages Kubernetes objects by their manifests. Methods raise ObjectRequestFailed."""

    def __init__(self, client: Client, system: System = REAL) -> None:
        self._client = client
        self._system = system

    def create(self, manifest: Mapping[str, Any], writer: Writer) -> Json:
        """Create an object. If an object with the same name is being deleted, wait for the deletion."""
        with _translate_errors("create", manifest):
            for pause in (*_DELETION_WAIT_PAUSES, None):
                writer.confirm()
                try:
                    return self._client.create(
                        _collection_path(manifest), _annotate(manifest, writer), fieldManager=_MANAGER
                    )
                except AlreadyExists:
                    live = self._find_live(manifest)
                    if pause is None or (live and "deletionTimestamp" not in live["metadata"]):
                        raise
                    self._system.sleep(pause)
        raise AssertionError("unreachable: the last attempt raises")

    def update(
        self, recorded: Json, manifest: Mapping[str, Any], writer: Writer, *, must_exist: bool = False
    ) -> Json:
        """Update a recorded object. A missing object is created, unless `must_exist` is set.

        A merge patch ignores field managers. It reverts external changes to declared fields, and keeps fields
        that were added externally. The patch names the resource version that was read while the lease was
        held.
        """
        patch = merge_patch(
            _with_annotations(recorded["inputs"]), _with_annotations(manifest), whole=recorded["type"] != JOB
        )
        with _translate_errors("change", manifest), contextlib.suppress(NotFound):
            for attempts_left in reversed(range(_CHANGE_ATTEMPTS)):
                live = self._client.get(_path(manifest))["metadata"]
                if "deletionTimestamp" in live or uid_of(recorded) not in ("", live["uid"]):
                    break
                writer.confirm()
                fenced = _annotate(patch, writer, uid=live["uid"], resourceVersion=live["resourceVersion"])
                try:
                    return self._client.patch(_path(manifest), fenced, "merge", fieldManager=_MANAGER)
                except (Conflict, Invalid) as error:
                    if not attempts_left or (isinstance(error, Invalid) and not self.is_replaced(recorded)):
                        raise
        if must_exist:
            raise ObjectGone(f"{manifest['kind']} {recorded['id']} no longer exists")
        return self.create(manifest, writer)

    def delete(self, recorded: Json, writer: Writer) -> None:
        """Delete a recorded object, but not a different object that now has its name."""
        options = {"propagationPolicy": "Background", "preconditions": _precondition(recorded)}
        writer.confirm()
        with _translate_errors("delete", recorded["inputs"]), contextlib.suppress(NotFound):
            try:
                self._client.delete(_path(recorded["inputs"]), options)
            except Conflict:
                if not self.is_replaced(recorded):
                    raise

    def delete_and_wait(self, recorded: Json) -> None:
        """Delete an object of a locked stack, and wait until its name is free."""
        self.delete(recorded, Writer(update_id="", confirm=lambda: None))
        for pause in _DELETION_WAIT_PAUSES:
            if not self.exists(recorded):
                return
            self._system.sleep(pause)
        target = f"{recorded['inputs']['kind']} {recorded['inputs']['metadata']['name']}"
        raise ObjectRequestFailed(f"{target} is still terminating; check its finalizers", is_unavailable=True)

    def exists(self, recorded: Json) -> bool:
        """Return whether the recorded object exists and has not been replaced."""
        live = self.live(recorded["inputs"])
        return bool(live and live["metadata"]["uid"] == _precondition(recorded).get("uid"))

    def live(self, manifest: Mapping[str, Any]) -> Json | None:
        """Return the live object, or None if it does not exist."""
        with _translate_errors("read", manifest):
            return self._find_live(manifest)

    def drifted_fields(self, recorded: Json, live: Json) -> tuple[Difference, ...]:
        """Return the declared fields that differ from their records.

        Webhooks normalize some values, such as `1000m` to `1`. A server-side dry run therefore normalizes the
        record first.
        """
        inputs = recorded["inputs"]
        raw_differences = tuple(differences(inputs, live, inputs))
        if not raw_differences:
            return ()
        patch = merge_patch({}, inputs, whole=True)
        with _translate_errors("compare", inputs):
            try:
                normalized = self._client.patch(
                    _path(inputs), patch, "merge", fieldManager=_MANAGER, dryRun="All"
                )
            except ApiError as error:
                if error.code != _NO_DRY_RUN:
                    raise
                return raw_differences
        return tuple(differences(normalized, live, inputs))

    def close(self) -> None:
        """Close all connections."""
        self._client.close()

    def is_replaced(self, recorded: Json) -> bool:
        """Return whether a different object now has the name of the recorded one."""
        uid, live = _precondition(recorded).get("uid"), self.live(recorded["inputs"])
        return bool(uid and live and live["metadata"]["uid"] != uid)

    def _find_live(self, manifest: Mapping[str, Any]) -> Json | None:
        with contextlib.suppress(NotFound):
            return self._client.get(_path(manifest))
        return None


@contextlib.contextmanager
def _translate_errors(verb: str, manifest: Mapping[str, Any]) -> Iterator[None]:
    target = f"{manifest['kind']} {manifest['metadata']['namespace']}/{manifest['metadata']['name']}"
    try:
        yield
    except AlreadyExists as error:
        advice = "it already exists and is not owned by this function; delete it or rename the function"
        raise ObjectRejected(f"cannot {verb} {target}: {advice}") from error
    except ApiError as error:
        is_rejection = verb in ("create", "change") and error.code in _REJECTIONS
        if is_rejection and not (error.is_admission_unavailable or NOT_A_REJECTION.search(error.message)):
            raise ObjectRejected(f"cannot {verb} {target}: {error.message}") from error
        raise ObjectRequestFailed(
            f"cannot {verb} {target}: {error.message}",
            is_unanswered=error.code >= 500,
            is_unavailable=error.code in (409, 429) or error.is_admission_unavailable,
        ) from error
    except (Unreachable, ConfigError) as error:
        raise ObjectRequestFailed(f"cannot {verb} {target}: {error}", is_unanswered=True) from error


def _precondition(recorded: Json) -> Json:
    uid = (recorded["outputs"].get("metadata") or {}).get("uid")
    return {"uid": uid} if uid else {}


def _collection_path(manifest: Mapping[str, Any]) -> str:
    """Return the API path of the object's collection. All kinds used here have regular plurals."""
    version, namespace = manifest["apiVersion"], manifest["metadata"]["namespace"]
    root = f"/apis/{version}" if "/" in version else f"/api/{version}"
    return f"{root}/namespaces/{namespace}/{manifest['kind'].lower()}s"


def _path(manifest: Mapping[str, Any]) -> str:
    return f"{_collection_path(manifest)}/{manifest['metadata']['name']}"
