"""A world whose rollouts are watched, and what Knative would say of its functions."""

import datetime

import pytest

from automation.errors import DependencyUnavailable
from automation.events.configuration import Configuration
from automation.rollout_watcher import Calls, FunctionTriggers, RolloutObserver, RolloutWatcher
from tests.automation.fakes import Services

NUMBER, PENDING = "build.notifi.network/revision", "build.notifi.network/rollout"


class Knative(Services):
    """Tells of the Services that were applied. The tag of an image says whether it is `late` or `broken`."""

    def __init__(self, world):
        super().__init__()
        self.world, self.revision_pods, self.rested, self.counts = world, [], [], {}
        self.unready = {}
        """Conditions of Triggers by name; None: there is no such Trigger."""
        self.obstacle = lambda name, path: ""
        self.is_mended = self.is_down = False
        self.observer = RolloutObserver(
            self, FunctionTriggers(self.trigger), lambda *asked: self.obstacle(*asked)
        )
        world.parts.rollouts = self.observer
        self.watch = RolloutWatcher(self.observer, world.automation.apply, world.clock, self)

    def deploy(self, tag, handler="", function=None, **configuration):
        fields = {"handler": handler, "configuration": Configuration(**configuration)}
        event = self.world.function_deploy(
            image=f"registry.test/mine:{tag}", function=function or self.world.function, **fields
        )
        return self.world.automation.carry_out(event)

    def round(self, after=0):
        self.world.clock.forward(seconds=after)
        return self.watch.round()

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
        return [(one["tag"], one.get("revisionName", "latest"), one["percent"]) for one in shares]

    @property
    def failures(self):
        return [one["failure"] for one in self.world.describe()["revisions"]]

    def services(self):
        if self.is_down:
            raise DependencyUnavailable("down")
        return [
            self.told(one)
            for (kind, _), one in sorted(self.world.cluster.objects.items())
            if kind == "Service"
        ]

    def service(self, function):
        return next((one for one in self.services() if one["metadata"]["name"] == function.name), None)

    def pending(self):
        return [one for one in self.services() if one["metadata"]["labels"].get(PENDING) == "pending"]

    def pods(self, revision):
        assert revision in [one["status"]["latestCreatedRevisionName"] for one in self.services()]
        return self.revision_pods

    def rest(self, function, revisions):
        self.rested.append(set(revisions))

    def calls(self, revision):
        if self.counts is None:
            raise DependencyUnavailable("nobody counts")
        return self.counts.get(revision, Calls(total=0, failed=0))

    def trigger(self, name):
        condition, now = self.unready.get(name, {"status": "True"}), datetime.datetime.now(datetime.UTC)
        return condition and {
            "status": {"conditions": [{"type": "Ready", "lastTransitionTime": now.isoformat(), **condition}]}
        }

    def told(self, service):
        image = "" if self.is_mended else service["spec"]["template"]["spec"]["containers"][0]["image"]
        status = "False" if ":broken" in image else "Unknown" if ":late" in image else "True"
        number, since = int(service["metadata"]["annotations"][NUMBER]), self.world.clock.ago(seconds=100)
        ready = f"fn-{number - (status != 'True')}"
        condition = {"status": status, "message": "exit code 1", "lastTransitionTime": since.isoformat()}
        status = {
            "observedGeneration": 1,
            "latestReadyRevisionName": ready,
            "latestCreatedRevisionName": f"fn-{number}",
            "conditions": [{"type": name, **condition} for name in ("ConfigurationsReady", "Ready")],
            "traffic": [{"revisionName": ready, **one} for one in service["spec"].get("traffic", ())],
        }
        return {**service, "metadata": {**service["metadata"], "generation": 1}, "status": status}


@pytest.fixture
def knative(world):
    return Knative(world)
