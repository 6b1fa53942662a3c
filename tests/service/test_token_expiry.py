"""Tokens with a time to live, and the tokens of SSO users."""

import datetime
import json
import re

import pytest

from automation.secrets import stored_tokens
from tests.service.clients import error_text
from tests.service.console_helpers import browser_of, deletion, sign_in
from tests.service.rest_harness import GATES, TOKEN
from tests.service.tenant_harness import client_for
from tests.service.test_stored_tokens import create, whoami_status
from tests.service.test_token_creators import EARLIER_FIELDS, access_of, create_chain

PAGE = "/console/token"


@pytest.fixture
def start(make, issuer):
    def start(tokens=True):
        rights = {"*": frozenset({"deploy", "approve", "tokens"})}
        identity = issuer.settings(tokens=tokens, tenant_claim="org", tenant_rights=rights)
        world = make(console=True, gates=GATES, holder="name=root rights=deploy,tokens", identity=identity)
        world.automation.stored_tokens.now = world.clock
        return world

    return start


async def create_as_user(user, hours=12):
    page = await user.post(PAGE, data={"hours": hours})
    assert (page.status_code, page.headers["cache-control"]) == (200, "no-store")
    return re.search(r"knl_\w+", page.text)[0]


async def test_token_expires_with_its_sessions_and_descendants(start):
    world = start()
    [parent] = await create_chain(world, TOKEN, "parent", ttl_seconds=60)
    children = [
        (await create(world, parent["token"], ttl_seconds=seconds)).json() for seconds in (None, 3600, 30)
    ]
    await sign_in(browser := browser_of(world), parent["token"])

    for seconds, expected in [(29, [200] * 5), (1, [200] * 4 + [401]), (30, [401] * 5)]:
        world.clock.forward(seconds=seconds)
        statuses = [await whoami_status(world, token["token"]) for token in (parent, *children)]
        assert [(await browser.get("/console")).status_code, *statuses] == expected
    assert (await client_for(world).json("/tokens"))["tokens"] == []


async def test_expired_token_frees_its_place_and_earlier_releases_reject_it(start, monkeypatch):
    world = start()
    monkeypatch.setattr(stored_tokens, "MAX_TOKENS", 1)
    [token] = await create_chain(world, TOKEN, "short", ttl_seconds=60)
    assert json.loads(world.token_storage.document)[token["id"]].keys() - EARLIER_FIELDS == {"expires_at"}
    assert "limit" in error_text(await create(world, TOKEN), 400)

    world.clock.forward(seconds=60)

    assert (await create(world, TOKEN)).status_code == 201


async def test_cli_sets_a_valid_time_to_live(start, terminal):
    kn = await terminal(world := start())
    for ttl in (0, -1, True, 1.5, "1h", 10**30):
        assert "ttl_seconds" in error_text(await create(world, TOKEN, ttl_seconds=ttl), 400)
    for ttl in ("90", "0d", "soon", ""):
        assert (await kn("token", "create", "ci", "--all-tenants", "--ttl", ttl))[0] == 2

    await kn("token", "create", "ci", "--all-tenants", "--ttl", "2d")

    (_, row) = (await kn("token", "ls"))[1].splitlines()
    assert (world.clock() + datetime.timedelta(days=2)).isoformat(timespec="seconds") in row


async def test_user_token_has_the_users_access_for_twelve_hours(start, issuer):
    world = start()
    user = client_for(world, issuer.token(org="shop", email=None, sub="https://idp.example/7"))
    assert PAGE in (await user.get("/console", follow_redirects=True)).text
    assert (await user.post(PAGE, data={"hours": 13})).status_code == 400

    replaced, token = await create_as_user(user), await create_as_user(user)

    assert await access_of(world, {"token": token}) == (["read", "operate", "deploy", "approve"], "shop")
    assert await whoami_status(world, replaced) == 401
    assert (await create(world, token)).status_code == 403
    assert (await client_for(world, token).post(PAGE)).status_code == 400
    world.clock.forward(hours=12)
    assert await whoami_status(world, token) == 401


async def test_user_cannot_approve_the_change_of_their_token(start, issuer):
    world = start()
    world.select_function("shop/payroll")
    await world.deploy()
    ann = client_for(world, issuer.token(org="shop"))
    bob = client_for(world, issuer.token(org="shop", sub="user-2", email="bob@example.com"))
    sender = client_for(world, await create_as_user(ann))
    plan_id = (await sender.post_event(deletion("shop/payroll"), "/events")).json()["plan_id"]

    assert (await ann.post(f"/console/plans/{plan_id}/approve")).status_code == 403
    assert (await client_for(world, await create_as_user(bob)).post(f"/plans/{plan_id}/approve")).is_success


async def test_user_tokens_need_the_operators_consent(start, issuer):
    allowing, world = start(), start(tokens=False)
    token = await create_as_user(client_for(allowing, issuer.token()))
    world.token_storage.document = allowing.token_storage.document

    assert (await client_for(world, issuer.token()).post(PAGE)).status_code == 400
    assert "identityTokens is off" in error_text(await client_for(world, token).get("/whoami"), 401)
