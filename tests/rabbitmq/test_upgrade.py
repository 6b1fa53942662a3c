"""Tests that the data of releases from 0.4.0 on, and the messages that they have queued, survive an upgrade.

Each release runs its own control plane, consumer and dead-letter service, on the same folder and RabbitMQ.
"""

import contextlib
import json
from dataclasses import replace
from functools import partial

import pytest

from components import naming
from components.manifests import consumer, rabbitmq_topology
from components.manifests.function import START_EVENT
from components.settings.delivery import EVENT_TYPES, RESPONSES
from kn_common.ports import reserve_port
from local.emulator.addresses import NAMESPACE, Addresses
from tests.e2e.platforms import test_upgrade as upgrade
from tests.kn_lambda.cli_helpers import write_files
from tests.rabbitmq.conftest import Operator
from tests.rabbitmq.delivery_modes import CALLBACK_KEY
from tests.rabbitmq.senders import queue_depths
from tests.rabbitmq.sinks import Sink, spawn
from tests.rabbitmq.test_delivery_contract import CODE
from tests.support.releases import PREVIOUS, ROOT, extract_release
from tests.support.waiting import eventually

pytestmark = pytest.mark.timeout(1800)  # It builds a dozen images, and starts the platform three times.

EVENTS_QUEUE = naming.events_queue("local")
"""The control plane derives the queues that it purges from the name of its environment."""
PRINT_TOPOLOGY = f"""
import dataclasses, json
from components.manifests.rabbitmq_topology import connections, topology
from tests.rabbitmq.conftest import ARGS

args = dataclasses.replace(ARGS, consumer=True, events_queue={EVENTS_QUEUE!r})
print(json.dumps([*topology(args).values(), *connections(args).values()]))
"""
EXPECTED_CHANGES = (
    *upgrade.NEW_INSTANCES,
    r"^ /runs(\?third_party_id=(busy|failing)\S+)? (count|continue):",
    r" (last_failure|invocations): None became",
    r"/suspended/parser status backlog events: [05] became 7$",
    r" conditions \w+: '(events are waiting: )?5 events, oldest \w+' became '.*7 events, ",  # after a minute
    r" remedies page: '' became 'functions/suspended/parser/purge'$",
    r" note: 'Its events are held",
    r" quotas \w+ limit: None became",
    r" stopped: False became True$",
    r" (line|title): '.he function is paused, or its tenant is suspended' became",
    r" remedies command: '' became '(tenant )?resume ",
    r" remedies page: 'tenants' became 'tenants\?tenant=suspended'$",
)
"""The effects of the messages that are sent after the state is read, of new defaults, and of new advice."""
SERIAL = "spec: {scaling: {maxReplicas: 1, containerConcurrency: 1}}"


@pytest.fixture
def start_release(rabbit, vhost, variables, as_consumer):
    """Applies a release's topology, and runs its programs. The consumer is killed at the end."""

    @contextlib.contextmanager
    def start(release):
        for manifest in json.loads(release.run_python("-c", PRINT_TOPOLOGY)):
            Operator(rabbit, vhost).apply(manifest)
        service = {
            "BROKER_URL": f"http://127.0.0.1:{consumer_port}",
            "DEAD_LETTERS_URL": f"http://127.0.0.1:{sink_port}",
            "FUNCTION_TRIGGERS": "false",
        }
        with replace(release, variables=release.variables | service).start() as running:
            gateway, launch = Addresses.load(release.data).gateway, partial(spawn, code=release.code)
            sink_variables = variables | {
                "PORT": str(sink_port),
                "API_TOKENS_FILE": str(release.data / "api-tokens"),
                "INTERNAL_QUEUE": rabbitmq_topology.internal_queue(EVENTS_QUEUE),
                "TARGET_QUEUE": EVENTS_QUEUE,
            }
            consumer_variables = (variables | as_consumer) | {
                "PORT": str(consumer_port),
                "EVENTS_QUEUE": EVENTS_QUEUE,
                "TARGET_QUEUE": EVENTS_QUEUE,
                "PREFETCH": str(consumer.PREFETCH),
                "REPLY_EXCHANGE": rabbitmq_topology.EVENTS,
                "SUBSCRIBER_TYPES": ",".join((*EVENT_TYPES, *RESPONSES)),
                "SUBSCRIBER_URL": f"{running.url}/",
                "NAMESPACE": NAMESPACE,
                "FUNCTION_URL": gateway.replace("127.0.0.1", "{name}.{namespace}.localhost"),
            }
            with (
                contextlib.closing(Sink(sink_variables, launch=launch)) as sink,
                contextlib.closing(Sink(consumer_variables, "service.consumer", launch)) as replica,
            ):
                eventually(lambda: all(each.client.get("/ready").is_success for each in (sink, replica)))
                yield running

    with reserve_port() as consumer_port, reserve_port() as sink_port:
        yield start


@pytest.mark.parametrize("commit", ["da19005a", "837ce19fe", PREVIOUS])
def test_state_and_messages_survive_upgrade(
    commit, start_release, subscriber, publish, rabbit, vhost, tmp_path
):
    previous = upgrade.Release(extract_release(commit, tmp_path / "release"), tmp_path / "work")
    write_files(previous.work, {"parser/handler.py": CODE % subscriber.url, "parser/function.yaml": SERIAL})

    def send(tenant, prefix, count):
        names = {f"{prefix}-{number}" for number in range(count)}
        for name in names:
            publish(name, type=START_EVENT, source=f"network.notifi.{tenant}", subject="parser")
        return names

    def count_held():
        return len([*previous.data.glob("buckets/*/runs/held/suspended/parser/*")])

    def count_queued(infix):
        return sum(queue_depths(rabbit, vhost, infix))

    with start_release(previous) as old:
        token = upgrade.create_state(old)
        for tenant in ("busy", "failing", "suspended", "deleted"):
            old.kn(f"deploy parser --tenant {tenant}")
        old.kn("tenant suspend suspended")
        eventually(lambda: old.is_suspended("suspended/parser"))
        held = send("suspended", "held", 5)
        eventually(lambda: count_held() == len(held))
        eventually(lambda: old.request("/tenants/deleted", "DELETE").status == 200, 120)
    with start_release(previous) as old:  # After a restart, no logs or usage are only in memory.
        state = upgrade.read_state(old, "/functions/acme/plain/trial")
        subscriber.answers["retried-0"] = [503]
        retried = send("failing", "retried", 1)
        eventually(lambda: count_queued(rabbitmq_topology.RETRY_INFIX))
        subscriber.hold("/")
        backlog = send("busy", "backlog", 30)
        eventually(lambda: count_queued("lambda-busy-parser"))
    # The invocations that the stop has interrupted must not count as deliveries.
    subscriber.release_all()
    eventually(lambda: not subscriber.running.total())
    subscriber.answers.clear()
    subscriber.seen.clear()
    send("deleted", "discarded", 3)
    queued = send("busy", "queued", 5)
    held |= send("suspended", "late", 2)

    with start_release(replace(previous, code=ROOT)) as new:
        expected = retried | backlog | queued
        eventually(lambda: {*subscriber.delivered()}, 180, until=lambda names: names == expected)
        eventually(lambda: count_held() == len(held))
        upgrade.assert_preserved(state, new, EXPECTED_CHANGES)
        assert new.fetch_status("/functions/deleted/parser") == 404

        new.kn("tenant resume suspended")
        upgrade.continue_work(new, token)
        eventually(lambda: {*subscriber.delivered()}, 180, until=lambda names: names == expected | held)
        eventually(lambda: (count_held(), new.get("/api/dlq/letters")["letters"]) == (0, []))


def test_waiting_outcomes_and_bucket_owner_survive(
    start_release, subscriber, publish, rabbit, vhost, tmp_path
):
    (key_file := tmp_path / "outcome-key").write_text(CALLBACK_KEY)
    settings = {"OUTCOME_KEY_FILE": str(key_file)}
    previous = upgrade.Release(extract_release(PREVIOUS, tmp_path / "release"), tmp_path / "work")
    write_files(previous.work, {"parser/handler.py": "def handler(event): return 1"})
    blocks = [
        f"block-{number}" for number in range(60)
    ]  # more than a tenant's slots, so that some are queued
    expected = {(tenant, name) for tenant in ("acme", "globex") for name in blocks}

    def list_results():
        return {(body["tenant"], body["event"]["id"]) for body in subscriber.find_callbacks()}

    with reserve_port() as port:  # Nothing listens there, so the receiver has an outage.
        unreachable = settings | {"OUTCOME_CALLBACK_URL": f"http://127.0.0.1:{port}/"}
        with start_release(replace(previous, variables=unreachable)) as old:
            for tenant in ("acme", "globex"):
                old.kn(f"deploy parser --tenant {tenant}")
            for tenant, name in expected:
                publish(name, type=START_EVENT, source=f"network.notifi.{tenant}", subject="parser")
            eventually(lambda: sum(queue_depths(rabbit, vhost, "outcomes")))
    (owner_object,) = previous.data.glob("buckets/*/provenance/owner")
    owner = owner_object.read_bytes()
    owner_object.unlink()  # The new release recognizes the object only if it would write the same.

    reachable = settings | {"OUTCOME_CALLBACK_URL": subscriber.url}
    with start_release(replace(previous, code=ROOT, variables=reachable)) as new:
        eventually(list_results, 180, until=lambda results: results == expected)
        assert (new.get("/api/dlq/letters")["letters"], owner_object.read_bytes()) == ([], owner)
