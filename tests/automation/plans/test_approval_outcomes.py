"""Gates: rules and the plans that trip them, and events whose plans wait for approval."""

import asyncio
import dataclasses

import pytest

from automation.durable.journal import OpenRun
from automation.errors import ApprovalDenied, PlanOutdated
from automation.events.configuration import Configuration, Durable
from automation.events.model import Kind, Reply, Sender
from automation.functions import approvals, record
from automation.functions.approvals import Ending
from automation.functions.plans import Plan
from automation.functions.program import function_program
from automation.functions.state import RolloutObserved
from automation.outbox.sent_events import OutboxConfig, StateChange, outbox_events
from automation.planning import reject
from automation.stack_cleanup import StackCleanup
from components import naming
from components.settings.approval_rules import GateSettings, InvalidRules, parse
from tests.automation import worlds
from tests.automation.conftest import CODE, WRAPPERS, World
from tests.automation.functions.test_approvals import step
from tests.automation.worlds import approving, dry, with_meta

DELETING = '[{"name": "no-deleting", "when": {"steps": ["replace", "delete"], "kinds": ["Service"]}}]'
BUILDING = '[{"name": "building", "when": {"kinds": ["Job"]}}]'
HOUR = 3600


@pytest.fixture
async def gated(tmp_path):
    world = World(tmp_path, gates=GateSettings(rules=DELETING, expiry_seconds=HOUR))
    world.put()
    yield world
    await world.automation.close(5)


async def parked_deletion(world, id="d1"):
    """Roll a function out, and have its deletion parked."""
    await world.deploy()
    return await world.send(world.delete(id))


@pytest.mark.parametrize(("suffix", "status"), [("", "parked"), ("-too", "started")])
async def test_a_rule_that_names_functions_holds_up_no_others(tmp_path, suffix, status):
    rule = f'{{"name": "one", "when": {{"functions": ["tp1/p1{suffix}"]}}}}'
    world = World(tmp_path, gates=GateSettings(rules=f"[{rule}]"))
    world.put()

    assert (await world.send(world.build_start())).status == status
    await world.automation.close(5)


async def test_the_deletion_of_a_function_waits_for_approval_if_runs_would_be_stopped(tmp_path):
    rule = '{"name": "runs", "when": {"runs_above": 0, "steps": ["delete"], "kinds": ["Service"]}}'
    world = World(tmp_path, gates=GateSettings(rules=f"[{rule}]"))
    durable = Configuration(durable=Durable())
    await world.send(world.function_deploy(image="registry.test/other:1", configuration=durable))
    world.parts.open_runs.add(world.function, OpenRun(1, "a"))

    parked = await world.send(world.delete())
    assert (parked.status, parked.fields["gates"]) == ("parked", ["runs"])
    assert parked.fields["summary"][-1] == {
        "about": "runs",
        "text": "1 durable run is stopped",
        "attention": True,
    }

    world.parts.open_runs.remove(world.function, OpenRun(1, "a"))
    assert (await world.send(world.delete())).status == "deleted"
    await world.automation.close(5)


@pytest.mark.parametrize(
    ("text", "problems"),
    [
        ("{", ["it is not valid JSON"]),
        ("[]", ["1 to 32 rules"]),
        ("[1]", ["rule 1: give an object"]),
        ('[{"name": "A b", "when": {}}]', ["name is 'A b'", "when is {}"]),
        (
            '[{"name": "a", "when": {"steps": ["remove"], "kind": "Job", "more_than": true}}, {"x": 1}]',
            [
                "'kind' means nothing",
                "steps is ['remove']",
                "more_than is True",
                "rule 2: 'x'",
                "rule 2: name",
            ],
        ),
        ('[{"name": "a", "when": {"rights": "lost", "kinds": []}}]', ["kinds is []", "rights is 'lost'"]),
        (
            '[{"name": "a", "when": {"cores_above": -1, "gib_above": "2"}}]',
            ["cores_above is -1", "gib_above is"],
        ),
        (
            '[{"name": "a", "when": {"more_than": 1}}, {"name": "a", "when": {"more_than": 2}}]',
            ["'a' is the name of several rules"],
        ),
    ],
)
def test_mistakes_in_rules_are_reported_together(text, problems):
    with pytest.raises(InvalidRules) as refused:
        parse(text)

    found = "\n".join(refused.value.problems)
    assert [problem for problem in problems if problem not in found] == []


async def test_an_event_whose_plan_trips_a_gate_is_parked_with_its_plan_and_changes_no_object(gated):
    await gated.deploy()
    before = dict(gated.cluster.objects)

    parked = await gated.send(gated.delete("d1"))

    assert (parked.status, parked.kind, parked.fields["gates"]) == ("parked", "plan", ["no-deleting"])
    assert parked.fields["changes"] == {"delete": 5}
    assert parked.fields["plan_id"] in parked.message
    assert gated.cluster.objects == before
    shown = gated.describe(gated.function)
    assert (shown["phase"], shown["parked"]["event_id"]) == ("updating", "d1")
    assert shown["parked"]["plan_id"] == parked.fields["plan_id"]
    assert gated.parts.gates.counts == {"parked": 1, "approved": 0, "expired": 0, "rejected": 0}


@pytest.mark.parametrize("id", ["d1", "d2"])
async def test_a_parked_event_is_carried_out_after_its_approval_also_by_a_new_replica(gated, id):
    parked = await parked_deletion(gated)
    await gated.automation.close(5)
    gated.restart()

    reply = await gated.send(approving(gated.delete(id), parked))

    assert reply.status == "deleted"
    assert gated.cluster.objects == {}
    assert gated.describe(gated.function)["parked"] is None
    assert gated.parts.gates.counts["approved"] == 1


def parked_earlier(world, **fields):
    """Have the plan that waits recorded as releases did whose ids stood for objects; return its id."""
    stack, state = naming.stack_name("tp1", "p1"), world.automation.state(world.function)
    known = dataclasses.replace(state.parked, base_version="7", plan_id=f"plan-{'0' * 32}", **fields)
    program = function_program(dataclasses.replace(state, parked=known), world.settings)
    world.engine.up(stack, program, expect=world.engine.outputs(stack).version, message="")
    return Reply(status="parked", message="", fields={"plan_id": known.plan_id})


async def test_a_plan_that_an_earlier_release_parked_can_be_approved(gated):
    await parked_deletion(gated)

    assert (await gated.send(approving(gated.delete("d1"), parked_earlier(gated)))).status == "deleted"


@pytest.mark.parametrize(
    ("event", "fields"),
    [("d2", {}), ("d1", {"outdated": True}), ("d1", {"changes": {"delete": 4}}), ("d1", {"steps": ()})],
)
async def test_a_plan_of_an_earlier_release_does_not_approve_another_event_or_plan(gated, event, fields):
    await parked_deletion(gated)

    with pytest.raises(PlanOutdated):
        await gated.send(approving(gated.delete(event), parked_earlier(gated, **fields)))

    assert "Service" in gated.cluster.kinds()


async def test_a_plan_stays_valid_when_the_revision_becomes_ready(gated):
    parked = await parked_deletion(gated)
    seen = RolloutObserved(number=1, ready=True, revision="p1-00001")

    assert gated.automation.apply(gated.function, seen)

    assert not gated.describe(gated.function)["parked"]["outdated"]
    assert (await gated.send(approving(gated.delete("d1"), parked))).status == "deleted"


async def test_a_plan_stays_valid_when_the_service_is_upgraded(tmp_path, monkeypatch):
    """Another release writes other objects, and builds with other files of its own."""
    world = World(tmp_path, gates=GateSettings(rules=BUILDING))
    world.put()
    parked = await world.send(world.build_start("e1"))
    await world.automation.close(5)
    monkeypatch.setitem(WRAPPERS["python"], "__main__.py", b"print('newer')\n")
    world.settings = dataclasses.replace(world.settings, function_log_level="debug")
    world.restart()

    assert not world.describe(world.function)["parked"]["outdated"]
    assert (await world.send(approving(world.build_start("e1"), parked))).status == "started"
    await world.automation.close(5)


async def test_a_repeated_parked_event_gets_the_same_reply_and_is_parked_once(gated):
    parked = await parked_deletion(gated)
    gated.clock.forward(minutes=5)

    again = await gated.send(gated.delete("d1"))

    same = {key: value for key, value in parked.fields.items() if key != "steps"}
    assert (again.status, again.message) == (parked.status, parked.message)
    assert {key: value for key, value in again.fields.items() if key != "steps"} == same
    assert sorted(map(str, again.fields["steps"])) == sorted(map(str, parked.fields["steps"]))
    assert gated.parts.gates.counts["parked"] == 1
    assert (await gated.send(dry(gated.delete("d1")))).fields["plan_id"] == parked.fields["plan_id"]


async def test_an_approval_of_an_outdated_plan_is_refused_and_the_event_planned_anew(gated):
    parked = await parked_deletion(gated)
    gated.put(CODE + b"# newer\n")
    await gated.send(gated.build_start("e7"))
    before = dict(gated.cluster.objects)

    with pytest.raises(PlanOutdated):
        await gated.send(approving(gated.delete("d1"), parked))

    assert gated.cluster.objects == before
    anew = await gated.send(gated.delete("d1"))
    assert anew.status == "parked"
    assert (await gated.send(approving(gated.delete("d1"), anew))).status == "deleted"


async def test_a_later_event_supersedes_a_parked_one(gated):
    await parked_deletion(gated)
    gated.clock.forward(minutes=1)
    gated.put(CODE + b"# newer\n")

    reply = await gated.send(gated.build_start("e7"))

    told = gated.describe(gated.function)
    assert told["parked"] is None
    (ended,) = [one for one in told["events"] if one["id"] == "d1"]
    assert (ended["status"], ended["reason"].partition(" ")[2]) == ("superseded", "e7 took its place")
    assert "that waited for approval (plan-" in reply.fields["notes"][0]


async def test_an_event_that_no_rule_holds_any_more_is_carried_out_and_replaces_nothing(gated):
    await parked_deletion(gated)
    gated.parts.gates.rules = ()

    reply = await gated.send(gated.delete("d1"))

    assert (reply.status, "notes" in reply.fields) == ("deleted", False)
    assert [one["status"] for one in gated.describe(gated.function)["events"] if one["id"] == "d1"] == [
        "deleted"
    ]


async def test_an_event_that_waits_takes_the_place_of_the_one_before(tmp_path):
    world = World(tmp_path, gates=GateSettings(rules=BUILDING))
    world.put()
    await world.send(world.build_start("e1"))
    world.put(CODE + b"# newer\n")

    reply = await world.send(world.build_start("e2"))

    told = world.describe(world.function)
    assert (reply.status, told["parked"]["event_id"]) == ("parked", "e2")
    assert ("e1", "superseded") in {(one["id"], one["status"]) for one in told["events"]}
    assert "that waited for approval (plan-" in reply.fields["notes"][0]
    await world.automation.close(5)


async def test_the_result_of_a_build_outdates_a_parked_plan_and_leaves_it_parked(gated):
    await gated.deploy()
    gated.put(CODE + b"# newer\n")
    started = await gated.send(gated.build_start())
    parked = await gated.send(gated.delete("d1"))

    await gated.send(gated.build_complete(started, image_digest="sha256:" + "e" * 64))

    shown = gated.describe(gated.function)["parked"]
    assert (shown["event_id"], shown["outdated"]) == ("d1", True)
    with pytest.raises(PlanOutdated):
        await gated.send(approving(gated.delete("d1"), parked))


async def test_an_older_event_does_not_supersede_a_parked_one(gated):
    await gated.deploy()
    early = gated.clock.now
    gated.clock.forward(minutes=5)
    await gated.send(gated.delete("d2", gated.clock.now))

    late = await gated.send(gated.delete("d1", early))

    assert late.status == "skipped"
    assert gated.describe(gated.function)["parked"]["event_id"] == "d2"


@pytest.mark.parametrize("swept", [True, False], ids=["swept", "seen-by-the-next-event"])
async def test_a_plan_that_nobody_approves_expires(gated, swept):
    parked = await parked_deletion(gated)
    gated.clock.forward(seconds=HOUR)
    if swept:
        rounds = [await asyncio.to_thread(gated.cleanup.round) for _ in range(2)]
        assert rounds == [1, 0]
        assert gated.parts.gates.counts["expired"] == 1

    late = await gated.send(approving(gated.delete("d1"), parked))

    assert late.status == "skipped"
    assert "expired" in late.message
    with pytest.raises(PlanOutdated):
        await gated.send(approving(gated.delete("d2"), parked))
    assert "Service" in gated.cluster.kinds()
    shown = gated.describe(gated.function)
    assert shown["parked"] is None
    assert [event["status"] for event in shown["events"] if event["id"] == "d1"] == ["expired"]


async def test_a_plan_that_nobody_approves_expires_after_a_day_by_default(tmp_path):
    world = World(tmp_path, gates=GateSettings(rules=DELETING))
    world.put()
    await parked_deletion(world)

    world.clock.forward(seconds=24 * HOUR - 1)
    assert await asyncio.to_thread(world.cleanup.expire) == 0
    world.clock.forward(seconds=2)
    assert await asyncio.to_thread(world.cleanup.expire) == 1
    await world.automation.close(5)


async def test_an_expiry_is_counted_once_by_several_replicas(gated):
    await parked_deletion(gated)
    replica = StackCleanup(gated.parts, gated.automation.apply, gated.automation.expire)
    rounds = (gated.cleanup.expire, replica.expire, gated.cleanup.expire)
    gated.clock.forward(seconds=HOUR - 1)
    assert [await asyncio.to_thread(one) for one in rounds] == [0, 0, 0]
    gated.clock.forward(seconds=2)

    assert [await asyncio.to_thread(one) for one in rounds] == [1, 0, 0]

    assert gated.parts.gates.counts["expired"] == 1


async def test_an_expiry_recorded_by_another_event_is_counted(gated):
    await parked_deletion(gated)
    gated.clock.forward(seconds=HOUR)

    assert (await gated.send(dry(gated.build_start()))).status == "planned"
    assert gated.parts.gates.counts["expired"] == 0, "a dry run records nothing"
    await gated.send(gated.build_start())

    assert gated.parts.gates.counts["expired"] == 1
    assert await asyncio.to_thread(gated.cleanup.expire) == 0


async def test_a_plan_of_a_forgotten_function_is_not_counted_as_expired(tmp_path):
    """Its name is listed until it would have expired."""
    two_days = 48 * HOUR
    world = World(tmp_path, gates=GateSettings(rules=DELETING, expiry_seconds=two_days))
    world.put()
    parked = await parked_deletion(world)
    await world.send(approving(world.delete("d1"), parked))
    world.clock.forward(hours=25)
    assert await asyncio.to_thread(world.cleanup.round) == 1
    plan_id = parked.fields["plan_id"]

    assert world.parts.plans.function_of(plan_id) == world.function
    assert await asyncio.to_thread(reject, world.function, plan_id, Ending(), world.parts) is None
    world.clock.forward(seconds=two_days - 25 * HOUR - 1)
    assert await asyncio.to_thread(world.cleanup.expire) == 0
    world.clock.forward(seconds=2)
    assert await asyncio.to_thread(world.cleanup.expire) == 0
    await world.automation.close(5)


async def test_a_function_with_a_parked_first_build_is_not_forgotten(tmp_path):
    world = World(tmp_path, gates=GateSettings(rules=BUILDING, expiry_seconds=HOUR))
    world.put()

    parked = await world.send(world.build_start("e1"))

    assert parked.status == "parked"
    assert world.cleanup.round() == 0
    assert (await world.send(approving(world.build_start("e1"), parked))).status == "started"
    await world.automation.close(5)


@pytest.fixture
async def upgraded(gated):
    """A world whose settings have changed since its function has: each update would change its objects."""
    await gated.deploy()
    await gated.automation.close(5)
    gated.settings = dataclasses.replace(gated.settings, function_log_level="debug")
    gated.restart()
    return gated


@pytest.mark.parametrize("end", ["rejected", "expired"])
async def test_a_plan_waits_and_ends_without_a_change_of_objects_after_other_settings(upgraded, end):
    before = dict(upgraded.cluster.objects)

    parked = await upgraded.send(upgraded.delete("d1"))
    shown = upgraded.describe(upgraded.function)["parked"]
    assert (shown["plan_id"], shown["expires_at"]) == (parked.fields["plan_id"], parked.fields["expires_at"])
    if end == "rejected":
        assert reject(upgraded.function, shown["plan_id"], Ending(), upgraded.parts)
    else:
        upgraded.clock.forward(seconds=HOUR)
        assert upgraded.automation.expire(upgraded.function)

    assert upgraded.automation.state(upgraded.function).handled[-1].status == end
    assert upgraded.cluster.objects == before


async def test_the_sender_of_an_event_does_not_approve_it_after_other_settings(upgraded):
    event = upgraded.delete("d1")
    approval = approving(event, await upgraded.send(sent_by(event, "eve", approves=True)))

    with pytest.raises(ApprovalDenied, match="needs approval by another sender"):
        await upgraded.send(sent_by(approval, "eve", approves=True))

    assert (await upgraded.send(sent_by(approval, "bob", approves=True))).status == "deleted"


async def test_an_event_is_not_planned_without_gates(world, monkeypatch):
    monkeypatch.setattr(world.engine, "preview", None)

    assert (await world.send(world.build_start())).status == "started"


async def test_an_event_that_trips_no_gate_is_carried_out(gated):
    assert (await gated.send(gated.build_start())).status == "started"


def test_a_parked_plan_is_emitted_as_one_alert():
    event, before = worlds.delete(), worlds.running()
    parked = approvals.park(
        event.meta, Plan(version="1", steps=(step(),)), "plan-1", ("r",), worlds.NOW, HOUR
    )
    after = dataclasses.replace(before, parked=parked)
    telling = OutboxConfig(kinds=frozenset(Kind) - {Kind.CDEVENTS}, environment="dev", url_of=str)

    def told(before, after):
        change = StateChange(before=before, after=after, event=event, now=worlds.NOW)
        return [(one.type, one.data["annotations"]["planId"]) for one in outbox_events(change, telling)]

    assert told(before, after) == [("io.knative.lambda.notification.alert.warning", "plan-1")]
    assert told(after, after) == []
    assert record.loads(record.dumps(after)) == after


def sent_by(event, name, **fields):
    return with_meta(event, sender=Sender(name=name, **fields))


async def test_an_approval_by_the_sender_of_the_event_is_refused(gated):
    await gated.deploy()
    event = gated.delete("d1")
    parked = await gated.send(sent_by(event, "ann"))
    approval = approving(event, parked)

    for sender, why in [
        ({"name": "ann", "approves": True}, "needs approval by another sender"),
        ({"name": "eve"}, "no right to approve"),
    ]:
        with pytest.raises(ApprovalDenied, match=why):
            await gated.send(sent_by(approval, **sender))
    assert gated.automation.state(gated.function).parked.by == "ann"
    assert gated.describe(gated.function)["parked"]["parked_by"] == "ann"

    approved = await gated.send(sent_by(approval, "bob", deploys=False, approves=True))

    assert approved.status == "deleted"


@pytest.mark.parametrize(
    ("second", "others"),
    [
        pytest.param("d1", {}, id="the same event"),
        pytest.param("d2", {}, id="an equal event"),
        pytest.param("d1", {"reason": "again"}, id="the same event with other content"),
    ],
)
async def test_nobody_approves_what_they_have_sent_too(gated, second, others):
    await gated.deploy()
    await gated.send(sent_by(gated.delete("d1"), "ann"))
    event = dataclasses.replace(gated.delete(second), **others)
    approval = approving(event, await gated.send(sent_by(event, "user-1", also=("Eve@example.com",))))

    for name in ("ANN", "eve@example.com", "user-1"):
        with pytest.raises(ApprovalDenied, match="needs approval by another sender"):
            await gated.send(sent_by(approval, name, approves=True))

    assert (await gated.send(sent_by(approval, "bob", approves=True))).status == "deleted"


async def test_a_dry_run_opens_no_gate_to_the_holder_of_a_token(gated):
    await gated.deploy()
    event = gated.delete("d1")
    planned = await gated.send(sent_by(dry(event), "ann", approves=True))

    with pytest.raises(ApprovalDenied, match="trips no-deleting"):
        await gated.send(sent_by(approving(event, planned), "ann", approves=True))


async def test_an_approver_without_the_right_to_deploy_starts_no_event_that_is_not_parked(gated):
    event = gated.build_start("b1")
    planned = await gated.send(dry(event))

    with pytest.raises(ApprovalDenied, match="no right to deploy"):
        await gated.send(sent_by(approving(event, planned), "bob", deploys=False, approves=True))

    assert (await gated.send(sent_by(approving(event, planned), "ann"))).status == "started"


async def test_an_approval_without_a_token_is_accepted(gated):
    await gated.deploy()
    event = gated.delete("d1")
    parked = await gated.send(sent_by(event, "ann"))

    assert (await gated.send(approving(event, parked))).status == "deleted"
