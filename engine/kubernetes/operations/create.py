"""Creates and updates resources and patches."""

import time
from typing import Any

from engine.kubernetes.objects import creation_id, recorded_state
from engine.kubernetes.objects.addressing import KIND_RETRY_DELAYS, Identity
from engine.kubernetes.objects.cluster import Target
from engine.kubernetes.objects.provider_config import Settings
from engine.kubernetes.operations import apply, patches
from engine.kubernetes.operations.delete import wait_until_gone
from engine.kubernetes.operations.field_ownership import CREATE_MANAGER
from engine.provider import OwnerUnknown
from kn_common.kubernetes_client.rest import AlreadyExists, NotFound

Json = dict[str, Any]


def manager_of(urn: str, identity: Identity, document: Json, recorded: str | None) -> str:
    """Return the field manager of a resource."""
    if identity.patch:
        return patches.manager_of(urn, document, recorded)
    return apply.manager_of(document, recorded, recorded_state.new_manager())


def create(
    target: Target, document: Json, identity: Identity, settings: Settings, manager: str, deadline: float
) -> Json:
    """Create the object, or apply the patch, and return the object.

    A create retries while the namespace is missing. It also waits for an older object with the same name that
    is being deleted, such as a replaced Job whose deletion was not awaited. With the `upsert` setting, an
    apply takes over an existing object. Raises AlreadyExists, other ApiErrors and Unreachable.
    """
    if identity.patch:
        force = settings.patch_force or apply.forced(document)
        return patches.apply(target, document, manager=manager, previous=None, force=force)
    for delay in (*KIND_RETRY_DELAYS, None):
        try:
            if settings.upsert:
                return target.cluster.client.patch(target.path, document, "apply", fieldManager=manager)
            return target.cluster.client.create(target.collection, document, fieldManager=CREATE_MANAGER)
        except AlreadyExists:
            existing = _get(target)
            if existing is not None and _has_same_id(existing, document):
                return existing  # created by an earlier attempt of this call, whose response was lost
            if delay is None or not _wait_for_free_name(target, existing, deadline):
                raise
        except NotFound as error:
            # For built-in kinds, only a missing namespace is a temporary error.
            is_permanent = target.kind.builtin and not error.message.startswith("namespaces ")
            if (
                is_permanent
                or delay is None
                or time.monotonic() + delay > deadline
                or target.canceled.wait(delay)
            ):
                raise
    raise AssertionError("unreachable")


def find_created(target: Target, document: Json) -> Json | None:
    """Return the object that was created from this document, or None if there is none.

    Earlier releases and the Pulumi CLI record no creation ID. For their creates, this raises OwnerUnknown if
    the object exists, unless its name was generated.
    """
    live = _get(target)
    if live is None or "deletionTimestamp" in live["metadata"]:
        return None
    if creation_id.read(document):
        return live if _has_same_id(live, document) else None
    if creation_id.has_generated_name(document):
        return live
    raise OwnerUnknown(target.id)


def _get(target: Target) -> Json | None:
    try:
        return target.get()
    except NotFound:
        return None


def _has_same_id(live: Json, document: Json) -> bool:
    expected_id = creation_id.read(document)
    return expected_id is not None and creation_id.read(live) == expected_id


def _wait_for_free_name(target: Target, existing: Json | None, deadline: float) -> bool:
    """Wait until a terminating object is deleted. Returns whether the name is free."""
    if existing is None:
        return True
    if "deletionTimestamp" not in existing["metadata"]:
        return False
    wait_until_gone(target, existing, deadline, max(0.0, deadline - time.monotonic()))
    return True


def update(
    target: Target,
    document: Json,
    live: Json,
    identity: Identity,
    settings: Settings,
    managers: tuple[str, str | None],
    ignored: tuple[str, ...],
) -> Json:
    """Apply the document and return the object.

    `live` is the recorded object. `managers` are the new and the recorded field manager. `ignored` has the
    paths of ignoreChanges. Raises ApiErrors and Unreachable.
    """
    manager, recorded = managers
    previous = recorded if recorded != manager else None
    force = settings.patch_force or apply.forced(document)
    if identity.patch:
        if ignored:
            document = apply.without_ignored(document, target.get(), ignored, manager)
        return patches.apply(target, document, manager=manager, previous=previous, force=force)
    return apply.update(
        target, document, live, manager=manager, previous=previous, force=force, ignored=ignored
    )
