"""Starts and stops the processes of `run` and `demo`: emulator, environment and control plane.

They are connected in the same way as in a real deployment. The emulator replaces the cloud, the standalone
engine creates the environment from `__main__.py` and `stacks/`, and environment variables configure the
control plane.
"""

import asyncio
import contextlib
import fcntl
import logging
import os
import shutil
import signal
import sys
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import TextIO
from urllib.parse import urlsplit

import aiohttp

from components.constants.engines import AUTOMATION_API
from kn_common.ports import reserve_port
from kn_lambda.api.client import Service
from kn_lambda.child_processes import with_parent_death_signal
from kn_lambda.config.settings import Settings
from kn_lambda.deployments import restoration
from local import stack, stack_configuration, unused_images
from local.api_tokens import admin_token, tokens_file
from local.emulator.addresses import OBJECTS, Addresses
from local.emulator.log_files import shorten
from local.emulator.ports import Ports
from local.settings import (
    dead_letter_environment,
    declare_ownership,
    require_broker_key,
    service_environment,
    write_outcome_key,
)

ROOT = Path(__file__).resolve().parent.parent
PLATFORM = "platform"
SERVICE = "service"
DEAD_LETTER_API = "dead-letter-api"
"""Names of the child processes and of their logs."""
LABELS = {PLATFORM: "local platform", SERVICE: "control plane", DEAD_LETTER_API: "dead letter API"}
"""Display names of the processes."""

_APPLIED_ADDRESSES_FILE = "settled.json"
"""File with the addresses that were last applied to all objects."""

_LOG = logging.getLogger(__name__)
_NOTICE_INTERVAL_SECONDS = 20
_SHUTDOWN_TIMEOUT_SECONDS = 15


class StartFailed(Exception):
    """A process failed to start. The message includes the end of its log."""


@dataclass
class Session:
    """A platform with its control plane. Call `start`, then `stop`."""

    data: Path
    cache: Path
    ports: Ports = field(default_factory=Ports)
    service_environment: Mapping[str, str] = field(default_factory=dict)
    """Additional environment variables of the control plane."""
    service_module: str = field(default="local.control_plane", kw_only=True)
    platform_module: str = field(default="local.emulator.platform", kw_only=True)
    """The programs of the control plane and of the emulator. Benchmarks replace them."""
    platform_arguments: tuple[str, ...] = ()
    dead_letter_api: bool = False
    """Whether the dead letter API is started."""
    announce: Callable[[Addresses], None] = lambda addresses: None
    """Called with the addresses before other programs can find them in the data folder."""
    notify: Callable[[str], None] = field(default=_LOG.warning, kw_only=True)
    """Called with a message while the start takes long."""
    configuration: stack_configuration.StackConfiguration = field(default_factory=stack_configuration.load)
    addresses: Addresses | None = None
    token: str = ""
    _children: dict[str, asyncio.subprocess.Process] = field(default_factory=dict)
    _lock_file: TextIO | None = None
    _reservations: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)

    async def start(
        self, report: Callable[[str], None] = lambda text: None, *, fresh: bool = False
    ) -> Addresses:
        """Start all processes and return the addresses.

        The state of an earlier platform in the folder is resumed, unless `fresh` deletes it. Raises
        StartFailed. Always call `stop`, even after a failure.
        """
        if self.configuration.settings.engine == AUTOMATION_API:
            _require_pulumi()
        await self._lock_data_folder()
        if fresh:
            shutil.rmtree(self.data, ignore_errors=True)
        self.data.mkdir(parents=True, exist_ok=True)
        self.cache.mkdir(parents=True, exist_ok=True)
        await asyncio.to_thread(unused_images.remove, self.data)
        await asyncio.to_thread(stack.rewrite_kubeconfig_paths, self.data)
        previous_addresses = self._reuse_previous_addresses()
        report("local platform")
        # Importing the components takes 1.5 s of CPU, so it runs while the emulator starts.
        prepared = asyncio.get_running_loop().run_in_executor(None, stack.prepare)
        self.addresses = await self._start_platform()
        self.token = admin_token(self.addresses)
        report("environment stack")
        port = self._reserve_port(self.ports.service)
        self.addresses = replace(self.addresses, service=f"http://127.0.0.1:{port}")
        if self.dead_letter_api:
            url = f"http://127.0.0.1:{self._reserve_port(self.ports.dead_letter_api)}"
            self.addresses = replace(self.addresses, dead_letter_api=url)
        self.announce(self.addresses)
        self.addresses.save()
        with self._repeat_notice("the environment stack is still being applied"):
            await prepared
            await self._update_environment(lost=previous_addresses is None)
        report("control plane")
        await self._start_service(port)
        if previous_addresses != self.addresses and any(self.data.glob("state/.pulumi/stacks/*/fn-*")):
            report("functions")
            await asyncio.to_thread(self._restore_functions)
        self.addresses.save(_APPLIED_ADDRESSES_FILE)
        if self.dead_letter_api:
            await self._start_dead_letter_api()
        return self.addresses

    def _reserve_port(self, preferred: int = 0) -> int:
        """Return the preferred port or a free one, and hold it until `stop`.

        A child's address is stored in objects before the child starts, and must stay valid when it restarts.
        """
        try:
            return self._reservations.enter_context(reserve_port(preferred))
        except OSError:
            return self._reservations.enter_context(reserve_port())

    def _reuse_previous_addresses(self) -> Addresses | None:
        """Return the addresses in the stored objects, and reuse their ports.

        Returns None if there are no objects, as in a new folder or one from an older version, or if the first
        start was interrupted. All objects are then recreated from the stacks.
        """
        (self.data / "addresses.json").unlink(missing_ok=True)
        try:
            (self.data / OBJECTS).stat()
            previous = Addresses.load(self.data, _APPLIED_ADDRESSES_FILE)
        except (OSError, ValueError):
            for name in (_APPLIED_ADDRESSES_FILE, OBJECTS):
                (self.data / name).unlink(missing_ok=True)
            return None
        self.ports = Ports(
            **{
                port_field.name: urlsplit(getattr(previous, port_field.name)).port or 0
                for port_field in fields(Ports)
            }
        )
        return previous

    async def _lock_data_folder(self) -> None:
        """Lock the data folder for this process and its children.

        The children may outlive this process by a few seconds. The kernel releases the lock when the last of
        them exits.
        """
        self.data.parent.mkdir(parents=True, exist_ok=True)
        self._lock_file = self.data.with_name(f"{self.data.name}.lock").open("a+")
        notice = f"the previous platform is still stopping; its processes have {self._lock_file.name} open"
        with self._repeat_notice(notice):
            while not _try_lock(self._lock_file):
                if _is_owner_running(self._lock_file):
                    raise StartFailed(
                        f"another local platform is using {self.data}; stop it first, or choose another "
                        "folder with --work"
                    )
                await asyncio.sleep(0.05)

    async def _start_platform(self) -> Addresses:
        ports = [
            f"--{name}-port={getattr(self.ports, name)}" for name in ("api", "storage", "eventing", "gateway")
        ]
        await self._spawn(
            PLATFORM,
            [
                self.platform_module,
                f"--data={self.data}",
                f"--cache={self.cache}",
                *ports,
                *([] if self._replay_seconds else ["--no-replays"]),
                *self.platform_arguments,
            ],
            os.environ | {"AWS_EC2_METADATA_DISABLED": "true"},
        )
        await self._wait_for(PLATFORM, lambda: _exists(self.data / "addresses.json"))
        return Addresses.load(self.data)

    async def _update_environment(self, *, lost: bool) -> None:
        from engine import EngineError  # Already imported by `prepare`.

        assert self.addresses is not None
        try:
            await asyncio.to_thread(stack.up, self.addresses, self.configuration, lost=lost)
        except EngineError as error:
            raise StartFailed(
                f"{error}\nif you delete {self.data / OBJECTS}, the next start recreates all objects of "
                "the environment and its functions, but not objects created with kubectl"
            ) from error

    def _restore_functions(self) -> None:
        """Reapply functions that the cluster has lost, or that have the previous run's addresses.

        Failures are logged. `kn-lambda env restore` retries them.
        """
        assert self.addresses is not None
        token = tokens_file(self.addresses).read_text().strip()
        with Service(Settings(server=self.addresses.service, token=token)) as service:
            for error in restoration.renew_all(service):
                _LOG.warning("failed to restore a function: %s", error)

    async def _start_service(
        self, port: int, name: str = SERVICE, settings: Mapping[str, str] | None = None
    ) -> None:
        assert self.addresses is not None
        variables = service_environment(self.addresses, port, self.configuration.settings)
        variables |= write_outcome_key(self.addresses, self.configuration.outcome_key)
        variables |= {**self.service_environment, **(settings or {})}
        variables |= declare_ownership(self.addresses, variables) | require_broker_key(
            self.addresses, variables
        )
        await self._spawn(name, [self.service_module], variables)
        await self._wait_until_ready(name, f"http://127.0.0.1:{port}")

    async def start_replica(self, name: str, settings: Mapping[str, str] | None = None) -> Addresses:
        """Start another control plane replica with the same state, and return its addresses.

        The replica is a child process with this name and the additional `settings`. It stops with the
        session, and is not listed in `addresses`.
        """
        assert self.addresses is not None
        port = self._reserve_port()
        await self._start_service(port, name, settings)
        return replace(self.addresses, service=f"http://127.0.0.1:{port}")

    async def stop_replica(self, name: str) -> None:
        """Stop a replica that `start_replica` started."""
        await self._terminate(self._children.pop(name))

    async def _start_dead_letter_api(self) -> None:
        """Start the dead letter API. No other process waits for it."""
        assert self.addresses is not None
        variables = dead_letter_environment(self.addresses, self._replay_seconds)
        await self._spawn(DEAD_LETTER_API, ["service.dead_letters"], variables)

    @property
    def _replay_seconds(self) -> int:
        """The interval of automatic replays, or 0 if there are none."""
        return self.configuration.settings.delivery.dead_letter_replay_seconds if self.dead_letter_api else 0

    async def wait_for_dead_letter_api(self) -> None:
        """Wait until the dead letter API is ready. Raises StartFailed."""
        assert self.addresses is not None
        await self._wait_until_ready(DEAD_LETTER_API, self.addresses.dead_letter_api)

    @property
    def process_names(self) -> list[str]:
        """Names of the child processes."""
        return list(self._children)

    async def ended(self, name: str) -> int:
        """Wait for a child to exit, and return its exit status."""
        return await self._children[name].wait()

    async def restart(self, name: str) -> None:
        """Restart an exited child at the same address. Raises StartFailed."""
        await (self._start_dead_letter_api() if name == DEAD_LETTER_API else self.restart_service())

    async def restart_service(self, *, kill: bool = False) -> None:
        """Stop the control plane, with SIGKILL if `kill` is set, and restart it on the same port."""
        assert self.addresses is not None
        await self._terminate(self._children.pop(SERVICE), kill=kill)
        await self._start_service(int(self.addresses.service.rsplit(":", 1)[1]))

    async def _spawn(self, name: str, module: list[str], variables: Mapping[str, str]) -> None:
        with self.log(name).open("ab") as log:
            shorten(self.log(name))
            self._children[name] = await asyncio.create_subprocess_exec(
                *with_parent_death_signal([sys.executable, "-m", *module], signal.SIGTERM),
                cwd=ROOT,
                env=variables,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                pass_fds=[self._lock_file.fileno()] if self._lock_file else [],
                # Ctrl-C on the terminal must reach only the command line, which then stops its children in
                # order.
                start_new_session=True,
            )

    async def _wait_for(self, name: str, ready: Callable[[], Awaitable[bool]]) -> None:
        label = LABELS.get(name, name)
        with self._repeat_notice(f"the {label} is still starting; its log is {self.log(name)}"):
            while not await ready():
                if self._children[name].returncode is not None:
                    raise StartFailed(f"the {label} exited during startup:\n{self.log_tail(name)}")
                await asyncio.sleep(0.025)

    async def _wait_until_ready(self, name: str, url: str) -> None:
        async with aiohttp.ClientSession() as http:
            await self._wait_for(name, lambda: _responds_ok(http, f"{url}/readyz"))

    @contextlib.contextmanager
    def _repeat_notice(self, text: str) -> Iterator[None]:
        """Report a long wait. It has no deadline, because none suits every machine."""

        async def repeat() -> None:
            while True:
                await asyncio.sleep(_NOTICE_INTERVAL_SECONDS)
                self.notify(f"{text} (Ctrl-C stops waiting)")

        task = asyncio.create_task(repeat())
        try:
            yield
        finally:
            task.cancel()

    def log(self, name: str) -> Path:
        """Return the path of a child's log."""
        return self.data / f"{name}.log"

    def log_tail(self, name: str, lines: int = 20) -> str:
        """Return the last lines of a child's log, for an error message."""
        path = self.log(name)
        text = path.read_text(errors="replace") if path.exists() else ""
        return "\n".join(text.splitlines()[-lines:])

    async def stop(self) -> None:
        """Stop all processes. The control plane stops first, so that it can finish its work."""
        while self._children:
            _, child = self._children.popitem()
            await self._terminate(child)
        self._reservations.close()
        if self._lock_file is not None:
            self._lock_file.close()

    @staticmethod
    async def _terminate(child: asyncio.subprocess.Process, *, kill: bool = False) -> None:
        """Stop a child with SIGTERM, then with SIGKILL."""
        if child.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                child.kill() if kill else child.terminate()
        try:
            await asyncio.wait_for(child.wait(), _SHUTDOWN_TIMEOUT_SECONDS)
        except TimeoutError:
            with contextlib.suppress(ProcessLookupError):
                child.kill()
            await child.wait()

    @property
    def pids(self) -> dict[str, int]:
        """The children's PIDs by name."""
        return {name: child.pid for name, child in self._children.items()}


def _try_lock(lock_file: TextIO) -> bool:
    """Lock a file and write this process's PID to it. Return False if it is already locked."""
    try:
        fcntl.flock(lock_file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    lock_file.truncate(0)
    lock_file.write(str(os.getpid()))
    lock_file.flush()
    return True


def _is_owner_running(lock_file: TextIO) -> bool:
    """Return whether the process whose PID is in the file is still running."""
    lock_file.seek(0)
    if not (pid := lock_file.read()):
        return False
    try:
        os.kill(int(pid), 0)
    except ProcessLookupError:
        return False
    return True


def _require_pulumi() -> None:
    from automation.adapters.automation_api import cli  # slow to import

    try:
        cli.check_installation()
    except cli.CliMissing as error:
        raise StartFailed(str(error)) from error


async def _exists(path: Path) -> bool:
    return path.exists()


async def _responds_ok(http: aiohttp.ClientSession, url: str) -> bool:
    try:
        async with http.get(url) as response:
            return response.status == 200
    except (aiohttp.ClientError, TimeoutError):
        return False
