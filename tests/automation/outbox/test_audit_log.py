"""Audit events of changes that are in no function's record."""

from dataclasses import replace
from itertools import chain

import pytest

from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.function_ids import tenant_of
from automation.events.outbox_events import Kind
from automation.outbox.audit_log import AuditEntry
from automation.outbox.audit_store import AuditQuery
from automation.tenants import stored_data
from tests.automation.outbox_harness import EmittingWorld, validated_data
from tests.support.waiting import eventually


def entry(tenant="acme"):
    return AuditEntry(action="token.create", resource_name="ci", tenant=tenant, user="ann")


def send(world):
    world.automation.audit_log.send_stored(lambda: False)
    return [validated_data(event) for event in world.broker.events]


@pytest.fixture
def world(tmp_path, automations):
    return EmittingWorld(tmp_path)


async def test_event_outlasts_an_outage_of_the_broker_and_a_restart(world):
    world.broker.failing = 1
    async with world.automation.audit_log.record(entry()):
        pass
    with pytest.raises(DependencyUnavailable):
        send(world)
    world.broker.failing = 0
    world.restart()

    [data] = send(world)

    assert (data["action"], data["resource"], data["user"]) == ("token.create", "token", "ann")
    assert (data["details"], list(world.objects.keys("audit-events/"))) == ({"status": "applied"}, [])


async def test_interrupted_change_is_reported_once_it_cannot_finish(world):
    with pytest.raises(DependencyUnavailable):
        async with world.automation.audit_log.record(entry()):
            raise DependencyUnavailable("the API server did not respond")

    assert send(world) == []
    world.clock.forward(minutes=5)
    assert [data["details"] for data in send(world)] == [{"status": "unknown"}]


async def test_rejected_change_and_dry_run_have_no_event(world):
    async with world.automation.audit_log.record(entry(), dry_run=True):
        pass
    with pytest.raises(InvalidEvent):
        async with world.automation.audit_log.record(entry()):
            raise InvalidEvent("over quota")

    world.clock.forward(days=1)
    assert send(world) == []


@pytest.mark.parametrize(
    ("tenant", "audience"),
    [("acme", "acme"), ("acme..qa", "acme..qa"), ("acme..pr-*", "acme"), ("", "_environment")],
)
async def test_event_belongs_to_the_tenant_of_the_change(world, tenant, audience):
    async with world.automation.audit_log.record(entry(tenant)):
        pass

    send(world)

    assert [tenant_of(event) for event in world.broker.events] == [audience]


async def test_nothing_is_stored_if_audit_events_are_off(tmp_path, automations):
    world = EmittingWorld(tmp_path, kinds=frozenset({Kind.LIFECYCLE}))

    async with world.automation.audit_log.record(entry()):
        assert list(world.objects.keys("audit-events/")) == []


def kept(world, **query):
    events, _ = world.automation.audit_log.store.read(AuditQuery(limit=100, **query))
    return [(event["user"], event["resourceName"]) for event in events]


async def test_command_is_kept_while_the_broker_is_down(world):
    world.broker.failing = 1
    await world.send(
        world.function_deploy(code={"parser.py": b"def handler(event): pass"}, language="python")
    )
    assert eventually(lambda: kept(world, third_party_id="tp1"))[0][1] == "tp1/p1"


async def test_interrupted_change_is_kept_and_a_rejected_one_is_not(world):
    for error in (InvalidEvent("over quota"), DependencyUnavailable("no response")):
        with pytest.raises(type(error)):
            async with world.automation.audit_log.record(replace(entry(), user=error.message)):
                raise error
    world.clock.forward(minutes=5)
    send(world)

    assert kept(world) == [("no response", "ci")]


async def test_events_are_read_by_user_tenant_and_time(world):
    times = []
    for number, (user, tenant) in enumerate(
        [("ann", "acme"), ("a/b", "acme..qa"), ("ann", "acme2"), ("ann", "")]
    ):
        world.clock.forward(seconds=1)
        times.append(world.clock())
        async with world.automation.audit_log.record(
            replace(entry(tenant), user=user, resource_name=str(number))
        ):
            pass

    def numbers(**query):
        return "".join(name for _, name in kept(world, **query))

    assert (numbers(), numbers(user="ann"), numbers(user="a/b")) == ("3210", "320", "1")
    assert (numbers(third_party_id="acme"), numbers(third_party_id="acme..qa")) == ("10", "1")
    assert numbers(since=times[1], until=times[3]) == "21"
    _, after = world.automation.audit_log.store.read(AuditQuery(limit=2, user="ann"))
    assert numbers(user="ann", after=after) == "0"


async def test_events_outlast_their_tenant(world):
    for change in (
        entry(),
        entry("acme..qa"),
        replace(entry(), action="tenant.delete", resource_name="acme"),
    ):
        async with world.automation.audit_log.record(change):
            pass

    for key in chain.from_iterable(stored_data.find_keys(world.objects, "acme")):
        world.objects.delete(key)

    assert len(kept(world)) == len(kept(world, third_party_id="acme")) == 3
