"""The status of a function's pod: why it is unschedulable, cannot start, or has exited.

All diagnoses of why a function does not work come from here. For builds, `monitor.pod_status` does this in
the build pod.
"""

import contextlib
import datetime
import json
import re
import signal
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from automation.functions.failure_kinds import FailureKind, classify_creation_error, classify_pull_error
from automation.functions.printed_lines import remove_invocations
from automation.functions.shortages import QUOTA_FULL
from components.manifests.function import CONTAINER
from components.manifests.job_run import RUN
from monitor.build_log import clean, tail
from monitor.pod_status import PULL_FAILURES

Json = Mapping[str, Any]


REVISION_LABEL: Final = "serving.knative.dev/revision"
QUEUE_PROXY: Final = "queue-proxy"
_TMP_FULL: Final = re.compile(r'EmptyDir volume "tmp" exceeds the limit "(\w+)"')
_GRACEFUL_EXIT_CODES: Final = frozenset({0, 128 + signal.SIGTERM})
"""Exit codes of a pod that is being deleted."""
_CREATE_FAILURES: Final = frozenset({"CreateContainerConfigError", "CreateContainerError"})
"""Reasons for a container that waits for something in its spec, such as a Secret."""
_CRASH_LOOP_RESTARTS: Final = 2
"""Restarts after which a container counts as crashing."""
_PERMANENT_FAILURE_EXIT_CODE: Final = 78
"""The exit code with which runtime wrappers report that a restart will not help."""
_SHELL_NOTICE: Final = re.compile(
    r"(?:Killed|Terminated|Aborted|Segmentation fault|Bus error|Illegal instruction)(?: \(core dumped\))?"
)
"""What the runtimes' start.sh prints after a signal. The exit code says the same."""
_OUT_OF_MEMORY: Final = re.compile("heap out of memory|runtime: out of memory")
"""What V8 and Go print when they run out of memory, which may be before the kernel kills them."""
_FATAL: Final = re.compile("^(?:fatal error|fatal python error|panic): .+", re.IGNORECASE | re.MULTILINE)
"""First lines of long reports by V8, Go and Python."""
_CRITICAL: Final = re.compile(r'.*(\{(?:"timestamp":"[^"]*",)?"level":"critical".*"logger":"wrapper".*)')
"""The last record of a runtime that cannot start. The function's unfinished line may precede it."""
_CHILD_EXIT: Final = "exited with status"
"""What that record says about a program that the runtime has started."""
_SERVER_CRASH: Final = "the function's server "
"""Starts the only fatal message that a wrapper logs after it has become ready."""
_INVOCATION_FAILED_MESSAGE: Final = "the event was not handled"
"""What the wrapper logs for a failed invocation, including one that crashed the previous process."""
_MAX_MESSAGE_CHARACTERS: Final = 300
INVOCATION_RECORD_SUFFIX: Final = '","level":"info","logger":"wrapper","message":"calls"}'
"""Suffix of the lines in which images from before 0.3.0 write invocation records.

They are not logs, and access to them is restricted.
"""


class ProcessExit(NamedTuple):
    """The last exit of a function's process. Sorts by time."""

    at: datetime.datetime
    why: str
    """Such as `out of memory (limit 512Mi); raise spec.resources.limits.memory`."""
    has_restarted: bool
    """Whether the container has restarted, or its pod is replaced."""
    revision: str = ""
    """Name of the Knative revision. Empty for the pod of a Job run."""

    @property
    def interruption(self) -> str:
        """The error of an invocation that was running."""
        return f"the function exited during this invocation: {self.why}"


class PodFailure(NamedTuple):
    """Why a pod does not become ready. Sorts by time."""

    since: datetime.datetime
    why: str
    is_final: bool
    """Whether a restart will not help."""
    kind: FailureKind


def condition(pod: Json, name: str) -> Json:
    """Return a condition of a pod, or an empty mapping if it has none."""
    conditions = pod.get("status", {}).get("conditions") or ()
    return next((item for item in conditions if item["type"] == name), {})


def unschedulable_reason(pod: Json) -> str:
    """Return why no node fits a pod, without the scheduler's preemption details, or ""."""
    scheduled = condition(pod, "PodScheduled")
    if scheduled.get("reason") != "Unschedulable":
        return ""
    return str(scheduled.get("message", "")).partition(". ")[0].removesuffix(".")


def scheduling_wait_message(pod: Json) -> str:
    """Return a message if a pod waits for a node, or an empty string."""
    reason = unschedulable_reason(pod)
    return f"waiting for a node: {reason}" if reason else ""


def rejection_event_selector(job: str) -> str:
    """Return the field selector for the events that report a Job's rejected pod."""
    return f"involvedObject.kind=Job,involvedObject.name={job},reason=FailedCreate"


def find_exceeded_quota(message: str) -> str:
    """Return the name and the figures of the ResourceQuota in the API server's rejection, or ""."""
    return message.partition(" is forbidden: exceeded quota: ")[2].removesuffix(".")


def rejection_message(events: Iterable[Json]) -> str:
    """Return why the latest of these events rejects a pod, such as a quota, or an empty string."""
    last: Json = max(events, key=lambda event: event.get("lastTimestamp") or "", default={})
    message = str(last.get("message", "")).removeprefix("Error creating: ")
    reason = QUOTA_FULL if find_exceeded_quota(message) else message.rpartition("is forbidden: ")[2]
    return f"the cluster rejected the pod: {reason}" if reason else ""


def pod_failure(pod: Json) -> PodFailure | None:
    """Return why a scheduled pod is not ready, or None if it is ready or may still become so."""
    ready, scheduled = condition(pod, "Ready"), condition(pod, "PodScheduled")
    if ready.get("status") != "False":
        return None
    # A healthy pod may restart occasionally.
    since = max(str(ready["lastTransitionTime"]), str(scheduled.get("lastTransitionTime", "")))
    reason, is_final = _crash_reason(pod)
    reason, kind = (reason, FailureKind.OTHER) if reason else container_start_error(pod["status"])
    return PodFailure(datetime.datetime.fromisoformat(since), reason, is_final, kind) if reason else None


def container_start_error(status: Json) -> tuple[str, FailureKind]:
    """Return why a container cannot start, such as a missing image or Secret, or "", and the kind."""
    for container in status.get("containerStatuses") or ():
        waiting = container["state"].get("waiting") or {}
        if waiting.get("reason") in PULL_FAILURES:
            _, colon, reason = tail(waiting.get("message", "")).rpartition(": ")
            detail = f": {reason}" if colon else ""
            return f"the image {container['image']} cannot be pulled{detail}", classify_pull_error(detail)
        if waiting.get("reason") in _CREATE_FAILURES:
            error = tail(waiting.get("message", ""))
            return f"the container cannot be started: {error}", classify_creation_error(error)
    return "", FailureKind.OTHER


def last_container_exit(pods: Iterable[Json], since: datetime.datetime) -> ProcessExit | None:
    """Return the latest exit of the function's container in these pods since a time, or None."""
    # Kubernetes truncates timestamps to whole seconds.
    since = since.replace(microsecond=0)
    return max(
        (process_exit for pod in pods for process_exit in process_exits(pod) if process_exit.at >= since),
        default=None,
    )


def process_exits(pod: Json) -> Iterator[ProcessExit]:
    """Yield the last exit of the function's container, unless its pod was being deleted."""
    container = status_of_container(pod, CONTAINER)
    termination = last_termination(container)
    if container in (pod.get("status", {}).get("initContainerStatuses") or ()) and _is_stop(termination):
        # A Job's function is a sidecar. It restarts after a crash, and is stopped when its caller has ended.
        termination = (container.get("lastState") or {}).get("terminated") or termination
    revision = pod["metadata"].get("labels", {}).get(REVISION_LABEL, "")
    if pod.get("status", {}).get("reason") == "Evicted" and container:
        # The kubelet may have removed the container, and then knows no time for it.
        finished_at = container["state"].get("terminated", {}).get("finishedAt")
        if evicted_at := finished_at or condition(pod, "Ready").get("lastTransitionTime"):
            why = _describe_eviction(pod["status"].get("message", ""))
            yield ProcessExit(datetime.datetime.fromisoformat(evicted_at), why, True, revision)
    elif termination.get("finishedAt") and not (
        "deletionTimestamp" in pod["metadata"] and termination["exitCode"] in _GRACEFUL_EXIT_CODES
    ):
        at = datetime.datetime.fromisoformat(termination["finishedAt"])
        cause, last_message = _describe_termination(pod, termination)
        yield ProcessExit(
            at,
            f"{cause}: {last_message}" if last_message else cause,
            "running" in container["state"],
            revision,
        )


def _is_stop(termination: Json) -> bool:
    """Return whether the kubelet may have ended a container. It kills one that ignores SIGTERM."""
    is_signal = termination.get("exitCode") in (*_GRACEFUL_EXIT_CODES, 128 + signal.SIGKILL)
    return is_signal and termination.get("reason") != "OOMKilled"


def status_of_container(pod: Json, name: str) -> Json:
    """Return the status of a pod's container, or an empty mapping if it has none yet.

    In a Job run, the function is an init container.
    """
    status = pod.get("status", {})
    statuses = (*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ()))
    return next((container for container in statuses if container["name"] == name), {})


def last_termination(container: Json) -> Json:
    """Return a container's last termination state, or an empty mapping if it never terminated."""
    states = (container.get("state") or {}, container.get("lastState") or {})
    return next((state["terminated"] for state in states if state.get("terminated")), {})


def start_failure(container: Json) -> str:
    """Return why a runtime failed to start. Empty if it has started or may still start."""
    log = last_termination(container).get("message") or ""
    return _last_error_line(log) if _find_critical_message(log) else ""


def has_failed_to_start(container: Json) -> bool:
    """Return whether a runtime has reported its exit before it became ready."""
    message = _find_critical_message(last_termination(container).get("message") or "")
    return bool(message) and not message.startswith(_SERVER_CRASH)


def _crash_reason(pod: Json) -> tuple[str, bool]:
    """Return why the function's container crashes, or "", and whether that is permanent."""
    container = status_of_container(pod, CONTAINER)
    if termination := last_termination(container):
        cause, last_message = _describe_termination(pod, termination)
        if termination["exitCode"] == _PERMANENT_FAILURE_EXIT_CODE:
            return f"the code cannot be loaded: {last_message}", True
        if container["restartCount"] >= _CRASH_LOOP_RESTARTS:
            return f"the container crashes on every start with {cause}" + (
                f": {last_message}" if last_message else ""
            ), False
    return "", False


def _describe_termination(pod: Json, termination: Json) -> tuple[str, str]:
    """Return why the container exited, and its last error message.

    Kubernetes keeps the end of its log, because Knative sets `terminationMessagePolicy:
    FallbackToLogsOnError`.
    """
    code, log = int(termination["exitCode"]), termination.get("message") or ""
    reports_no_memory = code != _PERMANENT_FAILURE_EXIT_CODE and _OUT_OF_MEMORY.search(log)
    if termination.get("reason") == "OOMKilled" or reports_no_memory:
        is_job = RUN in pod.get("metadata", {}).get("labels", {})
        setting = "spec.jobs.resources.memory" if is_job else "spec.resources.limits.memory"
        return f"out of memory{_memory_limit_note(pod)}; raise {setting}", ""
    cause = f"exit code {code}"
    if code > 128 and code - 128 in set(signal.Signals):
        cause = f"signal {signal.Signals(code - 128).name}"
    return cause, _last_error_line(log)


def _describe_eviction(message: str) -> str:
    if match := _TMP_FULL.search(message):
        return f"evicted, because /tmp exceeded its limit of {match[1]}; delete temporary files after use"
    return f"evicted: {message.partition('. ')[0]}"


def _memory_limit_note(pod: Json) -> str:
    spec = pod.get("spec", {})
    containers = [*spec.get("containers", ()), *spec.get("initContainers", ())]
    container: Json = next((candidate for candidate in containers if candidate["name"] == CONTAINER), {})
    limit = container.get("resources", {}).get("limits", {}).get("memory")
    return f" (limit {limit})" if limit else ""


def _find_critical_message(log: str) -> str:
    """Return the reason that a runtime gave for its exit, or "".

    It searches the raw log, because cleaning could mask the record as the rest of a line such as `token: `.
    """
    for match in filter(None, map(_CRITICAL.match, reversed(log.split("\n")))):
        with contextlib.suppress(ValueError, KeyError, RecursionError):  # It is part of another record.
            return _shorten(clean(str(json.loads(match[1])["message"])))
    return ""


def _shorten(message: str) -> str:
    return message.strip()[:_MAX_MESSAGE_CHARACTERS].encode("utf-8", "replace").decode()


def _last_error_line(raw_log: str) -> str:
    """Return the line that explains the exit, ignoring the wrapper's reports on invocations."""
    reason, log = _find_critical_message(raw_log), clean(remove_invocations(raw_log))
    # A program's own report of its crash says more than its exit status.
    if (not reason or _CHILD_EXIT in reason) and (match := _FATAL.search(log)):
        return _shorten(match[0])
    if reason:
        return reason
    for line in reversed([line for line in log.splitlines() if not line.endswith(INVOCATION_RECORD_SUFFIX)]):
        try:
            entry = json.loads(line)
            message = str(entry["message"])
            if entry.get("logger") == "wrapper" and (
                entry["level"] in ("info", "warning") or message == _INVOCATION_FAILED_MESSAGE
            ):
                message = ""
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
            message = line
        if message.strip() and not _SHELL_NOTICE.fullmatch(message):
            return _shorten(message)
    return ""
