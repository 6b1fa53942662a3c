"""With `tenantIsolation`, a build result counts only with that build's own credential."""

import asyncio
import dataclasses
import json
from unittest.mock import patch

import pytest

from automation.assembly.tasks import create_stack_cleanup
from automation.builds.unreported import UnreportedBuilds
from automation.functions.state import BuildStatus
from automation.ports import BuildObjects
from components.manifests import kaniko
from components.settings.tenants import TenantSettings
from kn_common.monitor_variables import Build
from monitor import credential
from monitor.events import build_message
from monitor.failures import Diagnosis, Reason
from monitor.pod_status import Verdict
from service.app import create_app
from tests.automation.conftest import CODE
from tests.automation.factories import DIGEST
from tests.service.clients import Client, settings_of_app
from tests.service.rest_harness import BEARER, OTHER_DIGEST

ISOLATED = TenantSettings(isolation=True)


class BuildPod:
    """A started build with its pod, after the init container has generated the credential."""

    def __init__(self, world, name, folder):
        world.select_function(name)
        world.store.objects[
            world.settings.source_bucket, "third-party/{}/parser/{}/parser.py".format(*name.split("/"))
        ] = CODE
        self.world, self.function, self.started = world, world.function, world.start().fields
        self.job = next(
            job for job in world.observer.jobs() if job["metadata"]["name"] == self.started["job_name"]
        )
        self.name = f"{self.started['job_name'][:50]}-abcde"
        credential.generate(folder / "credential", folder / "hash")
        self.authentication = credential.create_headers(folder / "credential", self.name)
        status = {
            "name": kaniko.FETCHER,
            "state": {"terminated": {"exitCode": 0, "message": (folder / "hash").read_text()}},
        }
        owners = [{"kind": "Job", "name": self.started["job_name"]}]
        metadata = {
            **self.job["spec"]["template"]["metadata"],
            "name": self.name,
            "uid": self.name,
            "ownerReferences": owners,
        }
        self.pod = world.observer.pods[self.name] = {
            "metadata": metadata,
            "status": {"initContainerStatuses": [status]},
        }

    @property
    def status(self):
        return self.world.latest_build(self.function).status

    def result(self, diagnosis=None, **changes):
        build = Build(
            **vars(self.function), job_name=self.started["job_name"], image_uri=self.started["image_uri"]
        )
        now = self.world.clock()
        verdict = Verdict(
            diagnosis=diagnosis, image_digest=DIGEST, exit_code=0, started_at=now, completed_at=now
        )
        return build_message(dataclasses.replace(build, **changes), verdict, pod_uid=self.name)


@pytest.fixture
def world(make):
    return make(holder="rights=deploy")


@pytest.fixture
def mine(world, tmp_path):
    return BuildPod(world, "acme/app", tmp_path)


async def post(world, result, headers, path="/build-results"):
    return await Client(world.app).post(path, content=result.body, headers=result.headers | headers)


@pytest.mark.parametrize(
    ("diagnosis", "status"),
    [(None, BuildStatus.SUCCEEDED), (Diagnosis(Reason.ERROR, "no"), BuildStatus.FAILED)],
)
async def test_result_is_recorded_and_published(world, mine, diagnosis, status):
    response = await post(world, result := mine.result(diagnosis), mine.authentication)

    assert (response.status_code, mine.status) == (202, status)
    assert world.observer.reports == [result]
    from_broker = await post(world, result, {}, "/")
    assert from_broker.status_code == 200
    assert "was already processed" in from_broker.text


@pytest.mark.parametrize("is_retry", [False, True])
async def test_only_a_retry_of_the_monitor_repeats_the_update(world, mine, is_retry):
    await post(world, result := mine.result(), mine.authentication)

    with patch.object(world.engine, "up", wraps=world.engine.up) as update:
        await (post(world, result, mine.authentication) if is_retry else post(world, result, {}, "/"))

    assert update.called == is_retry


@pytest.mark.parametrize("diagnosis", [None, Diagnosis(Reason.ERROR, "no")])
@pytest.mark.parametrize(
    ("path", "headers"),
    [("/", {}), ("/events", BEARER), ("/events", {**BEARER, "ce-planid": "plan-" + "0" * 32})],
)
async def test_other_paths_are_rejected(world, mine, path, headers, diagnosis):
    response = await post(world, mine.result(diagnosis), headers, path)

    assert (response.status_code, mine.status) == (400, BuildStatus.RUNNING)
    assert "only from the build's own monitor" in response.text


async def test_other_credentials_are_rejected(world, mine, tmp_path):
    theirs = BuildPod(world, "bank/app", tmp_path)
    public_hash = theirs.pod["status"]["initContainerStatuses"][0]["state"]["terminated"]["message"]
    named = {credential.POD_HEADER: theirs.name}
    attempts = [
        {},
        named,
        named | BEARER,
        named | {"authorization": f"Bearer {public_hash}"},
        mine.authentication,
        mine.authentication | named,
    ]

    statuses = {(await post(world, theirs.result(), headers)).status_code for headers in attempts}

    assert (statuses, theirs.status, world.observer.reports) == ({403}, BuildStatus.RUNNING, [])


async def test_credential_covers_only_the_result_of_its_job(world, mine):
    command = mine.result()
    command.headers["ce-type"] = "network.notifi.lambda.service.delete"
    del command.headers["ce-dataschema"]

    for event in (command, mine.result(job_name="kaniko-build-earlier")):
        assert (await post(world, event, mine.authentication)).status_code == 403
    assert mine.status == BuildStatus.RUNNING


async def test_rejected_requests_are_rate_limited(world, mine):
    guess = mine.authentication | {"authorization": "Bearer guess"}

    statuses = [(await post(world, mine.result(), guess)).status_code for _ in range(40)]

    assert 429 in statuses


async def test_late_result_is_not_published(world, mine):
    world.do(world.cancel())

    response = await post(world, mine.result(), mine.authentication)

    assert (response.status_code, world.observer.reports) == (202, [])


async def test_build_from_before_the_isolation_finishes(make, tmp_path):
    world = make()
    earlier = BuildPod(world, "acme/app", tmp_path)
    ended = {"exitCode": 0, "message": OTHER_DIGEST, "finishedAt": world.clock.ago(minutes=5).isoformat()}
    pod = {
        **earlier.pod,
        "status": {"containerStatuses": [{"name": kaniko.EXECUTOR, "state": {"terminated": ended}}]},
    }
    world.observer.builds = lambda: [BuildObjects(earlier.job, (pod,))]
    world.destination.pushed[earlier.started["image_uri"]] = None  # The registry cannot be read.
    world.reconfigure(tenants=ISOLATED)
    report = world.automation.updates.report_build
    unreported = UnreportedBuilds(
        world.observer, world.latest_build, world.clock, report, trusts_digests=False
    )

    async with Client(create_app(world.automation, settings_of_app())).lifespan():
        assert await asyncio.to_thread(unreported.run_once) == 1
        assert world.recorded.deployment.image == earlier.started["image_uri"]


async def test_lost_build_fails(world, mine):
    world.clock.forward(days=1)
    cleanup = create_stack_cleanup(
        world.parts, world.automation.updates.process_observation, world.automation.updates.report_build
    )

    async with Client(world.app).lifespan():
        await asyncio.to_thread(cleanup.run_once)
        assert mine.status == BuildStatus.FAILED
    assert json.loads(world.observer.reports[0].body)["reason"] == "lost"
