"""Runs one container of a pod across restarts: image, process, probes, exit and back-off."""

import asyncio
import logging
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from local.emulator import log_files
from local.emulator.images import ImageError
from local.emulator.node import closed_connections, probes, resource_limits
from local.emulator.node.container_command import Blueprint, Sandbox, create_blueprint
from local.emulator.node.environment_variables import ConfigError
from local.emulator.node.pod_status import ContainerState, waiting
from local.emulator.node.processes import ContainerProcess, LaunchError
from local.emulator.objects import Json, timestamp
from local.emulator.tasks import pause

_log = logging.getLogger(__name__)
_MESSAGE_BYTES = 4096
_FALLBACK_BYTES, _FALLBACK_LINES = 2048, 80
_START_ERROR = 128
_HEALTHY_SECONDS = 600.0
"""Seconds after which a running container's back-off is reset."""


class Container:
    """Runs one container. `state` is always current, and `changed` is called after each change."""

    def __init__(self, spec: Json, sandbox: Sandbox, *, policy: str, changed: Callable[[], None]) -> None:
        self.spec = spec
        self.name: str = spec["name"]
        self.state = ContainerState(self.name, spec["image"])
        self._sandbox = sandbox
        self._policy = policy
        self._changed = changed
        self._process: ContainerProcess | None = None
        self._blueprint: Blueprint | None = None
        self._stopping = asyncio.Event()
        self._backoff_ended = asyncio.Event()
        self._ended = asyncio.Event()
        self._ended.set()
        self._out_of_memory = False

    @property
    def ended(self) -> bool:
        """Whether the container has stopped and will not be restarted."""
        return self._ended.is_set()

    def log(self, *, previous: bool = False) -> Path:
        """Return the log file of the latest start, or of the one before."""
        return self._sandbox.log(self.name, self.state.restarts - previous)

    async def run(self) -> None:
        """Run the container and restart it according to its restart policy. Return after the last exit."""
        self._ended.clear()
        initial_delay, max_delay = self._sandbox.host.options.backoff_seconds
        delay = 0.0
        try:
            while (blueprint := await self._prepare()) is not None:
                started_at = asyncio.get_running_loop().time()
                await self._run_once(blueprint)
                if asyncio.get_running_loop().time() > started_at + _HEALTHY_SECONDS:
                    delay = 0.0
                if self._stopping.is_set() or not self._should_restart():
                    return
                await self._back_off(delay)
                if self._backoff_ended.is_set():
                    delay = 0.0
                delay = min(max(initial_delay, delay * 2), max_delay)
                if not self._stopping.is_set():
                    self.state.restarts += 1
        finally:
            self._ended.set()

    def set_image(self, image: str) -> None:
        """Use another reference for the next start. As in the kubelet, that resets the backoff."""
        if image != self.spec["image"]:
            self.spec = {**self.spec, "image": image}
            self._backoff_ended.set()

    async def stop(self, grace_seconds: float) -> None:
        """Stop the container permanently, with SIGTERM and then SIGKILL after the grace period."""
        self._stopping.set()
        self._backoff_ended.set()
        if self._process is not None:
            self._record_event("Killing", f"Stopping container {self.name}")
            self._process.terminate()
        await pause(grace_seconds, self._ended)
        if self._process is not None:
            self._process.kill()
        await self._ended.wait()

    def kill(self) -> None:
        """Kill the container permanently and immediately."""
        self._stopping.set()
        self._backoff_ended.set()
        if self._process is not None:
            self._process.kill()

    async def _prepare(self) -> Blueprint | None:
        """Return the blueprint once its dependencies exist, or None if the container is stopping."""
        delay, max_delay = self._sandbox.host.options.backoff_seconds
        while not self._stopping.is_set():
            try:
                image = await self._sandbox.host.pull(self.spec["image"])
                return None if self._stopping.is_set() else create_blueprint(self.spec, image, self._sandbox)
            except ImageError as error:
                await self._handle_missing_image(error, delay)
                delay = min(delay * 2, max_delay)
            except ConfigError as error:
                self._set_state(waiting("CreateContainerConfigError", str(error)))
                self._record_event("Failed", f"Error: {error}", warning=True)
                await pause(self._sandbox.host.options.retry_seconds, self._stopping)
        return None

    async def _handle_missing_image(self, error: ImageError, delay: float) -> None:
        image = self.spec["image"]
        text = f'failed to pull image "{image}": {error}'
        self._set_state(waiting("ErrImagePull", text))
        self._record_event("Failed", f'Failed to pull image "{image}": {error}', warning=True)
        await pause(min(delay, self._sandbox.host.options.retry_seconds), self._stopping)
        if not self._stopping.is_set():
            self._set_state(
                waiting("ImagePullBackOff", f'Back-off pulling image "{image}": ErrImagePull: {text}')
            )
            self._record_event("BackOff", f'Back-off pulling image "{image}"')
            await pause(delay, self._stopping)

    async def _run_once(self, blueprint: Blueprint) -> None:
        self._blueprint, self._out_of_memory = blueprint, False
        self.state.image_id = blueprint.image.digest
        started_at = timestamp()
        try:
            process = await self._sandbox.host.launcher.launch(blueprint.command, self.log())
        except LaunchError as error:
            self._record_event("Failed", f"Error: failed to start container: {error}", warning=True)
            self._finish(_START_ERROR, "StartError", str(error), started_at)
            return
        self._process = process
        process.renice(resource_limits.niceness(self._sandbox.pod))
        self.state.container_id = f"process://{process.pid}"
        self._set_state({"running": {"startedAt": started_at}})
        self._record_event("Pulled", f'Container image "{self.spec["image"]}" already present on machine')
        self._record_event("Started", f"Started container {self.name}")
        if self._stopping.is_set():
            process.terminate()
        code = await self._watch(process, blueprint)
        self._process = None
        self._finish(code, self._reason(code), self._read_termination_message(blueprint, code), started_at)

    async def _watch(self, process: ContainerProcess, blueprint: Blueprint) -> int:
        """Wait for the process to exit while probing it and monitoring its memory."""
        monitors = [asyncio.create_task(probes.supervise(self.spec, self._target(), self))]
        if (limit := resource_limits.memory_limit(self.spec)) is not None:
            monitors.append(
                asyncio.create_task(resource_limits.watch_memory(process.pid, limit, self._kill_for_memory))
            )
        if closed_connections.should_check(self._sandbox.pod):
            env = blueprint.command.env
            monitors.append(asyncio.create_task(closed_connections.warn(process.pid, env, self.log())))
        try:
            return await process.wait()
        finally:
            for monitor in monitors:
                monitor.cancel()
            for result in await asyncio.gather(*monitors, return_exceptions=True):
                if isinstance(result, Exception):
                    _log.error("a watchdog of container %s failed", self.name, exc_info=result)

    def _finish(self, code: int, reason: str, message: str, started_at: str) -> None:
        self.state.ready = self.state.started = False
        termination = {"exitCode": code, "reason": reason, "message": message or None}
        times = {"startedAt": started_at, "finishedAt": timestamp()}
        self._set_state({"terminated": termination | times | {"containerID": self.state.container_id}})

    def _reason(self, code: int) -> str:
        if self._out_of_memory:
            return "OOMKilled"
        return "Completed" if code == 0 else "Error"

    def _read_termination_message(self, blueprint: Blueprint, code: int) -> str:
        content = log_files.tail(blueprint.termination_log, _MESSAGE_BYTES)
        if not content and code != 0 and self.spec.get("terminationMessagePolicy") == "FallbackToLogsOnError":
            lines = log_files.tail(self.log(), _FALLBACK_BYTES).splitlines(keepends=True)
            content = b"".join(lines[-_FALLBACK_LINES:])
        return self._sandbox.host.to_container_paths(content).decode(errors="replace")

    def _kill_for_memory(self) -> None:
        self._out_of_memory = True
        self._record_event("OOMKilling", f"Container {self.name} exceeded its memory limit", warning=True)
        if self._process is not None:
            self._process.kill()

    def _should_restart(self) -> bool:
        return self._policy == "Always" or (self._policy == "OnFailure" and self.state.exit_code != 0)

    async def _back_off(self, delay: float) -> None:
        """Wait before the next start. The first restart is immediate."""
        self.state.last = self.state.state
        self._backoff_ended.clear()
        if delay:
            metadata = self._sandbox.pod["metadata"]
            pod = f"{metadata['name']}_{metadata['namespace']}({metadata['uid']})"
            text = f"back-off {delay:g}s restarting failed container={self.name} pod={pod}"
            self._record_event(
                "BackOff", f"Back-off restarting failed container {self.name} in pod {pod}", warning=True
            )
            self._set_state(waiting("CrashLoopBackOff", text))
            await pause(delay, self._backoff_ended)

    def _target(self) -> probes.Target:
        return probes.Target(self._sandbox.address.ip, self._port, self._execute)

    def _port(self, port: int | str) -> int:
        named = {entry.get("name"): entry["containerPort"] for entry in self.spec.get("ports", ())}
        return self._sandbox.address.port(int(named.get(port, port)))

    async def _execute(self, argv: list[str]) -> int:
        assert self._blueprint is not None
        command = self._blueprint.command
        try:
            process = await self._sandbox.host.launcher.launch(replace(command, argv=argv))
        except LaunchError:
            return 126
        return await process.wait()

    def on_started(self) -> None:
        """Record that the startup probe succeeded."""
        self.state.started = True
        if "readinessProbe" in self.spec:
            self._changed()

    def on_ready(self, ready: bool) -> None:
        """Record whether the container accepts requests."""
        self.state.ready = ready
        self._changed()

    def on_unhealthy(self, probe: str, text: str) -> None:
        """Record a failed probe."""
        self._record_event("Unhealthy", f"{probe} probe failed: {text}", warning=True)

    def on_dead(self, probe: str) -> None:
        """Kill the process. The restart policy decides on a restart."""
        process = self._process
        if process is None:
            return
        self._record_event(
            "Killing", f"Container {self.name} failed {probe.lower()} probe, will be restarted"
        )
        process.terminate()
        grace = self._sandbox.pod["spec"].get("terminationGracePeriodSeconds", 30)
        asyncio.get_running_loop().call_later(grace, process.kill)

    def _set_state(self, state: Json) -> None:
        self.state.state = state
        self._changed()

    def _record_event(self, reason: str, message: str, *, warning: bool = False) -> None:
        self._sandbox.host.recorder.record(self._sandbox.pod, reason, message, warning=warning)
