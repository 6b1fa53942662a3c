"""Deletes objects and waits until they are gone."""

import logging
import time
from typing import Any

from engine.kubernetes.objects.cluster import Target
from engine.parallel_calls import waiting
from engine.provider import ProviderError
from kubernetes_client import progress
from kubernetes_client.rest import ApiError, Conflict, Gone, NotFound, Unreachable

Json = dict[str, Any]

logger = logging.getLogger(__name__)

WAITED_FOR_ONLY_IF_ASKED = frozenset(
    ("Namespace", "Pod", "ReplicationController", "DaemonSet", "Deployment", "StatefulSet", "Job")
)
"""Kinds whose deletion is not waited for with `pulumi.com/skipAwait`."""

WATCH_SECONDS = 10.0
"""How long one watch lasts before the object is looked for again: a connection may have died in silence, and
the wait may have been cancelled."""

_POLL_SECONDS = 1.0

COLLECTOR_PAUSES = (0.02, 0.03)
"""Seconds between reads of an object that only the garbage collector holds, before it is watched.

The collector takes some 20 to 60 ms. A read reuses a pooled connection, while a watch uses up one, whose
handshake costs as much as five reads. If many deletions wait for the collector, reads are useless, so there
are only two.
"""

_COLLECTOR_FINALIZERS = frozenset(("foregroundDeletion", "orphan"))


def delete(target: Target, *, uid: str | None, policy: str, wait: bool, timeout: float) -> None:
    """Delete the object with this uid. With `wait` return when it is gone.

    A missing object, or one with another uid, counts as deleted. Raises ProviderError with the remaining
    finalizers after `timeout` seconds.
    """
    deadline = time.monotonic() + timeout
    options: Json = {"propagationPolicy": policy}
    if uid:
        options["preconditions"] = {"uid": uid}
    try:
        answer = target.cluster.client.delete(target.path, options)
    except NotFound:
        return
    except Conflict as conflict:
        if "precondition" in conflict.message:
            return
        raise
    if wait and "deletionTimestamp" in (answer.get("metadata") or {}):
        wait_until_gone(target, answer, deadline, timeout)


def wait_until_gone(target: Target, lingering: Json, deadline: float, timeout: float) -> None:
    """Wait until an object that is being deleted is gone.

    Raises ProviderError at `deadline` (in seconds of time.monotonic) or if the wait is canceled. `timeout` is
    the number of seconds in the message.
    """
    seen = _after_collection(target, lingering, deadline)
    if seen is None:
        return
    with waiting():
        _watch_until_gone(target, seen, deadline, timeout)


def _watch_until_gone(target: Target, lingering: Json, deadline: float, timeout: float) -> None:
    uid = lingering["metadata"]["uid"]
    seen: Json | None = lingering
    while seen is not None:
        _report_finalizers(target, seen)
        remaining = deadline - time.monotonic()
        if remaining <= 0:
            raise ProviderError(_overdue(target, seen, timeout))
        if target.canceled.is_set():
            raise ProviderError(f"waiting for the deletion of {target} was canceled; the deletion continues")
        if _saw_deletion(target, seen, min(remaining, WATCH_SECONDS)):
            return
        seen = _present(target, uid)


def _after_collection(target: Target, lingering: Json, deadline: float) -> Json | None:
    """Return the object if it still exists after the usual time of the garbage collector.

    Returns at once if a controller's finalizer holds it, because that takes longer.
    """
    uid, finalizers = lingering["metadata"]["uid"], lingering["metadata"].get("finalizers")
    if not finalizers:  # its last event may have been sent already
        return _present(target, uid)
    seen: Json | None = lingering
    for pause in COLLECTOR_PAUSES:
        if seen is None or _finalizers(seen) or time.monotonic() + pause > deadline:
            break
        time.sleep(pause)
        try:
            seen = _present(target, uid)
        except (ApiError, Unreachable):
            break  # no permission, or the server restarts: the watch will find out
    return seen


def _present(target: Target, uid: str) -> Json | None:
    """Read the object; None if it does not exist or has another uid."""
    try:
        found = target.get()
    except NotFound:
        return None
    return found if found["metadata"]["uid"] == uid else None


def _saw_deletion(target: Target, lingering: Json, seconds: float) -> bool:
    """Watch the object from its last known version. Returns whether it was deleted."""
    metadata = lingering["metadata"]
    events = target.cluster.client.watch(
        target.collection, metadata["resourceVersion"], seconds=seconds, fields=f"metadata.name={target.name}"
    )
    try:
        return any(kind == "DELETED" and seen["metadata"]["uid"] == metadata["uid"] for kind, seen in events)
    except Gone:
        return False
    except (ApiError, Unreachable):
        time.sleep(min(seconds, _POLL_SECONDS))  # no permission to watch, or the server restarts
        return False
    finally:
        events.close()


def _report_finalizers(target: Target, lingering: Json) -> None:
    """Report the finalizers that delay a deletion, before the timeout."""
    if blocking := _finalizers(lingering):
        progress.report(f"waiting for finalizers: {', '.join(blocking)}")
        logger.warning("deletion of %s is waiting for finalizers: %s", target, ", ".join(blocking))


def _finalizers(document: Json) -> list[str]:
    """Return the finalizers of controllers other than the garbage collector."""
    return [
        name for name in document["metadata"].get("finalizers") or [] if name not in _COLLECTOR_FINALIZERS
    ]


def _overdue(target: Target, lingering: Json, timeout: float) -> str:
    finalizers = _finalizers(lingering)
    cause = (
        f"its finalizers {finalizers} are still set; check the controllers that remove them"
        if finalizers
        else "objects that depend on it are still being deleted"
    )
    return f"{target} still exists after {timeout:.0f} s: {cause}"
