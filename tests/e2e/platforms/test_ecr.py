"""Tests ECR together with non-AWS object storage, each with its own credentials."""

import json

import pytest

from local.client import JOBS, Client, selector
from local.deploy import TENANT, Deployment, Example
from local.event_recorder import EventRecorder
from local.processes import Session
from tests.automation.adapters.test_ecr import REGISTRY, address

pytestmark = pytest.mark.long

__all__ = ["address"]


@pytest.fixture
async def client(tmp_path, address):
    role = tmp_path / "role"
    role.write_text("[default]\naws_access_key_id = role\naws_secret_access_key = secret\n")
    settings = {
        "ECR_REGISTRY": REGISTRY,
        "AWS_ENDPOINT_URL_ECR": address,
        "AWS_SHARED_CREDENTIALS_FILE": str(role),
    }
    session = Session(data=tmp_path / "data", cache=tmp_path / "cache", service_environment=settings)
    try:
        await session.start()
        async with Client(session.addresses, session.token) as client:
            yield client
    finally:
        await session.stop()


async def test_builds_for_ecr_from_external_storage(client, tmp_path):
    folder = tmp_path / "apart"
    folder.mkdir()
    (folder / "parser.py").write_text("def handler(event):\n    return {'said': event['say']}\n")

    async with EventRecorder(client) as recorder:
        deployment = Deployment(Example(folder, {"say": "hello"}, {}), client, recorder, lambda _: None)
        await deployment.deploy()
        await deployment.call()
    assert deployment.result == {"said": "hello"}

    (job,) = (await client.api("GET", f"{JOBS}?labelSelector={selector(TENANT, 'apart')}"))["items"]
    pod = job["spec"]["template"]["spec"]
    assert pod["initContainers"][0]["name"] == "context"
    assert "secretKeyRef" not in json.dumps(pod["containers"])
