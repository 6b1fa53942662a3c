"""Tests the doctor's list of what would stop working with `tenantIsolation`."""

import os
import shutil

import pytest

from automation.events.model import FunctionId
from components import naming
from components.manifests import job_run
from components.manifests.containers import from_secret
from components.manifests.metadata import function_labels
from components.manifests.network_policies import network_policies
from doctor import tenant_isolation
from local.emulator.objectstore import ObjectStore
from tests.automation.conftest import CODE, World
from tests.components.netpol import network_args
from tests.doctor.test_checks import IPV6, cluster, format_findings, make_object
from tests.emulator.objectstore.conftest import serving
from tests.kn_lambda.cli_helpers import Like

KINDS = (("apps/v1", "Deployment"), ("networking.k8s.io/v1", "NetworkPolicy"))
ON = {"TENANT_ISOLATION": "true", "SIGNATURE_KEYS_FILE": "/keys"}
SENDS_COMMAND = b'import os\nURL, TYPE = os.environ["BROKER_URL"], "io.knative.lambda.invoke.async"\n'
KNOWS_BROKER = b'URL = "http://knative-lambda-broker-dev-broker-ingress"\n'
PUBLISHES = b'import os\nURL, TYPE = os.environ["BROKER_URL"], "order.paid"\n'


def control_plane(**variables):
    env = [{"name": name, "value": value} for name, value in variables.items()]
    return make_object(
        "own/knative-lambda-builder", spec={"template": {"spec": {"containers": [{"env": env}]}}}
    )


def check(declared, live=None, *, policies=(), seen="enforced", **objects):
    target = cluster(*KINDS, seen=seen, deployments=[control_plane(**live)] if live else [], **objects)
    return format_findings(tenant_isolation.check(target, [control_plane(**declared), *policies]))


def test_reports_whether_tenants_are_isolated():
    assert check({}) == Like("note: off: … → python -m engine config set tenantIsolation true…")
    assert check(ON) == check(ON, ON) == "ok: on"
    assert check(ON, ON, seen="") == Like("note: on, but it is not known whether…")
    assert check(ON, ON, seen="ignored") == Like("note: not effective: … → install a network plugin…")
    assert check(ON, ON, seen="enforced", build="-eks-1", **IPV6) == Like(
        "note: not effective: …must also use IPv4…"
    )


def test_reports_credentials_that_builds_still_share():
    variables = ON | {"ECR_REGISTRY": "registry.test", "BUILD_PACKAGES_SECRET": "packages"}

    assert check(variables).splitlines() == [
        Like("note: the stack has no credentials for registry.test…"),
        Like("note: the builds of all tenants can read the Secret packages…"),
        "ok: on",
    ]
    assert check(ON | {"ECR_REGISTRY": "registry.test", "REGISTRY_PULL_SECRET": "login"}) == "ok: on"


@pytest.fixture
async def live_variables(tmp_path, monkeypatch):
    """Deploys functions from their code, and returns the variables of a control plane without the key."""
    monkeypatch.setattr(os, "environ", os.environ.copy())
    world, buckets = World(tmp_path / "state"), tmp_path / "buckets"
    with serving(ObjectStore(buckets)) as store:

        async def deploy(folder_of, **functions):
            for name, code in functions.items():
                world.function = FunctionId("tp1", name)
                world.store.objects[world.settings.source_bucket, f"{folder_of(name)}parser.py"] = code + CODE
                started = await world.send(world.build_start(source_prefix=folder_of(name)))
                await world.send(world.build_complete(started))
            shutil.copytree(
                tmp_path / "state" / ".pulumi", buckets / "states" / ".pulumi", dirs_exist_ok=True
            )
            for (_, key), data in world.store.objects.items():
                (buckets / "states" / key).parent.mkdir(parents=True, exist_ok=True)
                (buckets / "states" / key).write_bytes(data)
            keys = {"ACCESS_KEY_ID": "local", "SECRET_ACCESS_KEY": "local-secret"}
            return {
                "ENVIRONMENT": "local",
                "PULUMI_BACKEND_URL": f"s3://states?endpoint={store.url}&use_path_style=true&region=local",
                "ECR_REGISTRY": world.settings.registry,
                "MONITOR_IMAGE": "registry.test/monitor:1",
                "KANIKO_IMAGE": "registry.test/kaniko:1",
                "S3_ENDPOINT": store.url,
                **{f"{prefix}_{name}": key for prefix in ("AWS", "STORAGE") for name, key in keys.items()},
            }

        yield deploy
    await world.automation.close(5)


def own_folder(name):
    return naming.own_source_prefix("tp1", name)


async def test_finds_nothing_for_code_that_publishes_custom_events(live_variables):
    live = await live_variables(own_folder, publisher=PUBLISHES)

    assert check(ON, live) == Like("ok: the next update switches it on; nothing was found…")


async def test_lists_what_would_stop_working(live_variables):
    await live_variables(own_folder, commands=SENDS_COMMAND, direct=KNOWS_BROKER)
    live = await live_variables(naming.source_prefix, shared=b"")
    env = [from_secret("OWN", "function-tp1-a", "KEY"), from_secret("OTHER", "function-tp2-a", "KEY")]
    pod = {"template": {"spec": {"containers": [{"env": env}]}}}
    service = make_object("own/a", spec=pod, labels=function_labels("tp1", "a", "function"))
    jobs = [
        make_object("own/j", status=status, labels=function_labels("tp1", name, job_run.COMPONENT))
        for name, status in (("running", {}), ("finished", {"conditions": [{"type": "Complete"}]}))
    ]
    before, after = (
        network_policies(network_args(ingress_namespace="knative-serving", tenant_isolation=key))["service"]
        for key in (False, True)
    )
    declared = {"TENANT_ISOLATION": "true", "FUNCTION_SHARED_SOURCES": "shop,io.knative.lambda/lambda-tp1-a"}

    findings = check(
        declared, live, policies=[after], networkpolicies=[before], services=[service], jobs=jobs
    )

    assert findings.splitlines() == [
        Like("note: clients that send events to /events, … without credentials will get 401 → …"),
        Like("note: events from the shared source io.knative.lambda/lambda-tp1-a will reach only …"),
        Like("note: gateways will no longer reach the control plane's port 8080…"),
        Like("note: tp1/a keeps running, but … spec.env.OTHER: Secret 'function-tp2-a' is not allowed…"),
        Like("note: the unfinished Jobs of tp1/running keep the old BROKER_URL…"),
        Like("note: tp1/commands may send io.knative.lambda.invoke.async to BROKER_URL in parser.py…"),
        Like("note: tp1/direct will not reach the Broker's address in parser.py → …"),
        Like("note: tp1/shared keeps running, but only an operator's … s3://…/global/parser/shared/…"),
    ]


async def test_says_what_it_cannot_check_without_the_bucket(live_variables):
    live = await live_variables(own_folder, commands=SENDS_COMMAND)

    findings = check(ON, live | {"AWS_SECRET_ACCESS_KEY": "wrong"})

    assert findings == Like("note: cannot check the code, source locations and images of functions…")


async def test_names_an_unreadable_record_and_checks_the_others(live_variables, tmp_path):
    live = await live_variables(own_folder, broken=b"", commands=SENDS_COMMAND)
    next(tmp_path.glob("buckets/states/.pulumi/stacks/*/fn-tp1-broken.json")).write_text("?")

    findings = check(ON, live)

    assert "cannot read the record of fn-tp1-broken" in findings
    assert "tp1/commands" in findings
