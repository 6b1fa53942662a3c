"""Runs one revision: resolves its images, scales its pods, and registers them with its throttler."""

import asyncio
import contextlib
import logging
from dataclasses import dataclass

from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.kinds import POD, REVISION
from local.emulator.apiserver.store import Store
from local.emulator.images import ImageError, ImageStore, Reference
from local.emulator.node.pod_addresses import real_port
from local.emulator.node.pod_status import is_ready
from local.emulator.objects import Json, condition, is_terminating, is_true, key, label
from local.emulator.serving.autoscaling import Autoscaler, Scaling, ServingOptions
from local.emulator.serving.load_balancing import Backend, Throttler, Unavailable
from local.emulator.serving.manifests import SERVICE_LABEL, pod_of, serving_port
from local.emulator.serving.statuses import RevisionFacts, revision_status

_log = logging.getLogger(__name__)
_STARTING = ("ContainerCreating", "PodInitializing")
_QUARANTINE_SECONDS = 0.2
"""How long a pod that aborted a response gets no requests. By then, its status shows any exit."""


@dataclass
class _Pod:
    object: Json
    backend: Backend
    draining: bool = False
    doubted: bool = False
    has_served: bool = False
    """Whether it has ever been ready. If so, requests wait for a restart when its container exits."""

    @property
    def terminating(self) -> bool:
        """Whether it is being deleted, so that another pod can replace it."""
        return is_terminating(self.object)


class RevisionRuntime:
    """Runs one revision. The caller passes it pod events and calls `tick` periodically."""

    def __init__(self, store: Store, images: ImageStore, revision: Json, options: ServingOptions) -> None:
        self.revision = revision
        self.namespace, self.name = key(revision)
        self.scaling = Scaling.of(revision, idle_seconds=options.scale_to_zero_seconds)
        self.timeout_seconds = float(revision["spec"]["timeoutSeconds"])
        self.throttler = Throttler(self.scaling.concurrency_limit, options.max_queued, self._on_demand)
        self.service = label(revision, SERVICE_LABEL)
        self.needed = True
        """Whether a route sends or will send requests here. If not, idle pods are deleted immediately."""
        self._store = store
        self._images = images
        self._options = options
        self._autoscaler = Autoscaler(self.scaling)
        self._pods: dict[str, _Pod] = {}
        self._digests: dict[str, str] = {}
        # ResourcesAvailable stays true when a revision that was healthy crashes.
        self._healthy = is_true(revision, "ResourcesAvailable")
        health = condition(revision, "ContainerHealthy")
        has_crashed = self._healthy and health.get("status") == "False"
        self._crash = (health.get("reason", ""), health.get("message", "")) if has_crashed else None
        self._failure: tuple[str, str] | None = None
        self._desired = 0 if self._healthy else self.scaling.initial_scale
        self._started_at = asyncio.get_running_loop().time()
        self._closed = False

    @property
    def active(self) -> bool:
        """Whether the revision needs ticks now."""
        return bool(self._pods or self._desired or not self._digests or self.throttler.concurrency)

    def rescale(self, revision: Json) -> None:
        """Apply the scale bounds in a revision's annotations, which may change."""
        scaling = Scaling.of(revision, idle_seconds=self._options.scale_to_zero_seconds)
        self.scaling = self._autoscaler.scaling = scaling

    def tick(self) -> None:
        """Scale by the load since the last tick, and write the status."""
        now = asyncio.get_running_loop().time()
        desired = self._autoscaler.observe(now, self.throttler.mean_concurrency())
        if not self.needed and not self.throttler.concurrency:
            desired = 0
        elif not self._healthy:
            desired = 0 if self._timed_out(now) else max(desired, self.scaling.initial_scale)
        if not self._digests:
            self._resolve_images()
        self._scale_to(desired)

    def observe(self, type: str, pod: Json) -> None:
        """Process a change of one of the revision's pods."""
        uid = pod["metadata"]["uid"]
        if type == "DELETED":
            self._forget(uid)
        else:
            entry = self._pods.get(uid) or self._adopt(pod)
            entry.object = pod
            self._update_backend(entry)
            if pod.get("status", {}).get("phase") in ("Succeeded", "Failed") and not entry.terminating:
                self._delete(entry)
        self._update_health()
        self.publish()

    def quarantine(self, backend: Backend) -> None:
        """Send no requests to a backend that aborted a response until its pod's state is known.

        The kernel closes a dying process's connections before its port, so it would still accept the next
        request, which would be lost.
        """
        entry = next((entry for entry in self._pods.values() if entry.backend is backend), None)
        if entry is not None and not entry.doubted:
            entry.doubted = True
            self._update_backend(entry)
            asyncio.get_running_loop().call_later(_QUARANTINE_SECONDS, self._end_quarantine, entry)

    def close(self) -> None:
        """Fail all waiting requests, because the revision was deleted. Its pods are deleted with it."""
        self._closed = True
        self.throttler.fail_waiting(Unavailable(f"revision {self.name} was deleted"))

    def publish(self) -> None:
        """Write the revision's status."""
        if self._closed:
            return
        facts = RevisionFacts(
            digests=self._digests,
            healthy=self._healthy,
            failure=self._failure,
            crash=self._crash,
            timed_out=self._timed_out(asyncio.get_running_loop().time()),
            wanted=self._desired,
            ready=sum(entry.backend.ready for entry in self._pods.values()),
        )
        with contextlib.suppress(ApiError):
            self.revision = self._store.get(REVISION, self.namespace, self.name)
            status = revision_status(self.revision, facts)
            self.revision = self._store.update_status(REVISION, self.namespace, self.name, status)

    def _resolve_images(self) -> None:
        """Resolve every image to its digest. If one fails, no digest is stored."""
        digests = {}
        for container in self.revision["spec"]["containers"]:
            image = container["image"]
            try:
                digest = self._images.resolve(image).digest
            except ImageError as error:
                self._failure = ("ContainerMissing", f'Unable to fetch image "{image}": {error}')
                self.throttler.fail_waiting(Unavailable(self._failure[1]))
                break
            digests[container["name"]] = f"{Reference.parse(image).repository}@{digest}"
        else:
            self._digests, self._failure = digests, None
        self.publish()

    def _update_health(self) -> None:
        """Derive the revision's health from its pods."""
        ready = sum(entry.backend.ready for entry in self._pods.values())
        if ready:
            self._failure = self._crash = None
            if not self._healthy and ready >= self.scaling.initial_scale:
                self._healthy = True
                self._autoscaler.record_desired(asyncio.get_running_loop().time(), self.scaling.initial_scale)
            return
        failures = (failure_of(entry.object) for entry in self._pods.values() if not entry.has_served)
        self._failure = next((failure for failure in failures if failure is not None), None)
        if self._healthy:
            crashes = (failure_of(entry.object) for entry in self._pods.values())
            self._crash = next(filter(None, crashes), self._crash)
        self._reject_waiting()

    def _reject_waiting(self) -> None:
        if self._failure is not None and not self.throttler.has_ready:
            self.throttler.fail_waiting(Unavailable(f"revision {self.name} cannot start: {self._failure[1]}"))

    def _timed_out(self, now: float) -> bool:
        return not self._healthy and now > self._started_at + self._options.progress_deadline_seconds

    def _on_demand(self) -> None:
        """Start pods for a request that found none, or fail it if they cannot start."""
        if self._failure is not None and not self.throttler.has_ready:
            asyncio.get_running_loop().call_soon(self._reject_waiting)
        elif not any(not entry.terminating and not entry.draining for entry in self._pods.values()):
            desired = self.scaling.bounded(self.scaling.activation_scale)
            self._autoscaler.record_desired(asyncio.get_running_loop().time(), desired)
            self._scale_to(desired)

    def _scale_to(self, desired: int) -> None:
        if not self._digests or self._is_terminating():
            return
        changed, self._desired = desired != self._desired, desired
        present = [entry for entry in self._pods.values() if not entry.terminating]
        active_pods = [entry for entry in present if not entry.draining]
        missing = desired - len(active_pods)
        if missing > 0:
            self._scale_up(missing, [entry for entry in present if entry.draining])
        elif missing < 0:
            candidates = sorted(active_pods, key=lambda entry: (entry.backend.ready, entry.backend.in_flight))
            for entry in candidates[:-missing]:
                self._drain(entry)
        if changed or missing:
            self.publish()

    def _is_terminating(self) -> bool:
        """Return whether the revision is being deleted. A new pod would delay the deletion."""
        live = self._store.find(REVISION, self.namespace, self.name)
        return live is None or is_terminating(live)

    def _scale_up(self, missing: int, draining: list[_Pod]) -> None:
        """Reuse draining pods, then create the missing ones."""
        for entry in draining[:missing]:
            entry.draining = False
            self._update_backend(entry)
        for _ in range(missing - len(draining)):
            try:
                self._adopt(self._store.create(POD, pod_of(self.revision, self._digests)))
            except ApiError as error:
                # The next tick retries. Meanwhile the status shows the cause.
                self._failure = ("FailedCreate", error.message)
                _log.warning("revision %s: no pod created: %s", self.name, error)
                return

    def _drain(self, entry: _Pod) -> None:
        """Send no more requests to a pod, and delete it after its last one."""
        entry.draining = True
        self._update_backend(entry)
        if not entry.backend.in_flight:
            self._delete(entry)

    def _delete(self, entry: _Pod) -> None:
        metadata = entry.object["metadata"]
        self.throttler.set_ready(entry.backend, False)
        with contextlib.suppress(ApiError):
            entry.object = self._store.delete(POD, self.namespace, metadata["name"], uid=metadata["uid"])
            if not entry.terminating:
                self._forget(metadata["uid"])

    def _adopt(self, pod: Json) -> _Pod:
        entry = self._pods.get(pod["metadata"]["uid"])
        if entry is None:
            entry = _Pod(pod, Backend("", 0))
            entry.backend.on_idle = lambda: self._on_idle(entry)
            self._pods[pod["metadata"]["uid"]] = entry
            self.throttler.add(entry.backend)
        return entry

    def _end_quarantine(self, entry: _Pod) -> None:
        entry.doubted = False
        self._update_backend(entry)

    def _on_idle(self, entry: _Pod) -> None:
        if entry.draining and not entry.terminating:
            self._delete(entry)

    def _forget(self, uid: str) -> None:
        entry = self._pods.pop(uid, None)
        if entry is not None:
            self.throttler.remove(entry.backend)

    def _update_backend(self, entry: _Pod) -> None:
        status = entry.object.get("status", {})
        entry.backend.host = status.get("podIP", "")
        entry.backend.port = real_port(entry.object, serving_port(entry.object["spec"]))
        ready = is_ready(entry.object)
        entry.has_served = entry.has_served or ready
        usable = ready and not entry.draining and not entry.doubted
        self.throttler.set_ready(entry.backend, usable)


def failure_of(pod: Json) -> tuple[str, str] | None:
    """Return reason and message of the error that keeps a pod from running, or None if it may still start."""
    for entry in pod.get("status", {}).get("containerStatuses", ()):
        waiting = entry["state"].get("waiting")
        if waiting is None or waiting.get("reason") in _STARTING:
            continue
        terminated = entry["lastState"].get("terminated")
        if terminated is not None:
            return (
                f"ExitCode{terminated['exitCode']}",
                f"Container failed with: {terminated.get('message') or terminated['reason']}",
            )
        return waiting["reason"], waiting.get("message", "")
    return None
