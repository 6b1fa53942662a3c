"""Rollouts from event to traffic, driven by what Knative and the pods report."""

import datetime
import json
import threading
import time
from unittest.mock import patch

import pytest

from automation.assembly.tasks import create_stack_cleanup
from automation.errors import DependencyUnavailable
from automation.events.configuration import Configuration, Durable, FailureLimit, RolloutPolicy
from automation.events.model import FunctionId
from automation.functions.drift import drifted_resources
from automation.functions.inputs import DriftHeal
from automation.invocations.function_triggers import FunctionTriggers
from automation.rollouts import rollout_watcher
from automation.rollouts.rollout_watcher import (
    InvocationCounts,
    RolloutObserver,
    RolloutWatcher,
    service_observation,
)
from kn_common.state_storage.stack_files import Storage
from tests.automation.factories import at
from tests.automation.fakes import Services, raise_unavailable
from tests.automation.instances import REJECTION, define_revision
from tests.automation.outbox_harness import EmittingWorld
from tests.automation.tables import cases

CANARY = RolloutPolicy(steps=(20,), pause_seconds=60)
SHARED = [("stable", "fn-1", 80), ("canary", "latest", 20)]
NUMBER, PENDING = "build.notifi.network/revision", "build.notifi.network/rollout"


class Knative(Services):
    """Reports on the applied Services. An image tagged `late` or `broken` behaves accordingly."""

    def __init__(self, world):
        super().__init__()
        self.world, self.revision_pods, self.rested = world, [], []
        self.unready = {}
        """Conditions of Triggers by name; None: there is no such Trigger."""
        self.obstacle = lambda name, path: ""
        self.is_fixed, self.ping_sources = False, []
        triggers = FunctionTriggers(self.trigger)
        world.parts.rollouts = RolloutObserver(self, triggers, lambda *arguments: self.obstacle(*arguments))
        world.automation.live_status._rollouts = world.parts.rollouts
        world.cleanup = create_stack_cleanup(world.parts, world.automation.updates.process_observation)
        self.watch = RolloutWatcher(
            world.parts.rollouts, world.automation.updates.process_observation, world.clock, self
        )

    def deploy(self, tag, handler="", function=None, **configuration):
        fields = {"handler": handler, "configuration": Configuration(**configuration), "function": function}
        return self.world.specify(image=f"registry.test/mine:{tag}", **fields)

    def round(self, after=0):
        self.world.clock.forward(seconds=after)
        return self.watch.run_once()

    def run(self, *tags, **configuration):
        """Deploy these images, with a round after each but the last."""
        for tag in tags:
            self.round()
            self.deploy(tag, **configuration)

    @property
    def tag(self):
        return self.world.container()["image"].partition("@")[0].rpartition(":")[2]

    @property
    def traffic(self):
        shares = self.world.cluster.the("Service")["spec"].get("traffic", ())
        return [(target["tag"], target.get("revisionName", "latest"), target["percent"]) for target in shares]

    @property
    def failures(self):
        return [revision["failure"] for revision in self.world.describe()["revisions"]]

    def services(self):
        return [
            self.with_status(manifest)
            for manifest in self.world.cluster.objects.values()
            if manifest["kind"] == "Service"
        ]

    def service(self, function):
        return next(
            (manifest for manifest in self.services() if manifest["metadata"]["name"] == function.name), None
        )

    def list_pending_rollouts(self):
        return [
            manifest
            for manifest in self.services()
            if manifest["metadata"]["labels"].get(PENDING) == "pending"
        ]

    def pods(self, revision):
        assert revision in [manifest["status"]["latestCreatedRevisionName"] for manifest in self.services()]
        return self.revision_pods

    def allow_scale_to_zero(self, function, revisions):
        self.rested.append(set(revisions))

    def invocation_counts(self, revision):
        return InvocationCounts(total=0, failed=0)

    def trigger(self, name):
        condition, now = self.unready.get(name, {"status": "True"}), datetime.datetime.now(datetime.UTC)
        ready = {"type": "Ready", "lastTransitionTime": now.isoformat()}
        return condition and {"status": {"conditions": [ready | condition]}}

    def list_ping_sources(self, function):
        return self.ping_sources

    def with_status(self, service):
        image = "" if self.is_fixed else service["spec"]["template"]["spec"]["containers"][0]["image"]
        status = "False" if ":broken" in image else "Unknown" if ":late" in image else "True"
        number, since = int(service["metadata"]["annotations"][NUMBER]), self.world.clock.ago(seconds=100)
        ready = f"fn-{number - (status != 'True')}"
        condition = {"status": status, "message": "exit code 1", "lastTransitionTime": since.isoformat()}
        status = {
            "observedGeneration": 1,
            "latestReadyRevisionName": ready,
            "latestCreatedRevisionName": f"fn-{number}",
            "conditions": [{"type": name, **condition} for name in ("ConfigurationsReady", "Ready")],
            "traffic": [{"revisionName": ready, **target} for target in service["spec"].get("traffic", ())],
        }
        return {**service, "metadata": {**service["metadata"], "generation": 1}, "status": status}


@pytest.fixture
def knative(world):
    return Knative(world)


@cases(True, False)
def test_canary_gets_share_then_all_traffic(is_seen, knative):
    knative.deploy("a")
    if is_seen:
        assert (knative.round(), knative.list_pending_rollouts(), knative.round()) == (1, [], 0)
    knative.deploy("b", rollout=CANARY)
    assert knative.traffic == SHARED
    assert (knative.round(), knative.round(after=61), knative.traffic) == (1, 1, [])
    description = knative.world.describe()
    assert (description["rollout"], description["revisions"][0]["knative_revision"]) == (None, "fn-2")


def rollout_summary(world):
    description = world.describe()
    why = (
        (description["rollout"] or {}).get("failure")
        or (description["rollout"] or {}).get("waits")
        or "arrived"
    )
    return f"{description['phase']} {description['revision']}: {why}"


@cases(
    ("parser.handler", 60, "updating 2: the function is running, but it receives no requests: no route"),
    (
        "parser.handler",
        660,
        "ready 2: the revision was not ready within 600 s: the function is running, "
        "but it receives no requests",
    ),
    strangers_are_not_asked=("Dockerfile", 60, "ready 2: arrived"),
)
def test_readiness_requires_reachability(handler, seconds, told, knative):
    obstacles = ["", "no route", "no route", ""]
    knative.obstacle = lambda name, path: obstacles.pop(0)
    knative.run("a", "b", handler=handler)
    knative.round(after=seconds)
    assert rollout_summary(knative.world).startswith(told)
    for _ in range(4):  # an idle function is not woken
        knative.round()
    assert (knative.world.recorded.rollout, len(obstacles)) == (None, 4 * (handler == "Dockerfile"))


OWN_TRIGGER, CUSTOM_EVENTS_TRIGGER, UNKNOWN = (
    "lambda-tp1-p1",
    "knative-lambda-foreign-events",
    {"status": "Unknown"},
)


@cases(
    ({OWN_TRIGGER: None}, "", 60, "updating 1: … the Trigger lambda-tp1-p1 does not exist"),
    ({OWN_TRIGGER: UNKNOWN}, "", 60, "updating 1: … the Trigger lambda-tp1-p1 is not ready: Unknown"),
    (
        {OWN_TRIGGER: {"status": "False", "message": "no exchange"}},
        "",
        660,
        "ready 1: … within 600 s: the function is running",
    ),
    (
        {CUSTOM_EVENTS_TRIGGER: UNKNOWN},
        '[{"type": "a"}]',
        60,
        f"updating 1: … the Trigger {CUSTOM_EVENTS_TRIGGER}",
    ),
    ({CUSTOM_EVENTS_TRIGGER: UNKNOWN}, "", 60, "ready 1: … arrived"),
)
def test_readiness_requires_triggers(unready, on, seconds, told, knative):
    knative.unready = unready
    knative.deploy("a", on=on)
    knative.round(after=seconds)
    summary, (phase, why) = rollout_summary(knative.world), told.split(" … ")
    assert (summary.startswith(phase), why in summary) == (True, True), summary
    knative.unready = {}
    knative.round()
    assert knative.world.recorded.rollout is None


@cases(
    (None, "its controller has not reconciled it"),
    ({"observedGeneration": 1, "conditions": [{"type": "Ready", "status": "True"}]}, "has not reconciled"),
    ({"observedGeneration": 2, "conditions": [{"type": "Ready", "message": "no adapter"}]}, "no adapter"),
)
def test_readiness_requires_ping_sources(status, why, knative):
    source = {"metadata": {"name": "nightly", "generation": 2}, **({"status": status} if status else {})}
    knative.ping_sources = [source]
    knative.deploy("a")
    knative.round(after=60)
    summary = rollout_summary(knative.world)
    assert ("the PingSource nightly is not ready" in summary, why in summary) == (True, True), summary

    source["status"] = {"observedGeneration": 2, "conditions": [{"type": "Ready", "status": "True"}]}
    knative.round()
    assert knative.world.recorded.rollout is None


def test_retained_durable_revisions_scale_to_zero(knative):
    watched = FailureLimit(percent=10, watch_seconds=300)
    knative.run("a", "late", durable=Durable(), min_scale=2, failures=watched)
    assert (knative.round(), knative.rested) == (0, [])
    knative.is_fixed = True
    for _ in range(3):
        knative.round()
    assert knative.rested == [{"fn-1"}], "they are not asked for again in each round"


def test_high_error_rate_triggers_rollback(make_world):
    knative = Knative(make_world(rollout=RolloutPolicy(failures=FailureLimit(percent=5))))
    knative.run("a", "b")
    knative.invocation_counts = raise_unavailable
    assert knative.round() == 1
    knative.invocation_counts = {"fn-2": InvocationCounts(total=30, failed=3)}.get
    assert knative.round() == 1
    assert (knative.tag, knative.failures) == ("a", [None, "3 of 30 calls failed, more than 5 %", None])


@cases({}, {"observedGeneration": 1})
def test_ignores_unreconciled_service(status):
    metadata = {"annotations": {NUMBER: "2"}, "generation": 2, "labels": {}}
    assert service_observation({"metadata": metadata, "status": status}) is None


def test_rollouts_are_concurrent_and_isolated(knative, world):
    def observe(function, seen):
        barrier.wait(20)
        return {"a": True, "b": True}[function.parser_id]

    barrier = threading.Barrier(3)
    for parser in ("a", "a-defect", "b"):
        knative.deploy("a", function=FunctionId("tp1", parser))
    assert RolloutWatcher(world.parts.rollouts, observe, world.clock).run_once() == 2


@pytest.mark.virtual_clock
def test_new_rollout_is_polled_more_often(knative):
    assert knative.watch.next_interval() is None
    knative.deploy("late")
    assert (knative.round(), knative.watch.next_interval() < 1) == (0, True)
    time.sleep(rollout_watcher._FAST_POLL_WINDOW_SECONDS)
    assert (knative.round(), knative.watch.next_interval()) == (0, None)
    knative.is_fixed = True
    assert (knative.round(), knative.round(), knative.watch.next_interval()) == (1, 0, None)


def crashing(restarts, status=1, message="parser cannot be imported", ready="False", since=-9999):
    """Returns a pod whose container exits while it imports the handler's module."""
    termination_message = f"starting\n{json.dumps({'level': 'critical', 'message': message})}\n"
    ended = {"terminated": {"exitCode": status, "reason": "Error", "message": termination_message}}
    proxy = {"name": "queue-proxy", "restartCount": 0, "state": {"running": {}}, "lastState": {}}
    container = {"name": "function", "restartCount": restarts, "state": {"waiting": {}}, "lastState": ended}
    condition = {"type": "Ready", "status": ready, "lastTransitionTime": at(since).isoformat()}
    return {"status": {"conditions": [condition], "containerStatuses": [proxy, container]}}


def on_a_node(since=0, **waiting):
    """Returns a pod that was scheduled at `since` and is not ready yet."""
    scheduled = {"type": "PodScheduled", "status": "True", "lastTransitionTime": at(since).isoformat()}
    ready = {"type": "Ready", "status": "False", "lastTransitionTime": "2025-01-01T00:00:00Z"}
    state = {"waiting": waiting} if waiting else {"running": {}}
    container = {"name": "user-container", "image": "r.test/x:1", "restartCount": 0, "state": state}
    return {"metadata": {}, "status": {"conditions": [scheduled, ready], "containerStatuses": [container]}}


NO_ROOM = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no room"}
UNSCHEDULED = {"status": {"phase": "Pending", "conditions": [NO_ROOM]}}
ENDS = "the container crashes on every start with exit code 1"
BACK_OFF, NO_IMAGE = 'Back-off pulling image "r.test/x:1"', "the image r.test/x:1 cannot be pulled"
NOT_FOUND = "ErrImagePull: rpc error: code = NotFound desc = failed to pull and unpack image "
NOT_FOUND += '"r.test/x:1": r.test/x:1: not found'
UNPULLED, NO_SECRET = on_a_node(reason="ImagePullBackOff", message=BACK_OFF), 'secret "function-db" not found'
UNKNOWN_IMAGE = on_a_node(reason="ImagePullBackOff", message=f"{BACK_OFF}: {NOT_FOUND}")
CONFIG_ERROR = on_a_node(reason="CreateContainerConfigError", message=NO_SECRET)


@cases(
    ("late", [crashing(2)], 30, f"{ENDS}: parser cannot be imported"),
    ("late", [crashing(2, message="no postgres://ann:hunter2@db/x")], 30, f"{ENDS}: no postgres://***@db/x"),
    ("late", [crashing(0, status=78)], 0, "the code cannot be loaded: parser cannot be imported"),
    ("broken", [UNSCHEDULED], 600, "the revision was not ready within 600 s: waiting for capacity: no room"),
    ("late", [UNPULLED], 30, NO_IMAGE),
    ("late", [crashing(1, status=78, ready="True"), UNPULLED], 30, NO_IMAGE),
    ("late", [on_a_node(reason="ErrImageNeverPull")], 30, NO_IMAGE),
    ("late", [UNKNOWN_IMAGE], 30, f"{NO_IMAGE}: not found"),
    ("late", [CONFIG_ERROR], 30, f"the container cannot be started: {NO_SECRET}"),
)
def test_pod_failures_abort_rollout_after_delay(tag, pods, seconds, why, knative):
    knative.run("a", tag)
    knative.revision_pods = pods
    assert not seconds or knative.round(after=seconds - 1) == 0
    assert (knative.round(after=bool(seconds)), knative.failures[1]) == (1, why)


@cases(came_too_early=crashing(1), was_ready=crashing(4, since=68), has_a_late_node=on_a_node(48))
def test_a_pod_has_time_to_start(pod, knative):
    knative.run("a", "late")
    for seen, seconds in ((UNSCHEDULED, 48), (pod, 25)):
        knative.revision_pods = [seen]
        assert knative.round(after=seconds) == 0
    knative.is_fixed = True
    assert (knative.round(), knative.failures) == (1, [None, None])


def test_invalid_termination_text_is_isolated(make_world):
    knative, other = Knative(world := make_world(EmittingWorld)), FunctionId("tp1", "z")
    knative.deploy("late")
    knative.deploy("a", function=other)
    for number in range(3):
        knative.revision_pods = [crashing(3, message=f"{number}: no such file: caf\udce9.txt")]
        knative.round(after=31)
    world.do(world.delete())
    assert "lifecycle.function.deleted" in world.flush_events()
    assert world.automation.deps.state(other).deployment.ready_at


def lose_service(world):
    """Deletes the Knative Service, and with it its revisions."""
    world.clock.forward(seconds=1)
    del world.cluster.objects["Service", f"{world.settings.namespace}/{world.function.name}"]


@cases(after_the_stable_one=("ab", []), after_a_canary=("abc", SHARED))
def test_no_traffic_goes_to_lost_revision(tags, traffic, knative):
    """A canary has no stable revision left. One that follows another canary waits for the stable one."""
    knative.run(*tags[:-1], rollout=CANARY)
    knative.round()
    lose_service(knative.world)
    knative.deploy(tags[-1], rollout=CANARY)
    assert knative.traffic == []
    knative.round()
    assert (knative.tag, knative.traffic) == (tags[-1], traffic)


@cases(by_the_watcher=Knative.round, before_a_deployment=lambda knative: knative.deploy("late"))
def test_observation_of_lost_service_is_discarded(look, knative):
    knative.deploy("a", "parser.handler")
    knative.obstacle = lambda *_: lose_service(knative.world)
    look(knative)
    assert not any(
        deployment.revision or deployment.ready_at for deployment in knative.world.recorded.deployments
    )


def losing_records():
    """Have the storage fail at the last write of each update."""
    save = Storage.save

    def fail_at_last(*arguments, forced):
        return raise_unavailable() if forced else save(*arguments, forced=forced)

    return patch.object(Storage, "save", fail_at_last)


@cases(
    readiness=(["a"], False, [1, 0]),
    readiness_and_the_replica=(["a"], True, [1, 0]),
    a_rollback=(["a", "broken"], False, [0, 1, 1, 1, 0]),
    a_rollback_and_the_replica=(["a", "broken"], True, [0, 1, 1, 1, 0]),
)
def test_rollout_ends_despite_lost_record(tags, dies, changes, knative):
    """By then the Service reflects the step: it has no rollout label, or an unrecorded number."""
    knative.run(*tags)
    world = knative.world
    with losing_records():
        assert knative.round(after=60) == 0
    if dies:
        world.restart()
        knative = Knative(world)
        world.cleanup.run_once()
    world.expire_leases()
    assert [knative.round(after=10) for _ in changes] == changes
    assert (world.recorded.rollout, world.engine.drift(world.function.stack)) == (None, ())
    assert (knative.tag, knative.list_pending_rollouts(), world.parts.rollouts.needs_recheck) == (
        "a",
        [],
        set(),
    )


def test_replacement_of_canary_keeps_its_minimum_replicas(knative):
    for tag, settings in (("a", {}), ("b", {"rollout": CANARY}), ("c", {})):
        knative.deploy(tag, min_scale=2, **settings)
        knative.round()
    knative.round()
    assert (knative.tag, knative.world.recorded.rollout, knative.rested) == ("c", None, [{"fn-1"}])


def test_revision_regains_traffic_after_unrecorded_rollback(knative):
    knative.run("a", "broken")
    with losing_records():
        knative.round(after=60)
    knative.is_fixed = True
    assert [knative.round(after=10) for _ in range(2)] == [0, 1]
    assert (knative.tag, knative.traffic, knative.world.recorded.rollout) == ("broken", [], None)


def test_repair_ends_despite_lost_record(knative, world):
    knative.deploy("a", "parser.handler")
    knative.round()
    lose_service(world)
    heal = DriftHeal(resources=drifted_resources(world.engine.drift(world.function.stack)))
    with losing_records(), pytest.raises(DependencyUnavailable):
        world.automation.updates.process_observation(world.function, heal)
    knative.obstacle = lambda *_: world.clock.forward(seconds=1)  # a probe takes time
    knative.world.expire_leases()
    assert [knative.round(after=10) for _ in range(2)] == [0, 1]
    assert (knative.tag, knative.list_pending_rollouts(), world.recorded.rollout) == ("a", [], None)


def test_unowned_service_does_not_break_round(knative, world):
    knative.deploy("late")
    knative.round()
    world.cluster.the("Service")["metadata"]["labels"] = {}
    assert (knative.round(), world.parts.rollouts.needs_recheck) == (0, set())


def report_conditions(knative, **conditions):
    """Replace the status and the message of some of the Services' conditions."""

    def with_status(service):
        service = Knative.with_status(knative, service)
        first = service["status"]["conditions"][0]
        service["status"]["conditions"] += [
            first | {"type": name, "status": "False", "message": message}
            for name, message in conditions.items()
        ]
        return service

    knative.with_status = with_status


def test_rollout_waits_for_a_full_quota_until_its_deadline(knative):
    knative.run("good", "broken")
    report_conditions(knative, ConfigurationsReady=f'Revision "fn-2" failed with message: {REJECTION}.')
    seconds = RolloutPolicy().ready_within_seconds

    assert (knative.round(after=seconds - 10), knative.tag) == (0, "broken")
    knative.round(after=20)
    assert knative.failures[1] == (
        f"the revision was not ready within {seconds} s: waiting for capacity: "
        "the environment's resource quota is full"
    )


@cases("FailedCreate", "Unschedulable")
def test_canary_waits_until_its_deadline_for_a_stable_revision_without_capacity(reason, knative):
    knative.run("old", "new", rollout=CANARY)
    report_conditions(knative, Ready="", RoutesReady='Revision "fn-1" failed to become ready.')
    knative.list_revisions = lambda function: [define_revision(reason)]

    knative.round(after=100)
    assert knative.traffic == SHARED
    knative.round(after=600)
    assert (knative.tag, knative.traffic) == ("new", [])


def test_diagnosis_outlives_its_pod(knative):
    knative.deploy("broken")
    ended = {"terminated": {"exitCode": 78, "message": "No module named 'x'"}}
    unready = {"type": "Ready", "status": "False", "lastTransitionTime": at(0).isoformat()}
    status = {"conditions": [unready], "containerStatuses": [{"name": "function", "state": ended}]}
    for knative.revision_pods in ([{"status": status}], []):
        knative.round(after=700)
        assert (
            knative.world.describe()["rollout"]["failure"] == "the code cannot be loaded: No module named 'x'"
        )


def test_route_retains_the_stable_revision_while_errors_are_watched(knative):
    knative.run("old", "new", failures=FailureLimit(percent=10, watch_seconds=60))
    knative.round()
    assert {"revisionName": "fn-1", "tag": "r1"} in knative.world.cluster.the("Service")["spec"]["traffic"]
    knative.round(after=61)
    assert knative.traffic == []
