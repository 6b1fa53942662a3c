"""Tests building, running and deleting a function on the local platform."""

import asyncio
import contextlib
import datetime
import json
import shutil
import subprocess
import uuid
from pathlib import Path

import pytest

from automation.adapters.kubernetes.builds import KubernetesBuilds
from automation.builds.unreported import overdue_result
from automation.settings import AutomationSettings
from components.naming.event_paths import CUSTOM_EVENTS_PATH, EVENT_PATHS, START_EVENTS_PATH
from local.client import JOBS, SERVICES, selector
from local.deploy import NOTIFI_TYPE_PREFIX, TENANT
from local.emulator.addresses import CONTEXT_BUCKET, NAMESPACE, SOURCE_BUCKET, provide_broker_key
from local.progress import Phase
from tests.e2e.conftest import new_function, objects
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.asyncio(loop_scope="session")

HELLO = "def handler(event):\n    return {'hello': event.get('name', 'nobody')}\n"


async def post(operator, session, suffix: str, parser_id: str, *, event_id: str | None = None, **data):
    """Post one event straight to the service; returns (status, JSON body)."""
    headers = {
        "Ce-Specversion": "1.0",
        "Ce-Id": event_id or str(uuid.uuid4()),
        "Ce-Type": NOTIFI_TYPE_PREFIX + suffix,
        "Ce-Source": f"network.notifi.{TENANT}",
        "Ce-Subject": parser_id,
    }
    body = {"third_party_id": TENANT, "parser_id": parser_id, **data}
    async with operator.post(session.addresses.service, json=body, headers=headers) as response:
        return response.status, await response.json()


@pytest.mark.parametrize("headers", [{}, {"Broker-Key": ""}, {"Broker-Key": "guessed"}])
async def test_anonymous_request_deletes_nothing(headers, function, client, http, session):
    addresses, key = session.addresses, provide_broker_key(session.data)
    paths = (*EVENT_PATHS, CUSTOM_EVENTS_PATH, START_EVENTS_PATH, f"/delivery/{TENANT}/{function.id}")
    brokers = (addresses.broker.replace(f"/{key}", wrong) for wrong in ("", "/guessed", f"/{key[:-1]}"))
    event = {
        "specversion": "1.0",
        "id": "1",
        "source": "tests",
        "type": f"{NOTIFI_TYPE_PREFIX}service.delete",
    }
    event["data"] = {"third_party_id": TENANT, "parser_id": function.id}
    headers = {**headers, "Content-Type": "application/cloudevents+json"}

    for url in (*(addresses.service + path for path in paths), *brokers):
        async with http.post(url, json=event, headers=headers) as response:
            assert response.status == 401, url

    assert await objects(client, SERVICES, function.id)


async def test_deploy_update_and_delete(parser, client, operator, session):
    first = parser.write(HELLO).deployment({"name": "Ada"})
    await first.deploy()
    await first.call()
    assert first.result == {"hello": "Ada"}

    await client.put_code(parser.write_endless_build(HELLO.replace("hello", "superseded")).folder, parser.id)
    _, superseded = await post(operator, session, "build.start", parser.id)
    newer = parser.write(HELLO.replace("hello", "goodbye")).deployment({"name": "Ada"})
    await newer.deploy()
    await newer.call()
    assert newer.result == {"goodbye": "Ada"}
    assert superseded["job_name"] not in [
        job["metadata"]["name"] for job in await objects(client, JOBS, parser.id)
    ]
    (service,) = await objects(client, SERVICES, parser.id)
    assert service["status"]["latestReadyRevisionName"].endswith("-00002")

    await newer.delete()
    for path in ("/api/v1/pods", "/apis/serving.knative.dev/v1/revisions", JOBS):
        assert await objects(client, path, parser.id) == []
    contexts = Path(session.data, "buckets", CONTEXT_BUCKET)
    remaining = [path for path in contexts.rglob("*") if parser.id in str(path) and path.is_file()]
    retained_folders = {"builds", "provenance", "logs", "runs", "code"}  # histories, and code for rollbacks
    assert [path for path in remaining if retained_folders.isdisjoint(path.relative_to(contexts).parts)] == []


async def test_detects_build_result_without_monitor(function, session):
    """Uses the control plane's permissions a day later, as reconciliation does."""
    digest = function.deployed.timeline.notes[Phase.BUILD]
    settings = AutomationSettings(
        environment="local",
        backend_url="file:///nowhere",
        kubeconfig=str(Path(session.data, "service-kubeconfig")),
        registry="registry.test",
        monitor_image="monitor",
    )
    with contextlib.closing(KubernetesBuilds(settings)) as observer:
        builds = await asyncio.to_thread(observer.builds)
        tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
        findings = [overdue_result(build, tomorrow) for build in builds]
        outcome = next(
            candidate for candidate in findings if candidate and candidate.function.parser_id == function.id
        )
        log = await asyncio.to_thread(observer.log, outcome.pod)

    assert outcome.verdict.diagnosis is None
    assert outcome.verdict.image_digest == digest
    assert log.strip()


async def test_equal_content_is_not_built_twice(function, client):
    again = function.deployment()
    await again.deploy()

    assert again.timeline.notes[Phase.START].startswith("skipped")
    assert len(await objects(client, JOBS, function.id)) == 1


@pytest.mark.long
async def test_recovers_from_kill_between_and_during_updates(tmp_path, client, recorder, session):
    """Builds continue and the Broker redelivers. Stale locks and unrecorded objects block nothing."""
    between, within = (new_function(tmp_path, client, recorder).write(HELLO) for _ in range(2))
    state = Path(session.data, "state", ".pulumi")

    async def start(parser):
        ids = {"third_party_id": TENANT, "parser_id": parser.id}
        return await client.send(NOTIFI_TYPE_PREFIX + "build.start", data=ids, **ids)

    async def begun():
        traces = (*(state / "locks").rglob("*.json"), *(state / "stacks").rglob("*.json"))
        return any(within.id in str(path) for path in traces)

    async def ready():
        services = [one for each in (between, within) for one in await objects(client, SERVICES, each.id)]
        return sum("latestReadyRevisionName" in one.get("status", {}) for one in services) == 2

    for parser in (between, within):
        await client.put_code(parser.folder, parser.id)
    event_id = await start(between)
    started = await recorder.wait_for(
        lambda s: s.type.endswith(".reply") and s.data.get("event_id") == event_id
    )
    assert started.data["status"] == "started"
    await start(within)
    await eventually_async(begun)

    await session.restart_service(kill=True)

    assert await eventually_async(ready)


async def test_missing_code_returns_not_found(operator, session):
    status, body = await post(operator, session, "build.start", "nothing-here")
    assert (status, body["error_type"]) == (422, "not_found")
    assert f"{SOURCE_BUCKET}" in json.dumps(body)
    assert "global/parser/nothing-here" in json.dumps(body)


async def test_kubectl_sees_the_function(function, session):
    kubectl = shutil.which("kubectl")
    if kubectl is None:
        pytest.skip("no kubectl on the PATH")
    arguments = ["get", "ksvc,jobs,triggers", "-l", selector(TENANT, function.id)]
    shown = await asyncio.to_thread(
        subprocess.run,
        [kubectl, "--kubeconfig", str(session.addresses.kubeconfig), "-n", NAMESPACE, *arguments],
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert shown.returncode == 0, shown.stderr
    assert f"service.serving.knative.dev/lambda-{TENANT}-{function.id}" in shown.stdout
    assert "job.batch/kaniko-build-" in shown.stdout


async def test_broker_receives_lifecycle_events(function, recorder):
    for end in ("build.started", "function.created", "build.completed", "service.created"):
        seen = await asyncio.wait_for(
            recorder.wait_for(
                lambda seen, end=end: (
                    seen.type == f"io.knative.lambda.lifecycle.{end}" and seen.data.get("name") == function.id
                )
            ),
            60,
        )
        assert seen.attributes["subject"] == f"{TENANT}/{function.id}"
