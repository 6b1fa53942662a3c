"""Tests the console's dead-letter pages, backed by the dead-letter service."""

import base64
import datetime
import html
import json
import re
import time
from itertools import product

import pytest

from automation.events.model import FunctionId
from automation.invocations.start_events import start_event_id
from automation.runs import search
from components.manifests.function import START_EVENT
from service.auth.sessions import COOKIE, SCHEME
from service.console_pages import dead_letters
from tests.service.clients import Client, error_text
from tests.service.console_helpers import (
    HOSTILE,
    assert_shows,
    follow,
    form_of,
    page_text,
    signed_in,
    submit_confirmation,
)
from tests.service.rest_harness import client_of
from tests.service.shop_harness import PRICES, WORKS, ShopHarness

PATH = "/console/dead-letters"


def encoded(text):
    return base64.b64encode(text.encode()).decode()


@pytest.fixture
def world(program, make):
    program.store_dead_letter("e-1", code="504", knativeerrordata=encoded(HOSTILE))
    program.store_dead_letter("e-2", code="504", subject="acme/resize", at="2026-01-31T12:01:00+00:00")
    program.store_dead_letter("e-3", code="400", type="com.example.other", subject="order 17")
    return make(ShopHarness, console=True, holder="rights=operate,data", dead_letters_url=program.url)


@pytest.fixture
async def client(world):
    return await signed_in(world)


def remaining_ids(program):
    return sorted(path.stem for path in program.folder.glob("[!.]*.json"))


def store_invocation_dead_letter(program, order, **attributes):
    """Store the dead letter of a shop/prices invocation whose start event ran out of retries."""
    sent = {"id": f"e-{order}", "source": "shop", "type": "order.created", "subject": f"order {order}"}
    attributes |= {"type": START_EVENT, "source": "network.notifi.shop", "subject": "prices"}
    event_id, now = (
        start_event_id(PRICES, "shop", sent["id"]),
        datetime.datetime.now(datetime.UTC).isoformat(),
    )
    program.store_dead_letter(
        event_id, code="422", at=now, data=sent["id"], invocation=json.dumps(sent), **attributes
    )
    return event_id


async def test_invocation_and_dead_letter_share_a_row(client, world, program):
    assert_shows(await client.get("/console"), "3 events in the dead-letter queue")
    assert not [request for request in program.asked if "/api/dlq" in request], (
        "the list counts them without reading"
    )
    world.fail_call(PRICES, 1, 2, 3)
    world.fail_call(PRICES, 2, 2, 2, kept=False, subject="")
    store_invocation_dead_letter(program, 2)
    store_invocation_dead_letter(program, 3)

    page = await client_of(world).get(PATH)

    rows = re.findall(r'<th scope="row"><a href="/console/([a-z-]+)/[^>]+>([^<]+)', page.text)[:4]
    assert [page for page, _ in rows] == ["dead-letters", "runs", "runs", "dead-letters"]
    assert [title for _, title in rows] == ["order 3", "order 2", "order 1", "invocation"]
    assert_shows(page, "5 events in the dead-letter queue", "order 2 shop/ prices e-2 KeyError: 'vat'")
    assert_shows(page, "order 17 e-3 The event was invalid, or the handler")
    assert "parser.start" not in page.text


async def test_dead_letter_page_is_its_run_page(client, world, program):
    for order, (queue, action) in enumerate(product(({}, {"place": "poison"}), ("retry", "purge")), 4):
        run = f"/console/runs/{world.fail_call(PRICES, order, 2, 0, kept=False)}"
        event_id, program.sent = (
            store_invocation_dead_letter(program, order, replaycount="3" if queue else "0"),
            [],
        )
        listing = await client_of(world).json("/api/dlq/letters", filter=f"id={event_id}", **queue)

        page = await client.get(f"{PATH}/{listing['letters'][0]['id']}", params=queue)

        assert (page.url.path, f"&#34;e-{order}&#34;" in page.text) == (run, True)
        if action == "retry":
            program.refusing = True
            assert_shows(
                await client.post(f"{run}/retry"),
                "Could not retry the run: the Broker returned 503",
                status=503,
            )
            program.refusing = False
            await client.post(f"{run}/retry")
        else:
            assert_shows(page, "Its event is in the dead-letter queue")
            await submit_confirmation(client, await follow(client, page, "Discard"))
        assert (len(program.sent), event_id in remaining_ids(program)) == (action == "retry", False)


async def test_cause_page_lists_oldest_first(client, program):
    program.store_dead_letter("e-0", code="504", subject="acme/newest", at="2026-01-31T12:02:00+00:00")
    response = json.dumps({"error": {"code": "RUNTIME_ERROR", "message": "KeyError: 'vat'"}})
    program.store_dead_letter("e-6", code="422", knativeerrordata=encoded(response))

    cause = await follow(client, PATH, "The subscriber timed out")
    detail = await follow(client, cause, "invocation")
    failed = await follow(client, PATH, "The function's code failed", "invocation")

    assert re.findall(r"acme/ (\w+)", page_text(cause)) == ["hello", "resize", "newest"]
    assert ('href="/console/functions/acme/resize"' in cause.text, "order 17" in cause.text) == (True, False)
    assert_shows(detail, '"name": "e-1"', "Subscriber response", HOSTILE)
    assert re.search(r"kn-lambda dlq show [0-9a-f]{12}", detail.text)
    assert_shows(
        failed,
        "An invocation for acme/hello was moved to the dead-letter queue",
        "KeyError: 'vat' The function's code failed",
    )


async def test_replay_by_cause_requires_confirmation(client, program):
    prompt = await follow(client, f"{PATH}?cause=timeout", "Retry all")
    assert_shows(prompt, "Retry 2 events", "kn-lambda dlq replay --cause timeout")
    assert program.sent == []

    assert_shows(await submit_confirmation(client, prompt), "2 events retried")
    assert sorted(event["id"] for event in program.sent) == ["e-1", "e-2"]
    assert "timed out" not in page_text(await client.get(PATH))

    program.refusing = True
    done = await submit_confirmation(client, await client.get(f"{PATH}/replay?cause=validation_error"))
    assert_shows(done, "0 events retried", "1 event could not be retried")
    assert remaining_ids(program) == ["e-3"]


async def test_purge_deletes_only_confirmed_dead_letters(client, program):
    prompt = await follow(client, f"{PATH}?cause=validation_error", "order 17", "Discard")
    assert_shows(prompt, "Discard 1 event")
    assert_shows(await submit_confirmation(client, prompt), "1 event discarded")
    assert remaining_ids(program) == ["e-1", "e-2"]

    prompt = await client.get(f"{PATH}/purge?cause=timeout")
    # The previous release reads the cause from the body, and would ignore the other filters.
    assert 'name="cause"' not in prompt.text
    (program.folder / "e-1.json").unlink()
    program.store_dead_letter("e-4", code="504", at=datetime.datetime.now(datetime.UTC).isoformat())
    assert_shows(await submit_confirmation(client, prompt, looked=int(time.time()) - 60), "1 event discarded")
    assert (remaining_ids(program), program.sent) == (["e-4"], [])


async def test_list_and_purge_cover_only_the_selected_stage(client, program):
    program.store_dead_letter("e-4", code="504", subject="acme..pr-7/hello", source="console")
    preview = await client.get(f"{PATH}?third_party_id=acme..pr-7")
    assert_shows(preview, "1 event in the dead-letter queue")

    cause = re.search(r'href="([^"]+cause=[^"]+)"', html.unescape(preview.text))[1]
    prompt = await follow(client, cause, "Discard all")
    assert_shows(prompt, "This covers the stage pr-7 of acme.", "--tenant acme --stage pr-7")
    report = await submit_confirmation(client, prompt, count="10")

    assert f'href="{PATH}?third_party_id=acme..pr-7"' in report.text.partition("<main")[2]
    assert remaining_ids(program) == ["e-1", "e-2", "e-3"]


async def test_three_replays_move_to_poison_queue(client, program):
    program.store_dead_letter("e-5", code="504", replaycount="3")
    assert_shows(await client.get(f"{PATH}?place=poison"), "timed out : 1 (retry limit exceeded)")
    assert_shows(
        detail := await follow(client, f"{PATH}?cause=timeout&place=poison", "invocation"), "3 times"
    )

    done = await submit_confirmation(client, prompt := await follow(client, detail, "Discard"))

    assert re.search("kn-lambda dlq purge [0-9a-f]{12} --poison", page_text(prompt))
    assert "retry limit" not in page_text(await follow(client, done, "Failures"))
    assert remaining_ids(program) == ["e-1", "e-2", "e-3"]


async def test_error_pages_and_read_only_view(client, world):
    for path, status, expected in [
        (f"{PATH}?cause=nothing", 404, "no matching dead letters found"),
        (f"{PATH}/{'0' * 32}", 404, "dead letter not found"),
        (f"{PATH}/purge", 404, "no matching dead letters found"),
        (f"{PATH}/replay?letter={'0' * 32}", 200, "no longer exist"),
        (f"{PATH}?cause=conflict", 200, "0 events"),
    ]:
        assert_shows(await client.get(path), expected, status=status)

    world.write_tokens("rights=read")
    assert "Retry all" not in (await client.get(f"{PATH}?cause=timeout")).text


async def test_session_is_accepted_only_in_header(client, program):
    """Browsers add cookies automatically, even to requests that another site triggers."""
    direct, cookie = Client(program.app), client.cookies[COOKIE]

    assert await direct.status("/api/dlq", cookie=f"{COOKIE}={cookie}") == 401
    assert await direct.status("/api/dlq", authorization=SCHEME + cookie) == 200
    assert await direct.status("/api/dlq", authorization=f"{SCHEME}9{cookie}") == 401


async def test_page_lists_invocations_without_dlq_service(reader, make, nobody):
    world = make(
        ShopHarness,
        console=True,
        holder="rights=operate,data",
        dead_letters_url=nobody,
    )
    assert_shows(await reader.get(PATH), "No recent failures")
    world.fail_call(PRICES, 1, 2, 3)

    assert_shows(await client_of(world).get(PATH), "did not respond", "order 1", status=503)
    assert "did not respond" in error_text(await client_of(world).get("/api/dlq"), 503)
    assert await client_of(world).status("/console") == 200


async def test_search_tells_what_happened_to_an_event(client, world, program):
    run = world.fail_call(PRICES, 2, 2, 2, kept=False)
    for order in (2, 7):
        store_invocation_dead_letter(program, order)

    both, letter_only, unknown = [
        await client.get("/console/runs", params={"text": text}) for text in (" e-2 ", "e-7", "e-404")
    ]

    assert_shows(both, "Event e-2", "KeyError: 'vat' in parser.py, line 8", run, "View the dead letter")
    assert_shows(await follow(client, letter_only, "View the dead letter"), "Event ID e-7")
    assert_shows(unknown, "it may still be waiting for delivery", 'every="0"')
    assert_shows(found := await client.get(PATH, params={"text": "e-7"}), "1 event in the dead-letter queue")
    assert "order 2" not in found.text


async def test_retry_all_counts_dead_letters_without_a_recorded_run(client, world, program):
    await world.roll_out(PRICES, WORKS, hours=1)
    world.fail_call(PRICES, 0, 1, 2, kept=False, more=4)
    for order in range(5):
        store_invocation_dead_letter(program, order)

    prompt = await follow(client, "/console/functions/shop/prices", "Retry all")

    assert_shows(prompt, "5 in the dead-letter queue, and 0 failed runs", "and to no other function")
    assert_shows(await submit_confirmation(client, prompt), "5 failures retried")
    assert remaining_ids(program) == ["e-1", "e-2", "e-3"]


async def test_failure_behind_resolved_ones_is_listed_or_said_to_be_missing(client, world, monkeypatch):
    await world.roll_out(labels := FunctionId("shop", "labels"), WORKS, hours=1)
    world.fail_call(labels, "old", 1, minutes_ago=30)
    world.parts.runs.dismiss([world.fail_call(PRICES, order, 1, 5, kept=False) for order in range(101)], "")
    path = f"{PATH}?third_party_id=shop"

    for query in ("", "&text=e-old"):
        assert_shows(await client.get(path + query), "order old")
    assert_shows(await client.get(f"{path}&text=absent"), "No failure matches", '<option value="labels">')

    monkeypatch.setattr(search, "MAX_SEARCHED_RUNS", 100)
    assert_shows(cut := await client.get(path), "Older runs were not searched")
    empty = await follow(client, cut, "Search all failed runs")
    assert_shows(await client.get(empty.headers["refresh"].partition("url=")[2]), "order old")


async def test_status_counts_no_fewer_failures_than_the_queue(client, world, program):
    await world.roll_out(PRICES, WORKS, hours=1)
    for order in range(40):
        world.fail_call(PRICES, order, 1, 2, kept=False)
        store_invocation_dead_letter(program, order)

    for path in ("/console?third_party_id=shop", "/console/functions/shop/prices"):
        assert_shows(await client.get(path), "At least 40 invocations failed")


async def test_confirmation_of_the_oldest_spares_later_dead_letters(client, program, monkeypatch):
    monkeypatch.setattr(dead_letters, "MAX_COUNT", 1)
    prompt = await client.get(f"{PATH}/purge?cause=timeout")
    assert_shows(prompt, "Only the oldest 1 of 2 events")
    assert form_of(prompt, f"{PATH}/purge?cause=timeout")["until"].startswith("2026-01-31T12:00:00")
    (program.folder / "e-1.json").unlink()

    assert_shows(await submit_confirmation(client, prompt), "0 events discarded")

    assert remaining_ids(program) == ["e-2", "e-3"]


async def test_retry_all_of_a_cause_runs_in_steps_and_omits_what_fails_again(client, program, monkeypatch):
    monkeypatch.setattr("service.console_pages.dead_letters.REPLAYS_PER_STEP", 1)
    prompt = await follow(client, f"{PATH}?cause=timeout", "Retry all")

    assert_shows(page := await submit_confirmation(client, prompt), "1 event retried so far", "1 remaining")
    now = datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds")
    program.store_dead_letter("e-1", code="504", at=now)
    done = await submit_confirmation(client, page)

    assert ("2 events retried" in done.text, "Continue" in done.text) == (True, False)
    assert [event["id"] for event in program.sent] == ["e-1", "e-2"]
