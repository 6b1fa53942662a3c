"""Computes a pod's status from its containers, by the kubelet's rules. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from local.emulator.objects import Json, is_terminating, is_true, with_transitions


@dataclass
class ContainerState:
    """The state of one container. `state` and `last` are as in the API."""

    name: str
    image: str
    state: Json = field(default_factory=lambda: {"waiting": {"reason": "ContainerCreating"}})
    last: Json = field(default_factory=dict)
    image_id: str = ""
    container_id: str = ""
    ready: bool = False
    started: bool = False
    restarts: int = 0
    sidecar: bool = False
    """Whether it is an init container that keeps running with the main containers."""

    @property
    def initialized(self) -> bool:
        """Whether the container after this init container may start."""
        if self.sidecar:
            return self.started or bool(self.last) or "terminated" in self.state
        return "terminated" in self.state and self.exit_code == 0

    @property
    def exit_code(self) -> int | None:
        """The exit code of a stopped container, or None before its first exit."""
        terminated = self.state.get("terminated")
        if terminated is None and "waiting" in self.state:
            terminated = self.last.get("terminated")
        return None if terminated is None else int(terminated["exitCode"])

    @property
    def running(self) -> bool:
        """Whether its process is running."""
        return "running" in self.state

    def document(self) -> Json:
        """Return the entry of `containerStatuses`."""
        return {
            "name": self.name,
            "image": self.image,
            "imageID": self.image_id,
            "containerID": self.container_id,
            "state": self.state,
            "lastState": self.last,
            "ready": self.ready,
            "started": self.started,
            "restartCount": self.restarts,
        }


def phase(restart_policy: str, init: Sequence[ContainerState], main: Sequence[ContainerState]) -> str:
    """Return the pod's phase by the kubelet's rules."""
    if any(state.exit_code for state in init if not state.sidecar) and restart_policy == "Never":
        return "Failed"
    if not _is_initialized(init):
        return "Pending"
    if any(not state.running and state.exit_code is None for state in main):
        return "Pending"
    # Sidecars stop after the main containers, and the pod finishes when they have stopped.
    if any(state.running for state in (*main, *init)) or restart_policy == "Always":
        return "Running"
    if all(state.exit_code == 0 for state in main):
        return "Succeeded"
    return "Failed" if restart_policy == "Never" else "Running"


def pod_status(
    pod: Json, init: Sequence[ContainerState], main: Sequence[ContainerState], ip: str, extra_status: Json
) -> Json:
    """Return the whole `status`. `extra_status` has the start time, and possibly a phase and reason."""
    status = {
        "phase": phase(pod["spec"]["restartPolicy"], init, main),
        "hostIP": "127.0.0.1",
        "initContainerStatuses": [state.document() for state in init],
        "containerStatuses": [state.document() for state in main],
        **({"podIP": ip, "podIPs": [{"ip": ip}]} if ip else {}),
        **extra_status,
    }
    return status | {"conditions": with_transitions(_conditions(init, main, ip, status["phase"]), pod)}


def is_ready(pod: Json) -> bool:
    """Return whether a pod accepts requests: it is Ready and not being deleted."""
    return is_true(pod, "Ready") and not is_terminating(pod)


def _is_initialized(init: Sequence[ContainerState]) -> bool:
    return all(state.initialized for state in init)


def unschedulable(pod: Json) -> Json:
    """Return the status of a pod that waits for a slot."""
    entry = {
        "type": "PodScheduled",
        "status": "False",
        "reason": "Unschedulable",
        "message": "0/1 nodes are available: 1 Too many Job pods, waiting for one to finish.",
    }
    return {"phase": "Pending", "conditions": with_transitions([entry], pod)}


def _conditions(
    init: Sequence[ContainerState], main: Sequence[ContainerState], ip: str, phase: str
) -> list[Json]:
    unready = [state.name for state in main if not state.ready]
    initialized = _condition("Initialized", _is_initialized(init))
    if not _is_initialized(init):
        names = [state.name for state in init if not state.initialized]
        initialized |= {
            "reason": "ContainersNotInitialized",
            "message": f"containers with incomplete status: [{' '.join(names)}]",
        }
    elif phase == "Succeeded":
        initialized["reason"] = "PodCompleted"
    cause: Json = {}
    if phase in ("Succeeded", "Failed"):
        cause = {"reason": "PodCompleted" if phase == "Succeeded" else "PodFailed"}
    elif unready:
        cause = {
            "reason": "ContainersNotReady",
            "message": f"containers with unready status: [{' '.join(unready)}]",
        }
    ready = not cause
    return [
        _condition("PodReadyToStartContainers", bool(ip)),
        initialized,
        _condition("Ready", ready) | cause,
        _condition("ContainersReady", ready) | cause,
        _condition("PodScheduled", True),
    ]


def _condition(type: str, status: bool) -> Json:
    return {"type": type, "status": str(status)}


def waiting(reason: str, message: str = "") -> Json:
    """Return a `waiting` state."""
    return {"waiting": {"reason": reason, **({"message": message} if message else {})}}
