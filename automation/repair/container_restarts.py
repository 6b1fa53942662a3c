"""Restarts a function's container that has served, without the delay of CrashLoopBackOff.

From its second exit on, the kubelet delays a container by 10 to 300 seconds. One event that times out or
exhausts the memory would then take the function down for all others.

The kubelet keeps that delay for each image reference (`GetBackoffKey` in pkg/kubelet/kuberuntime), and a
pod's reference may change. So this task adds a new tag in front of the same digest. A container runtime
ignores such a tag. Unlike a new pod, the old one still has its place on a node, its logs, and the wrapper's
file of the events that may have caused the crash.
"""

import datetime
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from automation.events.model import FunctionId
from automation.functions import pod_status
from automation.functions.pod_status import Json
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from components.manifests.function import CONTAINER

RESTART_CHECK_SECONDS: Final = 1.0
MIN_START_INTERVAL: Final = datetime.timedelta(seconds=5)
"""Limits the load on a node if every event crashes a function."""
CRASH_LOOP_START_INTERVAL: Final = datetime.timedelta(minutes=2)
"""A new tag also resets the kubelet's delay. With its 10, 20, 40 and 80 seconds, the mean is one minute."""

_BRIEF_RUNTIME: Final = datetime.timedelta(seconds=30)
"""A process that runs longer needs no delay. That is the case once the consumer slows down its deliveries."""
_BACKOFF_RESET: Final = datetime.timedelta(minutes=10)
"""After running for this long, a container is restarted at once."""
_TAG: Final = re.compile(r":[^:/]*$")


@dataclass(frozen=True)
class ContainerRestarts:
    """Every replica runs it. They choose the same reference, and only the first change succeeds."""

    list_pods: Callable[[FunctionId | None], Sequence[Json]]
    set_image: Callable[[Json, str], bool]
    is_crashing: Callable[[FunctionId], bool]
    now: Callable[[], datetime.datetime]

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of restarted containers. Raises DependencyUnavailable."""
        count = 0
        for pod in self.list_pods(None):
            with Isolated("failed to restart a container", kl_pod=pod["metadata"]["name"]):
                if not should_stop() and (image := choose_restart_image(pod, self.now(), self.is_crashing)):
                    count += self.set_image(pod, image)
        return count


def choose_restart_image(pod: Json, now: datetime.datetime, is_crashing: Callable[[FunctionId], bool]) -> str:
    """Return the reference that restarts a pod's function now, or "" if the kubelet should decide."""
    container = pod_status.status_of_container(pod, CONTAINER)
    termination = pod_status.last_termination(container)
    if not (termination.get("startedAt") and _is_backing_off(pod, container)):
        return ""
    started_at = datetime.datetime.fromisoformat(termination["startedAt"])
    runtime = datetime.datetime.fromisoformat(termination["finishedAt"]) - started_at
    if runtime < _BRIEF_RUNTIME and is_crashing(FunctionId.from_labels(pod)):
        is_due = now - started_at >= CRASH_LOOP_START_INTERVAL
    else:
        is_due = now - started_at >= MIN_START_INTERVAL and _has_served(pod, termination["startedAt"])
    if not is_due or runtime > _BACKOFF_RESET or pod_status.has_failed_to_start(container):
        return ""
    current = next(each["image"] for each in pod["spec"]["containers"] if each["name"] == CONTAINER)
    # Knative leaves the tags of some registries unresolved.
    digest = current.partition("@")[2] or container.get("imageID", "").partition("@")[2]
    image = f"{_TAG.sub('', current.partition('@')[0])}:restart-{container['restartCount']}@{digest}"
    return image if digest and image != current else ""


def _is_backing_off(pod: Json, container: Json) -> bool:
    """The first restart has no delay. For later ones, the status may name the delay only after seconds."""
    metadata, state = pod["metadata"], container["state"]
    is_instance = pod_status.REVISION_LABEL in metadata["labels"] and "deletionTimestamp" not in metadata
    is_stopped = "terminated" in state or state.get("waiting", {}).get("reason") == "CrashLoopBackOff"
    return (
        is_instance and is_stopped and pod["status"]["phase"] == "Running" and container["restartCount"] > 0
    )


def _has_served(pod: Json, started_at: str) -> bool:
    """queue-proxy stays ready for 30 seconds after the function last passed its probe."""
    if pod_status.status_of_container(pod, pod_status.QUEUE_PROXY).get("ready"):
        return True
    return str(pod_status.condition(pod, "ContainersReady").get("lastTransitionTime", "")) >= started_at
