"""Waits until an object is ready: checks first, then watches, without fixed pauses.

`rules` has the built-in rules. The annotation `pulumi.com/waitFor` replaces them, and `pulumi.com/skipAwait`
turns waiting off.
"""

import builtins
import os
import time
from typing import Any

from engine.kubernetes.objects.annotations import annotation, is_true
from engine.kubernetes.objects.cluster import Cluster, Target
from engine.kubernetes.readiness.rules import (
    READY,
    Lookup,
    Readiness,
    ReadinessCheck,
    Rule,
    generic,
    is_observed,
    pod_problems,
    rule_for,
    unready,
)
from engine.kubernetes.readiness.wait_for import conditions
from kn_common.kubernetes_client import progress
from kn_common.kubernetes_client.rest import ApiError, Gone, NotFound, Unreachable
from kn_common.kubernetes_client.selectors import selector_text

Json = dict[str, Any]

WATCH_SECONDS = 10.0
"""Duration of one watch. A canceled wait can continue for this long."""
RELATED_SECONDS = 2.0
"""Seconds between checks of an object whose readiness depends on others."""

_POLL_SECONDS = 1.0
"""Seconds between reads of an object that cannot be watched."""
_REFRESH_CHECKED_KINDS = frozenset(
    ("Deployment", "StatefulSet", "DaemonSet", "Job", "Pod", "Service", "Ingress")
)
_POD_OWNER_KINDS = ("Deployment", "StatefulSet", "DaemonSet", "Job", "ReplicationController")


class NotReady(Exception):
    """The object did not become ready.

    `live` is its last known state. `reasons` begin with the main one.
    """

    def __init__(self, live: Json, reasons: tuple[str, ...]) -> None:
        super().__init__("; ".join(reasons))
        self.live = live
        self.reasons = reasons


def wait_until_ready(target: Target, live: Json, timeout: float) -> Json:
    """Return the object when it is ready.

    Raises NotReady after `timeout` seconds, if the object has failed, or if the wait is canceled.
    """
    rule = _rule(target, live)
    if rule is None:
        return live
    lookup = _ClusterLookup(target.cluster, target.namespace)
    limit = rule.limit_seconds or timeout
    deadline = time.monotonic() + limit
    while True:
        readiness = rule.judge(live, lookup)
        if readiness.ready:
            return live
        if readiness.failed:
            raise NotReady(live, _collect_reasons(target, live, lookup, f"{target} failed", readiness))
        if target.canceled.is_set():
            raise NotReady(live, (f"waiting for {target} was canceled", *readiness.reasons))
        progress.report("; ".join(readiness.reasons))
        remaining = deadline - time.monotonic()
        if remaining <= 0:
            summary = f"{target} was not ready after {limit:.0f} s"
            raise NotReady(live, _collect_reasons(target, live, lookup, summary, readiness))
        latest = _wait_for_change(
            target, live, min(remaining, RELATED_SECONDS if rule.related else WATCH_SECONDS)
        )
        if rule.patient and latest["metadata"]["resourceVersion"] != live["metadata"]["resourceVersion"]:
            deadline = time.monotonic() + limit
        live = latest


def problems(target: Target, live: Json) -> tuple[str, ...]:
    """Return the reasons why an object is not ready during a refresh, the main reason first.

    Only the kinds that Pulumi's provider checks in a refresh are checked.
    """
    rule = _rule(target, live) if target.kind.kind in _REFRESH_CHECKED_KINDS else None
    if rule is None:
        return ()
    lookup = _ClusterLookup(target.cluster, target.namespace)
    readiness = rule.judge(live, lookup)
    if readiness.ready:
        return ()
    return _collect_reasons(target, live, lookup, f"{target} is not ready", readiness)


def is_complete(job: Json) -> bool:
    """Return whether a Job is complete. Ignores its annotations."""
    rule = rule_for("batch/v1", "Job")
    return rule is not None and rule.judge(job, _EMPTY_LOOKUP).ready


def _rule(target: Target, live: Json) -> Rule | None:
    if is_true(live, "skipAwait"):
        return None
    if text := annotation(live, "waitFor"):
        return Rule(_wait_for_check(text))
    rule = rule_for(target.kind.api_version, target.kind.kind)
    if rule is None and os.environ.get("PULUMI_K8S_AWAIT_ALL", "").lower() == "true":
        return Rule(generic)
    return rule


def _wait_for_check(text: str) -> ReadinessCheck:
    wait_conditions = conditions(text)

    def check(live: Json, lookup: Lookup) -> Readiness:
        if not is_observed(live):
            return unready("its controller has not processed the newest generation")
        unmet = [f"waiting for {expression}" for expression, is_met in wait_conditions if not is_met(live)]
        # The controller's messages, such as a missing entry in a store, are more useful than the unmet
        # condition.
        return unready(*unmet, *generic(live, lookup).reasons) if unmet else READY

    return check


def _wait_for_change(target: Target, live: Json, seconds: float) -> Json:
    """Return the object after its next change, or unchanged after `seconds`.

    Raises NotReady if it is deleted.
    """
    events = target.cluster.client.watch(
        target.collection,
        live["metadata"]["resourceVersion"],
        seconds=seconds,
        fields=f"metadata.name={target.name}",
    )
    try:
        for kind, latest in events:
            if kind == "DELETED":
                raise NotReady(live, (f"{target} was deleted before it was ready",))
            return latest
        return live
    except Gone:
        return _reread(target, live, pause=0.0)
    except (ApiError, Unreachable):
        # No permission to watch, or the server is restarting. Sleep to avoid a busy loop.
        return _reread(target, live, pause=min(seconds, _POLL_SECONDS))
    finally:
        events.close()


def _reread(target: Target, live: Json, *, pause: float) -> Json:
    time.sleep(pause)
    try:
        return target.get()
    except NotFound:
        raise NotReady(live, (f"{target} was deleted before it was ready",)) from None
    except (ApiError, Unreachable):
        return live


def _collect_reasons(
    target: Target, live: Json, lookup: Lookup, summary: str, readiness: Readiness
) -> tuple[str, ...]:
    pods: list[Json] = []
    if target.kind.kind in _POD_OWNER_KINDS and (labels := _pod_labels(live)):
        pods = lookup.list("v1", "Pod", selector_text(labels))
    return (summary, *dict.fromkeys((*readiness.reasons, *pod_problems(pods))))


def _pod_labels(live: Json) -> Json:
    selector = (live.get("spec") or {}).get("selector") or {}
    labels = selector.get("matchLabels", selector)
    return labels if isinstance(labels, dict) else {}


class _ClusterLookup:
    """Reads related objects from the API server. Unreadable ones count as missing."""

    def __init__(self, cluster: Cluster, namespace: str | None) -> None:
        self._cluster = cluster
        self._namespace = namespace

    def list(self, api_version: str, kind: str, labels: str = "") -> builtins.list[Json]:
        resolved = self._cluster.kind(api_version, kind)
        if resolved is None:
            return []
        try:
            items: list[Json] = self._cluster.client.list(resolved.path(self._namespace), labels=labels)[
                "items"
            ]
        except (ApiError, Unreachable):
            return []
        return items

    def get(self, api_version: str, kind: str, name: str) -> Json | None:
        resolved = self._cluster.kind(api_version, kind)
        if resolved is None:
            return None
        try:
            return self._cluster.client.get(resolved.path(self._namespace, name))
        except (ApiError, Unreachable):
            return None


class _EmptyLookup:
    """A lookup without any objects."""

    def list(self, api_version: str, kind: str, labels: str = "") -> builtins.list[Json]:
        return []

    def get(self, api_version: str, kind: str, name: str) -> Json | None:
        return None


_EMPTY_LOOKUP = _EmptyLookup()
