"""A local platform whose events go through the emulator, the consumer, or eventing-rabbitmq's programs."""

import asyncio
import contextlib
import os
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import httpx
import pytest

from components.manifests import consumer, rabbitmq_topology
from components.manifests.control_plane_variables import ControlPlaneVariables
from components.manifests.dead_letters import rejected_events_trigger
from components.settings.delivery import EVENT_TYPES, RESPONSES
from kn_common.ports import reserve_port
from kn_common.variables import to_variables
from local import stack_configuration
from local.api_tokens import tokens_file
from local.client import SERVICES, TRIGGERS, Client
from local.emulator.addresses import NAMESPACE
from local.processes import Session
from local.settings import write_outcome_key
from tests.rabbitmq.conftest import ARGS, Operator, dead_letter_variables, virtual_host
from tests.rabbitmq.knative import PROGRAMS, Broker
from tests.rabbitmq.senders import list_backlogs
from tests.rabbitmq.sinks import ROOT, Sink, list_dead_letters
from tests.support.waiting import eventually

CALLBACK_KEY = "whsec_" + "k" * 32


@dataclass
class Platform:
    """What the contract's tests need of a delivery mode."""

    api: httpx.Client
    broker_url: str
    list_dead_letters: Callable[[], list]
    reconcile: Callable[[], None] = lambda: None
    """Applies a change of functions, in place of eventing-rabbitmq's controllers, which do not run."""
    list_objects: Callable[[str], list] | None = None

    def deploy_folder(self, folder, tenant):
        """Run `kn-lambda deploy`, which returns once the functions are ready."""
        variables = {
            "PATH": os.environ["PATH"],
            "HOME": str(folder.parent),
            "KN_LAMBDA_SERVER": str(self.api.base_url),
            "KN_LAMBDA_TOKEN": self.api.headers["authorization"].removeprefix("Bearer "),
            "KN_LAMBDA_TENANT": tenant,
        }
        command = [sys.executable, "-m", "kn_lambda", "deploy", str(folder), "--yes"]
        result = subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True)
        assert result.returncode == 0, result.stderr


@contextlib.contextmanager
def _run_session(folder, backend_url, **variables):
    """Yield a session, the client of its control plane, and a function that lists Kubernetes objects."""
    session = Session(
        data=folder / "data",
        cache=folder / "cache",
        service_environment=variables,
        dead_letter_api=not variables,
        configuration=stack_configuration.load(
            {"outcomeCallbackUri": backend_url, "outcomeCallbackKey": CALLBACK_KEY} if backend_url else {}
        ),
    )

    async def list_objects(path):
        async with Client(session.addresses, session.token) as client:
            return (await client.api("GET", path))["items"]

    with asyncio.Runner() as runner:
        try:
            runner.run(session.start())
            headers = {"authorization": f"Bearer {tokens_file(session.addresses).read_text().strip()}"}
            with httpx.Client(
                base_url=session.addresses.service, headers=headers, trust_env=False, timeout=60
            ) as api:
                yield session, api, lambda path: runner.run(list_objects(path))
        finally:
            runner.run(session.stop())


@contextlib.contextmanager
def emulator(folder, request, backend_url=""):
    with _run_session(folder, backend_url) as (session, api, list_objects):
        yield Platform(
            api,
            session.addresses.broker,
            lambda: api.get("/api/dlq/letters").json().get("letters", []),
            list_objects=list_objects,
        )


@contextlib.contextmanager
def amqp(folder, request, backend_url="", **sink_variables):
    rabbit = request.getfixturevalue("rabbit")
    with contextlib.ExitStack() as running:
        vhost, port = running.enter_context(virtual_host(rabbit)), running.enter_context(reserve_port())
        Operator(rabbit, vhost, replace(ARGS, consumer=True)).declare()
        variables, url = dead_letter_variables(rabbit, vhost, folder), f"http://127.0.0.1:{port}"
        internal_queue = rabbitmq_topology.internal_queue(ARGS.events_queue)
        sink_variables = variables | {"INTERNAL_QUEUE": internal_queue} | sink_variables
        sink = running.enter_context(contextlib.closing(Sink(sink_variables)))
        session, api, _ = running.enter_context(
            _run_session(folder, backend_url, BROKER_URL=url, FUNCTION_TRIGGERS="false")
        )
        (folder / "consumer").write_text(rabbitmq_topology.CONSUMER_USER)
        variables |= {
            "PORT": str(port),
            "RABBITMQ_USERNAME_FILE": str(folder / "consumer"),
            "EVENTS_QUEUE": ARGS.events_queue,
            "PREFETCH": str(consumer.PREFETCH),
            "REPLY_EXCHANGE": rabbitmq_topology.EVENTS,
            "SUBSCRIBER_TYPES": ",".join((*EVENT_TYPES, *RESPONSES)),
            "SUBSCRIBER_URL": f"{session.addresses.service}/",
            "NAMESPACE": NAMESPACE,
            "FUNCTION_URL": session.addresses.gateway.replace("127.0.0.1", "{name}.{namespace}.localhost"),
        }
        if backend_url:
            variables |= {
                "OUTCOME_CALLBACK_URL": backend_url,
                **write_outcome_key(session.addresses, CALLBACK_KEY),
            }
        replica = running.enter_context(contextlib.closing(Sink(variables, "service.consumer")))
        eventually(lambda: replica.client.get("/ready").status_code == 200)

        def wait_for_purges():
            """Only a cluster's control plane purges RabbitMQ's queues itself. The consumer takes seconds."""
            eventually(lambda: not list_backlogs(replica))

        yield Platform(api, url, lambda: list_dead_letters(sink)["letters"], wait_for_purges)


@contextlib.contextmanager
def triggers(folder, request, backend_url=""):
    if not os.environ.get(PROGRAMS):
        pytest.skip(f"{PROGRAMS} names no folder with `ingress` and `dispatcher` of eventing-rabbitmq")
    rabbit = request.getfixturevalue("rabbit")
    with contextlib.ExitStack() as running:
        vhost = running.enter_context(virtual_host(rabbit))
        variables = dead_letter_variables(rabbit, vhost, folder) | {"REPLAY_INTERVAL_SECONDS": "3600"}
        sink = running.enter_context(contextlib.closing(Sink(variables)))
        broker = running.enter_context(
            contextlib.closing(Broker(rabbit, vhost, Path(os.environ[PROGRAMS]), folder))
        )
        eventually(broker.is_listening)
        broker.consume_from(ARGS.events_queue)
        session, api, list_objects = running.enter_context(
            _run_session(
                folder,
                backend_url,
                BROKER_URL=broker.url,
                FUNCTION_REPORT_REFUSED="true",
                **to_variables(ControlPlaneVariables, refused_events_url=str(sink.client.base_url)),
            )
        )
        (declared,) = list_objects(TRIGGERS.replace("triggers", "brokers"))
        broker.deliver(declared["spec"]["delivery"], str(sink.client.base_url))
        broker.subscribe(rejected_events_trigger("b", "n"), str(sink.client.base_url))
        subscribed = {}

        def reconcile():
            urls = {each["metadata"]["name"]: each["status"].get("url") for each in list_objects(SERVICES)}
            current = {each["metadata"]["name"]: each for each in list_objects(TRIGGERS)}
            for name in subscribed.keys() - current.keys():
                broker.unsubscribe(name)
            for name in (name for name in current if current[name]["spec"] != subscribed.get(name)):
                subscriber = current[name]["spec"]["subscriber"]
                url = subscriber.get("uri") or urls[subscriber["ref"]["name"]]
                broker.subscribe(
                    current[name], url, proxy="" if "uri" in subscriber else session.addresses.gateway
                )
            subscribed.clear()
            subscribed.update({name: trigger["spec"] for name, trigger in current.items()})

        reconcile()
        yield Platform(api, broker.url, lambda: list_dead_letters(sink)["letters"], reconcile)
