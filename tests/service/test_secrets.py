"""Secrets that the control plane writes for `kn-lambda secret`."""

import pytest

from automation.events.model import FunctionId
from tests.service.tenant_harness import ACME, TOKEN_FILE, client_for

PATH = "/functions/acme/hello/secrets"


@pytest.fixture
def world(make):
    world = make()
    world.write_tokens(*TOKEN_FILE)
    return world


async def test_secret_commands_need_no_cluster(world, terminal, monkeypatch):
    kn, stored = await terminal(world), world.secret_storage.values
    monkeypatch.setenv("KN_LAMBDA_TOKEN", ACME)
    monkeypatch.setattr("kn_lambda.terminal.prompts.read_secret", lambda label, may_ask: b"s3cret")

    assert ((await kn("secret", "set", "acme/hello", "API_KEY", "--dry-run"))[0], stored) == (0, {})
    assert (await kn("secret", "set", "shop/payroll", "API_KEY"))[0] == 6
    assert (await kn("secret", "set", "acme/hello", "API_KEY"))[0] == 0
    assert (await kn("secret", "rm", "acme/hello", "API_KEY", "--dry-run"))[0] == 0
    assert world.secret_storage.user_values == {("function-acme-hello", "API_KEY"): b"s3cret"}
    assert (await kn("secret", "ls", "acme/hello"))[:2] == (0, "API_KEY\n")
    assert ((await kn("secret", "rm", "acme/hello", "API_KEY"))[0], stored) == (0, {})


@pytest.mark.parametrize(("value", "is_short"), [("1234567", True), (" äöüäöüä ", True), ("12345678", False)])
async def test_whoever_sets_a_short_value_is_told(world, terminal, monkeypatch, value, is_short):
    kn, client = await terminal(world), client_for(world, ACME)
    monkeypatch.setenv("KN_LAMBDA_TOKEN", ACME)
    monkeypatch.setattr("kn_lambda.terminal.prompts.read_secret", lambda label, may_ask: value.encode())
    values = {"PIN": value, "LONG": "long enough"}

    responses = [
        await client.put(f"{PATH}/PIN", content=value.encode()),
        await client.post("/tenants/acme/secrets?dry_run=true", json={"values": values}),
        *[await client.post(PATH, json={"values": values, "versioned": True}) for _ in range(2)],
    ]
    status, _, printed = await kn("secret", "set", "acme/hello", "PIN")

    warning = "the value of PIN is too short to redact"
    for response in responses:
        assert [note.partition(",")[0] for note in response.json().get("notes", ())] == [warning] * is_short
    assert (status, f"warning: {warning}" in printed) == (0, is_short)


async def test_value_is_not_returned_or_logged(world, logged):
    client = client_for(world, ACME)

    responses = [await client.put(f"{PATH}/API_KEY", content=b"s3cret"), await client.get(PATH)]

    assert responses[1].json() == {"secret": "function-acme-hello", "keys": ["API_KEY"]}
    assert "s3cret" not in f"{logged()} {responses[0].text}"


@pytest.mark.parametrize(
    ("key", "value", "status"),
    [("1A", b"x", 400), ("A?dryrun=true", b"x", 400), ("A", b"a\0", 400), ("A", b"x" * 2**17, 413)],
    ids=["key", "parameter", "NUL", "size"],
)
async def test_invalid_secret_is_rejected(world, key, value, status):
    response = await client_for(world, ACME).put(f"{PATH}/{key}", content=value)

    assert (response.status_code, world.secret_storage.values) == (status, {})


async def test_shared_secret_is_separate_from_a_function_named_shared(world):
    client = client_for(world, ACME)
    for function in ("shared", "shared.secrets"):
        await client.put(f"/functions/acme/{function}/secrets/OWN", content=b"own")

    await client.put("/tenants/acme/secrets/KEY", content=b"shared")

    listed = await client.get("/tenants/acme/secrets")
    assert listed.json() == {"secret": "function-acme-shared.secrets", "keys": ["KEY"]}
    assert (await client.get("/functions/acme/_shared/secrets")).status_code == 404


async def test_delete_all_deletes_only_the_secrets_of_its_tenant(world):
    client, stored = client_for(world), world.secret_storage.values
    for path in ("tenants/acme", "functions/acme/indexed", "tenants/acme2", "functions/acme2/hello"):
        await client.put(f"/{path}/secrets/KEY", content=b"value")
    stored["function-acme-direct", "KEY"] = b"written with kubectl"

    for _ in range(2):
        await world.automation.secrets.delete_all(
            "acme", [FunctionId("acme", "direct"), FunctionId("acme2", "hello")]
        )

    assert {name for name, _ in stored} == {"function-acme2-shared.secrets", "function-acme2-hello"}
    tenants = (await client.get("/tenants")).json()["tenants"]
    assert len(tenants) == 1, "the index no longer counts the deleted Secrets"
