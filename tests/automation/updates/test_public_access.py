"""Tests that public authentication holds through canaries, rollbacks, failures and probes."""

from dataclasses import replace

import pytest

from automation.assembly.tasks import create_reconciler
from automation.errors import DependencyUnavailable, DeployFailed
from automation.events.configuration import Configuration, Public, RolloutPolicy, SecretVariable
from automation.events.model import FunctionPromote
from automation.functions import public_access
from automation.functions.inputs import BlockedRoute, RolloutObserved
from automation.functions.state import Rollout
from automation.functions.status import status_of
from components.settings.approval_rules import GateSettings
from components.settings.functions import FunctionSettings
from tests.automation.conftest import OTHER_DIGEST, World
from tests.automation.factories import dry
from tests.automation.tables import cases

HOST = "tp1-p1.fn.example.com"
IMAGE = "registry.test/knative-lambda-tenants-local/tp1/other:1"
PRIVATE = Configuration(http=True)
ANONYMOUS = Configuration(http=True, public=Public())
SECRETS = tuple(SecretVariable(name=name, secret="function-keys", key=name) for name in ("A", "B"))
TOKEN_A, TOKEN_B = (
    Configuration(http=True, public=Public(token_from=name), secrets=SECRETS) for name in "AB"
)
SIGNED = replace(TOKEN_A, public=Public(signature_from="A"))
RIGHTS_GATE = GateSettings(rules='[{"name": "rights", "when": {"rights": "widened"}}]')


def literal(tokens):
    return Configuration(http=True, public=Public(token_from="KEY"), env=(("KEY", tokens),))


class Site(World):
    """A function in an environment with a domain for public functions."""

    def build(self, configuration, code=b"1", **fields):
        """Start a build of a version of the code."""
        files = {"parser.py": b"def handler(event):\n    return " + code + b"\n"}
        return self.specify(code=files, language="python", configuration=configuration, **fields)

    def run(self, configuration):
        self.complete(self.build(configuration))
        self.settle()

    def configure(self, configuration, **fields):
        return self.specify(has_source=False, configuration=configuration, **fields)

    def settle(self):
        """Let Knative report the newest revision as ready until it has its share of the traffic."""
        while self.recorded.rollout and self.recorded.rollout.is_starting:
            self.ready()

    @property
    def is_open(self):
        has_mapping = "DomainMapping" in self.cluster.kinds()
        assert has_mapping == ("public_url" in self.describe())
        return has_mapping

    @property
    def traffic(self):
        targets = self.cluster.the("Service")["spec"].get("traffic", [{"percent": 100}])
        return {one.get("revisionName", "latest"): one["percent"] for one in targets if one.get("percent")}

    @property
    def token_variable(self):
        return {one["name"]: one.get("value") for one in self.container()["env"]}.get("FUNCTION_TOKEN_FROM")


@pytest.fixture
def site(make_world):
    return make_world(Site, functions=FunctionSettings(domain="fn.example.com"))


# Removing `public`.

WITHDRAWALS = {
    "setting": lambda site: site.configure(PRIVATE),
    "with_new_code": lambda site: site.build(PRIVATE, b"2"),
    "with_a_replay_test": lambda site: site.specify(image=IMAGE, configuration=PRIVATE, tries=True),
    "rollback": lambda site: site.do(site.rollback("1")),
    "deletion": lambda site: site.do(site.delete()),
}


@pytest.fixture
def protected(site):
    site.run(PRIVATE)
    site.configure(TOKEN_A)
    site.settle()
    site.cluster.calls.clear()
    return site


@cases(**WITHDRAWALS)
def test_address_closes_before_other_changes(withdraw, protected):
    withdraw(protected)
    assert protected.cluster.calls[0] == ("delete", "DomainMapping", HOST)
    assert not protected.is_open


@cases(**WITHDRAWALS)
def test_nothing_changes_if_address_cannot_close(withdraw, protected):
    protected.cluster.reject("delete", "DomainMapping")
    for _ in range(2):
        with pytest.raises(DeployFailed):
            withdraw(protected)
    assert set(protected.cluster.calls) == {("delete", "DomainMapping", HOST)}
    assert protected.is_open


def test_failed_update_leaves_address_closed(protected):
    protected.cluster.reject("update", "Service")
    with pytest.raises(DeployFailed):
        protected.configure(PRIVATE)
    protected.cluster.refusals.clear()
    protected.configure(Configuration(max_scale=3), specified_fields=frozenset({"max_scale"}))
    protected.settle()
    assert not protected.is_open


def test_address_does_not_reopen_with_weaker_auth(site):
    site.run(ANONYMOUS)
    site.fail_build(site.build(PRIVATE, b"2"))
    started = site.build(TOKEN_A, b"3")
    assert not site.is_open
    site.complete(started)
    assert not site.is_open
    site.settle()
    assert site.is_open


# Canary steps.


@cases(
    (ANONYMOUS, TOKEN_A, False),
    (ANONYMOUS, SIGNED, False),
    (TOKEN_A, TOKEN_B, False),
    (TOKEN_A, SIGNED, False),
    (literal("old new"), literal("new"), False),
    (literal("old"), literal("old new"), True),
    (TOKEN_A, ANONYMOUS, True),
    (TOKEN_A, replace(TOKEN_A, max_scale=3), True),
)
@pytest.mark.parametrize("source", ["event", "environment"])
def test_no_traffic_split_with_more_permissive_revision(before, after, is_split, source, site):
    site.run(before)
    if source == "environment":
        after = replace(after, rollout=RolloutPolicy(steps=(30,)))
    reply = site.configure(after, canary=(30,) if source == "event" else ())
    site.do(FunctionPromote(meta=site.meta("function.promote"), function=site.function, percent=30))
    site.settle()
    assert site.traffic == ({"lambda-00001": 70, "latest": 30} if is_split else {"latest": 100})
    assert ("without canary steps" in str(reply.fields.get("notes"))) is not is_split
    assert site.is_open


# Rollbacks.


@cases(
    (ANONYMOUS, TOKEN_A, "the public address no longer requires authentication"),
    (ANONYMOUS, PRIVATE, "the function becomes public, without authentication"),
    (TOKEN_A, PRIVATE, "the function becomes public, with authentication"),
    (TOKEN_A, TOKEN_B, "the public address will accept tokens or signing keys that it currently rejects"),
    (
        literal("old"),
        literal("new"),
        "the public address will accept tokens or signing keys that it currently rejects",
    ),
    (TOKEN_A, replace(TOKEN_A, max_scale=3), None),
    (PRIVATE, ANONYMOUS, None),
    (literal("old"), ANONYMOUS, None),
)
def test_rollback_that_widens_access_requires_approval(first, second, widening, site):
    site.run(first)
    site.configure(second)
    site.settle()
    plan = site.do(dry(site.rollback())).fields
    assert plan["widens_access"] == widening
    assert plan["reply"].get("notes") == (widening and [f"this rollback widens access: {widening}"])
    site.reconfigure(gates=RIGHTS_GATE)
    assert site.do(site.rollback()).status == ("parked" if widening else "rolled_back")


def test_automatic_rollback_keeps_function_private(protected):
    protected.configure(PRIVATE)
    protected.fail("exit code 1")
    protected.settle()
    assert protected.describe()["given_up"]
    assert not protected.is_open
    assert protected.recorded.configuration.public is None


def test_automatic_rollback_keeps_active_authentication(site):
    site.run(ANONYMOUS)
    first_image = site.container()["image"]
    site.complete(site.build(TOKEN_A, b"2"), image_digest="sha256:" + "2" * 64)
    watched = site.recorded.rollout
    site.settle()
    site.record(rollout=replace(watched, step_at=site.clock()))
    site.fail("exit code 1")
    assert (site.container()["image"], site.token_variable) == (first_image, "A")
    assert "lambda-00001" not in site.traffic
    site.settle()
    assert (site.is_open, site.recorded.configuration.secrets) == (True, SECRETS[:1])


def test_token_that_breaks_startup_is_rolled_back(site):
    site.run(ANONYMOUS)
    site.configure(literal("short"))
    site.fail("KEY cannot guard the public address")
    site.settle()
    assert (site.is_open, site.token_variable) == (True, "")


# Images that were built elsewhere.


def respond(site, without_credentials, to_event):
    site.functions.probe = lambda name, headers: to_event if "ce-type" in headers else without_credentials


@cases(
    (TOKEN_A, 401, 403, ""),
    (ANONYMOUS, 200, 403, ""),
    (TOKEN_A, 200, 200, "a request without credentials got 200 instead of 401"),
    (SIGNED, 404, 403, "a request without credentials got 404 instead of 401"),
    (TOKEN_A, 401, 401, "a CloudEvent from the internet got 401 instead of 403"),
    (ANONYMOUS, 200, 200, "a CloudEvent from the internet got 200 instead of 403"),
)
def test_image_address_opens_only_after_probe(configuration, plain, event, problem, site):
    respond(site, plain, event)
    site.specify(image=IMAGE, configuration=configuration)
    assert not site.is_open
    site.settle()
    described = site.describe()
    assert (site.is_open, described["phase"]) == ((False, "failed") if problem else (True, "ready"))
    assert problem in (described["rollout"]["failure"] if problem else "")


def test_address_stays_closed_without_probe_response(site):
    def unreachable(name, headers):
        raise DependencyUnavailable("its gateway says 503")

    site.functions.probe = unreachable
    site.specify(image=IMAGE, configuration=TOKEN_A)
    site.automation.updates.process_observation(
        site.function, RolloutObserved(number=1, ready=True, revision="lambda-00001")
    )
    assert (site.is_open, site.describe()["phase"]) == (False, "updating")


def test_new_image_gets_no_traffic_before_probe(site):
    site.run(TOKEN_A)
    site.specify(image=IMAGE, configuration=TOKEN_A, canary=(10,))
    assert (site.is_open, site.traffic) == (True, {"lambda-00001": 100})
    site.ready()
    assert site.functions.probed[0] == ("canary-lambda-tp1-p1", {"K-Original-Host": HOST})
    assert (site.is_open, site.traffic) == (True, {"lambda-00001": 90, "latest": 10})
    assert site.describe()["phase"] == "updating"
    site.ready()
    assert (site.describe()["phase"], len(site.functions.probed)) == ("ready", 2)


@cases((30, {"lambda-00001": 70, "latest": 30}), (100, {"latest": 100}))
def test_promotion_waits_for_probe(percent, traffic, site):
    site.run(TOKEN_A)
    site.specify(image=IMAGE, configuration=TOKEN_A, canary=(10,))
    site.do(FunctionPromote(meta=site.meta("function.promote"), function=site.function, percent=percent))
    assert (site.is_open, site.traffic) == (True, {"lambda-00001": 100})
    site.settle()
    assert site.traffic == traffic


def test_failed_probe_rolls_back_without_traffic(site):
    site.run(TOKEN_A)
    respond(site, 200, 200)
    site.specify(image=IMAGE, configuration=TOKEN_A)
    site.ready()
    assert "does not protect its public address" in site.describe()["given_up"]["failure"]
    assert (site.is_open, site.traffic) == (True, {"lambda-00001": 100})


def test_address_closed_while_unprobed_revision_serves(site):
    site.specify(image=IMAGE, configuration=TOKEN_A)
    site.complete(site.build(TOKEN_A))
    site.record(rollout=replace(site.recorded.rollout, stable_revision="lambda-00001", failure="exit code 1"))
    site.specify(image=f"{IMAGE}0", configuration=TOKEN_A)
    assert not site.is_open
    site.settle()
    assert site.is_open


def test_unprobed_image_gets_no_traffic_during_next_deployment(site):
    site.run(TOKEN_A)
    site.specify(image=IMAGE, configuration=TOKEN_A)
    site.complete(site.build(TOKEN_A, b"2"))
    assert (site.is_open, site.traffic) == (True, {"lambda-00001": 100})
    site.settle()
    assert (site.is_open, site.traffic) == (True, {"latest": 100})


@cases((401, 403, True), (200, 200, False))
def test_legacy_public_image_is_probed_after_upgrade(plain, event, stays, site):
    site.specify(image=IMAGE, configuration=TOKEN_A)
    site.settle()
    site.record(probed=None)
    respond(site, plain, event)
    site.cleanup.run_once()
    assert site.parts.rollouts.needs_recheck == {site.function}
    site.ready()
    assert site.is_open is stays
    assert isinstance(site.recorded.rollout, Rollout) is not stays


# Wrappers of earlier releases.


@cases((TOKEN_A, True), (ANONYMOUS, True), (PRIVATE, False))
def test_wrapper_is_outdated_until_next_build(configuration, is_outdated, site):
    site.run(configuration)
    assert not public_access.has_outdated_wrapper(site.recorded)
    site.record(strict_wrappers=())
    started = site.build(configuration, b"2")
    assert public_access.has_outdated_wrapper(site.recorded) is is_outdated
    site.complete(started)
    site.settle()
    assert not public_access.has_outdated_wrapper(site.recorded)
    assert site.is_open is is_outdated


@pytest.fixture
def exposed(site, monkeypatch):
    """A function with an outdated wrapper, whose address the previous release has left open."""
    site.run(TOKEN_A)
    with monkeypatch.context() as previous_release:
        previous_release.setattr(public_access, "has_outdated_wrapper", lambda _: False)
        site.record(strict_wrappers=())
        assert site.is_open
    return site


@cases(same_settings=False, waiting_for_its_renewal=True)
def test_upgrade_closes_the_address_of_an_outdated_wrapper(lags, exposed):
    if lags:
        exposed.reconfigure(
            delivery=replace(exposed.settings.delivery, scheduler_uri="http://scheduler.test")
        )
        exposed.parts.renewals.is_rolling_update = lambda: True
    exposed.cluster.calls.clear()
    reconciler = create_reconciler(exposed.parts, exposed.automation.updates.process_observation)

    for _ in range(2):
        reconciler.run_once()

    assert exposed.cluster.calls[0] == ("delete", "DomainMapping", HOST)
    assert (exposed.is_open, exposed.recorded.deployment.number) == (False, 1)
    conditions = {each.reason: each for each in status_of(exposed.describe()).conditions}
    assert "public URL is closed" in conditions["WrapperOutdated"].title
    assert "deploy FOLDER --name tp1/p1 --force" in conditions["WrapperOutdated"].remedies[0].command


@cases(
    rollback=lambda site, _: site.do(site.rollback("1")),
    as_a_prebuilt_image=lambda site, image: site.specify(image=image, configuration=TOKEN_A),
)
def test_outdated_wrapper_never_gets_the_address_back(restore, exposed):
    image = exposed.recorded.deployment.image
    exposed.complete(exposed.build(TOKEN_A, b"2"), image_digest=OTHER_DIGEST)
    exposed.settle()
    assert exposed.is_open

    restore(exposed, image)
    exposed.settle()

    assert not exposed.is_open


# A deployment that Knative may have switched to, although the record does not say so.

CANARY = RolloutPolicy(steps=(10,))


@cases(at_once=None, canary=CANARY)
def test_address_stays_closed_while_a_replaced_private_revision_may_serve(policy, site):
    site.run(ANONYMOUS)
    site.configure(PRIVATE)
    site.configure(replace(ANONYMOUS, max_scale=3, rollout=policy))
    assert not site.is_open
    site.build(replace(ANONYMOUS, max_scale=4, rollout=policy))
    assert not site.is_open
    site.settle()
    assert site.is_open


def test_address_stays_closed_while_a_private_canary_may_serve(site):
    site.run(ANONYMOUS)
    site.configure(replace(PRIVATE, rollout=CANARY))
    site.settle()
    site.build(replace(ANONYMOUS, max_scale=3, rollout=CANARY))
    assert not site.is_open
    site.settle()
    assert site.is_open
    site.build(replace(ANONYMOUS, max_scale=4, rollout=CANARY))
    assert site.is_open


@cases(True, False)
def test_address_stays_closed_until_an_unblocked_route_has_left_a_private_revision(is_stable_private, site):
    site.run(PRIVATE if is_stable_private else ANONYMOUS)
    site.configure(replace(PRIVATE, max_scale=2))
    site.configure(ANONYMOUS)
    blocked = BlockedRoute(failed_revision="lambda-00001", ready_revision="lambda-00003", percent=0)
    site.automation.updates.process_observation(
        site.function, RolloutObserved(number=3, ready=False, blocked=blocked)
    )
    assert (site.traffic, site.is_open) == ({"latest": 100}, False)
    site.settle()
    assert site.is_open
