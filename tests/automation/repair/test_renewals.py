"""Running functions get the environment's settings, and their records follow the revisions that result."""

import datetime
import json
from collections import defaultdict
from dataclasses import replace

import pytest

from automation.assembly.tasks import create_reconciler
from automation.errors import DeployFailed
from automation.events.configuration import Configuration, Public, Schedule
from automation.events.model import FunctionId
from automation.function_stacks import records
from automation.functions import program
from automation.functions.approval_policy import ApprovalOutcome
from automation.functions.drift import drifted_resources
from automation.functions.inputs import DriftHeal, DriftObserved, RolloutObserved, ServiceLost
from automation.repair import renewals
from automation.repair.renewals import Replica
from components.manifests.function import NUMBER
from components.resources.declarations import Program
from components.settings.approval_rules import GateSettings
from components.settings.functions import FunctionSettings
from components.settings.tenants import TenantSettings
from tests.automation.conftest import each_engine
from tests.automation.factories import approving
from tests.automation.fakes import raise_unavailable
from tests.automation.outbox_harness import EmittingWorld
from tests.automation.tables import cases

pytestmark = each_engine

IMAGE, OTHER_IMAGE = (f"registry.test/knative-lambda-tenants-local/tp1/other:{tag}" for tag in "12")
SANDBOX = TenantSettings(placement='{"*": {"runtimeClassName": "gvisor"}}')
GATES = GateSettings(rules='[{"name": "all", "when": {"kinds": ["Service"]}}]')


class Site(EmittingWorld):
    """A World whose Knative creates a revision for each new template, and starts it on request."""

    def __init__(self, folder, **settings):
        self.revisions = defaultdict(list)
        super().__init__(folder, **settings)
        self.services.service = self._read_service
        for verb in ("create", "patch"):
            setattr(self.cluster, verb, self._creating_revisions(getattr(self.cluster, verb)))

    def restart(self):
        super().restart()
        self.reconciler = create_reconciler(self.parts, self.automation.updates.process_observation)

    def _creating_revisions(self, request):
        def send(*arguments, **query):
            live = request(*arguments, **query)
            if live["kind"] == "Service" and "dryRun" not in query:
                templates = self.revisions[live["metadata"]["name"]]
                templates += [live["spec"]["template"]] * (templates[-1:] != [live["spec"]["template"]])
            return live

        return send

    def _read_service(self, function):
        service = self.cluster.objects.get(("Service", f"{self.settings.namespace}/{function.name}"))
        status = {"latestCreatedRevisionName": self.latest(function), "observedGeneration": -1}
        return service and {**service, "status": status}

    def latest(self, function=None):
        return f"revision-{len(self.revisions[(function or self.function).name])}"

    def report(self, function=None, **status):
        """Report the status of the latest revision, which is ready by default."""
        function = function or self.function
        number = int(self._read_service(function)["metadata"]["annotations"][NUMBER])
        status = {"ready": True, "revision": self.latest(function), **status}
        return self.automation.updates.process_observation(function, RolloutObserved(number=number, **status))

    def settle(self, function=None):
        for _ in range(6):
            if not self.report(function):
                return
        raise AssertionError("the rollout does not end")

    def run(self, name="p1", **fields):
        function = FunctionId("tp1", name)
        self.specify(function=function, image=IMAGE, **fields)
        self.settle(function)
        return function

    def traffic(self):
        """Return the percentage and the RuntimeClass of each revision in the Route."""
        templates = self.revisions[self.function.name]
        targets = self.cluster.the("Service")["spec"].get("traffic", [{"percent": 100}])
        numbers = [int(target.get("revisionName", self.latest()).split("-")[1]) for target in targets]
        return [
            (target["percent"], templates[number - 1]["spec"].get("runtimeClassName"))
            for target, number in zip(targets, numbers, strict=True)
        ]

    def lagging(self):
        self.reconciler.run_once()
        return dict(self.parts.renewals.lagging)

    def write_as_earlier_release(self, state):
        """Apply nothing, and store the outputs of the current settings."""
        outputs = program.record_outputs(state, self.settings) | program.environment_outputs(
            state, self.settings
        )
        path = next(self.folder.glob(f".pulumi/stacks/*/{self.function.stack}.json"))
        document = json.loads(path.read_text())
        document["checkpoint"]["latest"]["resources"][0]["outputs"] = outputs
        path.write_text(json.dumps(document))

    def set_replicas(self, *template_hashes, **last):
        *others, final = (Replica(template_hash=one) for one in template_hashes)
        self.services.list_replicas = lambda: [*others, replace(final, **last)]


@pytest.fixture
def site(make_world, tmp_path):
    site = make_world(Site, functions=FunctionSettings(domain="fn.example.com"))
    site.folder = tmp_path
    return site


@pytest.fixture
def running(site):
    site.run()
    return site


def send_events(site):
    without_events = lambda state: replace(state, outbox=())  # noqa: E731
    assert records.rewrite(site.engine, site.settings, site.function.stack, without_events, lambda _: "sent")


def reject_change(site):
    pending_approval = site.specify(image=OTHER_IMAGE)
    assert site.parts.planner.reject(site.function, pending_approval.fields["plan_id"], ApprovalOutcome())


@cases(
    sent_events=send_events,
    pending_approval=lambda site: site.specify(image=OTHER_IMAGE),
    rejection=reject_change,
    lost_service=lambda site: site.automation.updates.process_observation(site.function, ServiceLost()),
)
def test_write_of_the_record_does_not_mark_settings_as_applied(write, running):
    running.reconfigure(tenants=replace(SANDBOX, isolation=True), gates=GATES)
    write(running)

    assert running.reconciler.run_once() == 1

    assert running.traffic()[-1][1] == "gvisor"
    assert "uri" in running.cluster.the("Trigger")["spec"]["subscriber"]


def test_withdrawal_of_address_does_not_mark_settings_as_applied(site):
    site.run(configuration=Configuration(http=True, public=Public()))
    site.reconfigure(tenants=SANDBOX)
    site.cluster.reject("update", "Service")
    with pytest.raises(DeployFailed):
        site.specify(image=IMAGE, configuration=Configuration(http=True))

    assert "DomainMapping" not in site.cluster.kinds()
    assert program.PLACEMENT not in site.engine.outputs(site.function.stack).outputs


def test_trigger_with_its_own_retries_gets_the_dead_letter_sink_without_a_deployment(site):
    site.run(configuration=Configuration(retry_attempts=3))
    site.reconfigure(refused_events_url="http://letters.test")

    assert site.lagging() == {}

    assert site.cluster.the("Trigger")["spec"]["delivery"]["deadLetterSink"] == {"uri": "http://letters.test"}
    assert site.latest() == "revision-1"


def test_function_lags_until_its_new_instances_serve(running):
    running.reconfigure(tenants=SANDBOX)
    assert running.parts.renewals.lagging is None
    assert (running.lagging(), running.latest()) == ({"tp1/p1": ""}, "revision-2")

    running.settle()

    assert (running.lagging(), running.traffic()) == ({}, [(100, "gvisor")])
    assert (running.recorded.deployment.number, running.recorded.deployment.revision) == (1, "revision-2")
    assert (running.reconciler.run_once(), running.latest()) == (0, "revision-2")


def test_function_whose_new_instances_fail_lags_until_settings_work(running):
    running.reconfigure(tenants=SANDBOX)
    running.reconciler.run_once()
    running.report(
        ready=False, revision="revision-1", failed_since=running.clock(), final=True, message="no gvisor"
    )
    assert (running.lagging(), running.latest()) == ({"tp1/p1": "no gvisor"}, "revision-2")

    running.reconfigure(tenants=TenantSettings())
    running.reconciler.run_once()
    running.settle()

    assert (running.lagging(), running.recorded.deployment.revision) == ({}, "revision-3")


def test_function_that_never_served_does_not_lag(site):
    site.specify(image=IMAGE)
    site.reconfigure(tenants=SANDBOX)
    assert (site.lagging(), site.traffic()) == ({}, [(100, "gvisor")])


@cases(after_the_renewal=True, before_the_renewal=False)
def test_new_canary_shares_no_traffic_with_earlier_placement(is_renewed, running):
    running.reconfigure(tenants=SANDBOX)
    if is_renewed:
        running.reconciler.run_once()
        running.settle()

    running.specify(image=OTHER_IMAGE, canary=(10,))
    running.settle()

    assert (running.traffic(), running.lagging()) == ([(90, "gvisor"), (10, "gvisor")], {})


def test_canary_and_its_stable_revision_are_both_replaced(running):
    running.specify(image=OTHER_IMAGE, canary=(10,))
    running.settle()
    running.reconfigure(tenants=SANDBOX)
    running.reconciler.run_once()
    running.report()
    assert running.lagging() == {"tp1/p1": ""}

    running.settle()

    assert (running.traffic(), running.lagging()) == ([(90, "gvisor"), (10, "gvisor")], {})


@cases(stable=False, canary=True)
def test_public_address_stays_open(is_canary, site):
    public = Configuration(http=True, public=Public())
    site.run(configuration=public)
    site.specify(image=OTHER_IMAGE, configuration=public, canary=(10,) if is_canary else ())
    site.settle()
    site.reconfigure(tenants=SANDBOX)
    site.reconciler.run_once()
    site.settle()

    assert {placement for _, placement in site.traffic()} == {"gvisor"}
    assert [verb for verb, _ in site.cluster.writes_to("DomainMapping")] == ["create"]


def test_other_settings_wait_for_the_next_update_which_the_record_follows(running):
    running.reconfigure(function_log_level="debug")
    assert (running.lagging(), running.latest()) == ({}, "revision-1")

    running.start()
    running.settle()

    assert (running.recorded.deployment.number, running.recorded.deployment.revision) == (1, "revision-2")


def test_update_with_the_same_template_starts_no_rollout(running):
    running.start()
    assert (running.recorded.rollout, running.latest()) == (None, "revision-1")


def test_record_follows_the_revision_that_reverts_a_failed_update(running):
    running.cluster.reject("create", "PingSource")
    scheduled = Configuration(schedules=(Schedule(name="hourly", cron="0 * * * *"),))
    with pytest.raises(DeployFailed):
        running.specify(image=OTHER_IMAGE, configuration=scheduled)
    for _ in range(2):
        running.reconciler.run_once()
    running.settle()

    assert running.recorded.deployment.revision == "revision-3"


def test_record_follows_the_revision_that_repairs_drift(running):
    service = running.cluster.the("Service")
    edit = {"metadata": {}, "spec": {"template": {"spec": {"containerConcurrency": 1}}}}
    running.cluster.patch(
        f"{service['metadata']['namespace']}/services/{running.function.name}", edit, "merge"
    )
    drift = DriftObserved(resources=drifted_resources(running.engine.drift(running.function.stack)))
    for observation in (drift, DriftHeal()):
        running.automation.updates.process_observation(running.function, observation)
    running.settle()

    assert running.recorded.deployment.revision == "revision-3"


def test_renewal_emits_no_events(running):
    earlier = running.flush_events()
    running.reconfigure(tenants=SANDBOX)
    running.reconciler.run_once()
    running.settle()

    assert (running.flush_events(), running.latest()) == (earlier, "revision-2")


@cases(while_instances_start=False, afterwards=True)
def test_pending_approval_stays_valid(is_settled, running):
    running.reconfigure(gates=GATES)
    pending_approval = running.do(event := running.function_deploy(image=OTHER_IMAGE, canary=(10,)))
    running.reconfigure(tenants=SANDBOX)
    running.reconciler.run_once()
    if is_settled:
        running.settle()

    assert not running.recorded.pending_approval.outdated
    assert running.do(approving(event, pending_approval)).status == "service_created"


# Many functions


def test_replicas_share_the_limit_of_starting_functions(site, monkeypatch):
    if site.pulumi:  # Each function takes seconds with the CLI. The embedded engine tests the default.
        monkeypatch.setattr(renewals, "MAX_STARTING", 2)
    functions = [site.run(f"f{number:02}") for number in range(renewals.MAX_STARTING + 3)]
    site.reconfigure(tenants=SANDBOX)
    other = site.replica()
    assert [site.reconciler.run_once(), other.reconciler.run_once()] == [renewals.MAX_STARTING, 0]

    site.settle(functions[0])
    assert other.parts.renewals.resume(other.automation.updates.process_observation) == 1
    site.clock.now += renewals.SLOW_START
    assert site.parts.renewals.resume(site.automation.updates.process_observation) == 2


def test_idle_renewals_make_no_requests(running):
    running.reconciler.run_once()
    running.engine.list_stacks = raise_unavailable
    assert running.parts.renewals.resume(running.automation.updates.process_observation) == 0


def test_rejected_update_is_reported_and_retried_later(running):
    running.reconfigure(tenants=SANDBOX)
    running.cluster.reject("update", "Service")
    assert "cannot change Service" in running.lagging()["tp1/p1"]
    running.cluster.refusals.clear()
    assert running.reconciler.run_once() == 0

    running.clock.now += renewals.RETRY_DELAY

    assert (running.lagging(), running.traffic()[-1][1]) == ({"tp1/p1": ""}, "gvisor")


def test_unreadable_record_delays_no_other_function(running):
    running.engine.up("fn-a-a", Program(outputs={"record": "{}"}), expect="", message="")
    running.reconfigure(tenants=SANDBOX)
    assert (running.lagging(), running.latest()) == ({"tp1/p1": ""}, "revision-2")


def test_lag_is_unknown_while_a_stack_cannot_be_read(running):
    running.engine.outputs = raise_unavailable
    running.reconciler.run_once()
    assert running.parts.renewals.lagging is None


# Rolling updates


def test_nothing_is_renewed_until_the_earlier_replicas_have_stopped(running):
    new = running.replica(tenants=SANDBOX)
    running.set_replicas("new", "old", stops_at=running.clock() + datetime.timedelta(seconds=30))
    assert (new.lagging(), running.latest()) == ({"tp1/p1": ""}, "revision-1")

    running.clock.forward(seconds=30)

    assert (new.reconciler.run_once(), running.latest()) == (1, "revision-2")


def test_replica_does_not_undo_the_rollout_of_one_with_other_settings(running):
    new = running.replica(tenants=SANDBOX)
    running.set_replicas("new", "old")
    new.specify(image=OTHER_IMAGE)

    assert not running.report()
    new.settle()

    assert (running.reconciler.run_once(), running.recorded.rollout) == (0, None)
    assert (running.latest(), running.traffic()) == ("revision-2", [(100, "gvisor")])


def test_rollout_of_a_failed_replica_is_taken_over(running):
    running.set_replicas("new", "old")
    running.replica(tenants=SANDBOX).specify(image=OTHER_IMAGE)
    running.clock.forward(minutes=2)

    running.settle()

    assert (running.recorded.rollout, running.recorded.deployment.revision) == (None, "revision-3")


# Stacks of earlier releases


def test_stack_without_a_template_digest_is_renewed(running):
    running.write_as_earlier_release(running.recorded)
    running.reconfigure(tenants=SANDBOX)

    assert running.lagging() == {"tp1/p1": ""}
    running.settle()

    assert (running.traffic(), running.recorded.deployment.revision) == ([(100, "gvisor")], "revision-2")
