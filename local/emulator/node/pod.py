"""Runs one pod: its slot, address, volumes, init containers, containers and termination."""

import asyncio
import json
import logging
import shutil
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from local.emulator import log_files
from local.emulator.apiserver.errors import ApiError, bad_request
from local.emulator.apiserver.kinds import JOB, POD
from local.emulator.node.container import Container
from local.emulator.node.container_command import Sandbox
from local.emulator.node.environment_variables import NODE_NAME
from local.emulator.node.host import Host
from local.emulator.node.pod_addresses import PORTS_ANNOTATION, PodAddress, container_ports, open_ports
from local.emulator.node.pod_status import pod_status, unschedulable, waiting
from local.emulator.node.probes import FAST_SECONDS
from local.emulator.node.volumes import VolumeError, make_volume
from local.emulator.objects import Json, at, controller_of, timestamp
from local.emulator.tasks import pause

_log = logging.getLogger(__name__)
FINALIZER = "node.local/containers"
"""Keeps a deleted pod in the API until its containers exit, like the kubelet's grace period."""


class PodWorker:
    """Starts one pod when constructed, and keeps its status current."""

    def __init__(self, host: Host, pod: Json) -> None:
        self._host = host
        self.namespace: str = pod["metadata"]["namespace"]
        self.name: str = pod["metadata"]["name"]
        self.uid: str = pod["metadata"]["uid"]
        self._sandbox = Sandbox(host, pod, PodAddress(""), host.folder / "pods" / self.uid)
        policy = pod["spec"]["restartPolicy"]
        self._init = [
            self._create_container(spec, policy, init=True) for spec in pod["spec"].get("initContainers", ())
        ]
        self._main = [self._create_container(spec, policy) for spec in pod["spec"]["containers"]]
        for container in self._main if self._init else ():
            container.state.state = waiting("PodInitializing")
        self._extra_status: Json = {}
        """Status fields that are not derived from the containers. Empty while the pod waits for a slot."""
        self._stopping = asyncio.Event()
        self._task = asyncio.create_task(self._run(), name=f"pod {self.namespace}/{self.name}")

    def _create_container(self, spec: Json, policy: str, *, init: bool = False) -> Container:
        sidecar = init and spec.get("restartPolicy") == "Always"
        if init and not sidecar and policy == "Always":
            policy = "OnFailure"
        container = Container(
            spec, self._sandbox, policy="Always" if sidecar else policy, changed=self.publish
        )
        container.state.sidecar = sidecar
        return container

    @property
    def grace_seconds(self) -> float:
        """The termination grace period of the pod's containers."""
        return float(self.pod["spec"]["terminationGracePeriodSeconds"])

    @property
    def pod(self) -> Json:
        """The latest version of the object. Changed labels and annotations apply on their next use."""
        return self._sandbox.pod

    @pod.setter
    def pod(self, pod: Json) -> None:
        self._sandbox.pod = pod
        for container, spec in zip(self._main, pod["spec"]["containers"], strict=True):
            container.set_image(spec["image"])

    async def stop(self, grace_seconds: float) -> None:
        """Stop all containers permanently and remove the pod's files. The caller handles the object."""
        self._stopping.set()
        await asyncio.gather(*(container.stop(grace_seconds) for container in self._containers))
        await asyncio.wait([self._task])
        self._host.addresses.release(self._sandbox.address)
        shutil.rmtree(self._sandbox.folder, ignore_errors=True)

    @property
    def _containers(self) -> list[Container]:
        return [*self._init, *self._main]

    async def _run(self) -> None:
        try:
            async with self._hold_slot():
                if not self._stopping.is_set() and self._bind():
                    await self._run_containers()
        except Exception:
            _log.exception("cannot run pod %s/%s", self.namespace, self.name)
            self._fail("NodeError", "the node could not run the pod; see the platform's log")
            for container in self._containers:
                container.kill()
        self.publish()

    def _fail(self, reason: str, message: str) -> None:
        """Mark the pod as failed, independent of the state of its containers."""
        self._extra_status |= {"phase": "Failed", "reason": reason, "message": message}
        self._host.recorder.record(self.pod, reason, message, warning=True)

    @asynccontextmanager
    async def _hold_slot(self) -> AsyncIterator[None]:
        """Hold a slot if the pod belongs to a Job. Other pods do not need one."""
        if controller_of(self.pod).get("kind") != JOB.kind:
            yield
            return
        if self._host.job_slots.locked():
            self.publish()
        acquiring = asyncio.ensure_future(self._host.job_slots.acquire())
        stopping = asyncio.ensure_future(self._stopping.wait())
        await asyncio.wait([acquiring, stopping], return_when=asyncio.FIRST_COMPLETED)
        stopping.cancel()
        if not acquiring.done():
            acquiring.cancel()
            yield
            return
        try:
            yield
        finally:
            self._host.job_slots.release()

    def _bind(self) -> bool:
        """Set the pod's address and start time. Return False if it was deleted before it started."""
        address = self._host.addresses.allocate(container_ports(self.pod), open_ports(self.pod))
        self._sandbox.address = address
        self._extra_status["startTime"] = timestamp()
        metadata: Json = {}
        if address.ports:
            mapped = json.dumps({str(port): real for port, real in address.ports.items()})
            metadata["annotations"] = {PORTS_ANNOTATION: mapped}
        if not self._patch_finalizers(lambda finalizers: [*finalizers, FINALIZER], metadata):
            return False
        self._host.recorder.record(
            self.pod, "Scheduled", f"Successfully assigned {self.namespace}/{self.name} to {NODE_NAME}"
        )
        self.publish()
        return True

    def release(self) -> None:
        """Remove the finalizer of a deleted pod whose containers have exited, so the API deletes it."""
        self._patch_finalizers(lambda finalizers: [name for name in finalizers if name != FINALIZER], {})

    def _patch_finalizers(self, change: Callable[[list[str]], list[str]], metadata: Json) -> bool:
        """Change the finalizers and other metadata. Return False if the pod is deleted or being deleted."""
        try:
            live = self._host.store.get(POD, self.namespace, self.name)["metadata"]
            patch = {
                "metadata": metadata | {"uid": self.uid, "finalizers": change(live.get("finalizers", []))}
            }
            self.pod = self._host.store.patch(POD, self.namespace, self.name, patch)
        except ApiError as error:
            _log.info("pod %s/%s: %s", self.namespace, self.name, error)
            return False
        return True

    async def _run_containers(self) -> None:
        deadline, sidecars = asyncio.create_task(self._enforce_deadline()), list[asyncio.Task[None]]()
        try:
            await self._make_volumes()
            for container in self._init:
                if container.state.sidecar:
                    sidecars.append(running := asyncio.create_task(container.run()))
                    # Wait for its startup probe, because the next container may depend on it.
                    while not (container.state.started or running.done() or self._stopping.is_set()):
                        await asyncio.sleep(FAST_SECONDS)
                    continue
                await container.run()
                if self._stopping.is_set() or container.state.exit_code != 0:
                    return
            if not self._stopping.is_set():
                await asyncio.gather(*(container.run() for container in self._main))
        finally:
            await self._stop_sidecars(sidecars)
            deadline.cancel()

    async def _stop_sidecars(self, running: list[asyncio.Task[None]]) -> None:
        """Stop the sidecars in reverse order, after the main containers have exited."""
        for container in reversed(self._init):
            if container.state.sidecar and running:
                await container.stop(self.grace_seconds)
        await asyncio.gather(*running)

    async def _enforce_deadline(self) -> None:
        seconds = self.pod["spec"].get("activeDeadlineSeconds")
        if seconds is None:
            return
        await asyncio.sleep(seconds)
        self._fail("DeadlineExceeded", "Pod was active on the node longer than the specified deadline")
        self._stopping.set()
        await asyncio.gather(*(container.stop(self.grace_seconds) for container in self._containers))

    async def _make_volumes(self) -> None:
        pending = list(self.pod["spec"].get("volumes", ()))
        while pending and not self._stopping.is_set():
            volume = pending[0]
            try:
                folder = self._sandbox.volume(volume["name"])
                make_volume(volume, self.pod, folder, self._sandbox.lookup, self._mint_token)
                pending.pop(0)
            except VolumeError as error:
                self._host.recorder.record(self.pod, "FailedMount", str(error), warning=True)
                await pause(self._host.options.retry_seconds, self._stopping)

    def _mint_token(self) -> str:
        account = self.pod["spec"].get("serviceAccountName", "default")
        return self._host.tokens.mint(self.namespace, account, self.uid)

    def publish(self) -> None:
        """Write the current status. Do nothing if the pod no longer exists in the API."""
        if at(self._host.store.find(POD, self.namespace, self.name), "metadata.uid") != self.uid:
            return
        init, main = ([container.state for container in group] for group in (self._init, self._main))
        ip, extra_status = self._sandbox.address.ip, self._extra_status
        status = (
            pod_status(self.pod, init, main, ip, extra_status) if extra_status else unschedulable(self.pod)
        )
        self.pod = self._host.store.update_status(POD, self.namespace, self.name, status)

    def logs(self, container: str, *, follow: bool, previous: bool) -> AsyncIterator[bytes]:
        """Return a container's log. Raises ApiError 400 if a requested previous log does not exist."""
        (selected,) = (candidate for candidate in self._containers if candidate.name == container)
        if previous and not selected.state.restarts:
            raise bad_request(f'previous terminated container "{container}" in pod "{self.name}" not found')
        chunks = log_files.read(
            selected.log(previous=previous), lambda: previous or not selected.state.running, follow=follow
        )
        return (self._host.to_container_paths(chunk) async for chunk in chunks)
