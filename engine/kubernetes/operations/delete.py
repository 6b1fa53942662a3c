"""Deletes objects and waits until they are gone."""

import logging
import time
from typing import Any

from engine.kubernetes.objects.cluster import Target
from engine.parallel_calls import waiting
from engine.provider import ProviderError
from kn_common.kubernetes_client import progress
from kn_common.kubernetes_client.rest import ApiError, Conflict, Gone, NotFound, Unreachable

Json = dict[str, Any]

logger = logging.getLogger(__name__)

SKIP_AWAIT_KINDS = frozenset(
    ("Namespace", "Pod", "ReplicationController", "DaemonSet", "Deployment", "StatefulSet", "Job")
)
"""Kinds for which `pulumi.com/skipAwait` skips the wait for deletion."""

WATCH_SECONDS = 10.0
"""Duration of one watch, after which the object is read again.

The connection may have been dropped silently, or the wait may have been canceled.
"""

_POLL_SECONDS = 1.0

COLLECTOR_POLL_DELAYS = (0.02, 0.03)
"""Seconds between reads of an object that waits only for the garbage collector, before a watch.

The collector takes about 20 to 60 ms. A read reuses a pooled connection. A watch consumes a connection, whose
handshake costs as much as five reads. Reads do not help if many deletions wait for the collector, so there
are only two.
"""

_COLLECTOR_FINALIZERS = frozenset(("foregroundDeletion", "orphan"))


def delete(target: Target, *, uid: str | None, policy: str, wait: bool, timeout: float) -> None:
    """Delete the object with this UID. With `wait`, block until it is gone.

    A missing object, or one with a different UID, counts as deleted. Raises ProviderError with the remaining
    finalizers after `timeout` seconds.
    """
    deadline = time.monotonic() + timeout
    options: Json = {"propagationPolicy": policy}
    if uid:
        options["preconditions"] = {"uid": uid}
    try:
        response = target.cluster.client.delete(target.path, options)
    except NotFound:
        return
    except Conflict as conflict:
        if "precondition" in conflict.message:
            return
        raise
    if wait and "deletionTimestamp" in (response.get("metadata") or {}):
        wait_until_gone(target, response, deadline, timeout)


def wait_until_gone(target: Target, terminating: Json, deadline: float, timeout: float) -> None:
    """Wait until an object that is being deleted is gone.

    Raises ProviderError at `deadline` (in seconds of time.monotonic) or if the wait is canceled. `timeout` is
    the number of seconds in the message.
    """
    live = _poll_garbage_collection(target, terminating, deadline)
    if live is None:
        return
    with waiting():
        _watch_until_gone(target, live, deadline, timeout)


def _watch_until_gone(target: Target, terminating: Json, deadline: float, timeout: float) -> None:
    uid = terminating["metadata"]["uid"]
    live: Json | None = terminating
    while live is not None:
        _report_finalizers(target, live)
        remaining = deadline - time.monotonic()
        if remaining <= 0:
            raise ProviderError(_timeout_message(target, live, timeout))
        if target.canceled.is_set():
            raise ProviderError(f"waiting for the deletion of {target} was canceled; the deletion continues")
        if _watch_for_deletion(target, live, min(remaining, WATCH_SECONDS)):
            return
        live = _get_if_same_uid(target, uid)


def _poll_garbage_collection(target: Target, terminating: Json, deadline: float) -> Json | None:
    """Return the object if it still exists after the usual time for garbage collection.

    Returns immediately if the object has a controller's finalizer, because that takes longer.
    """
    uid, finalizers = terminating["metadata"]["uid"], terminating["metadata"].get("finalizers")
    if not finalizers:  # its last event may have been sent already
        return _get_if_same_uid(target, uid)
    live: Json | None = terminating
    for delay in COLLECTOR_POLL_DELAYS:
        if live is None or _finalizers(live) or time.monotonic() + delay > deadline:
            break
        time.sleep(delay)
        try:
            live = _get_if_same_uid(target, uid)
        except (ApiError, Unreachable):
            break  # no permission, or the server is restarting: fall back to the watch
    return live


def _get_if_same_uid(target: Target, uid: str) -> Json | None:
    """Read the object. Return None if it does not exist or has a different UID."""
    try:
        live = target.get()
    except NotFound:
        return None
    return live if live["metadata"]["uid"] == uid else None


def _watch_for_deletion(target: Target, terminating: Json, seconds: float) -> bool:
    """Watch the object from its last known version. Returns whether it was deleted."""
    metadata = terminating["metadata"]
    events = target.cluster.client.watch(
        target.collection, metadata["resourceVersion"], seconds=seconds, fields=f"metadata.name={target.name}"
    )
    try:
        return any(
            kind == "DELETED" and event_object["metadata"]["uid"] == metadata["uid"]
            for kind, event_object in events
        )
    except Gone:
        return False
    except (ApiError, Unreachable):
        time.sleep(min(seconds, _POLL_SECONDS))  # no permission to watch, or the server is restarting
        return False
    finally:
        events.close()


def _report_finalizers(target: Target, terminating: Json) -> None:
    """Report the finalizers that delay a deletion, before the timeout."""
    if blocking := _finalizers(terminating):
        progress.report(f"waiting for finalizers: {', '.join(blocking)}")
        logger.warning("deletion of %s is waiting for finalizers: %s", target, ", ".join(blocking))


def _finalizers(document: Json) -> list[str]:
    """Return the finalizers of controllers other than the garbage collector."""
    return [
        name for name in document["metadata"].get("finalizers") or [] if name not in _COLLECTOR_FINALIZERS
    ]


def _timeout_message(target: Target, terminating: Json, timeout: float) -> str:
    finalizers = _finalizers(terminating)
    cause = (
        f"its finalizers {finalizers} are still set; check the controllers that remove them"
        if finalizers
        else "objects that depend on it are still being deleted"
    )
    return f"{target} still exists after {timeout:.0f} s: {cause}"
