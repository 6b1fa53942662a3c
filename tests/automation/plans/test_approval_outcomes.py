"""Gates: events whose plans wait for approval, who approves them, and how else they end."""

import contextlib
import datetime
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from automation.durable.journal import OpenRun
from automation.errors import ApprovalDenied, InvalidEvent, PlanOutdated
from automation.events.configuration import Configuration, Durable
from automation.events.model import Kind, Sender
from automation.functions.approvals import ApprovalOutcome
from automation.outbox.sent_events import OutboxConfig, StateChange, outbox_events
from automation.pending_plans import Query
from automation.planning import reject
from components.settings.approval_rules import GateSettings, InvalidRules, parse
from tests.automation.conftest import CODE, OTHER_DIGEST, WRAPPERS, World
from tests.automation.fakes import away
from tests.automation.tables import cases, refused
from tests.automation.worlds import NOW, approving, dry, with_meta
from tests.searching import examples

DELETING = '[{"name": "no-deleting", "when": {"steps": ["replace", "delete"], "kinds": ["Service"]}}]'
BUILDING = GateSettings(rules='[{"name": "building", "when": {"kinds": ["Job"]}}]')
HOUR, EARLIER_ID = 3600, "plan-" + "0" * 32


@pytest.fixture
def gated(make_world):
    """A function runs, and its deletion waits for an hour. Other settings would change its objects."""
    world = make_world(gates=GateSettings(rules=DELETING, expiry_seconds=HOUR))
    world.roll_out()
    world.reconfigure(function_log_level="debug")
    world.clock.forward(minutes=5)
    world.before, world.deletion = dict(world.cluster.objects), world.delete("d1", world.clock.now)
    world.parked = world.do(by("ann", world.deletion))
    world.approval_instructions = approving(world.deletion, world.parked)
    return world


def by(name, event, **rights):
    return with_meta(event, sender=Sender(name=name, **rights))


def ends(world, id="d1"):
    return [(one["status"], one["reason"]) for one in world.describe()["events"] if one["id"] == id]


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
def test_mistakes_in_rules_are_reported_together(text, problems):
    with pytest.raises(InvalidRules) as error:
        parse(text)
    assert [one for one in problems if one not in "\n".join(error.value.problems)] == []


def test_an_event_that_trips_a_gate_is_parked_once_and_is_rejected_with_no_object_changed(gated, caplog):
    parked, shown = gated.parked, gated.describe()["parked"]
    assert (parked.status, parked.kind, parked.fields["gates"]) == ("parked", "plan", ["no-deleting"])
    assert (parked.fields["changes"], shown["event_id"], shown["parked_by"]) == ({"delete": 5}, "d1", "ann")
    assert (shown["plan_id"], shown["expires_at"]) == (parked.fields["plan_id"], parked.fields["expires_at"])
    gated.clock.forward(minutes=5)
    gated.objects.put = away  # the list of plans is no reason to fail
    again = gated.do(gated.deletion)
    assert "failed to index a pending plan" in caplog.text
    assert (again.message, again.fields | {"steps": 0}) == (parked.message, parked.fields | {"steps": 0})
    assert sorted(map(str, again.fields["steps"])) == sorted(map(str, parked.fields["steps"]))
    assert gated.do(dry(gated.deletion)).fields["plan_id"] == shown["plan_id"] in parked.message
    assert gated.parts.gates.counts() == {"parked": 1, "approved": 0, "expired": 0, "rejected": 0}
    assert reject(gated.function, shown["plan_id"], ApprovalOutcome(), gated.parts)
    assert (ends(gated)[0][0], gated.cluster.objects) == ("rejected", gated.before)


def test_a_parked_plan_is_emitted_as_one_alert(gated):
    config = OutboxConfig(kinds=frozenset(Kind) - {Kind.CDEVENTS}, environment="dev", url_of=str)
    after = gated.recorded
    change = StateChange(before=replace(after, parked=None), after=after, event=gated.deletion, now=NOW)
    (alert,) = outbox_events(change, config)
    assert alert.type == "io.knative.lambda.notification.alert.warning"
    assert alert.data["annotations"]["planId"] == after.parked.plan_id
    assert (alert.data["startsAt"][11:16], alert.data["endsAt"][11:16]) == ("12:05", "13:05")
    assert outbox_events(replace(change, before=after), config) == ()


@cases(("d1", {}), ("d2", {}), ("d1", {"reason": "again"}))
def test_a_plan_is_approved_by_somebody_with_the_right_who_has_not_sent_it_too(id, others, gated):
    event = replace(with_meta(gated.deletion, id=id), **others)
    approval = approving(event, gated.do(by("user-1", event, also=("Eve@example.com",))))
    for name in ("ANN", "eve@example.com", "user-1"):
        with refused("must be approved by another sender", ApprovalDenied):
            gated.do(by(name, approval, approves=True))
    with refused("lacks the approve permission", ApprovalDenied):
        gated.do(by("bob", approval))
    gated.ready()  # neither this nor another replica outdates a plan
    gated.restart()
    assert gated.do(by("bob", approval, deploys=False, approves=True)).status == "deleted"
    assert (gated.describe()["parked"], gated.parts.gates.counts()["approved"]) == (None, 1)


def test_a_dry_run_opens_no_gate_and_lets_no_approver_deploy(make_world):
    world = make_world(gates=GateSettings(rules=DELETING))
    start = approving(world.build_start(), world.do(dry(world.build_start())))
    with refused("lacks the deploy permission", ApprovalDenied):
        world.do(by("bob", start, deploys=False, approves=True))
    world.complete(world.do(by("ann", start)))
    deletion = approving(world.delete(), world.do(dry(world.delete())))
    with refused("requires approval (gates: no-deleting)", ApprovalDenied):
        world.do(by("ann", deletion, approves=True))


@cases(
    ("d1", {}),
    ("d2", {}),
    ("d1", {"outdated": True}),
    ("d1", {"changes": {"delete": 4}}),
    ("d1", {"steps": ()}),
)
def test_a_plan_of_a_release_whose_ids_stood_for_objects_approves_its_own_event_and_steps(id, other, gated):
    gated.record(parked=replace(gated.recorded.parked, base_version="7", plan_id=EARLIER_ID, **other))
    with refused("…" if other or id != "d1" else "", PlanOutdated):
        assert gated.do(with_meta(gated.deletion, id=id, plan_id=EARLIER_ID)).status == "deleted"


def test_a_later_event_supersedes_a_parked_one_and_an_older_one_does_not(gated):
    assert gated.do(gated.delete("older", gated.clock.ago(minutes=1))).status == "skipped"
    assert gated.describe()["parked"]["event_id"] == "d1"
    gated.parts.plans.keep_event(plan := gated.parked.fields["plan_id"], b"{}")
    gated.clock.forward(minutes=1)
    assert "that was pending approval (plan-" in gated.start("e7", force=True).fields["notes"][0]
    ((status, reason),) = ends(gated)
    assert (status, gated.describe()["parked"]) == ("superseded", None)
    assert (reason.startswith("superseded by "), reason.endswith(" e7")) == (True, True)
    assert gated.parts.plans.read_event(plan) is None, "its event is kept no longer"


@cases("a result", "a request")
def test_another_event_outdates_a_plan_whose_event_is_then_planned_anew(other, make_world):
    world = make_world(gates=GateSettings(rules=DELETING))
    world.roll_out()
    started, deletion = world.start(force=True), world.delete("d1")
    parked = world.do(deletion)
    result = world.build_complete(started, image_digest=OTHER_DIGEST)
    world.do(result if other == "a result" else world.function_deploy(code={"parser.py": CODE + b"#"}))
    assert (world.describe()["parked"]["event_id"], world.describe()["parked"]["outdated"]) == ("d1", True)
    with pytest.raises(PlanOutdated):
        world.do(approving(deletion, parked))
    assert world.do(approving(deletion, world.do(deletion))).status == "deleted"


def test_an_event_that_no_rule_holds_any_more_is_carried_out_unplanned_and_replaces_nothing(gated):
    gated.reconfigure(gates=GateSettings())
    gated.engine.preview = None
    reply = gated.do(gated.deletion)
    assert (reply.status, "notes" in reply.fields, ends(gated)) == ("deleted", False, [("deleted", None)])


def test_a_first_build_waits_in_the_place_of_the_one_before_over_sweeps_and_upgrades(make_world, monkeypatch):
    """Another release writes other objects, and builds with other files of its own."""
    world = make_world(gates=BUILDING)
    world.start("e1")
    world.put(CODE + b"# newer\n")
    parked = world.start("e2")
    assert (parked.status, ends(world, "e1")[0][0], world.cleanup.round()) == ("parked", "superseded", 0)
    assert "that was pending approval (plan-" in parked.fields["notes"][0]
    monkeypatch.setitem(WRAPPERS["python"], "__main__.py", b"print('newer')\n")
    world.reconfigure(function_log_level="debug")
    assert world.do(approving(world.build_start("e2"), parked)).status == "started"


async def test_the_deletion_of_a_function_waits_if_runs_would_be_stopped(make_world):
    rule = '{"name": "runs", "when": {"runs_above": 0, "steps": ["delete"], "kinds": ["Service"]}}'
    world = make_world(gates=GateSettings(rules=f"[{rule}]"))
    world.specify(image="registry.test/a:1", configuration=Configuration(durable=Durable()))
    world.parts.open_runs.add(world.function, OpenRun(1, "a"))
    told = (await world.send(world.delete())).fields
    assert told["summary"][-1] == {"about": "runs", "text": "1 durable run is stopped", "attention": True}
    assert datetime.datetime.fromisoformat(told["expires_at"]) == world.clock.ago(days=-1), "by default"
    world.parts.open_runs.remove(world.function, OpenRun(1, "a"))
    assert (told["gates"], world.do(world.delete()).status) == (["runs"], "deleted")


@cases("round", "expire", "next event", "approval")
def test_a_plan_that_nobody_approves_expires_once_whoever_finds_that(finder, gated):
    rounds = [getattr(one.cleanup, finder, int) for one in (gated, gated.replica(), gated)]
    gated.clock.forward(seconds=HOUR - 1)
    assert [one() for one in rounds] == [0, 0, 0]
    gated.clock.forward(seconds=1 + (finder == "expire"))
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
    assert (gated.describe()["parked"], ends(gated)[0][0]) == (None, "expired")
    assert finder == "approval" or (gated.cleanup.expire(), gated.parts.gates.counts()["expired"]) == (0, 1)


TOUCHING = '[{"name": "touching", "when": {"steps": ["update", "replace", "delete"], "kinds": ["Service"]}}]'
STEPS = ["build", "delete", "complete", "approve", "approve", "again", "lost", "time", "rounds", "restart"]


@settings(max_examples=examples(8))
@given(steps=st.lists(st.tuples(st.sampled_from(STEPS), st.integers(0, 90)), min_size=6, max_size=14))
def test_events_in_any_order_pass_no_gate_without_approval(tmp_path_factory, steps):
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
def test_a_rule_that_names_functions_holds_up_no_others(name, status, make_world):
    rule = f'{{"name": "one", "when": {{"functions": ["{name}"]}}}}'
    assert make_world(gates=GateSettings(rules=f"[{rule}]")).start().status == status
