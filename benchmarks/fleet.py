"""`make bench-fleet`: the cost of many idle functions with `eventingDelivery: amqp`.

The API server, etcd, MinIO, RabbitMQ, the control plane and the consumer are real, and run on loopback ports
for this benchmark only. Each function is deployed by its own event. Knative is not installed: a stand-in
marks each Service as ready, and one HTTP server responds for all functions.

Put etcd 3.5.13 or newer on the PATH. With an older one, the API server cannot answer list requests from its
cache, and reads all Services for each of them.
"""

import asyncio
import contextlib
import functools
import os
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import aiohttp
import psutil

from benchmarks.cluster import install_definitions
from benchmarks.fake_knative import SERVICES, TRIGGERS, fake_knative, serve_functions, wait_until_ready
from benchmarks.main import TRUSTING, UNLIMITED
from benchmarks.measure import Measured, cpu_seconds, options, publish, rss_mib, wait_until_idle
from components.manifests import rabbitmq_topology
from components.manifests.function import START_EVENT, start_source
from components.settings.delivery import EVENT_TYPES
from kn_common.kubernetes_client.kubeconfig import Source, connect
from kn_common.kubernetes_client.rest import Client
from kn_common.ports import reserve_port
from tests.cluster.private_cluster import run_control_plane
from tests.rabbitmq import conftest as rabbitmq
from tests.support import minio

NAMESPACE: Final = "knative-lambda-dev"
TENANTS: Final = 20
_BUCKET: Final = "fleet"
_VHOST: Final = "fleet"
_SENDERS: Final = 4
_WAVE: Final = 200
"""Functions that are deployed before the benchmark waits for their rollouts."""
_BUILT: Final = "network.notifi.lambda.build.complete"
_WORKLOADS: Final = {
    "triggers": TRIGGERS,
    "pods": "/api/v1/namespaces/{}/pods",
    "deployments": "/apis/apps/v1/namespaces/{}/deployments",
    "statefulsets": "/apis/apps/v1/namespaces/{}/statefulsets",
    "daemonsets": "/apis/apps/v1/namespaces/{}/daemonsets",
}


@dataclass(frozen=True, kw_only=True)
class Fleet:
    """The servers of one run, and the addresses of the platform's two programs."""

    folder: Path
    kubeconfig: str
    client: Client
    storage_url: str
    service_port: int
    consumer_port: int
    functions_port: int

    def service_variables(self) -> dict[str, str]:
        """Return the control plane's environment."""
        keys = {"ACCESS_KEY_ID": minio.USER, "SECRET_ACCESS_KEY": minio.SECRET}
        return {
            **UNLIMITED,
            **TRUSTING,
            **{f"{prefix}_{name}": value for prefix in ("STORAGE", "AWS") for name, value in keys.items()},
            "PORT": str(self.service_port),
            "KUBECONFIG": self.kubeconfig,
            "FUNCTION_TRIGGERS": "false",
            "BROKER_URL": f"http://127.0.0.1:{self.consumer_port}",
            "S3_ENDPOINT": self.storage_url,
            "S3_SOURCE_BUCKET": _BUCKET,
            "S3_TMP_BUCKET": _BUCKET,
            "STORAGE_USE_IAM": "false",
            "PULUMI_BACKEND_URL": f"s3://{_BUCKET}/states?endpoint={self.storage_url}&use_path_style=true"
            "&region=us-west-2",
            "ECR_REGISTRY": self.registry,
            "REGISTRY_INSECURE": "true",
            "KANIKO_IMAGE": f"{self.registry}/kaniko:1",
            "MONITOR_IMAGE": f"{self.registry}/monitor:1",
        }

    def consumer_variables(self, rabbit: rabbitmq.Rabbit) -> dict[str, str]:
        """Return the consumer's environment."""
        login = self.folder / "guest"
        login.write_text("guest")
        return {
            "PORT": str(self.consumer_port),
            "RABBITMQ_URL": f"amqp://{rabbit.host}:{rabbit.amqp_port}/{_VHOST}",
            "RABBITMQ_USERNAME_FILE": str(login),
            "RABBITMQ_PASSWORD_FILE": str(login),
            "DLQ_EXCHANGE": rabbitmq_topology.DEAD_LETTERS,
            "EVENTS_QUEUE": rabbitmq.ARGS.events_queue,
            "SUBSCRIBER_URL": f"http://127.0.0.1:{self.service_port}",
            "SUBSCRIBER_TYPES": ",".join(EVENT_TYPES),
            **TRUSTING,
        }

    @property
    def registry(self) -> str:
        """The registry in image names. No image is pulled."""
        return f"127.0.0.1:{self.functions_port}"

    @contextlib.asynccontextmanager
    async def run(self, module: str, variables: Mapping[str, str]) -> AsyncIterator[int]:
        """Run one of the platform's programs, and yield its process ID once it is ready."""
        environment = {
            "PATH": os.environ["PATH"],
            "MALLOC_ARENA_MAX": "2",  # as in the image
            "ENVIRONMENT": "dev",
            "HOST": "127.0.0.1",
            "NAMESPACE": NAMESPACE,
            "DRAIN_DELAY_SECONDS": "0",
            "FUNCTION_URL": f"http://127.0.0.1:{self.functions_port}/{{name}}",
            **variables,
        }
        log = self.folder / f"{module}.log"
        with log.open("ab") as output:
            process = await asyncio.create_subprocess_exec(
                sys.executable, "-m", module, env=environment, stdout=output, stderr=subprocess.STDOUT
            )
        try:
            while not await _is_ready(f"http://127.0.0.1:{variables['PORT']}/ready"):
                if process.returncode is not None:
                    raise SystemExit(f"{module} exited:\n{log.read_text()[-2000:]}")
                await asyncio.sleep(0.2)
            yield process.pid
        finally:
            with contextlib.suppress(ProcessLookupError):
                process.terminate()
            await process.wait()


async def _is_ready(url: str) -> bool:
    with contextlib.suppress(aiohttp.ClientError):
        async with aiohttp.request("GET", url) as response:
            return response.ok
    return False


async def _send_events(port: int, event_type: str, numbers: Iterable[int], data: Mapping[str, str]) -> None:
    """Send one event for each function, and retry those that are rejected temporarily."""
    remaining = iter(numbers)

    async def send(http: aiohttp.ClientSession) -> None:
        for number in remaining:
            tenant, name = f"tenant{number % TENANTS}", f"function-{number}"
            attributes = {"specversion": "1.0", "id": str(uuid.uuid4()), "type": event_type, "subject": name}
            headers = {f"ce-{key}": value for key, value in attributes.items()}
            post = functools.partial(
                http.post,
                f"http://127.0.0.1:{port}",
                json={"third_party_id": tenant, "parser_id": name, **data},
                headers={**headers, "ce-source": start_source(tenant)},
            )
            while "retry-after" in (response := await post()).headers:
                await response.read()
                await asyncio.sleep(1)
            text = await response.text()
            assert response.ok, text

    async with aiohttp.ClientSession() as http:
        await asyncio.gather(*(send(http) for _ in range(_SENDERS)))


async def deploy(fleet: Fleet, functions: int) -> Measured:
    """Deploy the functions, and wait until all are ready."""
    built = {"status": "success", "image_uri": f"{fleet.registry}/knative-lambdas:one"}
    async with serve_functions(fleet.functions_port), fleet.run("service", fleet.service_variables()) as pid:
        began, cpu_before = time.monotonic(), cpu_seconds(pid)
        with fake_knative(fleet.client, NAMESPACE, has_triggers=False):
            for first in range(0, functions, _WAVE):
                wave = range(first, min(first + _WAVE, functions))
                await _send_events(fleet.service_port, _BUILT, wave, built)
                await wait_until_ready(fleet.client, NAMESPACE, 0)
                print(f"{wave.stop} functions after {time.monotonic() - began:.0f} s", flush=True)
        return {
            "seconds": round(time.monotonic() - began),
            "service_cpu_ms_per_function": round((cpu_seconds(pid) - cpu_before) / functions * 1000),
            "service_mib": rss_mib(pid),
        }


async def _measure_processes(pids: Mapping[str, int], seconds: int) -> Measured:
    """Return the memory and the share of a core that each process uses."""
    before = {name: cpu_seconds(pid) for name, pid in pids.items()}
    await asyncio.sleep(seconds)
    return {
        name: {"millicores": round((cpu_seconds(pid) - before[name]) / seconds * 1000), "mib": rss_mib(pid)}
        for name, pid in pids.items()
    }


def _find_servers() -> dict[str, int]:
    """Return the process IDs of this run's servers."""
    names = {"beam.smp": "rabbitmq", "kube-apiserver": "api_server", "etcd": "etcd"}
    children = psutil.Process().children(recursive=True)
    return {names[child.name()]: child.pid for child in children if child.name() in names}


def _count_objects(client: Client) -> Measured:
    services = list(client.pages(SERVICES.format(NAMESPACE)))
    annotations = (service["spec"]["template"]["metadata"]["annotations"] for service in services)
    return {
        "knative_services": len(services),
        "with_min_scale": sum(values["autoscaling.knative.dev/min-scale"] != "0" for values in annotations),
        **{kind: len(list(client.pages(path.format(NAMESPACE)))) for kind, path in _WORKLOADS.items()},
    }


@contextlib.contextmanager
def _run_rabbitmq(folder: Path) -> Iterator[rabbitmq.Rabbit]:
    folder.mkdir()
    with rabbitmq.serving(folder, statistics_interval_ms=5000) as rabbit:  # RabbitMQ's default
        rabbit.call("PUT", f"vhosts/{_VHOST}", {})
        rabbit.call("PUT", f"permissions/{_VHOST}/guest", dict.fromkeys(("configure", "write", "read"), ".*"))
        rabbitmq.Operator(rabbit, _VHOST).declare()
        yield rabbit


async def measure_idle(fleet: Fleet, invoked_count: int, seconds: int) -> Measured:
    """Start a new replica and the consumer, invoke some functions, and measure the idle time after that."""
    objects = await asyncio.to_thread(_count_objects, fleet.client)
    with _run_rabbitmq(fleet.folder / "rabbitmq") as rabbit:
        async with (
            serve_functions(fleet.functions_port) as invoked,
            fleet.run("service", fleet.service_variables()) as service,
            fleet.run("service.consumer", fleet.consumer_variables(rabbit)) as consumer,
        ):
            await wait_until_idle(service)
            start_cpu_seconds = round(cpu_seconds(service), 1)
            await _send_events(fleet.consumer_port, START_EVENT, range(invoked_count), {})
            while len(invoked) < invoked_count:
                await asyncio.sleep(0.5)
            pids = {"service": service, "consumer": consumer, **_find_servers()}
            processes = await _measure_processes(pids, seconds)
            queues = rabbit.call("GET", f"queues/{_VHOST}")
    return {
        "objects": objects,
        "service_start_cpu_s": start_cpu_seconds,
        "invoked": len(invoked),
        **{f"idle_{name}": usage for name, usage in processes.items()},
        "queues": {"count": len(queues), "messages": sum(queue.get("messages", 0) for queue in queues)},
    }


@contextlib.contextmanager
def run_servers() -> Iterator[Fleet]:
    """Run an empty cluster and object storage."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for name in ("cluster", "minio"):
            (folder / name).mkdir()
        kubeconfig = stack.enter_context(run_control_plane(folder / "cluster"))
        client = Client(functools.partial(connect, Source(kubeconfig=kubeconfig)))
        stack.callback(client.close)
        install_definitions(client)
        client.create("/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
        storage_url = stack.enter_context(minio.running(folder / "minio", _BUCKET))
        yield Fleet(
            folder=folder,
            kubeconfig=kubeconfig,
            client=client,
            storage_url=storage_url,
            service_port=stack.enter_context(reserve_port()),
            consumer_port=stack.enter_context(reserve_port()),
            functions_port=stack.enter_context(reserve_port()),
        )


def main() -> None:
    """Measure, and publish the results."""
    chosen = options(
        __doc__,
        functions=(10_000, "functions that are deployed"),
        invoked=(200, "functions that receive an event before the idle time"),
        idle_seconds=(300, "duration of the idle time"),
    )
    with run_servers() as fleet:
        deployment = asyncio.run(deploy(fleet, chosen.functions))
        idle = asyncio.run(measure_idle(fleet, min(chosen.invoked, chosen.functions), chosen.idle_seconds))
    publish("fleet", {"deployment": deployment, **idle}, {"objects": "no Trigger and no workload"})


if __name__ == "__main__":
    main()
