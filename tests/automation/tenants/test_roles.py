"""`functionRoles`: which functions and pods get an IAM role, and how running functions follow a change."""

import json

import pytest

from automation.events.configuration import Configuration, Durable
from automation.events.model import FunctionId
from components.manifests.containers import plain_values
from components.manifests.function import ROLE
from components.manifests.iam import ROLE_ANNOTATION
from components.settings import SettingsError, function_roles
from components.settings.functions import FunctionSettings
from tests.automation.colliding_ids import PREVIEW, PRODUCTION
from tests.automation.factories import dry
from tests.automation.repair.test_renewals import GATES, IMAGE, OTHER_IMAGE, Site
from tests.automation.tables import cases, expect_error
from tests.components.pulumi_mocks import parse

SHOP, ORDERS = (f"arn:aws:iam::123456789012:role/{name}" for name in ("shop", "team/orders"))


def grant(roles):
    return FunctionSettings(roles=json.dumps(roles))


def list_roles(site):
    """Return the role of each ServiceAccount that has one."""
    accounts = (
        item["metadata"] for (kind, _), item in site.cluster.objects.items() if kind == "ServiceAccount"
    )
    return {
        item["name"]: role for item in accounts if (role := item.get("annotations", {}).get(ROLE_ANNOTATION))
    }


def list_revision_roles(site):
    return [template["metadata"]["annotations"].get(ROLE) for template in site.revisions[site.function.name]]


@pytest.fixture
def site(make_world):
    return make_world(Site, functions=grant({"tp1": SHOP}))


@cases(
    ("acme/api", SHOP),
    ("acme/orders", ORDERS),
    ("acme/plugin", ""),
    ("acme..staging/api", ORDERS),
    ("acme..qa/api", SHOP),
    ("acme..qa/orders", ""),
    ("acme..pr-7/orders", ""),
    ("acme-staging/api", ""),
    ("Acme/api", ""),
)
def test_grant_applies_to_one_stage(function, role):
    grants = {
        "acme": SHOP,
        "acme/orders": ORDERS,
        "acme/plugin": "",
        "acme..staging": ORDERS,
        "acme..qa/api": SHOP,
    }
    settings = parse(functionRoles=json.dumps(grants))
    assert function_roles.resolve(settings.functions.roles, *function.split("/")) == role


@cases(
    (SHOP, "expected a JSON object that maps tenants, stages or functions to IAM roles"),
    ({"*": SHOP}, "*: wildcards are not allowed; name each tenant or stage"),
    ({"acme..pr-*": SHOP}, "wildcards are not allowed"),
    ({"acme..production/api": SHOP}, "production has the tenant's own ID; write acme/api"),
    *(({name: SHOP}, "expected TENANT, ") for name in ("", "a/", "a..", "a..B", "a/b/c", "a/b..qa", "a b")),
    *(
        ({"a": role}, "a: the role is …; expected an ARN such as")
        for role in ("shop", None, {}, f"{SHOP} ", f"{SHOP}*")
    ),
    ({"a": 1, "b": 2}, "a: the role is 1…; b: the role is 2"),
)
def test_invalid_grant_is_rejected(grants, message):
    with expect_error(f"functionRoles…{message}", SettingsError):
        parse(functionRoles=json.dumps(grants))


def test_role_needs_a_route_to_aws():
    keys = {"functionRoles": json.dumps({"acme": SHOP}), "functionHttps": "none"}
    with expect_error("functionHttps is 'none'…functionConnections", SettingsError):
        parse(**keys)
    assert parse(**keys, functionConnections='{"aws": "10.0.8.0/24:443"}').functions.roles


def test_running_function_follows_its_grant_without_approval(make_world):
    site = make_world(Site)
    site.run()
    other = site.run("p2")
    for grants in ({"tp1/p1": SHOP}, {"tp1/p1": ORDERS}, {}):
        site.reconfigure(functions=grant(grants), gates=GATES)
        assert site.lagging().keys() == {"tp1/p1"}
        assert [*list_roles(site).values()] == [*grants.values()]
        site.settle()
        assert site.lagging() == {}
    assert list_revision_roles(site) == [None, SHOP, ORDERS, None]
    assert len(site.revisions[other.name]) == 1


def test_grant_reaches_a_function_that_cannot_start_without_it(make_world):
    site = make_world(Site)
    site.specify(image=IMAGE)
    site.fail("Unable to locate credentials")
    assert "ServiceAccount" in site.cluster.kinds()
    site.reconfigure(functions=grant({"tp1": SHOP}))
    site.reconciler.run_once()
    site.settle()
    assert (list_revision_roles(site), site.describe()["phase"]) == ([None, SHOP], "ready")


def test_rollback_does_not_restore_a_revoked_role(site):
    site.run()
    site.specify(image=OTHER_IMAGE)
    site.settle()
    site.reconfigure(functions=grant({}))
    site.do(site.rollback())
    assert (site.container()["image"], list_roles(site), list_revision_roles(site)) == (
        IMAGE,
        {},
        [SHOP, SHOP, None],
    )


def test_revocation_replaces_both_revisions_of_a_canary(site):
    site.run()
    site.specify(image=OTHER_IMAGE, canary=(25,))
    site.settle()
    site.reconfigure(functions=grant({}))
    site.reconciler.run_once()
    site.settle()
    stable, canary = site.cluster.the("Service")["spec"]["traffic"]
    assert (stable["revisionName"], canary["percent"]) == ("revision-3", 25)
    assert list_revision_roles(site) == [SHOP, SHOP, None, None]


def test_colliding_function_gets_neither_the_role_nor_the_trusted_account(site):
    owner, other = PRODUCTION, PREVIEW
    assert owner.name == other.name
    site.reconfigure(functions=grant({str(owner): SHOP, str(other): ORDERS}))
    site.specify(function=owner, image=IMAGE.replace("tp1", owner.owner))
    assert list_roles(site) == {owner.name: SHOP}
    site.do(site.delete(function=owner))
    site.specify(function=other, image=IMAGE.replace("tp1", other.owner))
    assert list_roles(site) == {other.renamed().name: ORDERS}


def test_stage_does_not_inherit_the_role(site):
    site.run()
    site.specify(function=FunctionId("tp1..pr-7", "p1"), image=IMAGE)
    assert list_roles(site) == {"lambda-tp1-p1": SHOP}


async def test_plan_shows_the_role(site):
    plan = await site.send(dry(site.function_deploy(image=IMAGE)))
    assert f"gains the IAM role {SHOP}" in str(plan.fields)


def test_placeholder_keys_of_durable_function_do_not_hide_the_role(site):
    site.run(configuration=Configuration(durable=Durable()))
    assert "AWS_ACCESS_KEY_ID" not in plain_values(site.container())
    site.reconfigure(functions=grant({}))
    site.reconciler.run_once()
    assert plain_values(site.container())["AWS_ACCESS_KEY_ID"] == "durable"


def test_replay_test_has_placeholders_instead_of_the_role(site):
    site.reconfigure(pull_secret="login")
    site.run(configuration=Configuration(env=(("AWS_REGION", "eu-west-3"),)))
    site.specify(image=OTHER_IMAGE, tries=True)
    (job,) = site.jobs.all.values()
    pod = job["spec"]["template"]["spec"]
    assert (pod["serviceAccountName"], pod["imagePullSecrets"]) == ("default", [{"name": "login"}])
    old, _, new = map(plain_values, pod["containers"][:3])
    assert (old["AWS_REGION"], new["AWS_REGION"]) == ("eu-west-3", site.settings.storage.region)
    assert "AWS_ACCESS_KEY_ID" in new
