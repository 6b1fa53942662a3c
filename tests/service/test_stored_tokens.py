"""Tokens that are created and revoked through the API and `kn-lambda token`."""

import asyncio
import json
import time

import pytest

from automation.secrets import stored_tokens
from components.settings.token_rules import digest_of
from service.auth.sessions import COOKIE
from service.auth.sign_in_links import create_link
from service.auth.token_proofs import create_proof
from tests.service.console_helpers import assert_shows, browser_of, deletion, sign_in
from tests.service.rest_harness import GATES, TOKEN
from tests.service.tenant_harness import ACME, SHOP, TOKEN_FILE, client_for

pytestmark = pytest.mark.virtual_clock


@pytest.fixture
def world(make, program):
    world = make(console=True, gates=GATES, dead_letters_url=program.url)
    world.write_tokens(*TOKEN_FILE, "deployer-0123456789 name=dan rights=deploy,tokens")
    return world


@pytest.fixture
def replica(make, world):
    """Another process with the same token file and storage."""
    content = world.tokens.read_text()
    replica = make(console=True, parts={"token_storage": world.token_storage})
    replica.tokens.write_text(content)
    return replica


async def create(world, creator=TOKEN, **fields):
    return await client_for(world, creator).post(
        "/tokens", json={"name": "ci", "rights": ["deploy"]} | fields
    )


async def whoami_status(world, token):
    return (await client_for(world, token).get("/whoami")).status_code


async def test_token_works_on_every_replica_until_it_is_revoked(world, replica):
    assert await whoami_status(replica, (await create(world)).json()["token"]) == 200  # Fills its cache.
    token = (await create(world, tenant="acme")).json()
    identity = (await client_for(replica, token["token"]).get("/whoami")).json()
    assert (identity["name"], identity["tenant"], identity["rights"]) == (
        "root/ci",
        "acme",
        ["read", "operate", "deploy"],
    )
    browser = browser_of(replica)
    await sign_in(browser, token["token"])
    assert_shows(await browser.get("/console"), "Signed in as root/ci (tenant acme)")

    assert (await client_for(world).delete(f"/tokens/{token['id']}")).status_code == 200

    assert await whoami_status(world, token["token"]) == 401
    await asyncio.sleep(stored_tokens.CACHE_SECONDS)
    assert await whoami_status(replica, token["token"]) == 401
    assert (await browser.get("/console")).status_code == 401


async def test_stored_record_is_not_a_credential(world):
    token = (await create(world)).json()
    record, expiry = json.loads(world.token_storage.document)[token["id"]], int(time.time()) + 60
    assert token["token"].rpartition("_")[2] not in world.token_storage.document
    assert digest_of(token["token"]).hex() not in world.token_storage.document

    assert await whoami_status(world, f"knl_{token['id']}_{record['hash']}") == 401
    for key, status in ((bytes.fromhex(record["hash"]), 401), (digest_of(token["token"]), 200)):
        proof = create_proof(key, f"session until {expiry}", is_stored=True)
        browser = browser_of(world, cookie=f"{COOKIE}=knl_{token['id']}.{expiry}.{proof}")
        assert (await browser.get("/console")).status_code == status


async def test_sign_in_link_of_a_stored_token_works_once(world):
    ticket = create_link("", (await create(world)).json()["token"], time.time()).partition("=")[2]

    responses = [await browser_of(world).post("/console/sign-in", data={"ticket": ticket}) for _ in range(2)]

    assert [response.status_code for response in responses] == [303, 401]


@pytest.mark.parametrize(
    ("creator", "fields", "status", "text"),
    [
        (
            "deployer-0123456789",
            {"rights": ["approve"]},
            403,
            "the approve permission, which this token lacks",
        ),
        ("deployer-0123456789", {"rights": ["data"]}, 201, '"rights":["read","data"]'),
        (ACME, {"tenant": "shop"}, 403, "restricted to acme"),
        (ACME, {"tenant": None}, 201, '"tenant":"acme"'),
        (ACME, {"tenant": ""}, 400, "tenant: "),
        (TOKEN, {"rights": ["admin"]}, 400, "one or more of read, operate"),
        (TOKEN, {"rights": "deploy"}, 400, "rights: "),
        (TOKEN, {"name": "sam/ci"}, 400, "name: "),
        (TOKEN, {"third_party_id": "acme"}, 400, "unknown field"),
    ],
)
async def test_token_has_at_most_the_access_of_its_creator(world, creator, fields, status, text):
    response = await create(world, creator, **fields)

    assert (response.status_code, text in response.text) == (status, True), response.text
    assert bool(world.token_storage.document) == (status == 201)


async def test_token_with_more_access_cannot_be_revoked(world):
    token = (await create(world, rights=["approve"])).json()

    for revoker, status in ((ACME, 404), ("deployer-0123456789", 403), (TOKEN, 200)):
        assert (await client_for(world, revoker).delete(f"/tokens/{token['id']}")).status_code == status
        assert len(await world.automation.stored_tokens.read_all()) == (0 if status == 200 else 1)


async def test_created_token_does_not_bypass_approval_by_a_second_person(world):
    world.select_function("shop/payroll")
    await world.deploy()
    child = (await create(world, rights=["deploy", "approve", "tokens"])).json()["token"]
    grandchild = (await create(world, child, name="other")).json()["token"]
    plan = (await client_for(world, grandchild).post_event(deletion("shop/payroll"), "/events")).json()

    for approver, status in ((TOKEN, 403), (child, 403), (SHOP, 200)):
        response = await client_for(world, approver).post(f"/plans/{plan['plan_id']}/approve")
        assert response.status_code == status, response.text


async def test_stored_token_reaches_only_its_own_dead_letters(world, program):
    program.store_dead_letter("a", source="ci", subject="acme/hello")
    program.store_dead_letter("s", source="ci", subject="shop/payroll")

    for tenant, expected in (("shop", ["s"]), (None, ["a", "s"])):
        client = client_for(world, (await create(world, tenant=tenant)).json()["token"])
        letters = (await client.get("/api/dlq/letters")).json()["letters"]
        assert sorted(letter["event_id"] for letter in letters) == expected


async def test_unavailable_storage_rejects_only_stored_tokens(world):
    token = (await create(world)).json()["token"]
    assert await whoami_status(world, token) == 200
    await asyncio.sleep(stored_tokens.CACHE_SECONDS)
    world.token_storage.down = True

    assert [await whoami_status(world, credential) for credential in (token, TOKEN)] == [503, 200]


async def test_unknown_tokens_share_reads(world):
    requests = (whoami_status(world, f"knl_{number:012x}_{'0' * 64}") for number in range(50))

    assert set(await asyncio.gather(*requests)) == {401}
    assert world.token_storage.reads <= 3


async def test_token_with_an_unknown_field_is_rejected_and_preserved(world):
    token = (await create(world)).json()
    records = json.loads(world.token_storage.document)
    records[token["id"]]["allowed_networks"] = "2020-01-01"
    world.token_storage.document = json.dumps(records)

    await create(world)

    assert await whoami_status(world, token["token"]) == 401
    assert "allowed_networks" in world.token_storage.document


async def test_token_commands(world, terminal):
    kn = await terminal(world)
    status, out, _ = await kn(
        "token", "create", "ci", "--tenant", "acme", "--permissions", "deploy", "--dry-run"
    )
    assert (status, "root/ci for tenant acme" in out, world.token_storage.document) == (0, True, "")

    token = (await kn("token", "create", "ci", "--tenant", "acme", "--permissions", "deploy"))[1].strip()
    _, listing, _ = await kn("token", "ls")
    token_id = listing.splitlines()[1].split()[0]
    assert ("root/ci" in listing, token in listing) == (True, False)

    assert (await kn("token", "revoke", token))[0] == 2
    assert ((await kn("token", "revoke", token_id, "--dry-run"))[0], await whoami_status(world, token)) == (
        0,
        200,
    )
    assert ((await kn("token", "revoke", token_id))[0], await whoami_status(world, token)) == (0, 401)
    assert (await kn("token", "revoke", token_id))[0] == 6
