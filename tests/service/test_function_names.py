"""A new function whose default name is taken or reserved gets its fallback name, everywhere."""

import json
from dataclasses import replace

import pytest

from automation.adapters.loki import pod_name_pattern
from automation.errors import InvalidEvent
from automation.events.configuration import Configuration, Durable
from automation.events.model import FunctionId
from automation.function_stacks.function_list import Query
from automation.functions.program import function_program
from automation.functions.state import FunctionState
from automation.invocations.event_sources import default_source, may_name_function
from automation.runs.pods import Peer
from components import naming
from tests.automation.colliding_ids import LEDGER, PREVIEW, PRODUCTION, SQUATTER
from tests.service.clients import Client
from tests.service.console_helpers import deletion
from tests.service.messages import TYPE_PREFIX, binary, structured
from tests.service.rest_harness import GATES, client_of
from tests.support.tinyserver import Response
from tests.support.waiting import eventually_async

TAKEN, FALLBACK = PREVIEW.name, PRODUCTION.renamed().name


@pytest.fixture
def world(make):
    return make(holder="rights=deploy")


def deploy(world, function):
    """Build and roll out a function, and return the name of its Service."""
    world.select_function(str(function))
    name = world.roll_out().fields["service_name"]
    world.ready()
    return name


def deploy_both(world):
    return [deploy(world, function) for function in (PREVIEW, PRODUCTION)]


def record_as_earlier_release(world, function):
    """Give a function a record under its default name, without a claim."""
    state = FunctionState(function=function, desired_at=world.clock())
    world.engine.up(function.stack, function_program(state, world.settings), expect="", message="")


def delete_and_forget(world, function):
    world.do(world.delete(function=function))
    world.clock.forward(hours=25)
    world.cleanup.run_once()
    assert world.describe(function) is None


def claims(world):
    return list(world.objects.keys(naming.NAME_CLAIMS))


@pytest.mark.parametrize("functions", [(PREVIEW, PRODUCTION), (PRODUCTION, PREVIEW)])
async def test_first_function_keeps_the_default_name(world, functions):
    first, second = functions

    assert [deploy(world, function) for function in functions] == [TAKEN, second.renamed().name]

    services = [service for (kind, _), service in world.cluster.objects.items() if kind == "Service"]
    assert {str(found): found.name for found in map(FunctionId.from_labels, services)} == {
        str(first): TAKEN,
        str(second): second.renamed().name,
    }


async def test_renamed_function_uses_nothing_of_the_other(world):
    deploy(world, PREVIEW)
    objects, stored, _ = world.snapshot_all()

    deploy(world, PRODUCTION)

    assert objects.items() <= world.cluster.objects.items()
    added = [value for key, value in world.cluster.objects.items() if key not in objects]
    stored_keys = [key for _, key in world.store.objects.keys() - stored.keys()]
    description = await client_of(world).json(f"/functions/{PRODUCTION}")
    assert TAKEN.removeprefix("lambda-") not in json.dumps([added, stored_keys, description])
    assert (description["renamed_to"], description["url"]) == (FALLBACK, world.settings.url_of(FALLBACK))

    world.do(world.delete())

    assert world.cluster.objects == objects


@pytest.mark.parametrize(
    ("name", "is_renamed"),
    [
        (SQUATTER.parser_id, True),
        ("api-00001-private", True),
        ("api-00001-deployment", True),
        ("api-dlx", True),
        ("api-private", False),
        ("report-2024", False),
    ],
)
async def test_names_that_knative_derives_are_reserved(world, name, is_renamed):
    function = FunctionId("acme", name)

    assert deploy(world, function) == (function.renamed() if is_renamed else function).name


async def test_existing_function_keeps_a_reserved_name(world):
    record_as_earlier_release(world, SQUATTER)

    assert deploy(world, SQUATTER) == f"{LEDGER.name}-00002"
    delete_and_forget(world, SQUATTER)
    assert deploy(world, SQUATTER) == f"{LEDGER.name}-00002"


async def test_plain_name_needs_no_claim_and_no_second_stack(world):
    function, read = FunctionId("acme", "hello"), world.stacks_read()

    assert (await world.automation.lookups.resolve(function), read) == (function, [])
    deploy(world, function)

    assert (set(read), claims(world)) == ({function.stack}, [])


@pytest.mark.parametrize("create", [deploy, record_as_earlier_release])
async def test_name_of_a_deleted_function_is_not_reused(world, create):
    create(world, PREVIEW)
    delete_and_forget(world, PREVIEW)

    assert [deploy(world, function) for function in (PRODUCTION, PREVIEW)] == [FALLBACK, TAKEN]


async def test_function_that_loses_the_claim_is_renamed(world):
    create = world.objects.create

    def let_other_function_go_first(key, body):
        world.objects.create = create
        assert world.parts.names.claim(PREVIEW)
        return create(key, body)

    world.objects.create = let_other_function_go_first

    assert [deploy(world, function) for function in (PRODUCTION, PREVIEW)] == [FALLBACK, TAKEN]


async def test_dry_run_predicts_the_name_and_claims_nothing(world):
    def plan(function):
        world.select_function(str(function))
        event = world.build_start()
        reply = world.do(replace(event, meta=replace(event.meta, dry_run=True)))
        return reply.fields["reply"]["service_name"]

    assert (plan(PRODUCTION), claims(world)) == (TAKEN, [])
    deploy(world, PREVIEW)
    assert plan(PRODUCTION) == FALLBACK


async def test_events_reach_the_renamed_function(make, other_program):
    world = make(settings={"function_url": f"{other_program.url}/{{name}}"})
    paths = []
    other_program.handler = lambda request: (
        paths.append(request.path) or Response(200, {}, {"connection": "close"})
    )
    deploy_both(world)

    await Client(world.app).post_event(binary(type="order.paid", data={}), f"/delivery/{PRODUCTION}")
    settings = await Client(world.app).json(f"/delivery/{PRODUCTION}")

    assert (paths, settings["renamed_to"]) == ([f"/{FALLBACK}"], FALLBACK)


@pytest.mark.parametrize("durable", [None, Durable()])
async def test_invocation_reaches_the_renamed_function(world, durable):
    deploy_both(world)
    if durable:
        world.specify(configuration=Configuration(durable=durable), specified_fields=frozenset({"durable"}))
        world.ready()
    event = structured(type=f"{TYPE_PREFIX}invoke.sync", subject=str(PRODUCTION), data={})

    await client_of(world).post_event(event, "/events")

    (name, *_), *_ = await eventually_async(lambda: world.functions.called)
    assert name.endswith(FALLBACK)


async def test_pods_and_events_are_attributed_to_the_renamed_function(make):
    world = make(settings={"environment": "dev"})
    deploy_both(world)
    source = default_source(await world.automation.lookups.resolve(PRODUCTION))

    for account, is_own in ((TAKEN, False), (FALLBACK, True)):
        peer = Peer(address="10.0.0.1", claimed_pod="", service_account=account)
        assert await world.automation.lookups.is_pod_of(peer, PRODUCTION) is is_own
    assert may_name_function(source)
    assert world.parts.function_list.find_by_name(source.rpartition("/")[2]) == PRODUCTION


async def test_function_without_a_record_does_not_get_the_logs_of_the_other(world):
    deploy(world, PREVIEW)
    pattern = pod_name_pattern(PRODUCTION, world.automation.deps.state)

    assert naming.revision_pods(f"{FALLBACK}-00001") in pattern
    assert naming.revision_pods(f"{TAKEN}-00001") not in pattern


async def test_renamed_function_is_listed_with_its_tenant(world):
    deploy_both(world)

    page = await world.automation.live_status.page(Query(third_party_id=PRODUCTION.third_party_id))

    assert {FunctionId.from_json(entry).name for entry in page.functions} == {TAKEN, FALLBACK}


async def test_plan_of_a_renamed_function_is_listed_and_rejected(make):
    world = make(gates=GATES, holder="name=bob rights=read,approve")
    deploy_both(world)
    plan_id = (await Client(world.app).post_event(deletion(PRODUCTION), "/")).json()["plan_id"]

    assert [plan["plan_id"] for plan in (await client_of(world).json("/plans"))["plans"]] == [plan_id]
    assert (await client_of(world).post(f"/plans/{plan_id}/reject", json={})).status_code == 200
    assert world.recorded.pending_approval is None


async def test_renamed_function_may_not_run_the_images_of_the_other(world):
    build = replace(world.settings.build, source_place=naming.OWN)
    world.reconfigure(build=build, tenants=replace(world.settings.tenants, isolation=False))
    record_as_earlier_release(world, PREVIEW)

    def run_image_of(name):
        image = f"{world.settings.image_repository}:{name.removeprefix('lambda-')}-0123abcd"
        return world.send(world.function_deploy(function=PRODUCTION, image=image))

    with pytest.raises(InvalidEvent, match="is not allowed"):
        await run_image_of(TAKEN)
    assert (await run_image_of(FALLBACK)).fields["service_name"] == FALLBACK
