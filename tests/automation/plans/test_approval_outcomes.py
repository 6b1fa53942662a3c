"""Approval gates: pending plans, who may approve them, and how they end."""

import contextlib
import datetime
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from automation.durable.open_runs import OpenRun
from automation.errors import ApprovalDenied, InvalidEvent, PlanOutdated
from automation.events.configuration import Configuration, Durable
from automation.events.model import Sender
from automation.events.outbox_events import Kind
from automation.functions.approval_policy import ApprovalOutcome
from automation.functions.status import status_of
from automation.outbox.derived_events import OutboxConfig, outbox_events
from automation.outbox.state_changes import StateChange
from automation.plans.pending_plan_index import Query
from components.settings.approval_rules import GateSettings, InvalidRules, parse
from tests.automation.conftest import CODE, OTHER_DIGEST, WRAPPERS, World
from tests.automation.factories import NOW, approving, dry, with_meta
from tests.automation.fakes import raise_unavailable
from tests.automation.tables import cases, expect_error
from tests.support.hypothesis_budget import examples

DELETING = '[{"name": "no-deleting", "when": {"steps": ["replace", "delete"], "kinds": ["Service"]}}]'
BUILDING = GateSettings(rules='[{"name": "building", "when": {"kinds": ["Job"]}}]')
HOUR, EARLIER_ID = 3600, "plan-" + "0" * 32


@pytest.fixture
def gated(make_world):
    """A running function whose deletion is pending approval for an hour.

    The settings have changed, so any update would modify its objects.
    """
    world = make_world(gates=GateSettings(rules=DELETING, expiry_seconds=HOUR))
    world.roll_out()
    world.reconfigure(function_log_level="debug")
    world.clock.forward(minutes=5)
    world.before, world.deletion = dict(world.cluster.objects), world.delete("d1", world.clock.now)
    world.pending_approval = world.do(by("ann", world.deletion))
    world.approval_instructions = approving(world.deletion, world.pending_approval)
    return world


def by(name, event, **permissions):
    return with_meta(event, sender=Sender(name=name, **permissions))


def outcomes(world, id="d1"):
    return [(event["status"], event["reason"]) for event in world.describe()["events"] if event["id"] == id]


@cases(
    ("{", ["invalid JSON"]),
    ("[]", ["1 to 32 rules"]),
    ('[1, {"x": 1}]', ["rule 1: expected an object", "rule 2: unknown field 'x'", "rule 2: name"]),
    ('[{"name": "A b", "when": {}}]', ["name is 'A b'", "when is {}"]),
    ('[{"when": {"steps": ["remove"], "kind": "Job"}}]', ["unknown field 'kind'", "steps is ['remove']"]),
    ('[{"name": "a", "when": {"rights": "lost", "kinds": []}}]', ["kinds is []", "rights is 'lost'"]),
    ('[{"name": "a", "when": {"cores_above": -1, "gib_above": "2"}}]', ["cores_above is -1", "gib_above is"]),
    ('[{"name": "a", "when": {"more_than": true}}]', ["more_than is True"]),
    (f"{DELETING[:-1]}, {DELETING[1:]}", ["'no-deleting' is used by several rules"]),
)
def test_rule_errors_are_reported_together(text, problems):
    with pytest.raises(InvalidRules) as error:
        parse(text)
    assert [problem for problem in problems if problem not in "\n".join(error.value.problems)] == []


def test_gated_event_is_pending_until_rejected(gated, caplog):
    pending_approval, shown = gated.pending_approval, gated.describe()["parked"]
    assert (pending_approval.status, pending_approval.kind, pending_approval.fields["gates"]) == (
        "parked",
        "plan",
        ["no-deleting"],
    )
    assert (pending_approval.fields["changes"], shown["event_id"], shown["parked_by"]) == (
        {"delete": 5},
        "d1",
        "ann",
    )
    assert (shown["plan_id"], shown["expires_at"]) == (
        pending_approval.fields["plan_id"],
        pending_approval.fields["expires_at"],
    )
    gated.clock.forward(minutes=5)
    gated.objects.put = raise_unavailable  # a failure to index the plan must not fail the event
    again = gated.do(gated.deletion)
    assert "failed to index a pending plan" in caplog.text
    assert (again.message, again.fields | {"steps": 0}) == (
        pending_approval.message,
        pending_approval.fields | {"steps": 0},
    )
    assert sorted(map(str, again.fields["steps"])) == sorted(map(str, pending_approval.fields["steps"]))
    assert gated.do(dry(gated.deletion)).fields["plan_id"] == shown["plan_id"] in pending_approval.message
    assert gated.parts.gates.counts() == {"parked": 1, "approved": 0, "expired": 0, "rejected": 0}
    assert gated.parts.planner.reject(gated.function, shown["plan_id"], ApprovalOutcome())
    assert (outcomes(gated)[0][0], gated.cluster.objects) == ("rejected", gated.before)


def test_pending_plan_emits_one_alert(gated):
    config = OutboxConfig(kinds=frozenset(Kind) - {Kind.CDEVENTS}, environment="dev", url_of=str)
    after = gated.recorded
    change = StateChange(
        before=replace(after, pending_approval=None), after=after, event=gated.deletion, now=NOW
    )
    (alert,) = outbox_events(change, config)
    assert alert.type == "io.knative.lambda.notification.alert.warning"
    assert alert.data["annotations"]["planId"] == after.pending_approval.plan_id
    assert (alert.data["startsAt"][11:16], alert.data["endsAt"][11:16]) == ("12:05", "13:05")
    assert outbox_events(replace(change, before=after), config) == ()


@cases(("d1", {}), ("d2", {}), ("d1", {"reason": "again"}))
def test_approver_needs_permission_and_must_differ(id, others, gated):
    event = replace(with_meta(gated.deletion, id=id), **others)
    approval = approving(event, gated.do(by("user-1", event, also=("Eve@example.com",))))
    for name in ("ANN", "eve@example.com", "user-1"):
        with expect_error("must be approved by another sender", ApprovalDenied):
            gated.do(by(name, approval, approves=True))
    with expect_error("lacks the approve permission", ApprovalDenied):
        gated.do(by("bob", approval))
    gated.ready()  # neither this nor another replica outdates a plan
    gated.restart()
    assert gated.do(by("bob", approval, deploys=False, approves=True)).status == "deleted"
    assert (gated.describe()["parked"], gated.parts.gates.counts()["approved"]) == (None, 1)


def test_dry_run_does_not_bypass_gate(make_world):
    world = make_world(gates=GateSettings(rules=DELETING))
    start = approving(world.build_start(), world.do(dry(world.build_start())))
    with expect_error("lacks the deploy permission", ApprovalDenied):
        world.do(by("bob", start, deploys=False, approves=True))
    world.complete(world.do(by("ann", start)))
    deletion = approving(world.delete(), world.do(dry(world.delete())))
    with expect_error("requires approval (gates: no-deleting)", ApprovalDenied):
        world.do(by("ann", deletion, approves=True))


def test_stored_plan_of_0_1_0_is_outdated(gated):
    stored = replace(gated.recorded.pending_approval, base_version="7", plan_id=EARLIER_ID)
    gated.record(pending_approval=stored)
    with expect_error("is outdated: the current plan for this event is", PlanOutdated):
        gated.do(with_meta(gated.deletion, plan_id=EARLIER_ID))


def test_only_later_event_supersedes_pending_plan(gated):
    assert gated.do(gated.delete("older", gated.clock.ago(minutes=1))).status == "skipped"
    assert gated.describe()["parked"]["event_id"] == "d1"
    gated.parts.plans.store_event(plan := gated.pending_approval.fields["plan_id"], b"{}")
    gated.clock.forward(minutes=1)
    assert "that was pending approval (plan-" in gated.start("e7", force=True).fields["notes"][0]
    ((status, reason),) = outcomes(gated)
    assert (status, gated.describe()["parked"]) == ("superseded", None)
    assert (reason.startswith("superseded by "), reason.endswith(" e7")) == (True, True)
    assert gated.parts.plans.read_event(plan) is None, "its event is kept no longer"


@cases("a result", "a request")
def test_other_event_outdates_plan(other, make_world):
    world = make_world(gates=GateSettings(rules=DELETING))
    world.roll_out()
    started, deletion = world.start(force=True), world.delete("d1")
    pending_approval = world.do(deletion)
    result = world.build_complete(started, image_digest=OTHER_DIGEST)
    world.do(result if other == "a result" else world.function_deploy(code={"parser.py": CODE + b"#"}))
    assert (world.describe()["parked"]["event_id"], world.describe()["parked"]["outdated"]) == ("d1", True)
    with pytest.raises(PlanOutdated):
        world.do(approving(deletion, pending_approval))
    assert world.do(approving(deletion, world.do(deletion))).status == "deleted"


def test_ungated_event_is_applied_without_plan(gated):
    gated.reconfigure(gates=GateSettings())
    gated.engine.preview = None
    reply = gated.do(gated.deletion)
    assert (reply.status, "notes" in reply.fields, outcomes(gated)) == ("deleted", False, [("deleted", None)])


def test_pending_build_survives_sweeps_and_upgrades(make_world, monkeypatch):
    """Another release writes other objects, and builds with other files of its own."""
    world = make_world(gates=BUILDING)
    world.start("e1")
    world.put(CODE + b"# newer\n")
    pending_approval = world.start("e2")
    assert (pending_approval.status, outcomes(world, "e1")[0][0], world.cleanup.run_once()) == (
        "parked",
        "superseded",
        0,
    )
    assert "that was pending approval (plan-" in pending_approval.fields["notes"][0]
    monkeypatch.setitem(WRAPPERS["python"], "__main__.py", b"print('newer')\n")
    world.reconfigure(function_log_level="debug")
    assert world.do(approving(world.build_start("e2"), pending_approval)).status == "started"


async def test_deletion_that_stops_runs_needs_approval(make_world):
    rule = '{"name": "runs", "when": {"runs_above": 0, "steps": ["delete"], "kinds": ["Service"]}}'
    world = make_world(gates=GateSettings(rules=f"[{rule}]"))
    world.specify(image="registry.test/a:1", configuration=Configuration(durable=Durable()))
    world.parts.open_runs.add(world.function, OpenRun(1, "a"))
    fields = (await world.send(world.delete())).fields
    assert fields["summary"][-1] == {"about": "runs", "text": "1 durable run is stopped", "attention": True}
    assert datetime.datetime.fromisoformat(fields["expires_at"]) == world.clock.ago(days=-1), "by default"
    assert not world.recorded.is_gone
    world.parts.open_runs.remove(world.function, OpenRun(1, "a"))
    assert (fields["gates"], world.do(world.delete()).status) == (["runs"], "deleted")


@cases("run_once", "expire_approvals", "next event", "approval")
def test_unapproved_plan_expires_once(finder, gated):
    rounds = [getattr(one.cleanup, finder, int) for one in (gated, gated.replica(), gated)]
    gated.clock.forward(seconds=HOUR - 1)
    assert [one() for one in rounds] == [0, 0, 0]
    gated.clock.forward(seconds=1 + (finder == "expire_approvals"))
    gated.do(dry(gated.build_start()))
    assert gated.parts.gates.counts()["expired"] == 0, "a dry run records nothing"
    assert [one() for one in rounds] == [rounds[0] is not int, 0, 0]
    assert gated.cluster.objects == gated.before
    if finder == "next event":
        gated.start()
    late = gated.do(gated.approval_instructions)
    assert (late.status, "expired" in late.message) == ("skipped", True)
    with pytest.raises(PlanOutdated):
        gated.do(with_meta(gated.approval_instructions, id="d2"))
    assert (gated.describe()["parked"], outcomes(gated)[0][0]) == (None, "expired")
    assert finder == "approval" or (
        gated.cleanup.expire_approvals(),
        gated.parts.gates.counts()["expired"],
    ) == (0, 1)


TOUCHING = '[{"name": "touching", "when": {"steps": ["update", "replace", "delete"], "kinds": ["Service"]}}]'
STEPS = ["build", "delete", "complete", "approve", "approve", "again", "lost", "time", "rounds", "restart"]


@settings(max_examples=examples(8))
@given(steps=st.lists(st.tuples(st.sampled_from(STEPS), st.integers(0, 90)), min_size=6, max_size=14))
def test_no_event_order_bypasses_gate(tmp_path_factory, steps):
    def image():
        return world.container()["image"] if "Service" in world.cluster.kinds() else None

    world = World(tmp_path_factory.mktemp("state"), gates=GateSettings(rules=TOUCHING, expiry_seconds=HOUR))
    sent, approvals, agreed, started = [], [], set(), None
    for what, number in [("build", 0), ("complete", 0), ("build", 1), *steps]:
        world.clock.forward(seconds=1, minutes=number * (what == "time"))
        if what in ("build", "lost"):
            world.put(CODE + b"#" * number)
        if what == "restart":
            world.restart()
        if what == "rounds":
            world.cleanup.expire_approvals()
            world.cleanup.run_once()
        events = {"approve": approvals, "again": sent, "build": [world.build_start(time=world.clock.now)]}
        events["delete"] = [world.delete(time=world.clock.now)]
        if what == "complete":
            events[what] = [world.build_complete(started, image_digest=f"sha256:{number % 7:064}")]
        before, objects, waited = image(), dict(world.cluster.objects), (world.describe() or {}).get("parked")
        if choice := events.get(what):
            event, reply = choice[number % len(choice)], None
            with contextlib.suppress(PlanOutdated, InvalidEvent):
                reply = world.do(event)
                sent.append(event)
            if reply is None or reply.status == "parked":
                assert world.cluster.objects == objects
                approvals += [approving(event, reply)] if reply else []
            elif reply.status == "started":
                started = reply
                agreed |= {reply.fields["content_hash"]} if event.meta.plan_id else set()
            if before and image() != before and getattr(event, "content_hash", None) not in agreed:
                assert event in approvals
                assert not (waited and waited["plan_id"] == event.meta.plan_id and waited["outdated"])
        shown = [one for one in [world.describe()["parked"]] if one]
        assert all(datetime.datetime.fromisoformat(one["expires_at"]) > world.clock.now for one in shown)
        listed = world.parts.plans.page(Query()).plans
        assert [one["plan_id"] for one in listed] == [one["plan_id"] for one in shown]


@cases(("tp1/p1", "parked"), ("tp1/p1-too", "started"))
def test_function_rule_affects_only_named_functions(name, status, make_world):
    rule = f'{{"name": "one", "when": {{"functions": ["{name}"]}}}}'
    assert make_world(gates=GateSettings(rules=f"[{rule}]")).start().status == status


def test_plan_names_the_pending_change_that_it_replaces(make_world):
    world = make_world(gates=BUILDING)
    first = world.do(by("ann", world.function_deploy("e1", code={"parser.py": CODE})))
    second = world.function_deploy("e2", code={"parser.py": CODE + b"#"})
    replaced = f"the change by ann that is pending approval ({first.fields['plan_id']})"

    assert {"about": "replaces", "text": replaced, "attention": True} in world.do(dry(second)).fields[
        "summary"
    ]
    pending = world.do(second)
    assert f"replaces: {replaced}" in world.describe()["parked"]["summary"]

    world.parts.planner.reject(world.function, pending.fields["plan_id"], ApprovalOutcome(reason="not now"))
    (condition,) = status_of(world.describe()).conditions
    assert condition.line == "the function is not deployed: rejected: not now"


def test_confirming_another_plan_records_what_became_of_the_pending_one(gated):
    change = gated.build_start("e7", force=True)

    gated.do(approving(change, gated.do(dry(change))))

    assert "was superseded" in gated.parts.plans.end_reason(gated.pending_approval.fields["plan_id"])
