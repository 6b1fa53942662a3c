"""Tests the control plane while 30 % of its API server, storage and Broker requests fail.

No event is lost, and no event is acknowledged before its work is done.
"""

import asyncio
import contextlib
import json
import uuid

import aiohttp
import pytest

from local.api_tokens import tokens_file
from local.client import JOBS, SERVICES, TRIGGERS, Client, presign, selector
from local.emulator.addresses import CONTEXT_BUCKET, NAMESPACE
from local.event_recorder import EventRecorder
from local.processes import Session
from tests.e2e.platforms.flaky_proxy import FlakyProxy
from tests.support.waiting import eventually_async

SHARE = 0.3
SECONDS = 240
THIRD_PARTY = "chaos"
BUILT = ["build.started", "function.created", "service.created", "build.completed"]
EXPECTED_EVENTS = {
    "updated": [*BUILT, "function.updated", "service.updated"],
    "deleted": [*BUILT, "function.deleted", "service.deleted"],
}
"""The lifecycle events that subscribers must eventually receive for each function."""


class FlakyPlatform:
    """A local platform whose control plane reaches its dependencies through flaky proxies."""

    def __init__(self, session, client, recorder, http, proxies):
        self.session, self.client, self.recorder = session, client, recorder
        self.http, self.proxies = http, proxies

    def fail(self, share):
        for proxy in self.proxies:
            proxy.share = share

    async def put(self, parser, version):
        url = presign(self.session.addresses, "PUT", f"/global/parser/{parser}/parser.py")
        async with self.http.put(url, data=f"def handler(event):\n    return {version}\n") as response:
            response.raise_for_status()

    async def send_until_accepted(self, kind, parser):
        """Retry an event until it succeeds, as a Trigger does."""
        headers = {
            "Authorization": f"Bearer {tokens_file(self.session.addresses).read_text().strip()}",
            "Ce-Specversion": "1.0",
            "Ce-Id": str(uuid.uuid4()),
            "Ce-Type": f"network.notifi.lambda.{kind}",
            "Ce-Source": f"network.notifi.{THIRD_PARTY}",
        }
        body = {"third_party_id": THIRD_PARTY, "parser_id": parser}

        async def send():
            async with self.http.post(self.session.addresses.service, json=body, headers=headers) as response:
                reply = await response.json()
            assert response.status in (200, 409, 500, 503), reply
            return response.status, reply

        _, reply = await eventually_async(send, SECONDS, until=lambda response: response[0] == 200)
        return reply

    async def build(self, parser, version):
        """Build a version of the code, and wait until the function serves it."""
        await self.put(parser, version)
        started = await self.send_until_accepted("build.start", parser)
        jobs = await self.objects(JOBS, parser)
        assert started["job_name"] in [job["metadata"]["name"] for job in jobs], "it said that it has started"
        await eventually_async(lambda: self.invoke(parser), SECONDS, until=lambda served: served == version)

    async def invoke(self, parser):
        """Return the function's result, or None if it is not available yet."""
        headers = {"Host": f"lambda-{THIRD_PARTY}-{parser}.{NAMESPACE}.localhost"}
        async with self.http.post(self.session.addresses.gateway, json={}, headers=headers) as response:
            return (await response.json())["result"]["body"] if response.status == 200 else None

    async def wait_for_events(self, parser, *types):
        """Wait until the Broker has received these lifecycle events of a function."""
        for type_ in types:
            wanted = (f"io.knative.lambda.lifecycle.{type_}", f"{THIRD_PARTY}/{parser}")
            await self.recorder.wait_for(
                lambda seen, wanted=wanted: wanted == (seen.type, seen.attributes.get("subject"))
            )

    async def replay_dead_letters(self):
        """Replay dead letters periodically, as an environment's schedule does."""
        url = f"{self.session.addresses.dead_letter_api}/api/dlq/replay"
        token = (self.session.data / "api-token").read_text().strip()
        headers = {"Authorization": f"Bearer {token}"}
        while True:
            await asyncio.sleep(1)
            with contextlib.suppress(aiohttp.ClientConnectionError):  # it may still be starting
                async with self.http.post(url, json={"force": True}, headers=headers) as response:
                    await response.read()

    async def objects(self, path, parser):
        return (await self.client.api("GET", f"{path}?labelSelector={selector(THIRD_PARTY, parser)}"))[
            "items"
        ]

    def contexts(self, parser):
        folder = self.session.addresses.buckets / CONTEXT_BUCKET / "build-context" / parser
        return [path for path in folder.rglob("*") if path.is_file()]


def settings_of(session, storage, api, broker):
    """Return the settings that route the control plane and its state through the proxies."""
    kubeconfig = json.loads((session.data / "service-kubeconfig").read_text())
    kubeconfig["clusters"][0]["cluster"]["server"] = api.url
    flaky = session.data / "flaky-kubeconfig"
    flaky.write_text(json.dumps(kubeconfig))
    parameters = f"region=us-east-1&endpoint={storage.url}&s3ForcePathStyle=true"
    return {
        "S3_ENDPOINT": storage.url,
        "PULUMI_BACKEND_URL": f"s3://{CONTEXT_BUCKET}/states?{parameters}",
        "KUBECONFIG": str(flaky),
        "BROKER_URL": broker.proxied_url(session.addresses.broker),
        "MAX_CONCURRENT_JOBS": "0",
    }


async def shorten_retry_backoff(client):
    """Give every Trigger the Broker's delivery policy with a shorter backoff."""
    (broker,) = (await client.api("GET", TRIGGERS.replace("triggers", "brokers")))["items"]
    delivery = broker["spec"]["delivery"] | {"backoffDelay": "PT0.1S", "retryAfterMax": "PT0.5S"}
    for trigger in (await client.api("GET", TRIGGERS))["items"]:
        trigger["spec"]["delivery"] = delivery
        await client.api("PUT", f"{TRIGGERS}/{trigger['metadata']['name']}", trigger)


def is_context_download(request):
    """Kaniko downloads its own context and fails the build on error, which is not under test."""
    return request.method == "GET" and "/build-context/" in request.path


@pytest.fixture
async def world(tmp_path):
    session = Session(data=tmp_path / "data", cache=tmp_path / "cache", dead_letter_api=True)
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(session.stop)
        addresses = await session.start()
        targets = (addresses.storage, addresses.api, addresses.eventing.rpartition("/")[0])
        proxies = [
            await stack.enter_async_context(FlakyProxy(target, seed, is_context_download))
            for seed, target in enumerate(targets)
        ]
        session.service_environment = settings_of(session, *proxies)
        await session.restart_service()
        client = await stack.enter_async_context(Client(addresses, session.token))
        await shorten_retry_backoff(client)
        recorder = await stack.enter_async_context(EventRecorder(client))
        http = await stack.enter_async_context(aiohttp.ClientSession())
        yield FlakyPlatform(session, client, recorder, http, proxies)


async def run_lifecycle(world, parser):
    """Deploy a function, then update or delete it, and check each acknowledged event's effect."""
    await world.build(parser, 1)
    await world.wait_for_events(parser, "build.completed")
    if parser == "updated":
        await world.build(parser, 2)
        return
    await world.send_until_accepted("service.delete", parser)
    assert [await world.objects(path, parser) for path in (SERVICES, TRIGGERS, JOBS)] == [[], [], []]
    assert world.contexts(parser) == []


@pytest.mark.long
async def test_no_acknowledged_event_is_lost(world):
    world.fail(SHARE)
    replays = asyncio.create_task(world.replay_dead_letters())
    try:
        async with asyncio.timeout(SECONDS):
            await asyncio.gather(*(run_lifecycle(world, parser) for parser in EXPECTED_EVENTS))
            world.fail(0)
            await asyncio.gather(
                *(world.wait_for_events(parser, *types) for parser, types in EXPECTED_EVENTS.items())
            )
    finally:
        replays.cancel()

    assert all(proxy.counts.total() - proxy.counts["none"] > 0 for proxy in world.proxies)
    assert sum(proxy.counts.total() - proxy.counts["none"] for proxy in world.proxies) > 50
