"""Creates, changes and deletes a stack's objects on the API server."""

import contextlib
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from automation.function_stacks.compat import is_created_from
from automation.functions.plan_model import Difference, Step
from components.declarations import Component, Resource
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

Json = dict[str, Any]


# Computes the steps from a stack's recorded objects to the declared ones.

_SIMPLE_KEY: Final = re.compile(r"[^.\[\]\"]+")
"""Matches keys that need no quotes in a Pulumi property path."""
JOB: Final = "kubernetes:batch/v1:Job"


class PlannedStep(NamedTuple):
    """A step and its declared object. `declared` is None for a deletion."""

    step: Step
    declared: Resource | None


def plan_steps(
    recorded: Mapping[str, Json],
    components: Iterable[Component],
    *,
    unsure: Iterable[str] = (),
    restore: bool = False,
) -> Iterator[PlannedStep]:
    """Yield the steps, deletions last. `recorded` are Pulumi's records of the objects, by name.

    The objects in `unsure` are updated even if they appear unchanged. With `restore`, all objects
    are updated. Jobs are exempt, because a finished and deleted Job would run again.
    """
    remaining = dict(recorded)
    for new in (resource for component in components for resource in component.resources):
        old = remaining.pop(new.name, None)
        if old is None:
            yield PlannedStep(Step(op="create", type=new.type, name=new.name, id="", after=new.inputs), new)
            continue
        is_job = new.type == JOB
        # Only `spec.suspend` of a Job can change.
        immutable = (*(("spec",) if is_job else new.replace_on_changes), "metadata.name")
        after = _apply_ignore_changes(new, old["inputs"])
        changed = tuple(
            replace(
                difference,
                replaces=difference.path != "spec.suspend"
                and any(_is_under(difference, field) for field in immutable),
            )
            for difference in differences(old["inputs"], after)
        )
        if changed or (not is_job and (restore or new.name in unsure)):
            replace_fields = [
                field
                for field in immutable
                if any(difference.replaces and _is_under(difference, field) for difference in changed)
            ]
            yield PlannedStep(
                step_of("replace" if replace_fields else "update", old, changed, after, replace_fields), new
            )
    for old in reversed(remaining.values()):
        yield PlannedStep(step_of("delete", old), None)


def step_of(
    op: str,
    old: Json,
    changed: tuple[Difference, ...] = (),
    after: Json | None = None,
    replace_fields: Iterable[str] = (),
) -> Step:
    """Return a step for a recorded object. `replace_fields` are the fields that force a replacement."""
    return Step(
        op=op,
        type=old["type"],
        name=name_of(old),
        id=old["id"],
        reason=f"{', '.join(replace_fields)} cannot be changed in place" if replace_fields else "",
        differences=changed,
        before=old["inputs"],
        after=after or {},
    )


def name_of(recorded: Json) -> str:
    """Return the name of an object in its component."""
    return str(recorded["urn"]).rpartition("::")[2]


def differences(before: Any, after: Any, only: Any = None, path: str = "") -> Iterator[Difference]:
    """Yield the differences between two values. `only` restricts the comparison to its own fields."""
    if before == after:  # most of a manifest is equal, and building paths costs more than comparing
        return
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        for key in only if isinstance(only, Mapping) else {**before, **after}:
            child_path = f"{path}.{key}".lstrip(".") if _SIMPLE_KEY.fullmatch(key) else f'{path}["{key}"]'
            yield from differences(before.get(key), after.get(key), only and only.get(key), child_path)
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        masks = only if isinstance(only, list) and len(only) == len(before) else [None] * len(before)
        for number, (old, new, mask) in enumerate(zip(before, after, masks, strict=True)):
            yield from differences(old, new, mask, f"{path}[{number}]")
    else:
        yield Difference(path=path, before=before, after=after)


def merge_patch(before: Mapping[str, Any], after: Mapping[str, Any], *, whole: bool) -> Json:
    """Return the JSON merge patch from one manifest to another, with null for removed fields.

    A `whole` patch contains all of `after`, which reverts external changes. Otherwise equal fields are
    omitted, because the API server would compare them with the values that a webhook has mutated, and reject
    changes to immutable fields.
    """
    patch: Json = dict.fromkeys(before.keys() - after.keys())
    for key, value in after.items():
        old = before.get(key)
        if isinstance(value, Mapping) and isinstance(old, Mapping):
            nested = merge_patch(old, value, whole=whole)
            if nested or whole:
                patch[key] = nested
        elif whole or value != old:
            patch[key] = value
    return patch


def with_fields_of(manifest: Mapping[str, Any], other: Mapping[str, Any]) -> Json:
    """Return a manifest with the fields that only the other one has added, recursively."""
    merged = {**other, **manifest}
    for key, value in manifest.items():
        if isinstance(value, Mapping) and isinstance(other.get(key), Mapping):
            merged[key] = with_fields_of(value, other[key])
    return merged


def _apply_ignore_changes(new: Resource, old: Mapping[str, Any]) -> Json:
    """Return the declared object, with ignored fields (`spec.template`) at their old values."""
    manifest = dict(new.inputs)
    for path in new.ignore_changes:
        section, _, field = path.partition(".")
        ignored = {key: value for key, value in old.get(section, {}).items() if field in ("", key)}
        rest = {key: value for key, value in manifest[section].items() if field not in ("", key)}
        manifest[section] = {**rest, **ignored}
    return manifest


def _is_under(difference: Difference, field: str) -> bool:
    return difference.path.startswith(field) and difference.path[len(field) :][:1] in ("", ".", "[")


_DELETION_WAIT_PAUSES: Final = (0.1, 0.2, 0.5, 1.0, 2.0, 4.0, 4.0)
"""Seconds between polls of an object that is being deleted and whose name is needed."""
_NO_DRY_RUN: Final = 400
"""Status when a webhook does not support dry runs."""
_MANAGER: Final = "pulumi-kubernetes"
"""Field manager of all changes. Pulumi's provider and the engine take over its fields."""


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
    return is_created_from(live["metadata"], pending["inputs"]["metadata"], _MANAGER)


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
        raise ObjectRequestFailed(f"cannot {verb} {target}: {advice}") from error
    except ApiError as error:
        raise ObjectRequestFailed(
            f"cannot {verb} {target}: {error.message}",
            is_unanswered=error.code >= 500,
            is_unavailable=error.code in (409, 429),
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
