"""Rollouts from the event to the traffic: observations of Knative, and their decisions."""

import asyncio
import dataclasses
import itertools
import json
import threading

import pytest

from automation import rollouts
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.configuration import (
    Configuration,
    Durable,
    FailureLimit,
    RolloutPolicy,
    Schedule,
    SecretVariable,
)
from automation.events.model import FunctionId
from automation.functions.deployments import admit
from automation.rollouts import Calls, RolloutObserver, RolloutWatcher, observed
from automation.source.languages import DOCKERFILE
from components.settings.functions import FunctionSettings
from components.settings.storage import StorageSettings
from tests.automation.rollouts.knative_world import IMAGE, NEWER, Knative, deploy, look
from tests.automation.telling import TellingWorld

CANARY = RolloutPolicy(steps=(20,), pause_seconds=60)


async def test_a_canary_gets_its_share_and_then_all_traffic(world, watch):
    await deploy(world, image=IMAGE)
    assert await look(watch) == 1
    assert "build.notifi.network/rollout" not in world.cluster.the("Service")["metadata"]["labels"]
    assert await look(watch) == 0, "nothing is looked for once it has arrived"

    await deploy(world, image=NEWER, configuration=Configuration(rollout=CANARY))

    assert world.cluster.the("Service")["spec"]["traffic"] == [
        {"revisionName": "lambda-tp1-p1-00001", "percent": 80, "tag": "stable"},
        {"latestRevision": True, "percent": 20, "tag": "canary"},
    ]
    await look(watch)
    world.clock.forward(seconds=61)
    await look(watch)
    assert "traffic" not in world.cluster.the("Service")["spec"]
    told = world.describe(world.function)
    assert (told["rollout"], told["revisions"][0]["knative_revision"]) == (None, "lambda-tp1-p1-00002")


async def test_the_running_revision_is_read_for_a_canary_before_the_first_round(world, watch):
    await deploy(world, image=IMAGE)

    await deploy(world, image=NEWER, configuration=Configuration(rollout=CANARY))

    assert world.cluster.the("Service")["spec"]["traffic"][0]["revisionName"] == "lambda-tp1-p1-00001"


@pytest.mark.parametrize(
    ("handler", "minutes", "phase", "said"),
    [
        ("parser.handler", 1, "updating", "it runs, but no request reaches it: no route"),
        ("parser.handler", 11, "ready", "not ready within 600 s: it runs, but no request reaches it"),
        (DOCKERFILE.manifest, 1, "ready", ""),
    ],
    ids=["it-waits", "it-gives-up", "strangers-are-not-asked"],
)
async def test_a_revision_is_ready_when_requests_reach_it(world, knative, handler, minutes, phase, said):
    asked, answers = [], iter(["", "no route", "no route", ""])
    rollouts = RolloutObserver(
        knative, knative.triggers, lambda name, path: asked.append(name) or next(answers)
    )
    watch = RolloutWatcher(rollouts, world.automation.apply, world.clock)
    await deploy(world, image=IMAGE, handler=handler)
    await look(watch)
    await deploy(world, image=NEWER, handler=handler)
    world.clock.forward(minutes=minutes)
    await look(watch)
    world.parts.rollouts = rollouts

    told = await asyncio.to_thread(world.describe, world.function)

    rollout = told["rollout"] or {}
    assert (told["phase"], told["revision"]) == (phase, 2), "an older revision would be reached no better"
    assert said in (rollout.get("failure") or rollout.get("waits") or "")
    for _ in range(4):
        await look(watch)
    assert world.automation.state(world.function).rollout is None
    assert len(asked) == (4 if said else 0), "a function at rest is not woken"


OWN, OF_OTHERS = "lambda-tp1-p1", "knative-lambda-foreign-events"


@pytest.mark.parametrize(
    ("name", "condition", "on", "minutes", "phase", "said"),
    [
        (OWN, None, "", 1, "updating", "the Trigger lambda-tp1-p1 does not exist"),
        (OWN, {"status": "Unknown"}, "", 1, "updating", "the Trigger lambda-tp1-p1 is not ready: Unknown"),
        (
            OWN,
            {"status": "False", "message": "no exchange"},
            "",
            11,
            "ready",
            "not ready within 600 s: it runs",
        ),
        (OWN, {"status": "True"}, "", 1, "ready", ""),
        (OF_OTHERS, {"status": "Unknown"}, '[{"type": "a"}]', 1, "updating", f"the Trigger {OF_OTHERS}"),
        (OF_OTHERS, {"status": "Unknown"}, "", 1, "ready", ""),
    ],
)
async def test_a_revision_is_ready_when_events_reach_it(
    world, watch, knative, name, condition, on, minutes, phase, said
):
    knative.unready = {name: condition}
    await deploy(world, image=IMAGE, configuration=Configuration(on=on))
    world.clock.forward(minutes=minutes)
    await look(watch)

    told = await asyncio.to_thread(world.describe, world.function)

    rollout = told["rollout"] or {}
    assert told["phase"] == phase
    assert said in (rollout.get("failure") or rollout.get("waits") or "")
    knative.unready = {}
    await look(watch)
    assert world.automation.state(world.function).rollout is None


async def test_revisions_that_are_kept_for_durable_runs_keep_no_pods(world, watch, knative):
    watched = FailureLimit(percent=10, watch_seconds=300)
    durable = Configuration(durable=Durable(), min_scale=2, failures=watched)
    await deploy(world, image=IMAGE, configuration=durable)
    await look(watch)
    knative.late = {NEWER}
    await deploy(world, image=NEWER, configuration=durable)
    await look(watch)
    assert not knative.rested, "the earlier one has the traffic"

    knative.late = set()
    for _ in range(3):
        await look(watch)

    assert knative.rested == [{"lambda-tp1-p1-00001"}], "they are not asked for again in each round"


async def test_a_revision_that_does_not_start_is_replaced_by_the_one_before_it(world, watch, knative):
    knative.broken = {NEWER}
    await deploy(world, image=IMAGE, configuration=Configuration(env=(("MODE", "old"),)))
    await look(watch)
    await deploy(world, image=NEWER, configuration=Configuration(env=(("MODE", "new"),)))

    assert await look(watch) == 0, "it may still come"
    world.clock.forward(seconds=31)
    assert await look(watch) == 1

    container = world.cluster.the("Service")["spec"]["template"]["spec"]["containers"][0]
    assert container["image"] == IMAGE
    assert {"name": "MODE", "value": "old"} in container["env"]
    assert world.cluster.the("Service")["spec"]["traffic"][0] == {
        "revisionName": "lambda-tp1-p1-00001",
        "percent": 100,
        "tag": "stable",
    }
    await look(watch)
    assert "traffic" not in world.cluster.the("Service")["spec"]
    revisions = world.describe(world.function)["revisions"]
    assert [(one["revision"], one["failure"]) for one in revisions] == [
        (3, None),
        (2, "exit code 1"),
        (1, None),
    ]


async def test_a_broken_revision_is_replaced_by_the_newest_working_one(world, watch, knative):
    broken = "registry.test/mine@sha256:" + "3" * 64
    knative.broken = {broken}
    await deploy(world, image=IMAGE)
    await look(watch)
    await deploy(world, image=NEWER)  # works at once, but no round comes before the next
    await deploy(world, image=broken)
    world.clock.forward(seconds=31)
    await look(watch)

    assert world.cluster.the("Service")["spec"]["template"]["spec"]["containers"][0]["image"] == NEWER
    again = await deploy(world, image=NEWER)
    assert again.message == "lambda-tp1-p1 runs this content already; `force` (--force) builds it again"


async def test_a_broken_image_deployed_again_is_skipped_with_its_failure(world, watch, knative):
    knative.broken = {IMAGE}
    await deploy(world, image=IMAGE)
    world.clock.forward(seconds=31)
    await look(watch)

    again = await deploy(world, image=IMAGE)

    assert (again.status, "it does not work: exit code 1" in again.message) == ("skipped", True)


async def test_a_rollback_gets_all_traffic_from_knative_without_a_round(world, watch):
    await deploy(world, image=IMAGE)
    await look(watch)
    await deploy(world, image=NEWER)
    await look(watch)

    await asyncio.to_thread(world.automation.carry_out, world.rollback())

    assert world.cluster.the("Service")["spec"]["template"]["spec"]["containers"][0]["image"] == IMAGE
    assert "traffic" not in world.cluster.the("Service")["spec"], "nobody has to look first"


async def test_a_round_without_an_answer_of_the_cluster_decides_nothing(world, watch, knative):
    await deploy(world, image=IMAGE)
    knative.down = True

    with pytest.raises(DependencyUnavailable):
        await look(watch)

    knative.down = False
    assert await look(watch) == 1


async def test_observations_of_two_replicas_lead_to_one_decision(world, watch, knative):
    await deploy(world, image=IMAGE)
    seen = observed(knative.service(world.function))

    assert [await asyncio.to_thread(world.automation.apply, world.function, seen) for _ in range(2)] == [
        True,
        False,
    ]


async def test_code_in_the_event_is_built_with_its_configuration(world):
    world.store.objects.clear()
    secret = SecretVariable(name="TOKEN", secret="function-x", key="token")
    configuration = Configuration(
        min_scale=1, memory_limit="64Mi", timeout_seconds=5, secrets=(secret,), env=(("A", "$(B)"),)
    )

    started = await deploy(
        world,
        code={"parser.py": b"def handler(event):\n    return event\n"},
        language="python",
        configuration=configuration,
    )
    await world.send(world.build_complete(started))

    template = world.cluster.the("Service")["spec"]["template"]
    container = template["spec"]["containers"][0]
    assert started.status == "started"
    assert template["metadata"]["annotations"]["autoscaling.knative.dev/min-scale"] == "1"
    assert template["spec"]["timeoutSeconds"] == 35
    assert container["resources"]["limits"]["memory"] == "64Mi"
    assert container["resources"]["requests"]["memory"] == "64Mi", "a request is never more than the limit"
    env = {each["name"]: each.get("value", each.get("valueFrom")) for each in container["env"]}
    assert env["TIMEOUT_SECONDS"] == "5"
    assert env["A"] == "$$(B)", "Kubernetes would put another variable's value there"
    assert env["TOKEN"] == {"secretKeyRef": {"name": "function-x", "key": "token"}}


@pytest.mark.parametrize("status", [{}, {"observedGeneration": 1}])
def test_a_service_that_knative_has_not_reconciled_is_not_observed(status):
    metadata = {"annotations": {"build.notifi.network/revision": "2"}, "generation": 2, "labels": {}}

    assert observed({"metadata": metadata, "status": status}) is None


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"image": "registry.test.evil/x:1"}, "allowed: images of registry.test, mirror.test/ours"),
        ({"image": "docker.io/library/x:1"}, "spec.source.image"),
        ({"image": "mirror.test/other/x:1"}, "spec.source.image"),
        ({"source_endpoint": "minio.evil:9000"}, "is not this platform's storage, http://minio.test:9000"),
    ],
)
async def test_sources_that_the_environment_does_not_allow_are_refused(world, fields, problem):
    allowing = dataclasses.replace(
        world.settings,
        storage=StorageSettings(endpoint="http://minio.test:9000"),
        functions=FunctionSettings(image_sources=("mirror.test/ours",)),
    )
    event = world.function_deploy(**fields)

    with pytest.raises(InvalidEvent, match=problem):
        admit(event, allowing)
    for image in ("registry.test/x:1", "mirror.test/ours/x@sha256:" + "1" * 64):
        admit(dataclasses.replace(event, image=image, source_endpoint="minio.test:9000"), allowing)


async def test_schedules_need_knative_eventing(world):
    configuration = Configuration(schedules=(Schedule(name="nightly", cron="@daily"),))
    event = world.function_deploy(configuration=configuration)

    admit(event, world.settings)
    with pytest.raises(InvalidEvent, match=r"spec\.schedules: this environment has no Knative Eventing"):
        admit(event, dataclasses.replace(world.settings, triggers=False))


class Everybody(Knative):
    """Knative with several functions; one ends with words that are no text, other ones each time."""

    lines = itertools.count()

    def pending(self):
        services = [one for (kind, _), one in sorted(self.world.cluster.objects.items()) if kind == "Service"]
        label = "build.notifi.network/rollout"
        return [self._told(one) for one in services if label in one["metadata"]["labels"]]

    def pods(self, revision):
        line = json.dumps({"message": f"{next(self.lines)}: no such file: caf\udce9.txt"})
        ended = {"terminated": {"exitCode": 1, "message": line}}
        container = {"name": "function", "restartCount": 3, "state": {}, "lastState": ended}
        unready = {"type": "Ready", "status": "False", "lastTransitionTime": "2026-01-31T11:00:00Z"}
        return [{"status": {"conditions": [unready], "containerStatuses": [container]}}]


def test_a_crashing_function_delays_no_other_and_can_be_deleted(tmp_path):
    world = TellingWorld(tmp_path)
    knative = Everybody(world)
    knative.late = {NEWER}
    watch = RolloutWatcher(RolloutObserver(knative, knative.triggers), world.automation.apply, world.clock)
    crashing, sound = FunctionId("tp1", "a"), FunctionId("tp1", "b")
    for function, image in ((crashing, NEWER), (sound, IMAGE)):
        world.automation.carry_out(world.function_deploy(function=function, image=image))

    for _ in range(3):
        world.clock.forward(seconds=31)
        watch.round()
    world.automation.carry_out(dataclasses.replace(world.delete(), function=crashing))

    assert "lifecycle.function.deleted" in world.told()
    assert world.automation.state(sound).deployment.ready_at


async def test_a_defect_with_one_function_does_not_end_the_round(world, knative):
    await deploy(world, image=IMAGE)
    seen = []

    def observe(function, observed):
        seen.append(function)
        raise KeyError("a defect")

    service = knative.service(world.function)
    knative.pending = lambda: [service, service]

    assert RolloutWatcher(RolloutObserver(knative, knative.triggers), observe, world.clock).round() == 0
    assert len(seen) == 2


async def test_rollouts_do_not_wait_for_each_other(world, knative):
    await deploy(world, image=IMAGE)
    met = threading.Barrier(2)
    service = knative.service(world.function)
    knative.pending = lambda: [service, service]

    def observe(function, observed):
        met.wait(20)
        return True

    assert RolloutWatcher(RolloutObserver(knative, knative.triggers), observe, world.clock).round() == 2


async def test_a_new_rollout_is_observed_more_often(world, watch, knative, monkeypatch):
    assert watch.pace() is None
    knative.late = {IMAGE}
    await deploy(world, image=IMAGE)
    await look(watch)
    assert watch.pace() < 1

    monkeypatch.setattr(rollouts, "_EARLY_SECONDS", 0)
    await look(watch)
    assert watch.pace() is None, "one that hangs is no reason to ask all the time"

    knative.late = set()
    await look(watch)
    await look(watch)
    assert watch.pace() is None


class Counts:
    """See CallCounts."""

    def __init__(self):
        self.known = {}
        self.down = False

    def calls(self, revision):
        if self.down:
            raise DependencyUnavailable("down")
        return self.known.get(revision, Calls(total=0, failed=0))


async def test_a_round_reads_call_counts_and_rolls_a_failing_revision_back(world):
    knative, counts = Knative(world), Counts()
    limit = FailureLimit(percent=5, min_calls=20, watch_seconds=300)
    world.parts.settings = dataclasses.replace(world.settings, rollout=RolloutPolicy(failures=limit))
    watch = RolloutWatcher(
        RolloutObserver(knative, knative.triggers), world.automation.apply, world.clock, counts
    )
    image = "registry.test/mine@sha256:"
    await deploy(world, image=image + "1" * 64)
    await look(watch)
    await deploy(world, image=image + "2" * 64)
    counts.down = True
    assert await look(watch) == 1, "a rollout goes on where nobody counts"
    counts.down = False
    counts.known["lambda-tp1-p1-00002"] = Calls(total=30, failed=3)

    assert await look(watch) == 1

    revisions = world.describe(world.function)["revisions"]
    assert [one["failure"] for one in revisions] == [None, "3 of 30 calls failed, more than 5 %", None]
    assert revisions[0]["restored"] == 1
