"""Creates, changes and deletes a stack's objects on the API server."""

import contextlib
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from automation.functions.plans import Difference, Step
from components.declarations import Component, Resource
from kubernetes_client.kubeconfig import ConfigError
from kubernetes_client.rest import AlreadyExists, ApiError, Client, Conflict, Invalid, NotFound, Unreachable
from state_storage.system import REAL, System

Json = dict[str, Any]


# What leads from a stack's recorded objects to the declared ones.

_SIMPLE: Final = re.compile(r"[^.\[\]\"]+")
"""Matches keys that a path has without quotes, as Pulumi writes them."""
JOB: Final = "kubernetes:batch/v1:Job"


class Planned(NamedTuple):
    """A step, and the declared object that it is for; None: an object is deleted."""

    step: Step
    declared: Resource | None


def planned(
    recorded: Mapping[str, Json],
    components: Iterable[Component],
    *,
    unsure: Iterable[str] = (),
    restore: bool = False,
) -> Iterator[Planned]:
    """Yield the steps, deletions last. `recorded` are Pulumi's records of the objects, by name.

    The objects of `unsure` are changed even if they seem equal, and with `restore` all are: others may have
    changed them. A Job is not: it may have ended and be gone, and would run again.
    """
    left = dict(recorded)
    for new in (one for component in components for one in component.resources):
        old = left.pop(new.name, None)
        if old is None:
            yield Planned(Step(op="create", type=new.type, name=new.name, id="", after=new.inputs), new)
            continue
        is_job = new.type == JOB
        # Of a Job only its turn can change.
        fixed = (*(("spec",) if is_job else new.replace_on_changes), "metadata.name")
        after = _kept(new, old["inputs"])
        changed = tuple(
            replace(one, replaces=one.path != "spec.suspend" and any(_within(one, field) for field in fixed))
            for one in differences(old["inputs"], after)
        )
        if changed or (not is_job and (restore or new.name in unsure)):
            why = [field for field in fixed if any(one.replaces and _within(one, field) for one in changed)]
            yield Planned(step_of("replace" if why else "update", old, changed, after, why), new)
    for old in reversed(left.values()):
        yield Planned(step_of("delete", old), None)


def step_of(
    op: str,
    old: Json,
    changed: tuple[Difference, ...] = (),
    after: Json | None = None,
    why: Iterable[str] = (),
) -> Step:
    """Return a step for a recorded object. `why` are the fields that need another object."""
    return Step(
        op=op,
        type=old["type"],
        name=name_of(old),
        id=old["id"],
        reason=f"{', '.join(why)} cannot be changed in place" if why else "",
        differences=changed,
        before=old["inputs"],
        after=after or {},
    )


def name_of(recorded: Json) -> str:
    """Return the name of an object in its component."""
    return str(recorded["urn"]).rpartition("::")[2]


def differences(before: Any, after: Any, only: Any = None, path: str = "") -> Iterator[Difference]:
    """Yield where two values differ; with `only`, just where that has fields."""
    if before == after:  # most of a manifest is, and paths cost more than the comparison
        return
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        for key in only if isinstance(only, Mapping) else {**before, **after}:
            below = f"{path}.{key}".lstrip(".") if _SIMPLE.fullmatch(key) else f'{path}["{key}"]'
            yield from differences(before.get(key), after.get(key), only and only.get(key), below)
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        parts = only if isinstance(only, list) and len(only) == len(before) else [None] * len(before)
        for number, (old, new, part) in enumerate(zip(before, after, parts, strict=True)):
            yield from differences(old, new, part, f"{path}[{number}]")
    else:
        yield Difference(path=path, before=before, after=after)


def merge_patch(before: Mapping[str, Any], after: Mapping[str, Any], *, whole: bool) -> Json:
    """Return the JSON merge patch from one manifest to another, with null for what only `before` has.

    A `whole` one has all of `after`, so that changes by others are undone. Else equal fields are left out: an
    API server would compare them with what a webhook has made of them, and refuse to change a fixed one.
    """
    patch: Json = dict.fromkeys(before.keys() - after.keys())
    for key, value in after.items():
        old = before.get(key)
        if isinstance(value, Mapping) and isinstance(old, Mapping):
            below = merge_patch(old, value, whole=whole)
            if below or whole:
                patch[key] = below
        elif whole or value != old:
            patch[key] = value
    return patch


def with_fields_of(manifest: Mapping[str, Any], other: Mapping[str, Any]) -> Json:
    """Return a manifest with the fields that only the other one has, at any depth that a patch merges."""
    both = {**other, **manifest}
    for key, value in manifest.items():
        if isinstance(value, Mapping) and isinstance(other.get(key), Mapping):
            both[key] = with_fields_of(value, other[key])
    return both


def _kept(new: Resource, old: Mapping[str, Any]) -> Json:
    """Return the declared object. Fields whose changes are ignored (`spec.template`) stay as they were."""
    manifest = dict(new.inputs)
    for path in new.ignore_changes:
        part, _, field = path.partition(".")
        kept = {key: value for key, value in old.get(part, {}).items() if field in ("", key)}
        rest = {key: value for key, value in manifest[part].items() if field not in ("", key)}
        manifest[part] = {**rest, **kept}
    return manifest


def _within(one: Difference, field: str) -> bool:
    return one.path.startswith(field) and one.path[len(field) :][:1] in ("", ".", "[")


_GONE_PAUSES: Final = (0.1, 0.2, 0.5, 1.0, 2.0, 4.0, 4.0)
"""Seconds between looks at an object that is being deleted, and whose name is needed."""
_NO_DRY_RUN: Final = 400
"""Status if a webhook cannot be asked without effect."""
_MANAGER: Final = "pulumi-kubernetes"
"""Field manager of all changes. Pulumi's provider and the engine take over what it has."""


_CHANGE_ATTEMPTS: Final = 8
"""Attempts to change an object whose controller keeps writing its status."""
UPDATE_ID: Final = "build.notifi.network/update-id"
"""Annotation with the id of the update that has created or last changed an object."""
_ENGINE_ID: Final = "engine.notifi.network/creation-id"
"""Annotation with the id of a creation by `engine`."""
_PENDING_ID: Final = "__updateId"
"""Output of a pending resource with the same id."""


class ObjectRefused(Exception):
    """A call of the API server has failed. The text says what it was for, and why."""

    def __init__(self, text: str, *, is_unanswered: bool = False, is_unavailable: bool = False) -> None:
        super().__init__(text)
        self.is_unanswered = is_unanswered
        """Whether the call may have had its effect all the same."""
        self.is_unavailable = is_unavailable or is_unanswered
        """Whether the cause is the cluster's condition, and not the object."""


class ObjectGone(ObjectRefused):
    """An object that must exist does not."""


class Writer(NamedTuple):
    """The update on whose behalf objects are written."""

    update_id: str
    confirm: Callable[[], None]
    """Called right before each write. Raises an error if the update has lost its lease."""


def marked(resource: Json, writer: Writer) -> Json:
    """Return the record of a pending resource, with the id by which its object is recognised."""
    return {**resource, "outputs": {**resource["outputs"], _PENDING_ID: writer.update_id}}


def is_written_by(live: Json, pending: Json) -> bool:
    """Whether an object is the result of a pending request."""
    if update_id := (pending.get("outputs") or {}).get(_PENDING_ID):
        return bool((live["metadata"].get("annotations") or {}).get(UPDATE_ID) == update_id)
    if creation_id := pending["inputs"].get("__creationId"):  # recorded by `engine`
        return bool((live["metadata"].get("annotations") or {}).get(_ENGINE_ID) == creation_id)
    return _is_made_from(live["metadata"], pending["inputs"]["metadata"])  # recorded by an earlier release


def uid_of(recorded: Json) -> str:
    """Return the uid of a recorded object; empty if it is not known."""
    return str(_precondition(recorded).get("uid", ""))


def _with_annotations(manifest: Mapping[str, Any]) -> Json:
    """Return a manifest that has the map of annotations, so that a patch removes its keys one by one."""
    return {**manifest, "metadata": {"annotations": {}, **manifest["metadata"]}}


def _signed(body: Mapping[str, Any], writer: Writer, **metadata: str) -> Json:
    """Return a manifest or a patch with the id of its update, and with further metadata."""
    own = body.get("metadata", {})
    annotations = {**(own.get("annotations") or {}), UPDATE_ID: writer.update_id}
    return {**body, "metadata": {**own, **metadata, "annotations": annotations}}


class Objects:
    """Objects by their manifests. Methods raise ObjectRefused."""

    def __init__(self, client: Client, system: System = REAL) -> None:
        self._client = client
        self._system = system

    def create(self, manifest: Mapping[str, Any], writer: Writer) -> Json:
        """Create an object. One of the same name that is being deleted is waited for."""
        with _calling("create", manifest):
            for pause in (*_GONE_PAUSES, None):
                writer.confirm()
                try:
                    return self._client.create(
                        _folder(manifest), _signed(manifest, writer), fieldManager=_MANAGER
                    )
                except AlreadyExists:
                    live = self._live(manifest)
                    if pause is None or (live and "deletionTimestamp" not in live["metadata"]):
                        raise
                    self._system.sleep(pause)
        raise AssertionError("unreachable: the last attempt raises")

    def change(
        self, recorded: Json, manifest: Mapping[str, Any], writer: Writer, *, must_exist: bool = False
    ) -> Json:
        """Change a recorded object. One that is gone is created, unless it must exist.

        A merge patch knows no managers: what others have changed of the declared fields is undone, and what
        they have added stays. The patch names the resource version that was read while the lease held.
        """
        patch = merge_patch(
            _with_annotations(recorded["inputs"]), _with_annotations(manifest), whole=recorded["type"] != JOB
        )
        with _calling("change", manifest), contextlib.suppress(NotFound):
            for attempts_left in reversed(range(_CHANGE_ATTEMPTS)):
                live = self._client.get(_path(manifest))["metadata"]
                if "deletionTimestamp" in live or uid_of(recorded) not in ("", live["uid"]):
                    break
                writer.confirm()
                fenced = _signed(patch, writer, uid=live["uid"], resourceVersion=live["resourceVersion"])
                try:
                    return self._client.patch(_path(manifest), fenced, "merge", fieldManager=_MANAGER)
                except (Conflict, Invalid) as error:
                    if not attempts_left or (isinstance(error, Invalid) and not self.is_another(recorded)):
                        raise
        if must_exist:
            raise ObjectGone(f"{manifest['kind']} {recorded['id']} no longer exists")
        return self.create(manifest, writer)

    def delete(self, recorded: Json, writer: Writer) -> None:
        """Delete a recorded object, and no other one that somebody has made under its name."""
        options = {"propagationPolicy": "Background", "preconditions": _precondition(recorded)}
        writer.confirm()
        with _calling("delete", recorded["inputs"]), contextlib.suppress(NotFound):
            try:
                self._client.delete(_path(recorded["inputs"]), options)
            except Conflict:
                if not self.is_another(recorded):
                    raise

    def is_there(self, recorded: Json) -> bool:
        """Return whether a recorded object exists, and not another one in its place."""
        live = self.live(recorded["inputs"])
        return bool(live and live["metadata"]["uid"] == _precondition(recorded).get("uid"))

    def live(self, manifest: Mapping[str, Any]) -> Json | None:
        """Return the object as it is; None: there is none."""
        with _calling("read", manifest):
            return self._live(manifest)

    def changed_by_others(self, recorded: Json, live: Json) -> tuple[Difference, ...]:
        """Return the declared fields that differ from their records.

        Webhooks write some values in another way, such as `1` for `1000m`. So the API server is asked what it
        would make of the record.
        """
        inputs = recorded["inputs"]
        found = tuple(differences(inputs, live, inputs))
        if not found:
            return ()
        patch = merge_patch({}, inputs, whole=True)
        with _calling("compare", inputs):
            try:
                meant = self._client.patch(_path(inputs), patch, "merge", fieldManager=_MANAGER, dryRun="All")
            except ApiError as error:
                if error.code != _NO_DRY_RUN:
                    raise
                return found
        return tuple(differences(meant, live, inputs))

    def close(self) -> None:
        """Close all connections."""
        self._client.close()

    def is_another(self, recorded: Json) -> bool:
        """Return whether there is another object under the name of the recorded one."""
        uid, live = _precondition(recorded).get("uid"), self.live(recorded["inputs"])
        return bool(uid and live and live["metadata"]["uid"] != uid)

    def _live(self, manifest: Mapping[str, Any]) -> Json | None:
        with contextlib.suppress(NotFound):
            return self._client.get(_path(manifest))
        return None


@contextlib.contextmanager
def _calling(doing: str, manifest: Mapping[str, Any]) -> Iterator[None]:
    place = f"{manifest['kind']} {manifest['metadata']['namespace']}/{manifest['metadata']['name']}"
    try:
        yield
    except AlreadyExists as error:
        advice = "it already exists and is not owned by this function; delete it or rename the function"
        raise ObjectRefused(f"cannot {doing} {place}: {advice}") from error
    except ApiError as error:
        raise ObjectRefused(
            f"cannot {doing} {place}: {error.message}",
            is_unanswered=error.code >= 500,
            is_unavailable=error.code in (409, 429),
        ) from error
    except (Unreachable, ConfigError) as error:
        raise ObjectRefused(f"cannot {doing} {place}: {error}", is_unanswered=True) from error


def _precondition(recorded: Json) -> Json:
    uid = (recorded["outputs"].get("metadata") or {}).get("uid")
    return {"uid": uid} if uid else {}


def _is_made_from(live: Json, declared: Json) -> bool:
    """Whether an object was created by this platform, from this declaration."""
    ours = any(
        entry.get("manager") == _MANAGER and entry.get("operation") == "Update"
        for entry in live.get("managedFields") or ()
    )
    return ours and (declared.get("labels") or {}).items() <= (live.get("labels") or {}).items()


def _folder(manifest: Mapping[str, Any]) -> str:
    """Return the address of the object's collection. The plurals of a function's kinds are regular."""
    version, namespace = manifest["apiVersion"], manifest["metadata"]["namespace"]
    root = f"/apis/{version}" if "/" in version else f"/api/{version}"
    return f"{root}/namespaces/{namespace}/{manifest['kind'].lower()}s"


def _path(manifest: Mapping[str, Any]) -> str:
    return f"{_folder(manifest)}/{manifest['metadata']['name']}"
