"""An operator's event with `thirdpartyid`, whose type and data a customer may have chosen."""

import itertools
import json

import pytest

from automation.events import event_rules
from automation.events.function_ids import tenant_of
from automation.events.model import FunctionId
from automation.events.parser import ACCEPTED_TYPES
from automation.events.types import PING, TYPES
from automation.invocations.subscribers import Subscription
from components.manifests.function import START_EVENT, start_source
from components.settings.functions import FunctionSettings
from components.settings.tenants import TenantSettings
from kn_lambda import Client, InvalidRequest
from kn_lambda.sdk import client as sdk
from service.endpoints.event_endpoints import EVENT_PATHS
from tests.service.messages import DELETE, alone_in_a_batch, binary, structured, with_headers
from tests.service.rest_harness import client_of
from tests.service.test_backend_api import NAME, STAGED, Backend
from tests.service.test_tenant_events import INLINE, secret_variable


def in_header(mode):
    """The message of a sender in binary mode that passes on a customer's body and content type."""
    return lambda *event, thirdpartyid, **more: with_headers(
        mode(*event, **more), ce_thirdpartyid=thirdpartyid
    )


MODES = [binary, structured, alone_in_a_batch, in_header(structured), in_header(alone_in_a_batch)]
DISGUISED_TYPES = [f"{PING} ", f" {DELETE}", DELETE.replace(".", "%2E", 1), f'"{DELETE}"']


@pytest.fixture(params=[False, True], ids=["shared", "isolated"])
def world(make, request):
    tenants, functions = TenantSettings(isolation=request.param), FunctionSettings(shared_sources=("chain",))
    return make(
        Backend, holder="name=backend rights=deploy", settings={"tenants": tenants, "functions": functions}
    )


@pytest.mark.parametrize(
    ("named", "other"), [("acme", "shop"), ("acme..test", "acme"), ("acme", "acme..test")]
)
async def test_no_type_route_or_mode_reaches_another_tenant(world, named, other):
    await world.submit(name=f"{other}/parser")
    world.settle()
    data = {
        "third_party_id": other,
        "parser_id": "parser",
        "payload": {},
        "spec": INLINE,
        "image_uri": "r.test/a:b",
    }
    before, client = world.snapshot_all(), client_of(world)

    for kind, path, mode in itertools.product(ACCEPTED_TYPES, EVENT_PATHS, MODES):
        status = {"status": "success"} if kind.endswith("build.complete") else {}
        response = await client.post_event(mode(kind, data | status, thirdpartyid=named), path)
        assert (response.status_code, "thirdpartyid is" in response.text) == (403, True), (kind, path)

    assert (world.snapshot_all(), world.starts.sent) == (before, [])
    assert world.describe()["phase"] == "ready"


async def test_body_cannot_override_the_header(world):
    message = with_headers(structured(DELETE, thirdpartyid="acme"), ce_thirdpartyid="shop")

    response = await client_of(world).post_event(message, "/events")

    assert (response.status_code, "differs from the header" in response.text) == (400, True)


@pytest.mark.parametrize("kind", DISGUISED_TYPES)
async def test_custom_event_cannot_become_a_command(world, kind):
    message = structured(kind, thirdpartyid="acme", allownosubscribers=True)

    response = await client_of(world).post_event(message, "/events")

    assert (response.status_code, world.starts.sent) == (400, [])


def test_client_publishes_no_command(nobody):
    assert sdk._PLATFORM_TYPE == event_rules._PLATFORM_TYPE
    assert sdk._AMBIGUOUS_IN_TYPE == event_rules._AMBIGUOUS_IN_TYPE
    for kind, tenant in itertools.product([*TYPES, *DISGUISED_TYPES], ["acme", None]):
        with pytest.raises(InvalidRequest, match="type"):
            Client(nobody, "t" * 32, timeout=1).publish(kind, {}, tenant=tenant)


async def test_promotion_and_shared_source_still_work(world):
    await world.submit(name=STAGED)
    world.settle()
    for tenant in ("bank", "shop"):
        world.automation.subscribers.put(
            FunctionId(tenant, "a"), Subscription(json.dumps([{"type": "block"}]))
        )

    async def list_takers(**attributes):
        reply = await client_of(world).post_event(structured("block", **attributes), "/events")
        return reply.json()["takers"]

    assert await list_takers(source="chain") == ["bank/a", "shop/a"]
    assert await list_takers(source="network.notifi.shop", thirdpartyid="bank") == ["bank/a"]
    spec = {"source": {"type": "stage", "stage": {"name": "test"}}}
    assert (await world.command("function.deploy", {"spec": spec}, NAME, thirdpartyid="acme")).is_success


async def test_operator_of_trusting_tenants_chooses_source_image_and_secrets(make):
    settings = {"tenants": TenantSettings(isolation=False), "functions": FunctionSettings(own_secrets=False)}
    world = make(Backend, holder="name=backend rights=deploy", settings=settings)
    world.store.objects[world.settings.source_bucket, "global/parser/parser/parser.py"] = b"def handler(e): 1"
    image = {"type": "image", "image": {"repository": f"{world.settings.registry}/ours", "tag": "1"}}

    for kind, data in [
        ("build.start", {}),
        ("function.deploy", {"spec": {"source": image} | secret_variable("function-database")}),
    ]:
        response = await world.command(kind, data, thirdpartyid="acme")
        assert response.is_success, response.text


def test_id_cannot_imitate_the_source_of_another_tenant():
    assert tenant_of({"type": START_EVENT, "source": start_source("parsers.shop.x")}) == "parsers.shop.x"
