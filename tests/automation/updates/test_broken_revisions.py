"""Tests that a failed revision does not block a fix.

Knative does not update a Route that references a failed revision.
"""

from dataclasses import replace

import pytest

from automation.events.configuration import Configuration, Durable, RolloutPolicy
from automation.events.model import FunctionPromote
from automation.functions.failure_kinds import FailureKind
from automation.functions.inputs import ServiceLost
from automation.rollouts.rollout_watcher import service_observation
from components.settings.functions import FunctionSettings
from local.emulator.serving.statuses import resolve_targets, route_status, service_status
from tests.automation.updates.test_public_access import ANONYMOUS, IMAGE, TOKEN_A, Site

DURABLE = Configuration(durable=Durable())
PLAIN = Configuration()
STEPS = Configuration(rollout=RolloutPolicy(steps=(10,), pause_seconds=60))


class RoutedSite(Site):
    """Applies the emulator's Route logic to the Service. `failed` holds revision numbers."""

    failed, route = frozenset(), ()

    def observe(self):
        """Report the Service's status once; return whether that changed the record."""
        service, newest = self.cluster.the("Service"), self.recorded.applied.number
        service = {**service, "metadata": {**service["metadata"], "generation": 1}}
        ready = {f"r-{n}": "False" if n in self.failed else "True" for n in range(1, newest + 1)}
        wanted = service["spec"].get("traffic") or [{"latestRevision": True, "percent": 100}]
        targets, assigned = resolve_targets(wanted, f"r-{newest}", ready, failed=False)
        self.route = [{"revisionName": one.revision, "percent": one.percent} for one in targets] or self.route
        names = dict.fromkeys(("latestCreatedRevisionName", "latestReadyRevisionName"), f"r-{newest}")
        configuration = {"status": {**names, "conditions": [{"type": "Ready", "status": "True"}]}}
        route = {"status": route_status({"metadata": {"generation": 1}}, self.route, assigned, "")}
        status = service_status({"metadata": {"generation": 1}}, configuration, route)
        return self.automation.updates.process_observation(
            self.function, service_observation({**service, "status": status})
        )

    def settle(self):
        while self.observe():
            pass

    @property
    def served(self):
        return {one["revisionName"]: one["percent"] for one in self.route if one["percent"]}

    @property
    def tagged(self):
        return [one["tag"] for one in self.cluster.the("Service")["spec"].get("traffic", ()) if "tag" in one]

    def deploy_fix(self, configuration, code=b"2", **fields):
        self.complete(self.build(configuration, code, **fields))
        self.settle()


@pytest.fixture
def site(make_world):
    return make_world(RoutedSite, functions=FunctionSettings(domain="fn.example.com"))


def test_route_drops_only_failed_durable_revisions(site):
    for code in (b"1", b"2", b"3"):
        site.deploy_fix(DURABLE, code)
    site.failed = {1, 3}
    site.deploy_fix(DURABLE, b"4")
    assert (site.served, site.tagged, site.recorded.rollout) == ({"r-4": 100}, ["r2", "r4"], None)


@pytest.mark.parametrize(
    ("kind", "is_tagged"), [(FailureKind.OTHER, False), (FailureKind.FAILED_INVOCATIONS, True)]
)
def test_abandoned_revision_keeps_tag_only_if_running(site, kind, is_tagged):
    site.run(DURABLE)
    assert replace(site.recorded.deployment, failure="failed", failure_kind=kind).is_tagged == is_tagged


@pytest.mark.parametrize("configuration", [STEPS, replace(STEPS, durable=Durable())])
def test_canary_gets_all_traffic_when_stable_failed(site, configuration):
    site.run(configuration)
    site.failed = {1}
    site.deploy_fix(configuration)
    assert (site.served, site.recorded.rollout) == ({"r-2": 100}, None)
    assert site.recorded.deployment.ready_at


@pytest.mark.parametrize("percent", [50, 100])
@pytest.mark.parametrize("configuration", [PLAIN, DURABLE])
def test_paused_canary_needs_promotion_when_stable_fails(site, configuration, percent):
    site.run(configuration)
    site.deploy_fix(configuration, canary=(10,))
    site.failed = {1}
    site.settle()
    assert site.served == {"r-1": 90, "r-2": 10}

    site.do(FunctionPromote(meta=site.meta("promote"), function=site.function, percent=percent))
    site.settle()
    assert (site.served, site.recorded.rollout) == ({"r-2": 100}, None)


@pytest.mark.parametrize(("status", "opens"), [(None, True), (200, False)])
@pytest.mark.parametrize("before", [TOKEN_A, ANONYMOUS])
def test_public_address_closed_until_fix_passes_probe(site, before, status, opens):
    site.run(before)
    site.failed = {1}
    if status:
        site.functions.probe = lambda name, headers: status
    site.specify(image=IMAGE, configuration=TOKEN_A)
    assert (site.is_open, site.traffic) == (True, {"r-1": 100})

    site.observe()
    assert (site.is_open, site.traffic) == (False, {"latest": 100})
    site.settle()
    assert (site.is_open, site.served) == (opens, {"r-2": 100})


def test_failed_stable_revision_does_not_block_deployment(site):
    site.run(STEPS)
    site.deploy_fix(STEPS)
    site.automation.updates.process_observation(site.function, ServiceLost())
    site.record(rollout=replace(site.recorded.rollout, failure="exit code 1"))
    site.complete(site.build(STEPS, b"3"))
    assert (site.recorded.applied.number, site.traffic) == (3, {"latest": 100})
