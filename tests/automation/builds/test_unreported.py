"""Unreported ends of builds: a dead monitor, a lost event, a pod that never starts, a Job that is gone."""

import json
from dataclasses import dataclass, field

from automation.builds.unreported import UnreportedBuilds, overdue_result
from automation.errors import DependencyUnavailable
from automation.functions.program import build_args
from automation.ports import BuildObjects
from components.manifests import kaniko
from components.settings.scan import ScanSettings
from tests.automation import factories
from tests.automation.conftest import DIGEST
from tests.automation.environments import settings
from tests.automation.factories import NOW, at
from tests.automation.tables import cases


def ago(seconds):
    return f"{at(-seconds):%Y-%m-%dT%H:%M:%SZ}"


def pod(age=600, deleted=0, status=None, **state):
    """Return a pod whose executor is in this state, beside a monitor without a report."""
    metadata = {"name": "pod", "uid": "pod-1", "creationTimestamp": ago(age)}
    metadata |= {"deletionTimestamp": ago(deleted)} if deleted else {}
    containers = [{"name": "kaniko", "state": state}]
    return {"metadata": metadata, "status": {"containerStatuses": containers, **(status or {})}}


def ended(code, seconds=120, **more):
    times = {"startedAt": ago(seconds + 30), "finishedAt": ago(seconds)}
    result = {"reason": "Error"} if code else {"reason": "Completed", "message": DIGEST}
    return pod(terminated={"exitCode": code, **result, **times}, **more)


def stuck(reason, **more):
    return pod(waiting={"reason": reason, "message": "no luck"}, **more)


def condition(reason="", seconds=120, kind="Failed"):
    return {"type": kind, "status": "True", "reason": reason, "lastTransitionTime": ago(seconds)}


@dataclass
class Observer:
    """Returns one Job with a pod and a condition, and records reports."""

    job: dict
    pod: dict | None
    condition: dict | None = None
    broker_is_away: bool = False
    reports: list = field(default_factory=list)

    def builds(self):
        status = {"startTime": ago(600), "conditions": [self.condition] if self.condition else []}
        job = self.job | {"metadata": {"uid": "job-1", **self.job["metadata"]}, "status": status}
        return [BuildObjects(job, (self.pod,) if self.pod else ())]

    def log(self, pod):
        return "error building image: parsing dockerfile: unknown instruction: FORM"

    def report(self, event):
        if self.broker_is_away:
            raise DependencyUnavailable("the broker is away")
        self.reports.append(event)


def job(**environment):
    return kaniko.job(build_args(factories.building(), factories.build(), settings(**environment)))


def finder(observer, latest=lambda function: factories.build()):
    return UnreportedBuilds(observer, latest, lambda: NOW)


LOST = {"conditions": [{"type": "DisruptionTarget", "status": "True"}]}


@cases(
    killed=(ended(137), None, "oom"),
    no_image=(stuck("ImagePullBackOff"), None, "image_pull"),
    never_created=(stuck("ContainerCreating"), None, "never_scheduled"),
    unscheduled=(pod(status={"phase": "Pending"}), None, "never_scheduled"),
    deadline=(None, condition("DeadlineExceeded"), "deadline"),
    pod_gone=(None, condition("PodFailurePolicy"), "error"),
    drained_twice=(None, condition("BackoffLimitExceeded"), "evicted"),
    evicted=(pod(status={"reason": "Evicted"}), None, "evicted"),
    silent_node=(pod(running={}), condition("DeadlineExceeded", 150, "FailureTarget"), "deadline"),
    lost_node=(pod(deleted=150, status=LOST, running={}), None, "evicted"),
    running=(pod(running={"startedAt": ago(500)}), None, ""),
    its_monitor_still_waits=(stuck("ImagePullBackOff", age=100), None, ""),
    waited_long_for_a_node=(stuck("ErrImagePull", status={"startTime": ago(20)}), None, ""),
    ended_just_now=(ended(1, seconds=5), condition(seconds=5), ""),
    called_off=(pod(deleted=1, running={}), None, ""),
    its_node_may_answer_yet=(pod(deleted=60, status=LOST, running={}), None, ""),
    begun_again_elsewhere=(ended(143, status={"phase": "Failed", **LOST}), None, ""),
    no_pod_yet=(None, None, ""),
)
def test_doomed_build_is_reported_after_grace_period(pod, condition, reason):
    observer = Observer(job(), pod, condition)
    assert finder(observer).run_once() == bool(reason)
    assert [json.loads(report.body)["reason"] for report in observer.reports] == reason.split()


@cases((0, "service_created", DIGEST), (137, "build_failed", "unknown instruction"))
def test_report_ends_build_and_is_idempotent(code, status, detail, world):
    world.start()
    observer = Observer(world.cluster.the("Job"), ended(code), condition("BackoffLimitExceeded"))
    unreported = finder(observer, world.latest_build)
    assert (unreported.run_once(), unreported.run_once()) == (1, 1)
    assert [world.take(report).status for report in observer.reports] == [status, "skipped"]
    assert detail in (world.recorded.build.log_tail if code else world.recorded.deployment.image)
    assert unreported.run_once() == 0


def test_report_waits_for_record_and_broker():
    """A process that stalls between applying and recording leaves a Job without a record."""
    observer, records = Observer(job(), ended(0)), iter([None])
    unreported = finder(observer, lambda function: next(records, factories.build()))
    assert (unreported.run_once(), unreported.run_once(lambda: True)) == (0, 0)
    observer.broker_is_away = True
    assert unreported.run_once() == 0
    observer.broker_is_away = False
    assert unreported.run_once(lambda: False) == 1


SCANNED = job(scans=ScanSettings(image="registry.test/trivy:1"))
FOREIGN = {"metadata": {"name": "j"}, "spec": {"template": {"spec": {"containers": [{"name": "x"}]}}}}


@cases(
    a_scan_may_be_under_way=(SCANNED, ended(0), False),
    no_scan_takes_so_long=(SCANNED, ended(0, seconds=500), True),
    what_failed_is_not_scanned=(SCANNED, ended(1), True),
    without_our_labels=(FOREIGN, ended(1), False),
)
def test_skips_scanning_builds_and_unrelated_jobs(job, pod, is_found):
    assert (overdue_result(*Observer(job, pod).builds(), NOW) is not None) is is_found
