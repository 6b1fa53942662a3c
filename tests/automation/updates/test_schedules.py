"""On a cluster, schedules are CronJobs that send the same event as a PingSource."""

import json
from dataclasses import replace
from unittest.mock import Mock

import pytest

from automation.assembly.tasks import create_reconciler, create_stack_cleanup
from automation.events.configuration import Configuration, Schedule
from components.manifests.containers import plain_values
from components.settings.tenants import TenantSettings
from monitor import event_sender, schedule
from tests.automation.repair.test_reconciler import IMAGE
from tests.automation.tables import cases

MINUTE = 29_000_000
"""2025-02-19T21:20:00Z"""
MONITOR_IMAGE = "registry.test/service:1"


def deploy(world, cron="0 7 * * mon-fri", time_zone="Europe/Berlin", name="mornings"):
    payload = json.dumps({"price": "5 €"})
    schedules = (Schedule(name=name, cron=cron, time_zone=time_zone, payload=payload),)
    world.specify(image=IMAGE, configuration=Configuration(schedules=schedules))
    if world.recorded.rollout:  # Other schedules alone need no new revision.
        world.ready()


def sender(world):
    (container,) = world.cluster.the("CronJob")["spec"]["jobTemplate"]["spec"]["template"]["spec"][
        "containers"
    ]
    return container


class SenderPod:
    """Runs the CronJob's program with a simulated clock, and records its requests."""

    def __init__(self, monkeypatch):
        self.now, self.sent, self.statuses, self.requested = MINUTE * 60 + 2, [], [], False
        monkeypatch.setattr(schedule, "time", Mock(time=lambda: self.now))
        monkeypatch.setattr(event_sender, "post", self._post)

    def _post(self, url, message):
        self.sent.append((self.now - MINUTE * 60, url, message))
        return event_sender.DeliveryResult(self.statuses.pop(0) if self.statuses else 202, "")

    def wait(self, seconds):
        self.now += seconds
        return self.requested

    def run(self, world, job=f"cronjob-{MINUTE}"):
        return schedule.send_events({**plain_values(sender(world)), "JOB_NAME": job}, self)

    def header(self, name):
        return [message.headers[name] for _, _, message in self.sent]


@pytest.fixture
def pod(monkeypatch):
    return SenderPod(monkeypatch)


@pytest.fixture
def amqp(world):
    world.reconfigure(triggers=False, monitor_image=MONITOR_IMAGE)
    return world


@pytest.fixture
def world(make_world):
    """Without an image for CronJobs, it creates the PingSources that 0.6.0 has with Triggers."""
    return make_world(environment="dev", monitor_image="")


def test_upgrade_converts_ping_sources(world):
    deploy(world)
    template = world.cluster.the("Service")["spec"]["template"]
    assert world.cluster.the("PingSource")

    world.reconfigure(monitor_image=MONITOR_IMAGE)

    assert create_reconciler(world.parts, world.automation.updates.process_observation).run_once() == 1
    assert set(world.cluster.kinds()) - {"ConfigMap", "Service", "ServiceAccount"} == {"CronJob", "Trigger"}
    assert world.cluster.the("Service")["spec"]["template"] == template


def test_cron_job_sends_the_event_of_the_ping_source(world, pod):
    deploy(world)
    source = world.cluster.the("PingSource")
    world.reconfigure(triggers=False, monitor_image=MONITOR_IMAGE)
    world.cleanup.run_once()

    assert pod.run(world)
    ((_, url, message),) = pod.sent
    assert (url, message.body.decode()) == (world.settings.delivery.broker_uri, source["spec"]["data"])
    assert message.headers | {"ce-id": ""} == {
        "ce-specversion": "1.0",
        "ce-id": "",
        "ce-type": "dev.knative.sources.ping",
        "ce-source": "/apis/v1/namespaces/{namespace}/pingsources/{name}".format(**source["metadata"]),
        "ce-time": "2025-02-19T21:20:00Z",
        "ce-knativelambda": source["spec"]["ceOverrides"]["extensions"]["knativelambda"],
        "content-type": source["spec"]["contentType"],
    }


@cases(
    five_fields=("0 7 * * mon-fri", "Europe/Berlin", "0 7 * * mon-fri", "Europe/Berlin", [2]),
    macro=("@daily", "", "@daily", "UTC", [2]),
    seconds=("*/20 5 * * * *", "", "5 * * * *", "UTC", [2, 20, 40]),
)
def test_events_are_sent_at_the_scheduled_times(cron, zone, minutes, cron_zone, seconds, amqp, pod):
    deploy(amqp, cron, zone)
    spec = amqp.cluster.the("CronJob")["spec"]
    assert (spec["schedule"], spec["timeZone"], pod.run(amqp)) == (minutes, cron_zone, True)
    assert [second for second, _, _ in pod.sent] == seconds
    assert len(set(pod.header("ce-id"))) == len(seconds)


def test_late_pod_catches_up_and_retries_with_the_same_id(amqp, pod):
    deploy(amqp, "0,30 * * * * *")
    pod.now, pod.statuses = pod.now + 100, [503]
    assert pod.run(amqp)
    assert [time[-6:] for time in pod.header("ce-time")] == ["20:00Z", "20:00Z", "20:30Z"]
    first, retry, second = pod.header("ce-id")
    assert first == retry != second


def test_terminated_pod_fails_without_sending_early(amqp, pod):
    deploy(amqp, "30 * * * * *")
    pod.requested = True
    assert (pod.run(amqp), pod.sent) == (False, [])


@cases("by-hand", "by-hand-1", "by-hand-99999999")
def test_job_that_is_created_by_hand_runs_in_the_current_minute(job, amqp, pod):
    deploy(amqp)
    assert (pod.run(amqp, job), pod.header("ce-time")) == (True, ["2025-02-19T21:20:00Z"])


def test_long_schedule_names_get_distinct_valid_names(amqp):
    names = set()
    for last in "ab":
        deploy(amqp, name="a-" * 31 + last)
        names.add(amqp.cluster.the("CronJob")["metadata"]["name"])
    assert (len(names), max(map(len, names)) <= 52) == (2, True)


def test_cron_jobs_follow_the_control_planes_image(amqp):
    deploy(amqp)
    amqp.reconfigure(monitor_image="registry.test/service:next")
    amqp.cleanup.run_once()
    assert sender(amqp)["image"] == "registry.test/service:next"


def test_cron_jobs_follow_the_architecture_of_that_image(amqp):
    deploy(amqp)
    amqp.reconfigure(monitor_image="registry.test/service:arm", monitor_architecture="arm64")
    amqp.cleanup.run_once()
    pod = amqp.cluster.the("CronJob")["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    assert pod["nodeSelector"] == {"kubernetes.io/arch": "arm64"}


def test_cron_jobs_of_isolated_tenants_still_send_to_the_consumer(amqp):
    amqp.reconfigure(tenants=TenantSettings(isolation=True))
    deploy(amqp)
    assert plain_values(sender(amqp))["BROKER_URL"] == amqp.settings.delivery.broker_uri


def test_switch_to_amqp_moves_the_broker_url_but_keeps_the_trigger(make_world):
    world = make_world(
        environment="dev", tenants=TenantSettings(isolation=False)
    )  # Else it has no Broker's URL.
    deploy(world)
    delivery = replace(world.settings.delivery, broker_uri="http://consumer.test")
    world.reconfigure(switching_to="amqp", delivery=delivery)

    create_stack_cleanup(world.automation.deps, world.automation.updates.process_observation).run_once(
        lambda: False
    )

    assert set(world.cluster.kinds()) - {"ConfigMap", "Service", "ServiceAccount"} == {"CronJob", "Trigger"}
    assert "http://consumer.test" in json.dumps(
        [world.cluster.the("Service"), world.cluster.the("ConfigMap")]
    )
