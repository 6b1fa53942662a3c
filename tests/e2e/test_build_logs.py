"""Tests following a build through the REST API on the local platform."""

import asyncio
import json

import aiohttp
import pytest

from kn_lambda.errors import Exit
from local.client import SERVICES
from local.deploy import TENANT, DeployFailed
from tests.e2e.conftest import objects
from tests.e2e.test_main_path import HELLO, post
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.asyncio(loop_scope="session")

NO_PACKAGE = "this is no requirement"


class RestClient:
    """Calls the REST API with the platform's token."""

    def __init__(self, operator, session):
        self._http, self._url = operator, session.addresses.service

    async def json(self, path, method="GET"):
        async with self._http.request(method, f"{self._url}{path}") as response:
            return response.status, await response.json()

    async def log(self, build_id, **headers):
        """Return the whole stream of a log: its status and its text."""
        options = {"headers": headers, "timeout": aiohttp.ClientTimeout(total=100)}
        async with self._http.get(f"{self._url}/builds/{build_id}/logs", **options) as response:
            return response.status, await response.text()


def parse_log_stream(text):
    """Return the lines of a stream by their number, and the outcome."""
    blocks = [dict(line.split(": ", 1) for line in block.split("\n") if ": " in line)
              for block in text.split("\n\n") if block and block[0] != ":"]  # fmt: skip
    ends = [json.loads(block["data"]) for block in blocks if block.get("event") == "end"]
    return [(block["id"], block.get("data", "")) for block in blocks if "event" not in block], ends[0]


@pytest.fixture
def reader(operator, session):
    return RestClient(operator, session)


async def test_build_starts_once_and_log_is_retained(parser, client, operator, session, reader):
    await client.put_code(parser.write(HELLO).folder, parser.id)
    (_, first), (status, again) = [
        await post(operator, session, "build.start", parser.id, event_id=parser.id) for _ in range(2)
    ]
    assert (first["status"], status, again["status"]) == ("started", 200, "skipped")
    assert (again["event_id"], again["job_name"]) == (parser.id, first["job_name"])
    build_id = first["build_id"]

    lines, outcome = parse_log_stream((await reader.log(build_id))[1])
    _, build = await reader.json(f"/builds/{build_id}")

    assert (outcome["status"], build["status"]) == ("succeeded", "succeeded")
    assert "@sha256:" in build["image_uri"]
    assert [number for number, _ in lines] == [str(number) for number in range(1, len(lines) + 1)]
    assert parse_log_stream((await reader.log(build_id))[1])[0] == lines
    assert parse_log_stream((await reader.log(build_id, **{"Last-Event-ID": "3"}))[1])[0] == lines[3:]
    text = (await reader.log(build_id, Accept="text/plain"))[1]
    assert text.splitlines() == [line for _, line in lines]


async def test_failed_build_log_outlives_pod(parser, client, reader, kn):
    async def gone():
        return not await objects(client, "/api/v1/pods", parser.id)

    with pytest.raises(DeployFailed, match=r"(?s)dependency_install.*Invalid requirement"):
        await parser.write(HELLO, NO_PACKAGE).deployment().deploy()
    await kn.wait_for_output(f"the last build failed: …{NO_PACKAGE}", f"describe {parser.id}")
    await eventually_async(gone)

    _, listing = await reader.json(f"/builds?third_party_id={TENANT}&parser_id={parser.id}&status=failed")
    (build_id,) = (build["build_id"] for build in listing["builds"])
    lines, outcome = parse_log_stream((await reader.log(build_id))[1])
    assert (outcome["status"], outcome["reason"]) == ("failed", "dependency_install")
    assert any(NO_PACKAGE in line for _, line in lines)
    assert NO_PACKAGE in (await reader.json(f"/builds/{build_id}"))[1]["logs_preview"]
    assert NO_PACKAGE in (await kn(f"build logs {parser.id}", Exit.FAILED)).out
    assert await objects(client, SERVICES, parser.id) == []


async def test_cancelling_first_build_ends_log_stream(parser, client, operator, session, reader, kn):
    await client.put_code(parser.write_endless_build(HELLO).folder, parser.id)
    build_id = (await post(operator, session, "build.start", parser.id))[1]["build_id"]
    reading = asyncio.create_task(reader.log(build_id))
    assert '"code": "conflict"' in (await kn(f"invoke {parser.id} --async -o json", Exit.FAILED)).out

    status, body = await reader.json(f"/builds/{build_id}/cancel", "POST")

    assert (status, body["status"]) == (200, "cancelled")
    assert parse_log_stream((await reading)[1])[1]["reason"] == "cancelled"
    assert (await reader.json(f"/builds/{build_id}/cancel", "POST"))[0] == 409
