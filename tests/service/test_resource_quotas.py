"""The quotas of CPU, memory, storage and stages, the defaults of new stacks, and the usage report."""

import gzip
import hashlib
import json
import os
from unittest.mock import Mock

import pytest

from automation.errors import QuotaExceeded
from automation.events.model import FunctionId
from automation.jobs.job_results import JobRunWatcher
from automation.metering.lifetimes import PodLifetimes
from components.manifests import invocation_records
from components.settings.environment_defaults import CAPACITIES
from components.settings.functions import FunctionSettings
from components.settings.tenant_quotas import DEFAULTS as TENANT_QUOTAS
from components.settings.tenants import TenantSettings
from service.endpoints.record_endpoint import POD_HEADER
from tests.automation.tables import cases, expect_error
from tests.service.clients import Client, error_text
from tests.service.tenant_harness import ACME, HELLO, TOKEN_FILE, client_for
from tests.service.test_invocation_records import ADDRESS, AddressedPods
from tests.service.test_stages import HOUR, deploy, deploy_all, send

LARGE = {"requests": {"cpu": "4", "memory": "4Gi"}, "limits": {"cpu": "4", "memory": "4Gi"}}
ONE = {"maxReplicas": 1}


@pytest.fixture
def limited(make):
    def limited(**quotas):
        tenants = TenantSettings(quotas=json.dumps({"acme": quotas}))
        world = make(settings={"tenants": tenants, "functions": FunctionSettings(job_limit=4)})
        world.write_tokens(*TOKEN_FILE)
        return world

    return limited


async def used(world, quota):
    return (await client_for(world, ACME).json("/tenants"))["tenants"][0]["quotas"][quota]["used"]


async def upload(world, function, archive=None):
    archive = archive or gzip.compress(os.urandom(20))
    path = f"/functions/{function}/code/{hashlib.sha256(archive).hexdigest()}"
    return await client_for(world).put(path, content=archive)


async def start_job(world, name, cpu):
    tenant, function = name.split("/")
    job = {"resources": {"cpu": cpu}}
    data = {"third_party_id": tenant, "parser_id": function, "payload": {}, "job": job}
    world.clock.forward(seconds=20)
    return await send(world, "network.notifi.lambda.job.start", name, data)


def admit_jobs(world):
    """Start the Jobs that fit, and return the tenant IDs of all running Jobs."""
    deps = world.parts
    world.clock.forward(seconds=20)
    ports = deps.jobs, deps.runs, deps.state, deps.job_runs.limits, deps.quotas, deps.task_cursor("runs")
    JobRunWatcher(*ports, world.clock, Mock()).run_once()
    running = (job for job in world.jobs.jobs() if not job["spec"]["suspend"])
    return sorted(FunctionId.from_labels(job).third_party_id for job in running)


@cases(("cpuMillicores", 9000, 32000, 1000), ("memoryMib", 9472, 32768, 1280))
async def test_functions_count_with_their_requests_at_max_replicas(quota, limit, needed, default, limited):
    world = limited(**{quota: limit})
    await deploy_all(world, "acme/small")
    for attributes in ({"dryrun": True}, {}):
        large = {"resources": LARGE, "scaling": {"maxReplicas": 8}}
        assert (
            f"the {quota} quota of tenant acme is {limit}; this request needs {needed} and the rest uses "
            f"{default}; lower spec.resources.requests"
        ) in error_text(await deploy(world, "acme/large", attributes=attributes, **large), 400)
    await deploy_all(world, "acme/large", resources=LARGE, scaling={"maxReplicas": 2})
    assert await used(world, quota) == limit


@cases({"cpuMillicores": 1000}, {"memoryMib": 1280})
async def test_previews_do_not_use_up_the_resources_of_production(quotas, limited):
    world = limited(**quotas)
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR)
    await deploy_all(world, "acme/app")
    assert "quota exceeded" in error_text(await deploy(world, "acme..pr-2/app", ttl=HOUR), 400)


async def test_jobs_wait_for_room_and_count_while_they_run(limited):
    world = limited(cpuMillicores=2500)
    await deploy_all(world, "acme/app", "shop/app", scaling=ONE, jobs={})
    assert "needs 3000 and the rest uses 100" in error_text(await start_job(world, "acme/app", "3"), 400)
    for name in ("acme/app",) * 6 + ("shop/app",) * 2:
        assert (await start_job(world, name, "1")).is_success

    assert admit_jobs(world) == admit_jobs(world) == ["acme", "acme", "shop", "shop"]
    assert await used(world, "cpuMillicores") == 2100
    assert "the rest uses 2100" in error_text(await deploy(world, "acme/other"), 400)

    first = next(name for name, job in world.jobs.all.items() if not job["spec"]["suspend"])
    world.jobs.delete(first)
    assert admit_jobs(world) == ["acme", "acme", "shop", "shop"]


async def test_jobs_of_previews_do_not_delay_those_of_production(limited):
    world = limited(cpuMillicores=1500)
    await deploy_all(world, "acme/app", scaling=ONE, jobs={})
    await deploy_all(world, "acme..pr-1/app", ttl=HOUR, scaling=ONE, jobs={})
    for name in ("acme..pr-1/app", "acme..pr-1/app", "acme/app"):
        assert (await start_job(world, name, "1")).is_success
        running = admit_jobs(world)
    assert running == ["acme", "acme..pr-1"]


async def test_stage_quota_counts_stages_and_never_blocks_production(limited):
    world = limited(stages=1)
    await deploy_all(world, "acme..pr-1/app", "acme..pr-1/mail", ttl=HOUR)
    message = error_text(await deploy(world, "acme..pr-2/app", ttl=HOUR), 400)
    assert "the stages quota of tenant acme is 1; it already has 1 (pr-1: 1)" in message
    assert "kn-lambda stage delete STAGE" in message

    await deploy_all(world, "acme/app", "acme..staging/app")
    await deploy_all(world, "acme..pr-1/third", ttl=HOUR)
    assert "(staging: 1)" in error_text(await deploy(world, "acme..qa/app"), 400)
    assert await used(world, "stages") == 2
    await client_for(world).delete("/stages/acme..staging")
    await deploy_all(world, "acme..qa/app")


async def test_uploads_count_without_a_function_and_do_not_block_production(limited):
    world, archive = limited(storageMib=2), gzip.compress(b"same")
    statuses = [(await upload(world, f"acme..s{number}/none")).status_code for number in range(3)]
    assert (statuses, len(world.contexts())) == ([201, 201, 400], 2)

    assert (await upload(world, "acme/a", archive)).status_code == 201
    assert (await upload(world, "acme/b")).status_code == 201
    assert "storageMib quota of tenant acme is 2" in error_text(await upload(world, "acme/c"), 400)
    assert (await upload(world, "acme/a", archive)).status_code == 200
    assert (await upload(world, "acme2/a")).status_code == 201
    assert await used(world, "storageMib") == 4


async def test_build_contexts_and_the_code_of_revisions_count(limited):
    world = limited(storageMib=2)
    world.select_function("acme/app")
    world.complete(world.start())
    assert await used(world, "storageMib") == 2

    world.put(b"def handler(event):\n    return 2\n", parser="app")
    with expect_error("this request needs 1 and the rest uses 2", QuotaExceeded):
        world.start()
    world.store.remove_contexts("build-context/")
    world.start()


async def test_default_quotas_fit_an_application_in_production_and_staging(limited):
    world = limited(**TENANT_QUOTAS)
    for tenant, count in (("acme..staging", 15), ("acme", 15), ("acme..pr-1", 10)):
        await deploy_all(world, *(f"{tenant}/app{number}" for number in range(count)))

    assert await used(world, "functions") == TENANT_QUOTAS["functions"] <= CAPACITIES["stg"].functions
    assert TENANT_QUOTAS["secrets"] > TENANT_QUOTAS["functions"] + TENANT_QUOTAS["stages"]


async def test_raising_only_the_function_quota_allows_more_functions_and_a_job(limited):
    world = limited(**TENANT_QUOTAS | {"functions": 50})
    await deploy_all(world, *(f"acme/app{number}" for number in range(49)))
    await deploy_all(world, "acme/app", jobs={})
    await start_job(world, "acme/app", "1")
    assert admit_jobs(world) == ["acme"]


async def test_tenants_command_reports_a_period_within_the_scope_of_a_token(make, terminal):
    pods, lifetimes = AddressedPods(), PodLifetimes()
    world = make(
        settings={"environment": "dev"}, parts={"pod_logs": pods, "pod_lifetimes": lambda: lifetimes}
    )
    world.write_tokens(*TOKEN_FILE)
    world.clock.forward(hours=1)
    world.clock.now = start = world.clock.now.replace(minute=0, second=0, microsecond=0)
    world.automation.meter.run_once()
    lifetimes.begin_watch(set(), start.timestamp())
    for name, function, address in (("a", HELLO, ADDRESS), ("b", FunctionId("shop", "app"), "")):
        pod = pods.add(name, function, address)
        pod["metadata"]["uid"], pod["status"]["startTime"] = name, start.isoformat()
        pod["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "250m", "memory": "512Mi"}}
        lifetimes.update(pod, start.timestamp())
    function = Client(world.app, {POD_HEADER: "a"}, address=ADDRESS)
    for _ in range(2):
        await function.post(invocation_records.PATH, content=b'{"id": "1", "invocations": 7}')
    world.clock.forward(minutes=61)
    lifetimes.confirm_watch(world.clock().timestamp())
    world.automation.meter.run_once()
    kn = await terminal(world)
    period = "--since", f"{start:%Y-%m-%dT%H:%M}", "--until", world.clock().isoformat()

    assert [line.split() for line in (await kn("tenants", *period))[1].splitlines()[1:]] == [
        ["acme", "0.250", "0.500", "7", "complete"],
        ["shop", "0.250", "0.500", "0", "complete"],
    ]
    report = json.loads((await kn("tenants", *period, "--tenant", "acme", "-o", "json"))[1])
    query = {name: report[name] for name in ("since", "until")}
    assert (await client_for(world, ACME).get("/usage", params=query)).json() == report
    assert await client_for(world, ACME).status("/usage?third_party_id=shop") == 404
    assert await client_for(world, ACME).status("/usage?since=yesterday") == 400

    _, table, notes = await kn(
        "tenants", "--tenant", "acme", "--since", "2020-01-01", "--until", "2020-02-01"
    )
    assert table.split()[-4:] == ["unknown", "unknown", "unknown", "incomplete"]
    assert "data may be missing for 2020-01-01T00:00:00+00:00 to 2020-02-01" in notes
    assert "invalid time 'May'" in (await kn("tenants", "--since", "May"))[2]
    assert "--until requires --since" in (await kn("tenants", "--until", "1d"))[2]
