"""Starts the programs between a sender and a function, for each delivery mode and release."""

import asyncio
import os
import sys
import uuid
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, closing, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

import aiohttp
import psutil

from benchmarks.delivery.functions import ECHO, TENANT
from benchmarks.delivery.load import Target
from benchmarks.main import NO_QUOTAS
from benchmarks.other_release import use_control_plane
from components import naming
from components.manifests import consumer
from components.manifests.function import START_EVENT
from components.naming.event_paths import CUSTOM_EVENTS_PATH
from components.settings.delivery import EVENT_TYPES, DeliverySettings
from kn_common.ports import reserve_port
from local.client import TRIGGERS, Client
from local.processes import PLATFORM, ROOT, SERVICE, Session
from local.settings import service_environment
from tests.rabbitmq.conftest import ARGS, Operator, Rabbit
from tests.rabbitmq.knative import PROGRAMS, Broker
from tests.support.waiting import eventually

BASELINE: Final = "120b5d4d"
"""The commit of release 0.2.0."""
PREVIOUS_RELEASE: Final = "e7e5563e"
_START_SECONDS: Final = 60
REPLAY_VARIABLES: Final = {
    "DLQ_NAME": ARGS.dead_letter_queue,
    "TARGET_QUEUE": ARGS.events_queue,
    "REPLAY_INTERVAL_SECONDS": str(DeliverySettings.dead_letter_replay_seconds),
}


@dataclass(frozen=True, kw_only=True)
class Setup:
    """What all measurements share."""

    session: Session
    rabbit: Rabbit
    folder: Path
    function_url: str
    """URL of the pod that receives the events of all functions. There is no gateway in between."""

    @contextmanager
    def virtual_host(self, backlog_bytes: int = ARGS.backlog_bytes) -> Iterator[str]:
        """Yield a new virtual host with an environment's exchanges and queues."""
        name = f"bench-{uuid.uuid4().hex[:8]}"
        self.rabbit.call("PUT", f"vhosts/{name}", {})
        self.rabbit.call(
            "PUT", f"permissions/{name}/guest", dict.fromkeys(("configure", "write", "read"), ".*")
        )
        Operator(self.rabbit, name, replace(ARGS, consumer=True, backlog_bytes=backlog_bytes)).declare()
        try:
            yield name
        finally:
            with suppress(TimeoutError):  # With hundreds of queues, this can take minutes.
                self.rabbit.call("DELETE", f"vhosts/{name}")

    def common_processes(self) -> dict[str, list[int]]:
        """Return the process IDs of RabbitMQ, the function's wrapper, and the storage and API server."""
        descendants = psutil.Process().children(recursive=True)
        return {
            "rabbitmq": list_rabbitmq_processes(),
            "wrapper": [process.pid for process in descendants if self._serves_function(process)],
            "emulator": [self.session.pids[PLATFORM]],
        }

    def _serves_function(self, process: psutil.Process) -> bool:
        with suppress(psutil.Error):
            addresses = (found.laddr for found in process.net_connections() if found.status == "LISTEN")
            return any(self.function_url == f"http://{ip}:{port}" for ip, port in addresses)
        return False


def list_rabbitmq_processes() -> list[int]:
    """Return the process IDs of the RabbitMQ servers that this process has started."""
    return [child.pid for child in psutil.Process().children(recursive=True) if _name(child) == "beam.smp"]


def _name(process: psutil.Process) -> str:
    with suppress(psutil.Error):
        return str(process.name())
    return ""


@asynccontextmanager
async def run_program(
    setup: Setup, root: Path, module: str, variables: Mapping[str, str]
) -> AsyncIterator[int]:
    """Run a program of the release in `root`, and yield its process ID when it is ready."""
    log_file = setup.folder / f"{module}-{variables['PORT']}.log"
    with log_file.open("wb") as log:
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", module, cwd=root, env=variables, stdout=log, stderr=log
        )
    try:
        async with aiohttp.ClientSession() as http, asyncio.timeout(_START_SECONDS):
            while not await _is_ready(http, f"http://127.0.0.1:{variables['PORT']}/ready"):
                if process.returncode is not None:
                    raise SystemExit(f"{module} failed to start:\n{log_file.read_text()}")
                await asyncio.sleep(0.1)
        yield process.pid
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()


async def _is_ready(http: aiohttp.ClientSession, url: str) -> bool:
    with suppress(aiohttp.ClientError):
        async with http.get(url) as response:
            return response.ok
    return False


@asynccontextmanager
async def _run_service(setup: Setup, root: Path, broker_url: str) -> AsyncIterator[tuple[str, int]]:
    """Yield the URL and process ID of a control plane that publishes to `broker_url`.

    It is the platform's own, because that one receives the invocation records. BASELINE has none.
    """
    session = setup.session
    assert session.addresses is not None
    variables = {"BROKER_URL": broker_url, "DRIFT_CHECKS_PER_MINUTE": "0", **NO_QUOTAS}
    if root.name != BASELINE:
        session.service_environment = variables
        use_control_plane(session, root)
        await session.restart_service()
        yield session.addresses.service, session.pids[SERVICE]
        return
    with reserve_port() as port:
        variables = service_environment(session.addresses, port) | variables
        async with run_program(setup, root, "service", variables) as pid:
            yield f"http://127.0.0.1:{port}", pid


@asynccontextmanager
async def amqp_path(
    setup: Setup, *, root: Path = ROOT, replicas: int = 1, tls: bool = True, backlog_bytes: int = 0
) -> AsyncIterator[Target]:
    """Run the control plane and the consumers of the release in `root`, as a new stack configures them.

    With `backlog_bytes`, backlogs have that size, and the dead-letter service replays what overflows.
    """
    async with AsyncExitStack() as stack:
        ports = [stack.enter_context(reserve_port()) for _ in range(replicas)]
        urls = [f"http://127.0.0.1:{port}" for port in ports]
        vhost = stack.enter_context(setup.virtual_host(backlog_bytes or ARGS.backlog_bytes))
        service_url, service = await stack.enter_async_context(_run_service(setup, root, urls[0]))
        variables = consumer_variables(setup, vhost, service_url, is_baseline=root.name == BASELINE)
        if not tls:
            variables["RABBITMQ_URL"] = f"amqp://{setup.rabbit.host}:{setup.rabbit.amqp_port}/{vhost}"
            del variables["RABBITMQ_CA_FILE"]
        if backlog_bytes:
            variables["BACKLOG_BYTES"] = str(backlog_bytes)
            replay = variables | REPLAY_VARIABLES | {"PORT": str(stack.enter_context(reserve_port()))}
            await stack.enter_async_context(run_program(setup, root, "service.dead_letters", replay))
        consumers = [
            await stack.enter_async_context(
                run_program(setup, root, "service.consumer", variables | {"PORT": str(port)})
            )
            for port in ports
        ]
        yield Target(
            urls, service_url, {"service": [service], "consumer": consumers, **setup.common_processes()}
        )


def consumer_variables(
    setup: Setup, vhost: str, service_url: str, *, is_baseline: bool = False
) -> dict[str, str]:
    (setup.folder / "guest").write_text("guest")
    return {
        "PATH": os.environ["PATH"],
        "HOST": "127.0.0.1",
        "RABBITMQ_URL": f"amqps://{setup.rabbit.host}:{setup.rabbit.tls_port}/{vhost}",
        "RABBITMQ_CA_FILE": str(setup.rabbit.authority),
        "RABBITMQ_USERNAME_FILE": str(setup.folder / "guest"),
        "RABBITMQ_PASSWORD_FILE": str(setup.folder / "guest"),
        "DLQ_EXCHANGE": "knative-lambda-dlq",
        "EVENTS_QUEUE": ARGS.events_queue,
        "REPLY_EXCHANGE": "cloud-events",
        "PREFETCH": "50" if is_baseline else str(consumer.PREFETCH),
        "FUNCTION_URL": f"{setup.function_url}/?{{name}}",
        "SUBSCRIBER_URL": f"{service_url}/",
        "SUBSCRIBER_TYPES": ",".join((*EVENT_TYPES, START_EVENT) if is_baseline else EVENT_TYPES),
    }


def has_trigger_programs() -> bool:
    """Return whether eventing-rabbitmq's ingress and dispatcher are installed."""
    return bool(os.environ.get(PROGRAMS))


@asynccontextmanager
async def triggers_path(setup: Setup) -> AsyncIterator[Target]:
    """Run the control plane with eventing-rabbitmq's ingress and dispatchers."""
    assert setup.session.addresses is not None
    async with Client(setup.session.addresses, setup.session.token) as client:
        (declared,) = (await client.api("GET", TRIGGERS.replace("triggers", "brokers")))["items"]
        triggers: dict[str, Any] = {
            trigger["metadata"]["name"]: trigger for trigger in (await client.api("GET", TRIGGERS))["items"]
        }
    programs = Path(os.environ[PROGRAMS])
    with (
        setup.virtual_host() as vhost,
        closing(Broker(setup.rabbit, vhost, programs, setup.folder)) as broker,
    ):
        await asyncio.to_thread(eventually, broker.is_listening)
        async with _run_service(setup, ROOT, broker.url) as (service_url, service):
            broker.deliver(declared["spec"]["delivery"], service_url)
            broker.subscribe(triggers[naming.CUSTOM_EVENTS_TRIGGER], service_url + CUSTOM_EVENTS_PATH)
            broker.subscribe(triggers[naming.function_name(TENANT, ECHO)], setup.function_url)
            children = psutil.Process().children()
            knative = [child.pid for child in children if _name(child) in ("ingress", "dispatcher")]
            yield Target(
                [broker.url],
                service_url,
                {"service": [service], "knative": knative, **setup.common_processes()},
            )
