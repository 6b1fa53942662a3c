"""What users are told while a function waits for capacity."""

import json

import pytest

from automation.functions.capacity import assess_capacity
from automation.functions.environment_status import EnvironmentObservations, environment_conditions
from automation.functions.shortages import QUOTA_FULL, Shortage
from service.rest.environment import _restrict
from tests.automation.factories import FUNCTION
from tests.automation.instances import LABELS, NO_NODE, PENDING, QUOTA, READY, define_revision
from tests.automation.tables import cases


@cases(
    nodes=([PENDING], [], Shortage(NO_NODE)),
    further_instance=([PENDING, READY], [], Shortage(NO_NODE, has_instance=True)),
    quota=([], [define_revision()], Shortage(QUOTA_FULL, QUOTA)),
    admission_policy=([], [define_revision(message='pods "x" is forbidden: a policy denied it')], None),
    job=([PENDING | {"metadata": {"labels": LABELS}}], [], None),
    running=([READY], [], None),
)
def test_only_full_nodes_and_quotas_are_a_shortage(pods, revisions, shortage):
    assert assess_capacity(pods, revisions).get(FUNCTION) == shortage


@pytest.fixture
def world(make):
    world = make(holder="rights=deploy")
    world.specify(image="registry.test/other:1", function=FUNCTION)
    world.ready(function=FUNCTION)
    world.parts.capacity.list_rejected_revisions = lambda: [define_revision()]
    full = {"metadata": {"name": "operators-own"}, "status": {"hard": {"pods": "7"}, "used": {"pods": "7"}}}
    world.parts.capacity.list_quotas = lambda: [full]
    world.parts.capacity.run_once()
    return world


async def test_commands_name_the_shortage(world, terminal):
    run = await terminal(world)
    world.parts.functions.call = lambda *_: None

    async def read_output(*command):
        return " ".join("".join((await run(*command))[1:]).split())

    for command in (["ls"], ["describe", str(FUNCTION)], ["invoke", str(FUNCTION)]):
        output = await read_output(*command)
        assert f"waiting for capacity: {QUOTA_FULL}" in output
    assert "operators-own" not in json.dumps(await world.automation.live_status.describe(FUNCTION))
    assert f"raise the quota {QUOTA}" in await read_output("doctor")
    world.parts.capacity.shortages = {}
    assert "failing" not in await read_output("ls")


async def test_consumer_keeps_one_delivery_waiting(world):
    settings = await world.automation.lookups.delivery_settings(FUNCTION)
    assert (settings["concurrency"], settings["waits_for_capacity"]) == (1, True)


def test_tenant_sees_neither_the_quota_nor_other_tenants():
    observed = EnvironmentObservations(shortages=dict.fromkeys(("a/f", "b/f"), Shortage(QUOTA_FULL, QUOTA)))
    (condition,) = environment_conditions(_restrict(observed, "a"))
    assert condition.line.startswith(f"1 function waiting for capacity: {QUOTA_FULL}")
    assert not any(text in json.dumps(condition.as_json()) for text in ("b/f", "operators-own", "pods="))
    assert not environment_conditions(_restrict(observed, "c"))
