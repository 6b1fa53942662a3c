"""What the status of pods, Jobs and Triggers means for a function. This alone decides it."""

import datetime
import json
import re
import signal
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from automation.events.model import (
    MAX_POD_EVENTS,
    POD_EVENT_CHARACTERS,
)
from components.manifests.function import CONTAINER
from monitor.build_log import clean, tail
from monitor.pod_status import PULL_FAILURES

Json = Mapping[str, Any]


# What the status of a function's pod means: why it has no node, cannot start, or has ended.
#
# Whoever asks why a function does not work asks here. Builds are judged by `monitor.pod_status`, which runs
# beside them.

_REVISION: Final = "serving.knative.dev/revision"
_STOPPED: Final = frozenset({0, 128 + signal.SIGTERM})
"""Exit codes of a pod that is taken away."""
_UNMADE: Final = frozenset({"CreateContainerConfigError", "CreateContainerError"})
"""Reasons of a container that waits for something that its specification names, such as a Secret."""
_RESTARTS: Final = 2
"""Restarts after which a container counts as crashing."""
_NEVER_STARTS: Final = 78
"""Exit code with which the runtimes' wrappers say that no restart helps, such as for a missing package."""
_NO_MEMORY: Final = re.compile("heap out of memory|runtime: out of memory")
"""What V8 and Go write when they give up, which may be before the kernel ends them."""
_FATAL: Final = re.compile("^(?:fatal error|fatal python error|panic): .+", re.IGNORECASE | re.MULTILINE)
"""First lines of long reports by V8, Go and Python."""
_CRITICAL: Final = re.compile('"level":"critical".*"logger":"wrapper"')
"""The last line of a runtime that cannot start."""
_OF_A_CALL: Final = "the event was not handled"
"""What the wrapper reports of a call that failed, at its next start also of those that ended its process."""
_LONGEST: Final = 300
KEPT_CALLS: Final = '","level":"info","logger":"wrapper","message":"calls"}'
"""End of the lines by which runtimes hand over calls. They are no log, and not everybody may read them."""


class ProcessEnd(NamedTuple):
    """The last end of a function's process; sorted by time."""

    at: datetime.datetime
    why: str
    """Such as `out of memory (limit 512Mi); raise spec.resources.limits.memory`."""
    is_back: bool
    """Whether the container runs again."""
    revision: str = ""
    """Name of the Knative revision; empty in a run's pod."""


class Failure(NamedTuple):
    """Why a pod does not get ready; sorted by time."""

    since: datetime.datetime
    why: str
    is_final: bool
    """Whether no restart helps."""


def condition(pod: Json, name: str) -> Json:
    """Return a condition of a pod; empty if it has none."""
    conditions = pod.get("status", {}).get("conditions") or ()
    return next((each for each in conditions if each["type"] == name), {})


def without_node(pod: Json) -> str:
    """Return why no node takes a pod, without what the scheduler tried for it; empty if one does."""
    scheduled = condition(pod, "PodScheduled")
    if scheduled.get("reason") != "Unschedulable":
        return ""
    return str(scheduled.get("message", "")).partition(". ")[0].removesuffix(".")


def waits(pod: Json) -> str:
    """Return that a pod waits for a node, and why; empty if it has one."""
    why = without_node(pod)
    return f"waiting for a node: {why}" if why else ""


def refusals_of(job: str) -> str:
    """Return the field selector of the events by which the cluster refuses a Job's pod."""
    return f"involvedObject.kind=Job,involvedObject.name={job},reason=FailedCreate"


def refused(events: Iterable[Json]) -> str:
    """Return why such events refuse a pod, such as a quota, by the last one; empty if there are none."""
    last: Json = max(events, key=lambda event: event.get("lastTimestamp") or "", default={})
    why = str(last.get("message", "")).removeprefix("Error creating: ").rpartition("is forbidden: ")[2]
    return f"the cluster rejected the pod: {why}" if why else ""


def failure(pod: Json) -> Failure | None:
    """Return why a pod that has a node is not ready; None if it is, or may still get so."""
    ready, scheduled = condition(pod, "Ready"), condition(pod, "PodScheduled")
    if ready.get("status") != "False":
        return None
    # A pod that works may restart at times.
    since = max(str(ready["lastTransitionTime"]), str(scheduled.get("lastTransitionTime", "")))
    why, is_final = _crash(pod)
    if not (why := why or obstacle(pod["status"])):
        return None
    return Failure(datetime.datetime.fromisoformat(since), why, is_final)


def obstacle(status: Json) -> str:
    """Return why a container cannot be started, such as a missing image or Secret; empty if it can."""
    for container in status.get("containerStatuses") or ():
        waiting = container["state"].get("waiting") or {}
        if waiting.get("reason") in PULL_FAILURES:
            _, colon, why = tail(waiting.get("message", "")).rpartition(": ")
            return f"the image {container['image']} cannot be pulled" + (f": {why}" if colon else "")
        if waiting.get("reason") in _UNMADE:
            return f"the container cannot be started: {tail(waiting.get('message', ''))}"
    return ""


def last_end(pods: Iterable[Json], since: datetime.datetime) -> ProcessEnd | None:
    """Return the last end of the function's container in any of its pods, None if there was none since."""
    # Kubernetes cuts off fractions of a second.
    since = since.replace(microsecond=0)
    return max((end for pod in pods for end in ends(pod) if end.at >= since), default=None)


def ends(pod: Json) -> Iterator[ProcessEnd]:
    """Yield how the function's container has ended last, unless its pod was taken away."""
    container = status_of_container(pod, CONTAINER)
    ended = last_termination(container)
    if ended.get("finishedAt") and not (
        "deletionTimestamp" in pod["metadata"] and ended["exitCode"] in _STOPPED
    ):
        at = datetime.datetime.fromisoformat(ended["finishedAt"])
        revision = pod["metadata"].get("labels", {}).get(_REVISION, "")
        how, said = _why(pod, ended)
        yield ProcessEnd(at, f"{how}: {said}" if said else how, "running" in container["state"], revision)


def status_of_container(pod: Json, name: str) -> Json:
    """Return the status of a pod's container; empty before it has one. A run's is an init container."""
    status = pod.get("status", {})
    found = (*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ()))
    return next((one for one in found if one["name"] == name), {})


def last_termination(container: Json) -> Json:
    """Return how a container has ended last, by its status; empty if it never has."""
    states = (container.get("state") or {}, container.get("lastState") or {})
    return next((state["terminated"] for state in states if state.get("terminated")), {})


def start_failure(container: Json) -> str:
    """Return why a runtime has not started, by its container's status; empty: it has, or may still."""
    log = clean(last_termination(container).get("message") or "").rstrip()
    return _last_words(log) if _CRITICAL.search(log.rpartition("\n")[2]) else ""


def _crash(pod: Json) -> tuple[str, bool]:
    """Return how the function's container crashes, empty if it does not, and whether it always will."""
    container = status_of_container(pod, CONTAINER)
    if ended := last_termination(container):
        how, said = _why(pod, ended)
        if ended["exitCode"] == _NEVER_STARTS:
            return f"the code cannot be loaded: {said}", True
        if container["restartCount"] >= _RESTARTS:
            return f"the container crashes on every start with {how}" + (f": {said}" if said else ""), False
    return "", False


def _why(pod: Json, ended: Json) -> tuple[str, str]:
    """Return how the container has ended, and what it said last.

    Kubernetes keeps the end of its log, as Knative sets `terminationMessagePolicy: FallbackToLogsOnError`.
    """
    code, log = int(ended["exitCode"]), clean(ended.get("message") or "")
    if ended.get("reason") == "OOMKilled" or _NO_MEMORY.search(log):
        return f"out of memory{_limit(pod)}; raise spec.resources.limits.memory", ""
    how = f"exit code {code}"
    if code > 128 and code - 128 in set(signal.Signals):
        how = f"signal {signal.Signals(code - 128).name}"
    return how, _last_words(log)


def _limit(pod: Json) -> str:
    spec = pod.get("spec", {})
    containers = [*spec.get("containers", ()), *spec.get("initContainers", ())]
    container: Json = next((one for one in containers if one["name"] == CONTAINER), {})
    limit = container.get("resources", {}).get("limits", {}).get("memory")
    return f" (limit {limit})" if limit else ""


def _last_words(log: str) -> str:
    """Return the line that tells why, without the wrapper's reports on calls."""
    if found := _FATAL.search(log):
        return found[0][:_LONGEST]
    for line in reversed([line for line in log.splitlines() if not line.endswith(KEPT_CALLS)]):
        try:
            told = json.loads(line)
            said = str(told["message"])
            if told.get("logger") == "wrapper" and (told["level"] == "info" or said == _OF_A_CALL):
                said = ""
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
            said = line
        if said.strip():
            return said.strip()[:_LONGEST].encode("utf-8", "replace").decode()
    return ""


# Tells whether a Trigger delivers events: the Broker loses those that come before.

CUT_OFF_AFTER: Final = datetime.timedelta(minutes=10)
"""How long a Trigger may take to get ready. RabbitMQ's operators try again after pauses of minutes."""


class Undelivered(NamedTuple):
    """Why a Trigger delivers nothing."""

    why: str
    is_cut_off: bool
    """Whether it has not for so long that waiting does not help."""


def undelivered(name: str, trigger: Mapping[str, Any] | None, now: datetime.datetime) -> Undelivered | None:
    """Return why a Trigger delivers nothing; None if it does."""
    if trigger is None:
        return Undelivered(f"the Trigger {name} does not exist", is_cut_off=False)
    ready = condition(trigger, "Ready")
    if ready.get("status") == "True":
        return None
    since = datetime.datetime.fromisoformat(
        ready.get("lastTransitionTime") or trigger["metadata"]["creationTimestamp"]
    )
    why = ready.get("message") or ready.get("status") or "no controller has reconciled it"
    is_cut_off = since + CUT_OFF_AFTER < now
    remedy = "; run kn-lambda env doctor to find the cause" if is_cut_off else ""
    return Undelivered(f"the Trigger {name} is not ready: {why}{remedy}", is_cut_off)


# Tells how a Kubernetes Job has ended.

_FAILS: Final = "FailureTarget"
_ENDS: Final = ("Complete", "Failed", _FAILS)
"""`Failed` comes when all pods have ended. Those on a silent node never do, so the last one counts, too."""
_PATIENCE: Final = datetime.timedelta(minutes=2)
"""Longer than a pod works on after its end was asked for."""


def job_end(job: Json) -> Json | None:
    """Return the condition that says how a Job has ended, or is ending; None if it goes on."""
    conditions = job.get("status", {}).get("conditions") or ()
    true = {one["type"]: one for one in conditions if one["status"] == "True"}
    return next((true[name] for name in _ENDS if name in true), None)


def has_silent_pod(job: Json) -> bool:
    """Return whether a Job has ended for a pod that nobody can ask."""
    return (job_end(job) or {}).get("type") == _FAILS


def is_over(job: Json, now: datetime.datetime) -> bool:
    """Return whether a Job has ended, and no pod of it works any more as far as anybody can know."""
    found = job_end(job)
    if found is None or found["type"] != _FAILS:
        return found is not None
    return datetime.datetime.fromisoformat(found["lastTransitionTime"]) + _PATIENCE < now


# The Kubernetes events of a build's pod as lines of text.


def event_lines(events: Iterable[Mapping[str, Any]]) -> tuple[str, ...]:
    """Return a pod's latest events, newest last, such as `FailedScheduling: 0/3 nodes are available`.

    `events` are objects of the core API; secrets in their messages are masked as in logs.
    """
    latest = sorted(events, key=_last_seen)[-MAX_POD_EVENTS:]
    return tuple(map(_line, latest))


def _line(event: Mapping[str, Any]) -> str:
    message = " ".join(clean(event.get("message") or "").split())
    count = (event.get("series") or {}).get("count") or event.get("count") or 1
    often = f" ({count} times)" if count > 1 else ""
    return f"{event.get('reason') or 'Event'}: {message}"[: POD_EVENT_CHARACTERS - len(often)] + often


def _last_seen(event: Mapping[str, Any]) -> tuple[str, int]:
    """Return the sort key of an event: the time it was last seen, then its resource version.

    The scheduler and the kubelet fill in different fields. Most times are in whole seconds, so the resource
    version decides within a second.
    """
    series = event.get("series") or {}
    seen = series.get("lastObservedTime") or event.get("lastTimestamp") or event.get("eventTime")
    written = event["metadata"].get("resourceVersion") or "0"
    return str(seen or event["metadata"].get("creationTimestamp") or "")[:19], int(written)
