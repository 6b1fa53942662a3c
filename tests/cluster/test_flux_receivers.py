"""Tests the stack's Receivers on Flux's notification-controller, with events from the real consumer.

No other controller of Flux runs, so a requested reconciliation is only an annotation.
"""

import asyncio
import contextlib
import json
import shutil
import subprocess
import uuid
from dataclasses import dataclass, replace

import pytest

from automation.outbox.cloudevents import message
from components.gitops import Gitops, GitopsArgs
from components.manifests import flux
from components.manifests.flux import BUILD, LIFECYCLE, SECURITY
from engine import Engine, FileBackend, StackRef
from local.processes import Session
from tests.automation import factories
from tests.automation.outbox.test_sent_events import BUILT, FAILED, Emission, observe, pending
from tests.cluster.server import Server, path_of
from tests.e2e.conftest import Terminal
from tests.infrastructure.flux import build_notification_controller
from tests.kn_lambda.cli_helpers import isolate_home
from tests.rabbitmq.conftest import (  # noqa: F401 - fixtures
    as_consumer,
    consume,
    rabbit,
    replica,
    start,
    subscriber,
    variables,
    vhost,
)
from tests.support.discovery import make_discoverable
from tests.support.loopback import own_address
from tests.support.waiting import eventually

pytestmark = [
    pytest.mark.skipif(not shutil.which("go"), reason="needs `go` to build Flux's notification-controller"),
    pytest.mark.xdist_group("flux"),
]

TOKEN = "very-secret"
DELIVERED = 'knative_lambda_deliveries_total{outcome="delivered",receiver="webhook"}'


@dataclass(frozen=True)
class Receivers:
    """An environment's ready Receivers."""

    server: Server
    type: str
    webhooks: dict[str, str]
    """URLs by event type."""
    resource_paths: dict[str, str]
    """API paths of the reconciled resources, by Receiver."""

    @contextlib.contextmanager
    def expect_reconciliation(self, *receivers):
        """Assert that Flux annotates the resources of exactly these Receivers during the block."""
        before = self._read_request_times()
        yield
        after = self._read_request_times()
        assert {receiver for receiver in after if after[receiver] != before[receiver]} == set(receivers)

    def _read_request_times(self):
        metadata = {name: self.server.call(path)["metadata"] for name, path in self.resource_paths.items()}
        return {
            name: fields.get("annotations", {}).get("reconcile.fluxcd.io/requestedAt")
            for name, fields in metadata.items()
        }


@contextlib.contextmanager
def run_controller(kubeconfig, namespace):
    """Run the controller for one namespace, and yield the URL of its Receivers.

    It does not see the Providers of other namespaces, so it connects only to the API server.
    """
    with own_address(9292, 9090) as (host, (receiver_port, events_port)):
        command = [
            build_notification_controller(),
            f"--receiverAddr={host}:{receiver_port}",
            f"--events-addr={host}:{events_port}",
            "--health-addr=0",
            "--metrics-addr=0",
            "--watch-all-namespaces=false",
        ]
        with subprocess.Popen(
            command, env={"KUBECONFIG": kubeconfig, "RUNTIME_NAMESPACE": namespace}
        ) as process:
            try:
                yield f"http://{host}:{receiver_port}"
            finally:
                process.kill()


@pytest.fixture(scope="module", params=[flux.GENERIC, flux.CDEVENTS])
def receivers(request, server, every_definition, shared_providers, tmp_path_factory):
    namespace = f"flux-{uuid.uuid4().hex[:8]}"
    args = GitopsArgs(
        environment="dev",
        namespace=namespace,
        flux_namespace=namespace,
        broker_name="broker",
        has_triggers=False,
        receiver=request.param,
        token=TOKEN,
        # Flux annotates every kind alike, and the test data has the CRD of this one.
        lifecycle_resources=(flux.FluxResource(kind="ImageRepository", name=LIFECYCLE),),
        security_resources=(flux.FluxResource(kind="ImageRepository", name=SECURITY),),
        image="registry.test/functions",
    )
    engine = Engine(
        FileBackend(str(tmp_path_factory.mktemp("flux"))), {"kubernetes": shared_providers}, passphrase="pw"
    )
    stack, config = StackRef("flux", "dev"), {"kubernetes:kubeconfig": server.kubeconfig}

    def program():
        Gitops("gitops", args)

    with contextlib.ExitStack() as cleanup:
        server.create_namespace(namespace)
        cleanup.callback(server.delete, f"/api/v1/namespaces/{namespace}")
        url = cleanup.enter_context(run_controller(server.kubeconfig, namespace))
        # The controller must still run, to remove its finalizers.
        cleanup.callback(engine.destroy, stack, config=config)
        engine.up(stack, program, config=config)
        images = flux.images(args)["images"]
        resource_paths = {BUILD: path_of(images)}
        for name in (LIFECYCLE, SECURITY):
            resource = images | {"metadata": {"name": name, "namespace": namespace}}
            resource_paths[name] = path_of(server.apply(resource, "tests"))
        webhooks = {}
        for name, receiver in flux.receivers(args).items():
            path = flux.webhook_path(TOKEN, receiver["metadata"]["name"], namespace)
            assert wait_for_webhook_path(server, receiver) == path
            webhooks |= dict.fromkeys(flux.EVENTS[args.receiver][name], url + path)
        yield Receivers(server, args.receiver, webhooks, resource_paths)


def wait_for_webhook_path(server, receiver):
    return eventually(lambda: server.call(path_of(receiver)).get("status", {}).get("webhookPath"))


@pytest.fixture
def consumer(replica, receivers):  # noqa: F811 - a fixture
    return replica(WEBHOOKS=json.dumps(receivers.webhooks), DELIVERY_RETRIES="12")


def wait_for_deliveries(consumer, count):
    eventually(lambda: consumer.metric(DELIVERED, 0), until=lambda delivered: delivered >= count)


def test_each_change_reconciles_only_its_resources(receivers, consumer):
    def deliver(emission):
        count = consumer.metric(DELIVERED, 0)
        for event in emission.emitted:
            request = message(event, factories.FUNCTION)
            headers = {"content-type": request.content_type}
            assert consumer.client.post("/", headers=headers, content=request.body).status_code == 202
            count += event.type in receivers.webhooks
        wait_for_deliveries(consumer, count)

    with receivers.expect_reconciliation(LIFECYCLE):
        deliver(observe(pending()))  # a revision becomes ready
    with receivers.expect_reconciliation(BUILD, *([LIFECYCLE] if receivers.type == flux.CDEVENTS else [])):
        deliver(Emission(factories.building(), BUILT))
    with receivers.expect_reconciliation(SECURITY):
        deliver(Emission(factories.building(), replace(FAILED, reason="vulnerabilities")))
    with receivers.expect_reconciliation():
        deliver(Emission(factories.building(), FAILED))  # only a warning


async def test_cli_deployment_and_deletion_reconcile(receivers, consumer, tmp_path, monkeypatch, capsys):
    isolate_home(monkeypatch, tmp_path, tmp_path)
    (tmp_path / "hello").mkdir()
    (tmp_path / "hello/parser.py").write_text("def handler(event):\n    return {}\n")
    environment = {"K_SINK": str(consumer.client.base_url), "EMIT_EVENTS": "lifecycle,cdevents"}
    session = Session(data=tmp_path / "run", cache=tmp_path / "cache", service_environment=environment)
    kn, deployment_events = Terminal(capsys), {flux.GENERIC: 2, flux.CDEVENTS: 3}[receivers.type]
    try:
        await session.start()
        with make_discoverable(tmp_path):
            with receivers.expect_reconciliation(BUILD, LIFECYCLE):
                await kn("deploy hello")
                await asyncio.to_thread(wait_for_deliveries, consumer, deployment_events)
            with receivers.expect_reconciliation(LIFECYCLE):
                await kn("delete hello --yes")
                await asyncio.to_thread(wait_for_deliveries, consumer, deployment_events + 1)
    finally:
        await session.stop()
