"""A real Prometheus watches an environment: silence at rest, and for each fault its alert until the repair.

WATCH_SPEED says how many times as fast Prometheus' time runs; at 1 this takes an hour and a half.
"""

import contextlib
import logging
import os
import re
import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from components.manifests.observability.dashboards.panels import LOKI
from components.manifests.observability.prometheus_rules import groups
from tests.alerts.environment import SCOPE, SOUND, Environment
from tests.components import examples
from tests.components.manifests.observability.dashboard_queries import dashboard_queries
from tests.components.manifests.observability.exposed import CADVISOR, KUBE_STATE_METRICS
from tests.components.manifests.observability.promql import selectors
from tests.docs.pages import ROOT

SPEED = float(os.environ.get("WATCH_SPEED", 0))
ROUNDS_SECONDS = 150
"""The service's rounds of half a minute, and restarts of functions, take their time at any speed."""
NO_CLUSTER = {("MetricsMissing", "kube-state-metrics"), ("MetricsMissing", "the kubelet")}
"""What fires all the time, and rightly: the local platform has neither."""

pytestmark = [
    pytest.mark.skipif(not SPEED, reason="the watch of alerts takes 20 minutes: make test-alerts"),
    pytest.mark.timeout(1800),
]

THROWS = "def handler(event):\n    raise LookupError('no such order')\n"
SLEEPS = "import time\ndef handler(event):\n    time.sleep(4)\n"
GROWS = "import time\ndef handler(event):\n    kept = b'x' * 400_000_000\n    time.sleep(5)\n"
ASKED = """import time
def handler(event):
    time.sleep(event.get("sleep", 0))
    return 1 / event.get("by", 1)
"""


@pytest.fixture(scope="module")
def environment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Environment]:
    """One with a function that is called all the time, `sound`, and one to break, `mail`."""
    if not shutil.which("kubectl"):
        pytest.skip("kubectl is not installed, which the runbook's commands need")
    folder = tmp_path_factory.mktemp("watch")
    with contextlib.ExitStack() as stack:
        made = Environment(folder, SPEED, stack)
        made.deploy("sound", ASKED, timeoutSeconds=1, on=["order.paid"])
        made.deploy("mail")
        made.dispatch("mail")
        yield made


def about(labels: dict[str, str]) -> tuple[str, str]:
    """Return an alert's name, and what it names."""
    named = (
        labels.get(each) for each in ("name", "dependency", "component", "source", "event_type", "function")
    )
    return labels["alertname"], next(filter(None, named), "")


def firing(environment: Environment) -> dict[tuple[str, str], str]:
    """Return the texts of the alerts that fire."""
    found = {about(one["labels"]): one["annotations"]["summary"] for one in environment.prometheus.firing()}
    return {key: text for key, text in found.items() if key not in NO_CLUSTER}


def fired(environment: Environment, since: float) -> set[tuple[str, str]]:
    """Return the alerts that have fired since a time, however briefly."""
    query = f'max_over_time(ALERTS{{alertstate="firing"}}[{int(time.monotonic() - since)}s])'
    return set(map(about, environment.prometheus.find(query)))


def within(minutes: float, probe: Callable[[], Any]) -> Any:
    """Return the first true answer in so many of Prometheus' minutes, else the last one."""
    deadline = time.monotonic() + 60 * (minutes + 1) / SPEED + ROUNDS_SECONDS
    while not (answer := probe()) and time.monotonic() < deadline:
        time.sleep(0.5)
    return answer


def test_nothing_fires_while_nobody_loses(environment: Environment) -> None:
    began = time.monotonic()
    environment.deploy("wrong", needs="./no-such-package\n", works=False)
    shutil.copytree(ROOT / "examples" / "refund", environment.folder / "refund")
    waits = environment.paste(
        """kn-lambda deploy refund && kn-lambda invoke refund --async '{"order": "18"}'"""
    )
    environment.queue("mail", events=200, uid="of-a-broker-that-was-replaced")
    environment.queue("deleted")
    environment.send("sound", {"by": 0})
    environment.send("sound", {"sleep": 2})  # It is delivered six times.
    environment.send("nobody", type="order.lost")
    environment.kill_service()
    environment.start_service()

    assert waits[0] == 0, waits[1]
    assert not within(10, lambda: firing(environment))
    assert fired(environment, began) == NO_CLUSTER
    assert environment.prometheus.troubles() == []


Fault = Callable[[Environment], Iterator[None]]
"""Breaks something, yields, and repairs it."""


def calls_fail(code: str, **spec: Any) -> Fault:
    def fault(environment: Environment) -> Iterator[None]:
        environment.deploy("mail", code, **spec)
        for _ in range(12):
            environment.send("mail")
        yield
        environment.deploy("mail", SOUND)

    return fault


def does_not_start(environment: Environment) -> Iterator[None]:
    environment.deploy("new", "import os\nos.no_such_name\n" + SOUND, works=False)
    assert within(1, lambda: environment.prometheus.find("knative_lambda_broken_functions"))
    queue = environment.queue("new", events=3)
    yield
    environment.rabbit.call("DELETE", f"queues/%2F/{queue}")
    environment.paste("kn-lambda delete new --yes")


def no_third_party(environment: Environment) -> Iterator[None]:
    for _ in range(20):
        environment.send("", type="order.paid", source="shop", subject="17")
    yield


def rabbitmq_away(environment: Environment) -> Iterator[None]:
    with environment.rabbit.away():
        yield


def storage_away(environment: Environment) -> Iterator[None]:
    environment.storage.hold()
    yield
    environment.storage.release()


def service_away(environment: Environment) -> Iterator[None]:
    environment.kill_service()
    yield
    environment.start_service()


def letters_away(environment: Environment) -> Iterator[None]:
    environment.letters.close()
    yield
    environment.start_letters()


def slow_function(environment: Environment) -> Iterator[None]:
    environment.deploy("mail", SLEEPS)
    environment.queue("mail", events=1400)
    yield
    environment.deploy("mail", SOUND)


def no_dispatcher(environment: Environment) -> Iterator[None]:
    environment.queue("sound", events=3)
    yield
    environment.dispatch("sound")


def dead_letter(environment: Environment) -> Iterator[None]:
    environment.letters.keep(knativeerrorcode="422")
    yield
    environment.paste("kn-lambda dead purge --yes")


def stacks(environment: Environment) -> Path:
    return environment.session.data / "state" / ".pulumi" / "stacks" / "knative-lambda-functions"


def empty_state(environment: Environment) -> Iterator[None]:
    copy = stacks(environment).rename(environment.folder / "copy")
    yield
    shutil.copytree(copy, stacks(environment), dirs_exist_ok=True)


def stack_lost_for_good(environment: Environment) -> Iterator[None]:
    environment.deploy("lost", schedules=[{"name": "nightly", "schedule": "0 3 29 2 *"}])
    (stacks(environment) / "fn-acme-lost.json").unlink()
    yield
    (remedy,) = re.findall("kubectl .*", environment.paste("kn-lambda doctor")[1])
    environment.paste(remedy)
    environment.deploy("lost", schedules=[{"name": "nightly", "schedule": "0 3 29 2 *"}])


SMALL = {"requests": {"memory": "64Mi"}, "limits": {"memory": "128Mi"}}
ERRORS = "FunctionErrorRateHigh", "acme/mail"
FAULTS = {
    # What is broken: the alert with what it names, its minutes to fire and to end, and what its command says.
    "throws": (calls_fail(THROWS), ERRORS, 5, 1, "no such order"),
    "times out": (calls_fail(SLEEPS, timeoutSeconds=1), ERRORS, 5, 1, "acme/mail"),
    "out of memory": (calls_fail(GROWS, resources=SMALL), ERRORS, 5, 1, "out of memory"),
    "does not start": (does_not_start, ("FunctionDoesNotWork", "acme/new"), 2, 1, "no_such_name"),
    "no third party": (no_third_party, ("EventsWithheld", "order.paid"), 0, 15, "No resources"),
    "RabbitMQ away": (rabbitmq_away, ("RabbitMQDown", ""), 2, 1, "rabbitmq-dev"),
    "storage away": (storage_away, ("DependencyServiceDown", "storage"), 1, 1, "No resources"),
    "service away": (service_away, ("BuilderServiceDown", ""), 2, 1, "No resources"),
    "letters away": (letters_away, ("DeliveryPartDown", "dead-letters"), 2, 1, "No resources"),
    "slow function": (slow_function, ("FunctionBacklog", "acme/mail"), 5, 1, "acme/mail"),
    "no dispatcher": (no_dispatcher, ("RabbitMQNoConsumers", "lambda-acme-sound"), 2, 1, "lambda-acme-sound"),
    "dead letter": (dead_letter, ("DeadLetterQueueNotEmpty", ""), 5, 1, "build.start"),
    "empty state": (empty_state, ("FunctionsUnknown", ""), 2, 1, "acme/mail runs, and the state has lost it"),
    "stack lost": (stack_lost_for_good, ("FunctionsUnknown", ""), 2, 1, "acme/lost runs"),
}
"""The platform's own programs are no pods here, so kubectl finds none: tests/node has them."""


@pytest.mark.parametrize("name", FAULTS)
def test_a_fault_has_its_alert_alone_until_the_repair(environment: Environment, name: str) -> None:
    fault, alert, minutes, ends, told = FAULTS[name]
    began = time.monotonic()

    with contextlib.contextmanager(fault)(environment):
        text = within(minutes, lambda: firing(environment).get(alert)) or ""
        _, said = environment.paste(text.partition(" Next: ")[2] or "true")
        logging.getLogger(__name__).warning("after %.0f s: %s\n%s", time.monotonic() - began, text, said)
    within(ends, lambda: not firing(environment))

    assert fired(environment, began) - NO_CLUSTER == {alert}
    assert told in said
    assert firing(environment) == {}


NOT_HERE = {*KUBE_STATE_METRICS, *CADVISOR}
NOT_YET = {
    "duplicate_events_skipped_total",
    "knative_lambda_drift_checks_total",
    "knative_lambda_failing_events",
    "knative_lambda_gated_plans_total",
}
"""What has series only with settings or faults that are not tried here."""


def test_all_that_queries_select_was_there(environment: Environment) -> None:
    panels = [query for _, source, query in dashboard_queries() if source != LOKI]
    queries = [query.replace(examples.SCOPE.namespace, SCOPE.namespace) for query in panels]
    queries += [rule["expr"] for group in groups(SCOPE) for rule in group["rules"]]
    wanted = {one for query in queries for one in selectors(query) if one.metric not in NOT_HERE | NOT_YET}

    missing = [str(one) for one in wanted if not environment.prometheus.find(f"count_over_time({one}[1d])")]

    assert sorted(missing) == []
