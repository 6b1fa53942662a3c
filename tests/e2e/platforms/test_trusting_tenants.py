"""Tests the specification's literal flow, which needs `tenantIsolation: false`."""

import aiohttp
import pytest

from local import stack_configuration
from local.client import JOBS, SERVICES, TENANT, Client
from local.deploy import NOTIFI_TYPE_PREFIX, Deployment, Example
from local.event_recorder import EventRecorder
from local.processes import Session
from tests.e2e.conftest import objects
from tests.support.waiting import eventually_async


@pytest.fixture
async def session(tmp_path):
    configuration = stack_configuration.load({"tenantIsolation": "false"})
    session = Session(data=tmp_path / "run", cache=tmp_path / "cache", configuration=configuration)
    try:
        await session.start()
        yield session
    finally:
        await session.stop()


async def test_shared_code_is_built_run_and_deleted_without_a_token(session, tmp_path):
    (folder := tmp_path / "blocks").mkdir()
    (folder / "parser.py").write_text("def handler(event):\n    return {'height': event['height']}\n")
    ids = {"third_party_id": TENANT, "parser_id": "blocks"}
    headers = {"Ce-Specversion": "1.0", "Ce-Id": "1", "Ce-Source": f"network.notifi.{TENANT}"}
    headers["Ce-Type"] = f"{NOTIFI_TYPE_PREFIX}build.start"

    async with Client(session.addresses, session.token) as client, EventRecorder(client) as recorder:
        await client.put_code(folder, "blocks")
        async with aiohttp.ClientSession() as http:
            url, data = f"{session.addresses.service}/events", ids | {"s3_prefix": "global/parser/blocks/"}
            async with http.post(url, json=data, headers=headers) as response:
                assert (await response.json())["status"] == "started"

        # The monitor sends the result to the Broker, and not to the control plane.
        (job,) = await objects(client, JOBS, "blocks")
        assert session.addresses.broker in str(job["spec"]["template"])
        assert "/build-results" not in str(job["spec"]["template"])
        await eventually_async(
            lambda: client.function(TENANT, "blocks"), 120, until=lambda found: found.get("phase") == "ready"
        )

        deployment = Deployment(Example(folder, {"height": 7}, {}), client, recorder, lambda _: None)
        await deployment.call()
        assert deployment.result == {"height": 7}
        await deployment.delete()
        assert await objects(client, SERVICES, "blocks") == []
