"""A stored token depends on its creator, and can be limited to temporary stages."""

import asyncio
import json

import pytest

from automation.events.model import FunctionId
from automation.outbox.audit_log import AuditLog
from automation.outbox.sinks import CircuitBreaker, GuardedSink
from automation.secrets import stored_tokens
from automation.secrets.secret_changes import SecretChange, Status
from components.settings import token_rules
from service.auth.token_creators import Creators, holder_of_line
from service.routes import routing
from tests.automation.outbox_harness import NEVER_OPEN, RecordingSink, validated_data
from tests.service.clients import error_text
from tests.service.console_helpers import browser_of, deletion, sign_in
from tests.service.messages import TYPE_PREFIX
from tests.service.rest_harness import GATES, TOKEN
from tests.service.tenant_harness import ACME, TOKEN_FILE, client_for
from tests.service.test_stages import HOUR, deploy, deploy_all, list_stages, send
from tests.service.test_stored_tokens import create, whoami_status

pytestmark = pytest.mark.virtual_clock

DAN, ROTATED = "deployer-0123456789", "rotated-0123456789"
DEPLOYS = ["read", "operate", "deploy"]
MANAGES = [*DEPLOYS, "tokens"]
EARLIER_FIELDS = {"id", "hash", "name", "issuer", "rights", "tenant", "created_by", "created_at"}
"""Release 0.2.0 accepts a token only if its record has exactly these fields."""


@pytest.fixture
def world(make):
    world = make(console=True, gates=GATES)
    world.write_tokens(*TOKEN_FILE, f"{DAN} name=dan rights=deploy,tokens")
    return world


async def create_chain(world, creator, *names, **fields):
    chain, fields = [], {"rights": ["deploy", "tokens"], **fields}
    for name in names:
        response = await create(world, chain[-1]["token"] if chain else creator, name=name, **fields)
        assert response.status_code == 201, response.text
        chain.append(response.json())
    return chain


async def access_of(world, token):
    response = await client_for(world, token["token"]).get("/whoami")
    return None if response.status_code == 401 else (response.json()["rights"], response.json().get("tenant"))


async def forget_creators(world):
    """Turn the stored tokens into those of an earlier release."""
    document = json.loads(world.token_storage.document)
    del document["creators"]
    world.token_storage.document = json.dumps(document)
    await asyncio.sleep(stored_tokens.CACHE_SECONDS)


@pytest.mark.parametrize(
    ("tenant", "lines", "expected"),
    [
        (None, [], None),
        (None, [f"{DAN} name=dan rights=read tenant=acme"], (["read"], "acme")),
        (None, [f"{DAN} name=dan rights=deploy,tokens,approve"], (MANAGES, None)),
        (None, [f"{ROTATED} name=dan rights=deploy,tokens"], (MANAGES, None)),
        (None, [f"{DAN} name=daniel rights=deploy,tokens"], (MANAGES, None)),
        (None, [f"{ROTATED} name=daniel rights=deploy,tokens"], None),
        (None, [f"{ROTATED} name=dan rights=deploy,tokens", f"{DAN} name=dan rights=read"], (["read"], None)),
        ("acme..pr-*", [f"{DAN} name=dan rights=deploy,tokens tenant=acme"], (MANAGES, "acme..pr-*")),
        ("acme", [f"{DAN} name=dan rights=deploy,tokens tenant=shop"], None),
    ],
)
async def test_chain_follows_its_creator_in_the_stack(world, tenant, lines, expected):
    chain = await create_chain(world, DAN, "child", "grandchild", tenant=tenant)

    world.write_tokens(*TOKEN_FILE, *lines)
    assert [await access_of(world, token) for token in chain] == [expected, expected]

    world.write_tokens(*TOKEN_FILE, f"{DAN} name=dan rights=deploy,tokens")
    assert await access_of(world, chain[1]) == (MANAGES, tenant)


async def test_unnamed_creator_is_identified_by_its_value(world, terminal):
    world.write_tokens("rights=deploy,tokens", f"{DAN} rights=deploy,tokens")
    _, token, err = await (await terminal(world))("token", "create", "ci", "--all-tenants")
    assert ("your token has no name" in err, await whoami_status(world, token.strip())) == (True, 200)

    world.tokens.write_text(f"{DAN} rights=deploy,tokens")

    response = await client_for(world, token.strip()).get("/whoami")
    assert (response.status_code, "its creator unnamed is no longer valid" in response.text) == (401, True)


async def test_session_follows_the_creator(world):
    [token] = await create_chain(world, DAN, "ci")
    await sign_in(browser := browser_of(world), token["token"])

    for line, status in (
        (f"{ROTATED} name=dan rights=deploy,tokens", 200),
        (f"{DAN} name=dan", 403),
        ("", 401),
    ):
        world.write_tokens(*TOKEN_FILE, line)
        assert (await browser.get("/console/new")).status_code == status


async def test_long_request_ends_with_the_creator(world):
    await deploy_all(world, "acme/app")
    client = client_for(world, (await create_chain(world, DAN, "ci"))[0]["token"])
    etag = (await client.get("/functions/acme/app")).headers["etag"]
    seconds = int(routing.RECHECK_AFTER_SECONDS) + 2
    poll = asyncio.create_task(
        client.get(f"/functions/acme/app?wait={seconds}", headers={"if-none-match": etag})
    )
    await asyncio.sleep(1)
    assert not poll.done()

    world.write_tokens(*TOKEN_FILE)

    assert (await poll).status_code == 401


async def test_revocation_names_and_ends_the_descendants(world, terminal):
    [namesake] = await create_chain(world, TOKEN, "production")
    chain = await create_chain(world, TOKEN, "leaked", "production", "monitoring")
    kn = await terminal(world)
    names = f"root/production ({chain[1]['id']}), root/monitoring ({chain[2]['id']})"

    _, out, _ = await kn("token", "revoke", chain[0]["id"], "--dry-run")
    assert (names in out, await whoami_status(world, chain[2]["token"])) == (True, 200)

    _, _, err = await kn("token", "revoke", chain[0]["id"])
    assert names in err
    assert [await whoami_status(world, token["token"]) for token in (*chain, namesake)] == [
        401,
        401,
        401,
        200,
    ]
    document = json.loads(world.token_storage.document)
    assert (list(document.pop("creators")), list(document)) == ([namesake["id"]], [namesake["id"]])


async def test_restricted_creator_still_sees_and_revokes_its_tokens(world):
    [token] = await create_chain(world, DAN, "ci")
    world.write_tokens(*TOKEN_FILE, f"{DAN} name=dan rights=deploy,tokens tenant=acme")
    client = client_for(world, DAN)

    assert [each["tenant"] for each in (await client.get("/tokens")).json()["tokens"]] == ["acme"]
    assert (await client.delete(f"/tokens/{token['id']}")).status_code == 200
    assert (await client.get("/tokens")).json()["tokens"] == []


async def test_earlier_release_reads_new_tokens_and_its_revocation_cascades(world):
    parent, child = await create_chain(world, DAN, "parent", "child")
    [limited] = await create_chain(world, DAN, "previews", tenant="acme..pr-*", temporary_only=True)
    document = json.loads(world.token_storage.document)
    readable = [key for key, record in document.items() if record.keys() == EARLIER_FIELDS]
    assert (readable, limited["id"] in document) == ([parent["id"], child["id"]], True)

    del document[parent["id"]]  # That release removes one entry, and writes the others back.
    world.token_storage.document = json.dumps(document)
    await asyncio.sleep(stored_tokens.CACHE_SECONDS)

    assert await access_of(world, child) is None


async def test_existing_tokens_stay_valid_and_doctor_lists_those_without_a_creator(world, terminal):
    [orphan] = await create_chain(world, DAN, "orphan")
    parent, child = await create_chain(world, TOKEN, "parent", "child")
    [excessive] = await create_chain(world, ACME, "excessive")
    await forget_creators(world)
    [ended] = await create_chain(world, DAN, "ended")
    world.write_tokens(TOKEN_FILE[0], f"{ACME} name=amy rights=read tenant=acme")
    kn = await terminal(world)

    assert [await whoami_status(world, each["token"]) for each in (orphan, child, excessive)] == [200] * 3
    _, out, _ = await kn("doctor")
    assert f"({orphan['id']}) is still valid, but its creator dan is no longer valid" in out
    assert f"({child['id']}) is still valid, but an earlier release recorded only the name" in out
    assert f"({excessive['id']}) is still valid, but it has more access than its creator amy" in out
    assert f"({ended['id']}) is not valid: its creator dan is no longer valid" in out
    assert parent["id"] not in out
    assert "(not valid)" in (await kn("token", "ls"))[1]
    assert f"token revoke {child['id']}" in (await kn("token", "revoke", parent["id"]))[2]


async def test_creating_tokens_is_a_permission_of_its_own(make):
    world = make()
    world.write_tokens("name=root rights=deploy,tokens", f"{DAN} name=dan rights=deploy")
    [plain] = await create_chain(world, TOKEN, "plain", rights=["deploy"])
    manager, child = await create_chain(world, TOKEN, "manager", "child")

    for token in (DAN, plain["token"]):
        assert "lacks the tokens permission" in error_text(await create(world, token), 403)
        assert (await client_for(world, token).delete(f"/tokens/{plain['id']}")).status_code == 403

    world.write_tokens("name=root rights=deploy")
    assert (await create(world, manager["token"])).status_code == 403
    assert await access_of(world, child) == (DEPLOYS, None)


async def test_sso_user_cannot_create_a_token(make, issuer):
    world = make(console=True, identity=issuer.settings())
    browser = browser_of(world, **issuer.bearer(groups=["platform-team"]))

    response = await browser.post("/tokens", json={"name": "ci", "rights": ["read"]})

    assert (response.status_code, world.token_storage.document) == (401, "")


async def test_creation_and_revocation_are_audited_without_the_value(world):
    broker, deps = RecordingSink(), world.automation.deps
    sink = GuardedSink(broker, CircuitBreaker(NEVER_OPEN))
    world.automation.audit_log.close()
    world.automation.audit_log = log = AuditLog(deps.objects, sink, lambda: None, deps.clock, deps.system)
    world.create_app()
    parent, child = await create_chain(world, DAN, "parent", "child", tenant="acme..pr-*")
    assert (await create(world, ACME, tenant="shop")).status_code == 403
    await client_for(world).post("/tokens?dry_run=true", json={"name": "ci", "rights": ["read"]})
    for query in ("?dry_run=true", ""):
        await client_for(world).delete(f"/tokens/{parent['id']}{query}")

    log.send_stored(lambda: False)

    events = {
        (data["action"], data["resourceName"], data["user"]): data
        for data in map(validated_data, broker.events)
    }
    revocation = ("token.revoke", "dan/parent", "root")
    created = {("token.create", "dan/parent", "dan"), ("token.create", "dan/child", "dan/parent")}
    assert (events.keys(), len(broker.events)) == ({*created, revocation}, 3)
    assert events[revocation]["details"]["revoked_with"] == [child["id"]]
    assert not any(
        token["token"].rpartition("_")[2] in json.dumps(broker.events) for token in (parent, child)
    )


async def test_denied_approval_names_the_requester(world):
    world.select_function("shop/payroll")
    await world.deploy()
    [ann], [bob] = [
        await create_chain(world, TOKEN, name, rights=["deploy", "approve"]) for name in ("ann", "bob")
    ]
    plan = (await client_for(world, ann["token"]).post_event(deletion("shop/payroll"), "/events")).json()

    response = await client_for(world, bob["token"]).post(f"/plans/{plan['plan_id']}/approve")

    assert "root/ann requested the change, and root/bob counts as the same person" in error_text(
        response, 403
    )


def test_longest_chain_resolves_and_fits_into_a_config_map():
    root = holder_of_line(token_rules.token(f"{DAN} name={'i' * 63} rights=deploy"))
    ids = [f"{number:012x}" for number in range(stored_tokens.MAX_TOKENS)]
    tokens = {
        token_id: stored_tokens.StoredToken(
            id=token_id,
            hash="0" * 64,
            name="n" * 63,
            issuer=root.name,
            rights=list(token_rules.RIGHTS),
            tenant=f"{'t' * 63}..{'s' * 30}",
            created_by=root.name if creator == root.fingerprint else f"{root.name}/{'n' * 63}",
            created_at="2026-01-01T00:00:00+00:00",
            temporary_only=True,
            creator=creator,
        )
        for token_id, creator in zip(ids, [root.fingerprint, *ids], strict=False)
    }
    records = {token_id: token.to_record() for token_id, token in tokens.items()}
    creators = {token_id: token.creator for token_id, token in tokens.items()}

    assert Creators([root], tokens).resolve(tokens[ids[-1]]).sorted_permissions == [*DEPLOYS, "data"]
    assert len(stored_tokens._format_document(records, creators)) <= stored_tokens.MAX_DOCUMENT_BYTES < 2**20


async def test_limited_token_cannot_approve_secrets_of_a_permanent_stage(world):
    await deploy_all(world, "acme..pr-main/app")
    [token] = await create_chain(
        world, TOKEN, "ci", tenant="acme..pr-*", rights=["approve"], temporary_only=True
    )
    function, now = FunctionId("acme..pr-main", "app"), world.clock()
    change = SecretChange(
        id=f"plan-{'0' * 32}",
        owner=function,
        keys=("KEY",),
        status=Status.PENDING_APPROVAL,
        at=now,
        expires_at=now,
        by="amy",
        gated=(function,),
    )
    await world.automation.secret_rotation._park(change)

    response = await client_for(world, token["token"]).post(f"/plans/{change.id}/approve")

    assert (response.status_code, "limited to temporary" in response.text) == (403, True)


async def test_limited_token_and_its_tokens_change_only_temporary_stages(world, terminal):
    await deploy_all(world, "acme..pr-main/app")
    command = (
        "token",
        "create",
        "ci",
        "--tenant",
        "acme",
        "--permissions",
        "deploy,tokens",
        "--temporary-only",
    )
    kn = await terminal(world)
    assert "add --stage 'pr-*'" in (await kn(*command))[2]
    parent = (await kn(*command, "--stage", "pr-*"))[1].strip()
    [child] = await create_chain(world, parent, "child", temporary_only=False)

    for stage, token in (("pr-1", parent), ("pr-2", child["token"])):
        name, client = f"acme..{stage}/app", client_for(world, token)
        assert (await client.put(f"/tenants/acme..{stage}/secrets/KEY", content=b"x")).status_code == 200
        folder = f"third-party/acme..{stage}/parser/app/"
        rejected = [
            await deploy(world, name, token),
            await deploy(world, name, token, attributes={"dryrun": True}),
            await send(world, f"{TYPE_PREFIX}command.build.start", name, {"s3_prefix": folder}, token),
            await deploy(world, "acme..pr-main/app", token, ttl=HOUR),
            await send(world, f"{TYPE_PREFIX}command.service.delete", "acme..pr-main/app", {}, token),
            await client.put("/tenants/acme..pr-main/secrets/KEY", content=b"x"),
            await client.delete("/stages/acme..pr-main"),
        ]
        for response in rejected:
            assert (response.status_code, "limited to temporary" in response.text) == (403, True), (
                response.text
            )

        await deploy_all(world, name, token=token, ttl=HOUR)
        await deploy_all(world, f"acme..{stage}/other", token=token)
        assert (await client.delete(f"/stages/acme..{stage}")).status_code == 200
    assert await list_stages(world) == {"acme..pr-main": ["app"]}
