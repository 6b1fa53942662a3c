"""The quotas of events, Secrets and tokens, and `kn-lambda tenants`."""

import asyncio
import json

import pytest

from automation.events.model import FunctionId
from automation.invocations.subscribers import Subscription
from components.settings.tenants import TenantSettings
from service.events.event_quota import WINDOW_SECONDS
from tests.service.clients import Client
from tests.service.messages import DELETE, TYPE_PREFIX, batch, binary, event, structured
from tests.service.rest_harness import TOKEN
from tests.service.tenant_harness import ACME, HELLO, SHOP, TOKEN_FILE, client_for
from tests.service.test_invocation_records import ADDRESS, AddressedPods

pytestmark = pytest.mark.virtual_clock

QUOTAS = {"*": {"functions": 3, "eventsPerSecond": 2, "secrets": 1, "tokens": 1}, "idle": {"functions": 0}}
ORDER = {"type": "order.created", "data": {}, "source": "ci"}


@pytest.fixture
def world(make):
    world = make(settings={"tenants": TenantSettings(quotas=json.dumps(QUOTAS))})
    world.write_tokens(*TOKEN_FILE)
    for tenant in ("acme", "shop"):
        world.automation.subscribers.put(
            FunctionId(tenant, "hello"), Subscription('[{"type": "order.created"}]')
        )
    return world


async def send(world, token=ACME, message=None):
    return await client_for(world, token).post_event(message or structured(**ORDER), "/events")


def rejections(world, quota):
    return world.parts.quotas.rejections[quota]


async def put_secret(world, function, key="KEY", **params):
    return await client_for(world).put(
        f"/functions/{function}/secrets/{key}", content=b"value", params=params
    )


async def test_events_above_the_quota_get_429_until_it_refills(world):
    responses = [await send(world) for _ in range(3)]
    assert [response.status_code for response in responses] == [202, 202, 429]
    assert responses[2].headers["retry-after"] == "1"
    assert responses[2].json()["error"] == (
        "quota exceeded: the eventsPerSecond quota of tenant acme is 2; retry in 0.5 s, or ask the "
        "operator to raise it in the stack key tenantQuotas"
    )
    assert (len(world.starts.sent), rejections(world, "eventsPerSecond")) == (2, 1)

    assert (await send(world, SHOP)).status_code == 202
    assert (await send(world, TOKEN, structured(**ORDER, thirdpartyid="acme"))).status_code == 202
    await asyncio.sleep(0.5)
    assert (await send(world)).status_code == 202


async def test_batch_is_accepted_or_rejected_as_a_whole(world):
    six = batch(*(event(**ORDER, id=str(number)) for number in range(6)))
    await send(world)
    assert ((await send(world, message=six)).status_code, len(world.starts.sent)) == (429, 1)

    await asyncio.sleep(0.5)
    assert ((await send(world, message=six)).status_code, len(world.starts.sent)) == (202, 7)
    assert (await send(world)).headers["retry-after"] == "3"


async def test_tenant_can_delete_a_function_while_events_use_up_the_quota(world):
    world.specify(function=HELLO, image="registry.test/other:1")
    assert [(await send(world)).status_code for _ in range(3)][-1] == 429
    deletion = structured(DELETE, {"third_party_id": "acme", "parser_id": "hello"})
    assert (await send(world, message=deletion)).is_success


async def test_functions_share_the_quota_with_credentials(make):
    pods = AddressedPods()
    pods.add("pod", HELLO, ADDRESS)
    settings = {"environment": "dev", "tenants": TenantSettings(quotas=json.dumps(QUOTAS))}
    world = make(settings=settings, parts={"pod_logs": pods})
    world.write_tokens(*TOKEN_FILE)
    await send(world)
    function, response = (
        Client(world.app, address=ADDRESS),
        ORDER | {"type": f"{TYPE_PREFIX}response.success"},
    )
    statuses = [
        (await function.post_event(binary(**fields), f"/publish/{HELLO}")).status_code
        for fields in (ORDER, ORDER, response)
    ]
    assert (statuses, len(world.starts.sent)) == ([202, 429, 429], 1)


async def test_secret_quota_counts_functions_that_have_a_secret(world):
    for function, key in ((HELLO, "A"), (HELLO, "B"), ("acme2/hello", "A")):
        assert (await put_secret(world, function, key)).status_code == 200
    for params in ({"dry_run": "true"}, {}):
        response = await put_secret(world, "acme/other", **params)
        assert (response.status_code, "the secrets quota of tenant acme is 1" in response.text) == (400, True)
    assert (len(world.secret_storage.user_values), rejections(world, "secrets")) == (3, 2)

    for key in "AB":
        await client_for(world).delete(f"/functions/{HELLO}/secrets/{key}")
    assert (await put_secret(world, "acme/other")).status_code == 200


async def test_shared_secret_counts_as_one_secret(world):
    for key in "AB":
        response = await client_for(world).put(f"/tenants/acme/secrets/{key}", content=b"value")
        assert response.status_code == 200
    assert (await put_secret(world, HELLO)).status_code == 400


async def test_secret_that_an_operator_has_deleted_no_longer_counts(world):
    await put_secret(world, HELLO)
    world.secret_storage.values.clear()
    assert (await put_secret(world, "acme/other")).status_code == 200


async def test_existing_secret_can_be_rotated_above_the_quota(world):
    await put_secret(world, HELLO)
    world.secret_storage.values["function-acme-other", "KEY"] = b"old"
    assert (await put_secret(world, "acme/other")).status_code == 200


async def test_token_quota_applies_to_each_tenant(world):
    responses = [
        await client_for(world, creator).post("/tokens", json={"name": "ci", "rights": ["read"]})
        for creator in (ACME, ACME, SHOP, TOKEN, TOKEN)
    ]
    assert [response.status_code for response in responses] == [201, 400, 201, 201, 201]
    assert "the tokens quota of tenant acme is 1; it already has 1; revoke a token" in responses[1].text


async def test_tenants_command_shows_usage_and_limits(world, terminal):
    world.specify(function=HELLO, image="registry.test/other:1")
    world.start(function=FunctionId("shop", "p1"))
    await put_secret(world, HELLO)
    await send(world)
    kn = await terminal(world)

    assert [" ".join(line.split()) for line in (await kn("tenants"))[1].splitlines()[1:]] == [
        "acme 1/3 10/500 0/100 0 0/10 0.1/2 1/1 0/1 1000/52000 1280/69632 0/4096 0/10 active",
        "idle 0/0 0/500 0/100 0 0/10 0/2 0/1 0/1 0/52000 0/69632 0/4096 0/10 active",
        "shop 1/3 10/500 0/100 1 0/10 0/2 0/1 0/1 1000/52000 1280/69632 1/4096 0/10 active",
    ]
    await asyncio.sleep(WINDOW_SECONDS)
    (acme,) = json.loads((await kn("tenants", "--tenant", "acme", "-o", "json"))[1])
    assert acme["quotas"]["instances"] == {"used": 10, "limit": 500}
    assert acme["quotas"]["eventsPerSecond"] == {"used": 0, "limit": 2}
    assert (await client_for(world, ACME).json("/tenants"))["tenants"] == [acme]
    assert await client_for(world, ACME).status("/tenants?third_party_id=shop") == 404
