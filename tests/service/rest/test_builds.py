"""Builds over REST: lists, cancellation and retry, their provenance, and their logs."""

import asyncio
import json
import time
from unittest.mock import Mock

import pytest

from automation.builds.queries import BuildQueries
from automation.events.scan_policy import Scan
from automation.ports import LiveLog
from service.http.rate_limits import Rate
from service.rest.logs import STALLED_SECONDS
from tests.automation.conftest import DIGEST
from tests.automation.memory_stores import MemoryStream
from tests.service.clients import error_text, sent_events
from tests.service.messages import TYPE_PREFIX
from tests.service.rest_harness import TOKEN, client_of
from tests.support.waiting import eventually_async

LOG = b"INFO[0000] one\nINFO[0001] two\nERROR three\n"


async def start_build(world, log=None):
    """Start a build, and return its reply and its path."""
    started = await world.send(world.build_start())
    if log:
        world.logs.logs[started.fields["job_name"]] = log
    return started, f"/builds/{started.fields['build_id']}"


async def fail_build(world):
    started, path = await start_build(world, LOG)
    await world.send(world.build_failed(started, message="killed", exit_code=137))
    return path


@pytest.fixture
def one_follower(world):
    """Limits logs to one reader at a time. It replaces the application, so request it before `client`."""
    world.automation.builds = BuildQueries(
        world.archive, world.logs, world.automation.deps.state, max_followers=1
    )
    world.create_app()


async def test_lists_filters_and_reads_builds(world, client):
    paths = {"failed": await fail_build(world), "running": (await start_build(world))[1]}

    body = await client.json("/builds")

    assert body.keys() == {"builds", "count", "complete", "limit", "success", "timestamp", "duration"}
    assert (body["success"], body["count"], body["limit"]) == (True, 2, 30)
    assert {item["status"]: f"/builds/{item['build_id']}" for item in body["builds"]} == paths
    first, second = sorted(item["correlation_id"] for item in body["builds"])
    for query, statuses in {
        "status=failed": ["failed"],
        "status=running&third_party_id=tp1&parser_id=p1&limit=100": ["running"],
        "parser_id=other": [],
        f"correlation_id={first}": ["failed"],
        f"correlation_id={second}&status=running&parser_id=p1": ["running"],
        f"correlation_id={second}&status=failed": [],
        f"correlation_id={second}&parser_id=other": [],
    }.items():
        assert [item["status"] for item in (await client.json(f"/builds?{query}"))["builds"]] == statuses, (
            query
        )
    assert (await client.json("/builds", limit=1))["count"] == 1

    build = await client.json(paths["failed"])
    assert build["image_uri"].startswith("registry.test/knative-lambdas:tp1-p1_")
    assert (build["status"], build["reason"], build["exit_code"]) == ("failed", "oom", 137)
    assert (build["duration"] >= 0, build["logs_preview"]) == (True, LOG.decode())


async def test_cancel_is_idempotent_and_removes_job(world, client):
    _, path = await start_build(world)

    first, second = await asyncio.gather(client.post(f"{path}/cancel"), client.post(f"{path}/cancel"))

    assert sorted([first.status_code, second.status_code]) in ([200, 200], [200, 409])
    assert "cancelled" in (first.json().get("status"), second.json().get("status"))
    assert ((await client.json(path))["reason"], world.cluster.kinds()) == ("cancelled", [])
    assert error_text(await client.post(f"{path}/cancel"), 409)
    handled, cancel = (
        (await client.json("/functions/tp1/p1"))["events"][0],
        f"{TYPE_PREFIX}command.build.cancel",
    )
    assert (handled["type"], handled["source"]) == (cancel, "io.knative.lambda/builder/knative-lambda-local")
    assert client.metric("cloudevents_received_total", mode="binary", type=cancel) in (1, 2)


async def test_retry_is_rate_limited_and_latest_only(make):
    client = client_of(world := make(third_party_build_rate=Rate(0.001, 2)))
    path = await fail_build(world)

    retried = await client.post(f"{path}/retry")

    again = f"/builds/{retried.json()['build_id']}"
    assert (retried.status_code, retried.json()["status"]) == (202, "started")
    assert (await client.json(again))["status"] == "running"
    assert error_text(await client.post(f"{again}/retry"), 409)
    assert error_text(await client.post(f"{path}/retry"), 409)
    await client.post(f"{await fail_build(world)}/retry")
    assert error_text(await client.post(f"{await fail_build(world)}/retry"), 429)


async def test_serves_provenance_attestation_scan_and_sbom(world, client):
    started, path = await start_build(world)
    assert "has no attestation" in error_text(await client.get(f"{path}/attestation"), 404)
    assert ((await client.json(path))["scan"], await client.status(f"{path}/sbom")) == (None, 404)
    world.logs.scans[started.fields["job_name"]] = b'{"bomFormat": "CycloneDX"}'
    await world.send(world.build_complete(started, scan=Scan(status="complete", counts={"LOW": 3})))

    chain = await client.json("/functions/tp1/p1/revisions/1/provenance")
    attestation, sbom = await client.get(f"{path}/attestation"), await client.get(f"{path}/sbom")

    for query in ({"digest": DIGEST}, {"digest": chain["source"]["digest"]}, {"event": "e1"}):
        assert await client.json("/provenance", **query) == {"revisions": [chain], "count": 1}
    assert (chain["event"]["id"], chain["image"]["digest"]) == ("e1", DIGEST)
    for revision in ("2", "0", "-1", "first", "9" * 30):
        assert await client.status(f"/functions/tp1/p1/revisions/{revision}/provenance") == 404
    assert attestation.headers["content-type"] == "application/vnd.in-toto+json"
    assert attestation.json()["subject"][0]["digest"] == {"sha256": DIGEST.removeprefix("sha256:")}
    assert (await client.json(path))["scan"]["counts"] == {"LOW": 3}
    assert "scan" not in (await client.json("/builds"))["builds"][0]
    assert sbom.headers["content-type"] == "application/vnd.cyclonedx+json"
    assert sbom.json()["bomFormat"] == "CycloneDX"
    assert [event[0] for event in sent_events(await client.get(f"{path}/logs"))] == ["end"], "it left no log"


async def test_stored_log_as_events_or_text(world, client):
    path = f"{await fail_build(world)}/logs"

    stream, text = await client.get(path), await client.get(path, headers={"accept": "text/plain"})

    *lines, end = sent_events(stream)
    assert lines == [(None, str(number), line) for number, line in enumerate(LOG.decode().splitlines(), 1)]
    outcome = json.loads(end[2])
    assert (*end[:2], outcome["status"], outcome["reason"]) == ("end", "end", "failed", "oom")
    assert path == f"/builds/{outcome['build_id']}/logs"
    assert (text.headers["content-type"].partition(";")[0], text.content) == ("text/plain", LOG)
    assert sent_events(await client.get(path, headers={"last-event-id": "2"})) == [lines[2], end]
    assert [await client.status(path, **{"last-event-id": last}) for last in ("end", "x")] == [204, 400]
    assert await client.status(path, accept="a/b") == 406


@pytest.mark.virtual_clock
async def test_log_explains_unscheduled_build(world, client):
    _, path = await start_build(world)

    def obstacle(job):
        world.logs.logs[job] = LOG  # Now the build has a node.
        return "1 Insufficient cpu"

    world.logs.pending_reason = obstacle

    first, second, *_ = sent_events(await client.get(f"{path}/logs"))

    assert (first[0], first[2], second[2]) == ("waits", '{"why": "1 Insufficient cpu"}', "INFO[0000] one")


async def start_following(world, client, path):
    """Return the task of a reader, once it follows a log."""
    world.logs.open = Mock(wraps=world.logs.open)
    reading = asyncio.create_task(client.get(f"{path}/logs"))
    await eventually_async(lambda: world.logs.open.called)
    return reading


@pytest.mark.virtual_clock
async def test_live_log_limits_readers_and_ends(world, one_follower, client):
    started, path = await start_build(world, LOG)
    reading = await start_following(world, client, path)

    assert error_text(await client.get(f"{path}/logs"), 429)
    await world.send(world.build_complete(started))

    events = sent_events(await reading)
    assert [event[1] for event in events] == ["1", "2", "3", "end"]
    assert json.loads(events[-1][2])["status"] == "succeeded"
    await eventually_async(lambda: client.status(f"{path}/logs"), until=lambda status: status == 200)


@pytest.mark.virtual_clock
async def test_log_streams_end_on_drain(world, client):
    reading = await start_following(world, client, (await start_build(world))[1])

    world.app.state.health.drain()

    assert sent_events(await reading) == []


@pytest.mark.virtual_clock
async def test_stalled_reader_is_disconnected(world, one_follower, client):
    started, path = await start_build(world)
    endless, read, sent = MemoryStream([]), [], []
    endless.read = lambda: read.append(1) or (b"" if endless.closed else b"x" * 1023 + b"\n")
    world.logs.open = lambda job, *, follow: LiveLog(endless, ended=False)

    async def send(message):
        sent.append(message)
        if len(sent) > 4:
            await asyncio.Event().wait()

    scope = {"type": "http", "method": "GET", "path": f"{path}/logs", "query_string": b""}
    scope |= {"headers": [(b"authorization", f"Bearer {TOKEN}".encode())], "asgi": {"spec_version": "2.4"}}
    started_at = time.monotonic()
    await world.app(scope, asyncio.Event().wait, send)

    assert time.monotonic() - started_at == pytest.approx(STALLED_SECONDS, abs=1)
    assert (len(read) < 10, endless.closed) == (True, True)
    await world.send(world.build_complete(started))
    # Its slot is free again.
    await eventually_async(lambda: client.status(f"{path}/logs"), until=lambda status: status == 200)
