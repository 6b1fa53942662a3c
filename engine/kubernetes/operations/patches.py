"""Patch resources (`DeploymentPatch`), which set fields of objects that are managed elsewhere.

They use server-side apply with their own field manager. Deleting a patch releases its fields and keeps the
object. Unlike other resources, patches identify the object by name instead of UID, so a recreated object is
patched again.
"""

import hashlib
from typing import Any

from engine.kubernetes.objects.annotations import annotation
from engine.kubernetes.objects.cluster import Target
from engine.kubernetes.objects.error_messages import is_missing
from engine.provider import ProviderError
from kn_common.kubernetes_client.rest import Conflict, Invalid, NotFound

Json = dict[str, Any]


def manager_of(urn: str, document: Json, recorded: str | None) -> str:
    """Return the field manager: from the annotation, the recorded one, or one derived from the URN.

    Deriving it from the URN means that a patch whose response was lost is retried with the same manager.
    """
    digest = hashlib.sha256(urn.encode()).hexdigest()[:8]
    return annotation(document, "patchFieldManager") or recorded or f"pulumi-kubernetes-{digest}"


def apply(target: Target, document: Json, *, manager: str, previous: str | None, force: bool) -> Json:
    """Apply the fields, release those of a `previous` manager, and return the object.

    Raises Conflict if others own the fields and `force` is not set, and other ApiErrors.
    """
    query = {"fieldManager": manager} | ({"force": "true"} if force else {})
    live = target.cluster.client.patch(target.path, document, "apply", **query)
    if previous and previous != manager:
        return release(target, live["metadata"]["uid"], previous) or live
    return live


def release(target: Target, uid: str | None, manager: str) -> Json | None:
    """Release all fields of a manager. Return the object, or None if it does not exist.

    Fields without another owner are removed. The UID prevents the empty apply from creating the object.
    Raises ProviderError if a field is required.
    """
    guard = {"uid": uid} if uid else {}
    document = {
        "apiVersion": target.kind.api_version,
        "kind": target.kind.kind,
        "metadata": {"name": target.name, **guard},
    }
    try:
        return target.cluster.client.patch(target.path, document, "apply", fieldManager=manager)
    except (NotFound, Conflict, Invalid) as error:
        if is_missing(error):
            return None
        if required := _required_fields(error.causes):
            raise ProviderError(
                f"cannot remove the patch of {target}: it sets required fields ({', '.join(required)}); "
                "set the option retain_on_delete, or set the fields with another field manager first"
            ) from error
        raise


def _required_fields(causes: tuple[Json, ...]) -> list[str]:
    return [str(cause.get("field", "?")) for cause in causes if cause.get("reason") == "FieldValueRequired"]
