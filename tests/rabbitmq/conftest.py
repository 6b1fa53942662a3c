"""A real RabbitMQ with an environment's topology.

The server is the one on the PATH or Debian's, started with its own loopback address and folders. `Operator`
replaces the topology operator. It makes the same management API calls from the same manifests
(messaging-topology-operator, internal/*.go), so manifests that RabbitMQ rejects fail here.
"""

import asyncio
import base64
import contextlib
import json
import os
import shutil
import socket
import ssl
import subprocess
import threading
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from http import HTTPStatus
from pathlib import Path
from urllib.parse import quote

import aio_pika
import pytest

from components import naming
from components.manifests import rabbitmq_cluster, rabbitmq_topology
from components.topology import TopologyArgs
from kn_common.ports import reserve_port
from tests.rabbitmq.sinks import TOKEN, Forked, Sink
from tests.rabbitmq.subscribers import Subscriber
from tests.support import certificate_authority
from tests.support.loopback import own_address
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually

# Debian's program in /usr/sbin would start the system's server, as another user.
FOLDERS = [*(one for one in os.get_exec_path() if not one.endswith("/sbin")), "/usr/lib/rabbitmq/bin"]
SERVER = shutil.which("rabbitmq-server", path=os.pathsep.join(FOLDERS))
PORTS = (5672, 5671, 15672, 15671, 15692, 15691)
"""The ports for AMQP, management and metrics, each without and with TLS."""
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
STATISTICS_INTERVAL_MS = 200
"""How often RabbitMQ updates its statistics. The default of five seconds would slow the tests."""
LOOPBACK_DISTRIBUTION = "-kernel inet_dist_use_interface {127,0,0,1}"
FREQUENT_SAMPLES = "".join(
    f"management.sample_retention_policies.{policy}.minute = 1\n"
    for policy in ("global", "basic", "detailed")
)
"""The management API's counts are only as recent as its samples, which it takes every 5 s by default."""
PROMPT_REDELIVERY = "-rabbit dead_letter_worker_publisher_confirm_timeout 100"
"""Redelivers rejected events at once, instead of after 3 minutes. Under load, it causes duplicates."""
TYPE = "network.notifi.lambda.job.start"
PASSWORD = "not-a-secret-in-a-test"
ARGS = TopologyArgs(
    namespace="knative-lambda-dev",
    cluster="rabbitmq-cluster-dev",
    cluster_namespace="rabbitmq-dev",
    events_queue=naming.events_queue("dev"),
    dead_letter_queue=naming.dead_letter_queue("dev"),
    broker_name=naming.broker_name("dev"),
)


@dataclass
class Rabbit:
    """A running server; guest is its administrator."""

    amqp_port: int
    tls_port: int
    management: str
    authority: Path
    """The CA certificate for `tls_port`."""
    metrics_port: int
    metrics_tls_port: int
    metrics_authority: Path
    """The same for `metrics_tls_port`, where the server has the name of its Service."""
    away: Callable[[], contextlib.AbstractContextManager[None]]
    """Stops the server within a context, then restarts it with its data."""
    host: str = "127.0.0.1"
    """The address of all ports."""
    alarm: Callable[[], contextlib.AbstractContextManager[None]] | None = None
    """Raises the memory alarm within a context."""

    def restart(self):
        """End the server and start it again."""
        with self.away():
            pass

    def call(self, method, path, body=None):
        """Call the management API. A rejection raises AssertionError with the reason."""
        request = urllib.request.Request(
            f"{self.management}/api/{path}",
            method=method,
            data=None if body is None else json.dumps(body).encode(),
            headers={
                "Authorization": "Basic " + base64.b64encode(b"guest:guest").decode(),
                "Content-Type": "application/json",
            },
        )
        try:
            with HTTP.open(request, timeout=60) as response:
                text = response.read()
        except urllib.error.HTTPError as error:
            with error:
                raise AssertionError(f"{method} {path}: {error.read().decode()}") from error
        return json.loads(text) if text else None

    def reject_next(self, vhost, queue):
        """Wait for a queue's next message and reject it. RabbitMQ then routes it as if it had expired."""
        query = {"count": 1, "ackmode": "reject_requeue_false", "encoding": "auto"}
        eventually(lambda: self.call("POST", f"queues/{vhost}/{queue}/get", query))

    def peek_dead_letters(self, vhost, encoding="auto"):
        """Return the queued dead letters. It takes the lock, because a count hides them while it runs."""
        lock = f"queues/{vhost}/{rabbitmq_topology.LOCK_QUEUE}"
        eventually(lambda: self._declare_unless_exclusive(lock))
        try:
            query = {"count": 100, "ackmode": "ack_requeue_true", "encoding": encoding}
            return self.call("POST", f"queues/{vhost}/{ARGS.dead_letter_queue}/get", query)
        finally:
            self.call("DELETE", lock)

    def _declare_unless_exclusive(self, queue):
        try:
            self.call("PUT", queue, {"durable": True})
        except AssertionError as error:
            if "exclusive" not in str(error):
                raise
            return False
        return True

    def connections(self, vhost, user=None):
        """Names of the connections to a virtual host, of one user if given."""
        listed = self.call("GET", "connections")
        return [
            connection["name"]
            for connection in listed
            if connection.get("vhost") == vhost and user in (None, connection["user"])
        ]

    def disconnect(self, vhost, user=None):
        """Close the connections to a virtual host from the server side, and return their names.

        It waits until it has closed a live one. The list lags behind, so it can name closed connections.
        """
        return eventually(lambda: set(filter(self._close_connection, self.connections(vhost, user))))

    def _close_connection(self, name):
        """Close a connection, and return whether it was open."""
        try:
            self.call("DELETE", f"connections/{quote(name)}")
        except AssertionError as error:
            if error.__cause__.code != HTTPStatus.NOT_FOUND:
                raise
            return False
        return True


class Operator:
    """Declares manifests in one virtual host."""

    def __init__(self, rabbit, vhost, args=ARGS):
        self.args = args
        self.rabbit = rabbit
        self.vhost = vhost

    def declare(self):
        """Declare all that an environment does."""
        manifests = rabbitmq_topology.topology(self.args) | rabbitmq_topology.connections(self.args)
        for manifest in manifests.values():
            self.apply(manifest)

    def apply(self, manifest):
        spec = manifest["spec"]
        getattr(self, f"_{manifest['kind'].lower()}")(manifest["metadata"]["name"], spec)

    def _put(self, kind, name, body):
        self.rabbit.call("PUT", f"{kind}/{quote(self.vhost, safe='')}/{quote(name, safe='')}", body)

    def _exchange(self, _, spec):
        body = {"type": spec["type"], "durable": spec["durable"], "arguments": spec.get("arguments", {})}
        self._put("exchanges", spec["name"], body)

    def _queue(self, _, spec):
        arguments = {"x-queue-type": spec["type"]}
        self._put("queues", spec["name"], {"durable": spec["durable"], "arguments": arguments})

    def _policy(self, _, spec):
        body = {key: spec[key] for key in ("pattern", "priority", "definition")}
        self._put("policies", spec["name"], {**body, "apply-to": spec["applyTo"]})

    def _binding(self, _, spec):
        path = f"bindings/{quote(self.vhost, safe='')}/e/{spec['source']}/q/{spec['destination']}"
        self.rabbit.call("POST", path, {"routing_key": spec["routingKey"]})

    def _user(self, name, spec):
        self.rabbit.call("PUT", f"users/{name}", {"password": PASSWORD, "tags": ""})

    def _permission(self, _, spec):
        self._put("permissions", spec["userReference"]["name"], spec["permissions"])


@pytest.fixture(scope="session")
def rabbit(tmp_path_factory):
    """A server of this session's own."""
    with serving(tmp_path_factory.mktemp("rabbitmq")) as server:
        yield server


@contextlib.contextmanager
def serving(home, statistics_interval_ms=STATISTICS_INTERVAL_MS, size=rabbitmq_cluster.SIZES["dev"], **tls):
    """Run a server in a folder, which is removed at the end, with these settings of its TLS."""
    settings = {"size": size, **tls}
    if not SERVER:
        pytest.skip("no RabbitMQ here: put conda-forge's rabbitmq-server on the PATH, or install Debian's")
    # The node's name resolves to 127.0.0.1, so Erlang's distribution and epmd listen there.
    with own_address(*PORTS) as (host, ports), reserve_port() as distribution, reserve_port() as names:
        yield from _serve(home, host, (*ports, distribution, names), statistics_interval_ms, settings)


def _serve(home, host, ports, statistics_interval_ms, settings):
    amqp, tls, management, management_tls, metrics, metrics_tls, distribution, names = ports
    certificate_authority.issue(home, host)
    named = home / "named"
    named.mkdir()
    certificate_authority.issue(named, f"{ARGS.cluster}.{ARGS.cluster_namespace}.svc")
    (home / "rabbitmq.conf").write_text(
        rabbitmq_cluster.configuration(tls=True, **settings)
        + f"listeners.tcp.1 = {host}:{amqp}\nlisteners.ssl.1 = {host}:{tls}\n"
        + f"management.tcp.ip = {host}\nmanagement.tcp.port = {management}\n"
        + f"management.ssl.ip = {host}\nmanagement.ssl.port = {management_tls}\n"
        + f"prometheus.tcp.ip = {host}\nprometheus.tcp.port = {metrics}\n"
        + f"prometheus.ssl.ip = {host}\nprometheus.ssl.port = {metrics_tls}\n"
        + f"prometheus.ssl.certfile = {named}/tls.crt\nprometheus.ssl.keyfile = {named}/tls.key\n"
        + "".join(
            f"{part}.certfile = {home}/tls.crt\n{part}.keyfile = {home}/tls.key\n"
            for part in ("ssl_options", "management.ssl")
        )
        # As RabbitMQ's operator has it where a cluster names its authority (internal/resource/configmap.go).
        + f"ssl_options.cacertfile = {home}/ca.crt\nssl_options.verify = verify_peer\n"
        + f"collect_statistics_interval = {statistics_interval_ms}\n"
        + (FREQUENT_SAMPLES if statistics_interval_ms < 1000 else "")
    )
    (home / "advanced.config").write_text(rabbitmq_cluster.ADVANCED_CONFIGURATION)
    (home / "enabled_plugins").write_text("[rabbitmq_management,rabbitmq_prometheus].\n")
    environment = {
        "PATH": f"{Path(SERVER).parent}{os.pathsep}{os.environ['PATH']}",  # its own Erlang first
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "ERL_EPMD_PORT": str(names),
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "RABBITMQ_NODENAME": f"test-{uuid.uuid4().hex[:8]}@localhost",
        "RABBITMQ_DIST_PORT": str(distribution),
        "RABBITMQ_CONFIG_FILE": str(home / "rabbitmq"),
        "RABBITMQ_ADVANCED_CONFIG_FILE": str(home / "advanced.config"),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(home / "enabled_plugins"),
        "RABBITMQ_MNESIA_BASE": str(home / "mnesia"),
        "RABBITMQ_LOG_BASE": str(home / "log"),
        "RABBITMQ_PID_FILE": str(home / "pid"),
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": (PROMPT_REDELIVERY if statistics_interval_ms < 1000 else "")
        + f" -rabbit quorum_tick_interval {statistics_interval_ms} {LOOPBACK_DISTRIBUTION}",
        "RABBITMQ_CTL_ERL_ARGS": LOOPBACK_DISTRIBUTION,
    }

    def control(*command):
        subprocess.run(["rabbitmqctl", *command], env=environment, capture_output=True, check=True)

    @contextlib.contextmanager
    def away():
        # Keep the Erlang VM running, because loading its code takes most of the startup time.
        control("stop_app")
        yield
        control("start_app")

    @contextlib.contextmanager
    def alarm():
        control("set_vm_memory_high_watermark", "0")
        try:
            yield
        finally:
            control("set_vm_memory_high_watermark", "0.6")

    url = f"http://{host}:{management}"
    server = Rabbit(
        amqp, tls, url, home / "ca.crt", metrics, metrics_tls, named / "ca.crt", away, host, alarm
    )
    with (home / "out").open("ab") as out:
        process = subprocess.Popen([SERVER], env=environment, stdout=out, stderr=out, cwd=home)
    try:
        _wait(process, server, home / "out")
        _check_tls(server, home)
        yield server
    finally:
        process.terminate()
        process.wait(30)
        # The server starts epmd, which outlives it.
        subprocess.run(["epmd", "-kill"], env=environment, capture_output=True, check=False)
        shutil.rmtree(home, ignore_errors=True)


def _wait(process, server, out):
    def is_listening():
        # This listener starts last. The management API responds before it is fully ready.
        with socket.socket() as client:
            return client.connect_ex((server.host, server.tls_port)) == 0

    def read_output():
        return out.read_text()[-2000:]

    eventually(lambda: process.poll() is not None or is_listening(), 400, describe=read_output)
    assert process.poll() is None, read_output()


def _check_tls(server, home):
    """Fail unless the TLS listener works. RabbitMQ can start without it after a port conflict."""
    context = ssl.create_default_context(cafile=server.authority)
    context.load_cert_chain(home / "client.crt", home / "client.key")
    try:
        with socket.create_connection((server.host, server.tls_port), 60) as connection:
            context.wrap_socket(connection, server_hostname=server.host).close()
    except OSError as error:
        settings = (home / "rabbitmq.conf").read_text()
        log = "".join(path.read_text() for path in (home / "log").glob("*.log"))
        message = f"TLS handshake with RabbitMQ on port {server.tls_port} failed: {error}"
        pytest.fail(f"{message}\n{settings}\n{log[-3000:]}", pytrace=False)


@pytest.fixture
def vhost(rabbit):
    """A virtual host of the test's own."""
    with virtual_host(rabbit) as name:
        yield name


@contextlib.contextmanager
def virtual_host(rabbit):
    """Create a virtual host with all that an environment declares in it."""
    name = f"test-{uuid.uuid4().hex[:8]}"
    rabbit.call("PUT", f"vhosts/{name}", {})
    rabbit.call("PUT", f"permissions/{name}/guest", {"configure": ".*", "write": ".*", "read": ".*"})
    Operator(rabbit, name).declare()
    yield name
    rabbit.call("DELETE", f"vhosts/{name}")


@pytest.fixture
def variables(rabbit, vhost, tmp_path):
    return dead_letter_variables(rabbit, vhost, tmp_path)


def dead_letter_variables(rabbit, vhost, tmp_path):
    """Return the dead-letter service's environment, as its Deployment sets it."""
    for name, text in (
        ("username", rabbitmq_topology.HANDLER_USER),
        ("password", PASSWORD),
        ("tokens", f"{TOKEN} rights=read,operate,deploy"),
    ):
        (tmp_path / name).write_text(text + "\n")
    return {
        "ENVIRONMENT": "dev",
        "HOST": "127.0.0.1",
        "PORT": "0",
        "LOG_LEVEL": "info",
        "DRAIN_DELAY_SECONDS": "0",
        "PATIENCE_SECONDS": "0.5",
        "REPLAY_DELAY_MS": "0",
        "RABBITMQ_URL": f"amqps://{rabbit.host}:{rabbit.tls_port}/{vhost}",
        "RABBITMQ_USERNAME_FILE": str(tmp_path / "username"),
        "RABBITMQ_PASSWORD_FILE": str(tmp_path / "password"),
        "RABBITMQ_CA_FILE": str(rabbit.authority),
        "DLQ_EXCHANGE": rabbitmq_topology.DEAD_LETTERS,
        "DLQ_NAME": ARGS.dead_letter_queue,
        "TARGET_QUEUE": ARGS.events_queue,
        "API_TOKENS_FILE": str(tmp_path / "tokens"),
    }


@pytest.fixture
def start(variables):
    """Starts sinks or other programs, and ends them."""
    started = []

    def run(module="service.dead_letters", launch=Forked, **changed):
        started.append(Sink({"PATH": os.environ["PATH"], **variables, **changed}, module, launch))
        return started[-1]

    yield run
    for sink in started:
        sink.close()


@pytest.fixture
def as_consumer(rabbit, vhost, tmp_path):
    """The consumer's additional settings, with its own user and permissions."""
    Operator(rabbit, vhost, replace(ARGS, consumer=True)).declare()
    (tmp_path / "consumer").write_text(rabbitmq_topology.CONSUMER_USER)
    return {
        "module": "service.consumer",
        "EVENTS_QUEUE": ARGS.events_queue,
        "RABBITMQ_USERNAME_FILE": str(tmp_path / "consumer"),
    }


@pytest.fixture
def depth(rabbit, vhost):
    """Returns a queue's message count as of RabbitMQ's last statistics update."""
    return lambda queue: rabbit.call("GET", f"queues/{vhost}/{queue}").get("messages")


@pytest.fixture
def taker(rabbit, vhost):
    """Consumes events as a RabbitmqSource does, and yields the list of received messages."""
    received, ready, ended = [], threading.Event(), threading.Event()

    async def consume():
        url = f"amqp://guest:guest@{rabbit.host}:{rabbit.amqp_port}/{vhost}"
        async with await aio_pika.connect(url) as connection:
            queue = await (await connection.channel()).get_queue(ARGS.events_queue)

            async def on_event(message):
                received.append(message)
                await message.ack()

            await queue.consume(on_event)
            ready.set()
            await asyncio.to_thread(ended.wait)

    thread = threading.Thread(target=lambda: asyncio.run(consume()))
    thread.start()
    assert ready.wait(60)
    yield received
    ended.set()
    thread.join()


@pytest.fixture
async def idler(rabbit, vhost):
    """A consumer that holds one unacknowledged event forever."""
    async with await aio_pika.connect(
        f"amqp://guest:guest@{rabbit.host}:{rabbit.amqp_port}/{vhost}"
    ) as connection:
        channel = await connection.channel()
        await channel.set_qos(prefetch_count=1)

        async def never(message):
            pass

        await (await channel.get_queue(ARGS.events_queue)).consume(never)
        yield


@pytest.fixture
def subscriber():
    """The control plane and all functions, for a consumer."""
    server = Subscriber()
    with serve_in_thread(server):
        yield server
        server.release_all()


@pytest.fixture
def consume(start, as_consumer, subscriber):
    """Starts consumers."""
    quick = {"DELIVERY_FIRST_WAIT_SECONDS": "0.05", "SHUTDOWN_GRACE_SECONDS": "5"}
    return partial(start, **as_consumer, **quick, SUBSCRIBER_URL=f"{subscriber.url}/")


@pytest.fixture
def replica(consume, subscriber):
    """Starts a consumer that delivers to functions, and waits until it consumes."""

    def start(**variables):
        routes = {"SUBSCRIBER_TYPES": TYPE, "FUNCTION_URL": f"{subscriber.url}/{{name}}"}
        consumer = consume(**{**routes, "REPLY_EXCHANGE": "cloud-events", **variables})
        eventually(lambda: consumer.client.get("/ready").status_code == 200)
        return consumer

    return start


@pytest.fixture
def publish(rabbit, vhost):
    """Publishes an event in binary mode, with a prefix of the AMQP binding's."""

    def send(name, prefix="cloudEvents:", body="{}", to=("cloud-events", TYPE), headers=None, **changed):
        attributes = {"id": name, "source": "network.notifi.acme", "specversion": "1.0", "type": TYPE}
        attributes |= changed
        headers = {prefix + key: value for key, value in attributes.items()} | (headers or {})
        properties = {"delivery_mode": 2, "content_type": "application/json", "headers": headers}
        exchange, key = to
        message = {
            "routing_key": key,
            "payload": body,
            "payload_encoding": "string",
            "properties": properties,
        }
        assert rabbit.call("POST", f"exchanges/{vhost}/{exchange}/publish", message)["routed"]

    return send


@pytest.fixture
def look(rabbit, vhost):
    """Two functions that return the number of events in all their queues, and the dead letters."""

    def events():
        # The leader's only unacknowledged message at rest is its directory.
        queues = rabbit.call("GET", f"queues/{vhost}")
        counts = [
            queue.get("messages_ready" if queue["name"].endswith("-leader") else "messages")
            for queue in queues
            if queue["name"].startswith(ARGS.events_queue) and queue["durable"]
        ]
        return None if None in counts else sum(counts)

    return events, partial(rabbit.peek_dead_letters, vhost)
