"""Tenants or functions whose IDs result in the same Secret name do not share the Secret."""

import pytest

from automation.errors import InvalidEvent
from automation.events.configuration import Configuration, SecretVariable
from automation.events.model import FunctionId
from components import naming
from tests.automation.colliding_ids import NAME, OTHER_NAME, OTHER_TENANT, TENANT
from tests.service.rest_harness import client_of

SECRET = naming.function_secret(TENANT, "ledger")


@pytest.fixture
def world(make):
    return make(holder="name=root rights=deploy")


async def put(world, tenant, function="ledger", query=""):
    path = f"/functions/{tenant}/{function}/secrets/KEY{query}"
    return (await client_of(world).put(path, content=tenant.encode())).status_code


def reference(world, tenant, secret=SECRET):
    configuration = Configuration(secrets=(SecretVariable(name="KEY", secret=secret, key="KEY"),))
    image = f"{world.settings.registry}/own:1"
    world.specify(function=FunctionId(tenant, "copy"), image=image, configuration=configuration)


def forget_claims(world):
    """Leave the state as an earlier release would have."""
    for key in list(world.objects.keys(naming.NAME_CLAIMS)):
        world.objects.delete(key)


@pytest.mark.parametrize("is_from_earlier_release", [False, True])
async def test_second_tenant_cannot_use_the_prefix(world, is_from_earlier_release):
    assert await put(world, TENANT) == 200
    if is_from_earlier_release:
        forget_claims(world)

    with pytest.raises(InvalidEvent, match="another tenant's ID") as error:
        reference(world, OTHER_TENANT)
    for path in (f"/functions/{OTHER_TENANT}/ledger/secrets", f"/tenants/{OTHER_TENANT}/secrets"):
        assert (await client_of(world).get(path)).status_code == 400
    assert await put(world, OTHER_TENANT) == 400
    await world.automation.secrets.delete_all(OTHER_TENANT, [FunctionId(OTHER_TENANT, "ledger")])

    assert TENANT not in error.value.message
    assert world.secret_storage.user_values == {(SECRET, "KEY"): TENANT.encode()}
    reference(world, TENANT)


async def test_reference_from_an_earlier_release_keeps_the_prefix(world):
    reference(world, TENANT)
    forget_claims(world)

    assert [await put(world, tenant) for tenant in (OTHER_TENANT, TENANT)] == [400, 200]


async def test_reads_and_dry_runs_claim_nothing(world):
    assert (await client_of(world).get(f"/functions/{OTHER_TENANT}/{NAME}/secrets")).status_code == 200
    assert await put(world, OTHER_TENANT, NAME, "?dry_run=true") == 200

    assert list(world.objects.keys(naming.NAME_CLAIMS)) == []


async def test_tenant_that_loses_the_claim_writes_nothing(world):
    create = world.objects.create

    def let_other_tenant_go_first(key, body):
        world.objects.create = create
        world.parts.secret_owners.require_for_tenant(OTHER_TENANT, [SECRET], dry_run=False)
        return create(key, body)

    world.objects.create = let_other_tenant_go_first

    assert (await put(world, TENANT), world.secret_storage.values) == (400, {})


async def test_tenants_that_already_share_a_prefix_keep_only_their_own_secrets(world):
    for tenant, function in ((TENANT, "ledger"), (OTHER_TENANT, "payroll")):
        world.objects.put(f"{naming.SECRET_INDEX}{tenant}/{function}", b"", "text/plain")

    assert [await put(world, tenant, "ledger") for tenant in (OTHER_TENANT, TENANT)] == [400, 200]
    assert [await put(world, tenant, "payroll") for tenant in (TENANT, OTHER_TENANT)] == [400, 200]
    assert [await put(world, tenant, "new") for tenant in (OTHER_TENANT, TENANT)] == [200, 400]
    with pytest.raises(InvalidEvent, match=SECRET):
        reference(world, OTHER_TENANT)


@pytest.mark.parametrize("is_from_earlier_release", [False, True])
async def test_second_function_cannot_have_the_secret(world, is_from_earlier_release):
    assert await put(world, "acme", NAME) == 200
    if is_from_earlier_release:
        forget_claims(world)

    assert [await put(world, "acme", function) for function in (OTHER_NAME, NAME)] == [400, 200]


async def test_names_without_a_short_hash_need_no_claim(world):
    assert [await put(world, tenant) for tenant in ("acme", f"{TENANT}..pr-1")] == [200, 200]

    assert list(world.objects.keys(naming.NAME_CLAIMS)) == []
