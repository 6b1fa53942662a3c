"""The console's page of the platform: builds, events, and dependencies that do not answer."""

import asyncio
import re

import pytest

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from service import readiness
from service.rest import environment
from tests.service.console_pages.test_responses import CSP
from tests.service.console_world import HOSTILE, signed_in, words
from tests.service.rest_world import RestWorld

PATH = "/console/platform"


@pytest.fixture
async def world(tmp_path):
    world = RestWorld(tmp_path, console=True, build_limit=1)
    yield world
    await world.close()


@pytest.fixture
async def client(world):
    async with signed_in(world) as client:
        yield client


async def test_a_ready_platform_is_shown_without_commands(client):
    page = await client.get(PATH)
    text = words(page)

    assert page.headers["content-security-policy"] == CSP
    assert not re.search(r"<style| style=| on[a-z]+=", page.text)
    assert "This replica ready" in text
    assert "storage answers" in text
    assert "kn-lambda" not in text


async def test_a_failing_dependency_is_named_with_the_command_for_its_cause(client, world, monkeypatch):
    async def ready():
        return {"storage": f"no bucket {HOSTILE}", "state": "ok"}

    monkeypatch.setattr(world.automation, "ready", ready)
    monkeypatch.setattr(readiness, "REUSE_SECONDS", 0)
    monkeypatch.setattr(environment, "FRESH_SECONDS", 0)
    page = await client.get(PATH)

    assert "This replica not ready" in words(page)
    assert "storage does not answer no bucket" in words(page)
    assert "kn-lambda doctor" in words(page)
    assert HOSTILE not in page.text


async def test_dependencies_are_checked_once_for_many_views_of_the_page(client, world, monkeypatch):
    asked = []

    async def ready():
        asked.append(1)
        return {"state": "ok"}

    monkeypatch.setattr(world.automation, "ready", ready)
    for path in ("/ready", PATH, "/ready", PATH, PATH):
        assert (await client.get(path)).status_code == 200
    assert len(asked) == 2

    monkeypatch.setattr(readiness, "REUSE_SECONDS", 0)
    await client.get(PATH)
    assert len(asked) == 3


async def test_builds_that_run_and_wait_lead_to_their_pages(client, world):
    for name in ("first", "second", "third"):
        world.put(parser=name)
        await world.send(world.build_start(function=FunctionId("acme", name)))
        world.clock.forward(seconds=10)
    await asyncio.to_thread(world.build_starter.round)
    world.clock.forward(seconds=10)
    page = await client.get(PATH)

    assert re.search(r"running build-\S+ acme/first", words(page))
    places = re.findall(r"waits, place (\d) build-\S+ acme/(\w+)", words(page))
    assert places == [("1", "second"), ("2", "third")]
    for address in re.findall(r'href="(/console/builds/[^"]+)"', page.text):
        assert (await client.get(address)).status_code == 200


async def test_the_page_is_served_while_the_cluster_is_away(client, world, monkeypatch):
    def jobs():
        raise DependencyUnavailable("the API server does not answer")

    monkeypatch.setattr(world.observer, "jobs", jobs)
    world.clock.forward(seconds=60)
    text = words(await client.get(PATH))

    assert "Not known: the API server does not answer" in text
    assert "kn-lambda doctor" in text


async def test_events_are_counted_by_their_outcome(client):
    event = {"specversion": "1.0", "id": "1", "source": "s", "type": "network.notifi.lambda.build.start"}
    headers = {"content-type": "application/cloudevents+json"}
    assert (await client.post("/events", json={**event, "data": {}}, headers=headers)).status_code == 400

    text = words(await client.get(PATH))

    assert "Carried out 0 Refused 1 Beyond a rate 0 Failed 0" in text
