"""A platform with two tenants. `shop` has one object of every kind, and `acme` has one function."""

import contextlib
import hashlib
import json
from dataclasses import replace

from automation.events.model import FunctionId, Release
from automation.invocations.subscribers import Subscription
from tests.service.clients import Client
from tests.service.console_helpers import SAME_ORIGIN, deletion
from tests.service.dead_letter_helpers import running_dead_letter_service
from tests.service.durable_helpers import deploy_refunds, start_waiting_run
from tests.service.rest_harness import GATES, TOKEN, bearer, client_of
from tests.service.shop_harness import WORKS, FakeInvocationHistory, ShopHarness

PAYROLL, HELLO = FunctionId("shop", "payroll"), FunctionId("acme", "hello")
ACME, SHOP = "acme-0123456789abcdef", "shop-0123456789abcdef"
TOKEN_FILE = (
    "name=root rights=deploy,approve,tokens",
    f"{ACME} name=amy rights=deploy,approve,tokens tenant=acme",
    f"{SHOP} name=sam rights=deploy,approve,tokens tenant=shop",
)
CORRELATION_ID = "order-4711"


def client_for(world, token=TOKEN):
    """Return a client with a token, which the console's pages also accept."""
    return Client(world.app, bearer(token) | SAME_ORIGIN, "https://service")


@contextlib.asynccontextmanager
async def two_tenants(folder, **settings):
    """Yield the platform. `ids` has the IDs of shop's objects, and `letters` is the dead-letter service."""
    async with running_dead_letter_service(folder / "letters", folder / "tokens") as letters:
        parts = {"calls": FakeInvocationHistory()}
        world = ShopHarness(
            folder, console=True, gates=GATES, parts=parts, dead_letters_url=letters.url, **settings
        )
        try:
            world.letters = letters
            world.write_tokens(*TOKEN_FILE)
            world.ids = await _populate(world)
            yield world
        finally:
            await world.close()


async def _populate(world):
    root = client_of(world)
    await world.roll_out(HELLO, WORKS)
    await deploy_refunds(world)
    durable_run = await start_waiting_run(root)
    await world.roll_out(PAYROLL, f"{WORKS}# payroll\n", release=Release(id="payroll-v1"))
    world.automation.subscribers.put(PAYROLL, Subscription('[{"type": "payroll.due"}]'))
    world.automation.health_monitor.unknown = frozenset({FunctionId("shop", "payroll-lost")})
    world.log(PAYROLL, json.dumps({"msg": "payroll ran", "correlation_id": CORRELATION_ID}), 5)
    world.letters.store_dead_letter("payroll-1", subject=str(PAYROLL), source="shop")
    run = world.fail_call(PAYROLL, 1, revision=1, minutes_ago=5, correlation_id=CORRELATION_ID)
    # Sent without a token, so that every approver may approve it.
    plan = (await Client(world.app).post_event(deletion(PAYROLL), "/")).json()
    build = world.latest_build(PAYROLL)
    await root.put(f"/functions/{PAYROLL}/secrets/API_KEY", content=b"payroll")
    await root.put("/tenants/shop/secrets/API_KEY", content=b"payroll")
    token = await root.post("/tokens", json={"name": "payroll", "rights": ["read"], "tenant": "shop"})
    return {
        "key": "API_KEY",
        "token_id": token.json()["id"],
        "third_party_id": PAYROLL.third_party_id,
        "parser_id": PAYROLL.parser_id,
        "revision": "1",
        "sha256": hashlib.sha256(b"").hexdigest(),
        "build_id": build.build_id,
        "plan_id": plan["plan_id"],
        "run_id": run,
        "letter": (await root.get("/api/dlq/letters")).json()["letters"][0]["id"],
        "arn:path": f"arn/durable-execution/x/{durable_run}",
        "function:path": replace(PAYROLL, parser_id="refunds").name,
        "digest": build.content_hash,
    }
