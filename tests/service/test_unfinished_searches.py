"""A search of dead letters that runs out of time is never "not found", or a finished purge."""

import asyncio
import contextlib
import datetime
from unittest.mock import Mock

import pytest

from automation.dead_letters.local_folder import FolderDeadLetterStore, FolderSessions
from automation.dead_letters.stores import Visit
from automation.errors import DependencyUnavailable
from service.dead_letters import app
from tests.automation.tables import cases
from tests.service.clients import error_text
from tests.service.console_helpers import assert_shows, page_text, signed_in
from tests.service.rest.test_retries import store_letter
from tests.service.rest.test_runs import fail
from tests.service.rest_harness import client_of

UNKNOWN = "/api/dlq/letters/" + "0" * 32


class SlowSessions(FolderSessions):
    """Each scan times out after `limit` dead letters."""

    limit = 1

    @contextlib.asynccontextmanager
    async def open(self, place):
        async with super().open(place) as session:
            turns = [None] * self.limit

            def scan(visit):
                return session.scan(lambda message: turns.pop() or visit(message) if turns else Visit.STOP)

            yield Mock(wraps=session, scan=scan)


@pytest.fixture
def background(program, monkeypatch):
    """The sessions of deletions. Those of requests read one dead letter, which is another tenant's."""
    folder = Mock(folder=program.folder, target_url=f"{program.url}/broker", most_replays=3)
    stores = FolderDeadLetterStore(folder), SlowSessions(folder), SlowSessions(folder)
    monkeypatch.setattr(app, "_create_stores", lambda settings: stores)
    program.configure()
    store_letter(program, "e-1", "a", source="network.notifi.other")
    store_letter(program, "e-9")
    return stores[2]


@pytest.fixture
async def world(make, program, background):
    world = make(dead_letters_url=program.url, console=True, holder="name=ann rights=deploy,operate,data")
    await world.deploy()
    return world


@pytest.fixture
def client(world):
    return client_of(world)


@cases(
    ("GET", UNKNOWN, None),
    ("POST", f"{UNKNOWN}/replay", {}),
    ("GET", "/api/dlq/letters?third_party_id=tp1", None),
    ("POST", "/api/dlq/replay", {"third_party_id": "tp1"}),
    ("POST", "/api/dlq/purge", {"third_party_id": "tp1", "confirm": True}),
    ("GET", "/runs/0123456789abcdef", None),
)
async def test_search_without_a_match_asks_for_a_retry(method, path, body, client):
    response = await (client.get(path) if method == "GET" else client.post(path, json=body))

    assert "could not be searched in time" in error_text(response, 503)


async def test_run_is_not_said_to_have_lost_its_event(client, world):
    path = fail(world, "e-9")

    assert "retry later" in error_text(await client.post(f"{path}/retry"), 503)
    assert "dead_letter" not in await client.json(path)
    page = await (await signed_in(world)).get(f"/console{path}?data")
    assert "could not be searched" in page_text(page)


@cases("tenant", "function")
async def test_deletion_searches_longer_and_ends_only_after_a_whole_pass(owner, world, program, background):
    def delete():
        if owner == "tenant":
            return world.automation.hooks.delete_dead_letters("tp1")
        now = datetime.datetime.now(datetime.UTC)
        return asyncio.to_thread(world.automation.backlogs.purge_dead_letters, world.function, now)

    with pytest.raises(DependencyUnavailable):
        await delete()
    background.limit = 2
    await delete()

    assert [path.stem for path in program.folder.glob("*.json")] == ["a-e-1"]


@cases(("purge", "1 deleted"), ("replay", "1 replayed"), ("replay --all", "1 replayed"))
async def test_command_fails_after_a_partial_search(words, done, world, terminal):
    status, output, error = await (await terminal(world))("dlq", *words.split(), "--all-tenants", "--yes")

    assert (status, done in output, "run the command again" in error) == (1, True, True)


async def test_console_says_that_a_search_was_partial(world):
    browser, path = await signed_in(world), "/console/dead-letters"
    cause = (await client_of(world).json("/api/dlq/letters"))["letters"][0]["cause"]

    assert_shows(await browser.get(path), "At least 1 event in", "was not read completely")
    assert_shows(await browser.get(f"{path}?cause={cause}"), "timed out, so there may be more")
    assert_shows(await browser.get(f"{path}/purge?cause={cause}"), "timed out, so more events may match")
    unmatched = await browser.get(f"{path}?third_party_id=tp1")
    assert_shows(unmatched, "could not be searched in time", status=503)
    assert "No recent failures" not in unmatched.text
    assert_shows(await browser.get("/console/runs?text=e-9"), "dead letters were not searched")
