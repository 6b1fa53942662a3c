"""With a real Prometheus, no alert fires at rest, and each fault fires its alert until fixed.

WATCH_SPEED is the factor by which Prometheus' time is sped up. At 1, the tests take three hours.
"""

import contextlib
import logging
import math
import os
import re
import shutil
import time
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from components import naming
from components.manifests.observability.dashboards.panels import LOKI
from components.manifests.observability.promql import DEAD_LETTERS_JOB, DISPATCHER_PODS, SERVICE_JOB
from tests.alerts import dependencies
from tests.alerts.broker import SOURCE
from tests.alerts.environment import HEALTHY_CODE, SERVICE_MIB, Environment
from tests.cluster.server import Server
from tests.components.examples import SCOPE
from tests.components.manifests.observability.dashboard_queries import dashboard_queries
from tests.components.manifests.observability.known_metrics import KUBELET
from tests.components.manifests.observability.promql import selectors
from tests.docs.pages import ROOT
from tests.node import public_packages
from tests.node.conftest import Make
from tests.node.images import Images
from tests.node.test_failing_builds import SLOW, installing
from tests.rabbitmq.conftest import ARGS
from tests.support.registries import Registries
from tests.support.waiting import eventually

SPEED = float(os.environ.get("WATCH_SPEED", 0))
ROUNDS_SECONDS = 150
"""The control plane's 30-second loops, retries and function restarts are not sped up."""

pytestmark = [
    pytest.mark.alerts,
    pytest.mark.skipif(not SPEED, reason="takes 40 minutes; run `make test-alerts`"),
    pytest.mark.timeout(2400),
]

NO_TASK_FAILS = "absent(knative_lambda_background_task_failing > 0)"
REPLACED = "of-a-broker-that-was-replaced"
THROWS = "def handler(event):\n    raise LookupError('no such order')\n"
SLEEPS = "import time\ndef handler(event):\n    time.sleep(4)\n"
GROWS = "import time\ndef handler(event):\n    kept = b'x' * 400_000_000\n    time.sleep(5)\n"
DIVIDES = "def handler(event):\n    return 1 / event.get('by', 1)\n"
HOARDS = """
import subprocess
hoard = "import time; kept = b'x' * {}; time.sleep(3600)"
print(subprocess.Popen(["python", "-c", hoard], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL).pid)
"""


@pytest.fixture(scope="module")
def environment(
    server: Server, make: Make, images: Images, names: None, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Environment]:
    """An environment with a continuously invoked function, `sound`, and one to break, `mail`."""
    if missing := [name for name in ("kubectl", "go", "micromamba") if not shutil.which(name)]:
        pytest.skip(f"not on the PATH: {', '.join(missing)}")
    folder, namespace = tmp_path_factory.mktemp("watch"), f"watch-{uuid.uuid4().hex[:6]}-around"
    dependencies.install(folder / "programs")
    with contextlib.ExitStack() as stack:
        around = dependencies.DependencyPods(server, namespace, images.base, folder / "programs", stack)
        deployed = Environment(server, make, around, folder, stack)
        deployed.start_prometheus(SPEED)
        deployed.deploy("sound", DIVIDES, on=["order.paid"])
        deployed.deploy("mail")
        stack.enter_context(deployed.sending_events("sound"))
        yield deployed


def alert_key(labels: dict[str, str]) -> tuple[str, str]:
    """Returns an alert's name and subject."""
    subjects = (
        labels.get(label)
        for label in ("name", "dependency", "component", "source", "event_type", "function", "task")
    )
    return labels["alertname"], next(filter(None, subjects), "")


def firing(environment: Environment) -> dict[tuple[str, str], str]:
    """Return the texts of the alerts that fire."""
    return {
        alert_key(alert["labels"]): alert["annotations"]["summary"]
        for alert in environment.prometheus.firing()
    }


def fired(environment: Environment, since: float) -> set[tuple[str, str]]:
    """Return the alerts that have fired since a time, however briefly."""
    query = f'max_over_time(ALERTS{{alertstate="firing"}}[{int(time.monotonic() - since)}s])'
    return set(map(alert_key, environment.prometheus.find(query)))


def within(minutes: float, probe: Callable[[], Any], seconds: float = ROUNDS_SECONDS) -> Any:
    """Polls `probe` for `minutes` of Prometheus time plus real `seconds`. Returns its last result."""
    deadline = time.monotonic() + 60 * (minutes + 1) / SPEED + seconds
    return eventually(probe, math.inf, until=lambda result: result or time.monotonic() >= deadline)


def test_no_alerts_without_user_impact(
    environment: Environment, registries: Registries, tmp_path: Path
) -> None:
    public_packages.mirror_dependencies(registries, ROOT / "examples" / "refund", tmp_path)
    began = time.monotonic()
    environment.deploy("wrong", files={"requirements.txt": "no-such-package\n"}, works=False)
    shutil.copytree(ROOT / "examples" / "refund", environment.folder / "refund")
    waits = environment.run_command(
        """kn-lambda deploy refund && kn-lambda invoke refund --async '{"order": "18"}'"""
    )
    for trigger, events in (("lambda-acme-mail", 200), ("lambda-acme-deleted", 0)):
        queue = f"{environment.namespace}.{trigger}.{REPLACED}"
        environment.rabbit.call("PUT", f"queues/%2F/{queue}", {"durable": True})
        environment.send("mail", times=events, only=queue)
    environment.send("nobody", type="order.lost")
    environment.platform.kill_service()

    assert waits[0] == 0, waits[1]
    assert not within(10, lambda: firing(environment), seconds=60)
    assert fired(environment, began) == set()
    assert environment.prometheus.rule_errors() == []


Fault = Callable[[Environment], Iterator[None]]
"""Breaks something, yields, and repairs it."""


def purge(environment: Environment) -> None:
    """Purges the dead letters, once no event is still being retried."""
    queues = f'queue=~"{environment.namespace}[.].+",queue!~".+{REPLACED}"'
    empty = f"sum(rabbitmq_detailed_queue_messages{{{queues}}}) == 0"
    eventually(lambda: environment.prometheus.find(empty), seconds=ROUNDS_SECONDS)
    status, output = environment.run_command("kn-lambda dlq purge --all-tenants --yes")
    assert status == 0, output


def calls_fail(code: str, **spec: Any) -> Fault:
    def fault(environment: Environment) -> Iterator[None]:
        environment.deploy("mail", code, **spec)
        environment.send("mail", times=12)
        with environment.sending_events("mail"):
            yield
        environment.deploy("mail", HEALTHY_CODE)

    return fault


def one_event_fails(environment: Environment) -> Iterator[None]:
    environment.send("sound", {"by": 0})
    yield


def does_not_start(environment: Environment) -> Iterator[None]:
    environment.deploy("new", "import os\nos.no_such_name\n" + HEALTHY_CODE, works=False)
    assert within(1, lambda: environment.prometheus.find("knative_lambda_broken_functions"))
    environment.send("new", times=3)
    yield
    environment.run_command("kn-lambda delete new --yes")


def no_node_for_instance(environment: Environment) -> Iterator[None]:
    platform, name = environment.platform, "second-instance"
    (first,) = platform.pods("function", "sound")
    node = f"/api/v1/nodes/{first['spec']['nodeName']}"
    platform.server.merge(node, {"spec": {"unschedulable": True}})
    try:
        platform.start(name, first)
        yield
    finally:
        if platform.exists(pod := platform.path_of_pod(name)):
            platform.server.delete(pod)
        platform.server.merge(node, {"spec": {"unschedulable": None}})


def event_without_tenant(environment: Environment) -> Iterator[None]:
    environment.send("17", times=20, type="order.paid", source="shop")
    yield


def outage(name: str) -> Fault:
    def fault(environment: Environment) -> Iterator[None]:
        with environment.around.unavailable(name):
            yield
        # A task recovers with its next run. Until then, its alert could fire during the next test.
        assert within(0, lambda: environment.prometheus.find(NO_TASK_FAILS))

    return fault


def scaled_to_zero(deployment: str, component: str) -> Fault:
    def fault(environment: Environment) -> Iterator[None]:
        with environment.scaled_to_zero(deployment, component):
            yield

    return fault


def slow_function(environment: Environment) -> Iterator[None]:
    environment.deploy("mail", SLEEPS, scaling={"maxReplicas": 1, "containerConcurrency": 1})
    environment.send("mail", times=200, only=environment.broker.queue_of("lambda-acme-mail"))
    yield
    environment.deploy("mail", HEALTHY_CODE)


def no_dispatcher(environment: Environment) -> Iterator[None]:
    environment.broker.stopped.add("lambda-acme-sound")
    yield
    environment.broker.stopped.clear()


def no_source(environment: Environment) -> Iterator[None]:
    environment.broker.stopped.add(SOURCE)
    unread = f'rabbitmq_detailed_queue_consumers{{queue="{ARGS.events_queue}"}} == 0'
    assert within(0, lambda: environment.prometheus.find(unread))
    environment.send("sound", only=ARGS.events_queue)
    yield
    environment.broker.stopped.clear()


def delete_stacks(environment: Environment, stacks: str) -> dict[str, bytes]:
    """Deletes the stacks with this name prefix from the state bucket. Returns their data by key."""
    bucket = {"Bucket": naming.state_bucket("dev")}
    keys = [entry["Key"] for entry in environment.storage.list_objects_v2(**bucket)["Contents"]]
    lost = {
        key: environment.storage.get_object(Key=key, **bucket)["Body"].read()
        for key in keys
        if f".pulumi/stacks/knative-lambda-functions/{stacks}" in key
    }
    for key in lost:
        environment.storage.delete_object(Key=key, **bucket)
    return lost


def empty_state(environment: Environment) -> Iterator[None]:
    lost = delete_stacks(environment, "fn-")
    yield
    for key, data in lost.items():
        environment.storage.put_object(Bucket=naming.state_bucket("dev"), Key=key, Body=data)


def stack_lost_permanently(environment: Environment) -> Iterator[None]:
    environment.deploy("lost", schedules=[{"name": "nightly", "schedule": "0 3 29 2 *"}])
    delete_stacks(environment, "fn-acme-lost.")
    yield
    (remedy,) = re.findall("kubectl .*", environment.run_command("kn-lambda doctor")[1])
    environment.run_command(remedy)
    environment.deploy("lost", schedules=[{"name": "nightly", "schedule": "0 3 29 2 *"}])


def service_short_of_memory(environment: Environment) -> Iterator[None]:
    (pod,) = environment.platform.pods("service")
    used = environment.prometheus.value(
        f'container_memory_working_set_bytes{{pod="{pod["metadata"]["name"]}"}}'
    )
    hoarder = environment.platform.run_in(pod, HOARDS.format(int(0.86 * SERVICE_MIB * 2**20 - used)))
    yield
    environment.platform.run_in(pod, f"import os; os.kill({hoarder}, 9); print(0)")


def build_out_of_memory(environment: Environment) -> Iterator[None]:
    environment.deploy("greedy", files=installing("hoard = b'x' * 2**30\n"), works=False)
    yield


def build_hangs(environment: Environment) -> Iterator[None]:
    environment.deploy("endless", files=SLOW, how="--no-wait")
    yield
    environment.run_command("kn-lambda delete endless --yes")


class Row(NamedTuple):
    """A fault, with its expected alert and the alert's subject."""

    fault: Fault
    alert: str
    names: str
    minutes: int
    """Minutes until the alert fires."""
    told: str
    """Expected text in the output of the alert's command."""
    ends: int = 1
    """Minutes from the fix until the alert resolves."""


SMALL = {"requests": {"memory": "64Mi"}, "limits": {"memory": "128Mi"}}
ERRORS, LETTERS = "FunctionErrorRateHigh", "DeadLetterQueueNotEmpty"
SERVICE, HANDLER = scaled_to_zero(SERVICE_JOB, "service"), scaled_to_zero(DEAD_LETTERS_JOB, "dead-letters")
FAULTS = {
    "throws": Row(calls_fail(THROWS), ERRORS, "acme/mail", 5, "no such order"),
    "times out": Row(calls_fail(SLEEPS, timeoutSeconds=1), ERRORS, "acme/mail", 5, "acme/mail"),
    "out of memory": Row(calls_fail(GROWS, resources=SMALL), ERRORS, "acme/mail", 5, "out of memory"),
    "one event fails": Row(one_event_fails, LETTERS, "", 5, "ZeroDivisionError"),
    "does not start": Row(does_not_start, "FunctionDoesNotWork", "acme/new", 2, "no_such_name"),
    "no capacity": Row(no_node_for_instance, "FunctionsWaitForCapacity", "", 5, "waiting for capacity"),
    "no third party": Row(event_without_tenant, "EventsWithheld", "order.paid", 0, "shop", ends=15),
    "RabbitMQ away": Row(outage(dependencies.RABBITMQ), "RabbitMQDown", "", 2, "Stopping container"),
    "storage away": Row(outage(dependencies.STORAGE), "DependencyServiceDown", "storage", 1, "minio"),
    "service away": Row(SERVICE, "BuilderServiceDown", "", 2, "0/0"),
    "letters away": Row(HANDLER, "DeliveryPartDown", "dead-letters", 2, "0/0"),
    "slow function": Row(slow_function, "FunctionBacklog", "acme/mail", 10, "acme/mail"),
    "no dispatcher": Row(no_dispatcher, "RabbitMQNoConsumers", "lambda-acme-sound", 2, "lambda-acme-sound"),
    "no source": Row(no_source, "RabbitMQNoConsumers", "", 2, "pod/"),
    "empty state": Row(
        empty_state, "FunctionsUnknown", "", 2, "acme/mail is running but is missing from the state"
    ),
    "stack lost": Row(stack_lost_permanently, "FunctionsUnknown", "", 2, "acme/lost is running"),
    "little memory": Row(service_short_of_memory, "ConsumerHighMemoryUsage", "", 5, f"{SERVICE_MIB}Mi"),
    "greedy build": Row(build_out_of_memory, "KanikoOOMKilled", "", 0, "acme/greedy", ends=15),
    "endless build": Row(build_hangs, "BuildJobStuck", "", 21, "kaniko-build-acme-endless"),
}
ALSO_FIRING = {
    ERRORS: {(LETTERS, "")},
    "EventsWithheld": {(LETTERS, "")},
    "BuilderServiceDown": {(LETTERS, "")},
    "RabbitMQDown": {("BackgroundTaskFailing", "alerts")},
    "DependencyServiceDown": {(LETTERS, ""), ("DependencyServiceDown", "state")},
}
"""Alerts that may also fire.

Failed and withheld events become dead letters, the task `alerts` sends to the Broker, and the state shares
the storage.
"""


@pytest.mark.parametrize("name", FAULTS)
def test_fault_fires_only_its_alert(environment: Environment, name: str) -> None:
    row, began = FAULTS[name], time.monotonic()

    with contextlib.contextmanager(row.fault)(environment):
        text = within(row.minutes, lambda: firing(environment).get((row.alert, row.names))) or ""
        _, output = environment.run_command(text.partition(" Next: ")[2] or "true")
        logging.getLogger(__name__).warning("after %.0f s: %s\n%s", time.monotonic() - began, text, output)
    also_firing = ALSO_FIRING.get(row.alert, set())
    if row.alert == LETTERS or (LETTERS, "") in also_firing:
        purge(environment)
    within(row.ends, lambda: not firing(environment))

    assert fired(environment, began) - also_firing == {(row.alert, row.names)}
    assert row.told in output
    assert firing(environment) == {}


NOT_YET = {
    "dlq_outcome_discarded_timestamp_seconds",
    "duplicate_events_skipped_total",
    "knative_lambda_consumer_stalled_seconds",
    "knative_lambda_failing_events",
    "knative_lambda_gated_plans_total",
    "knative_lambda_waiting_outcome_age_seconds",
    *KUBELET,
}
"""Metrics that have series only with settings or faults that are not tested here."""


def test_all_queried_series_exist(environment: Environment) -> None:
    spaces = {SCOPE.namespace: environment.namespace, SCOPE.rabbitmq_namespace: environment.around.namespace}
    panels = [query for _, source, query in dashboard_queries() if source != LOKI]
    queries = [re.sub("|".join(spaces), lambda match: spaces[match[0]], query) for query in panels]
    queries += [rule["expr"] for group in environment.groups for rule in group["rules"]]
    expected = {
        selector for query in queries for selector in selectors(query) if selector.metric not in NOT_YET
    }
    # Dispatchers are emulated and have no pods. With Triggers, there is no consumer and so no leader.
    for absent in (DISPATCHER_PODS, '-backlog-internal-leader"'):
        expected -= {selector for selector in expected if absent in str(selector)}

    missing = [
        str(selector)
        for selector in expected
        if not environment.prometheus.find(f"count_over_time({selector}[1d])")
    ]

    assert sorted(missing) == []
