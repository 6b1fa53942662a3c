"""Dead letters in the console: the service's pages over the letters' own program."""

import base64
import datetime
import json
import re
import time
from itertools import product

import pytest

from automation.calls.messages import start_event_id
from components.manifests.function import START_EVENT
from service.sessions import COOKIE, SCHEME
from tests.service.clients import Client, refusal
from tests.service.console_world import HOSTILE, follow, press, shows, signed_in, words
from tests.service.rest_world import client_of
from tests.service.shop_world import PRICES, ShopWorld

PATH = "/console/dead-letters"


def encoded(text):
    return base64.b64encode(text.encode()).decode()


@pytest.fixture
def world(program, make):
    program.keep("e-1", code="504", knativeerrordata=encoded(HOSTILE))
    program.keep("e-2", code="504", subject="acme/resize", at="2026-01-31T12:01:00+00:00")
    program.keep("e-3", code="400", type="com.example.other", subject="order 17")
    return make(ShopWorld, console=True, holder="rights=operate,data", dead_letters_url=program.url)


@pytest.fixture
async def client(world):
    return await signed_in(world)


def left(program):
    return sorted(path.stem for path in program.folder.glob("[!.]*.json"))


def keep_call(program, order, **attributes):
    """Have the letter of a call of shop/prices there, as the Broker gives up its start event."""
    sent = {"id": f"e-{order}", "source": "shop", "type": "order.created", "subject": f"order {order}"}
    attributes |= {"type": START_EVENT, "source": "network.notifi.shop", "subject": "prices"}
    event_id, now = (
        start_event_id(PRICES, "shop", sent["id"]),
        datetime.datetime.now(datetime.UTC).isoformat(),
    )
    program.keep(event_id, code="422", at=now, data=sent["id"], invocation=json.dumps(sent), **attributes)
    return event_id


async def test_a_call_and_its_letter_are_one_row_and_the_latest_come_first(client, world, program):
    shows(await client.get("/console"), "3 events could not be delivered")
    assert not [one for one in program.asked if "/api/dlq" in one], "the list counts them without reading"
    world.fail_call(PRICES, 1, 2, 3)
    world.fail_call(PRICES, 2, 2, 2, kept=False, subject="")
    keep_call(program, 2)
    keep_call(program, 3)

    page = await client_of(world).get(PATH)

    rows = re.findall(r'<th scope="row"><a href="/console/([a-z-]+)/[^>]+>([^<]+)', page.text)[:4]
    assert [page for page, _ in rows] == ["dead-letters", "runs", "runs", "dead-letters"]
    assert [title for _, title in rows] == ["order 3", "order 2", "order 1", "invocation"]
    shows(page, "5 events in the dead-letter queue", "order 2 shop/ prices KeyError: 'vat'")
    shows(page, "order 17 The event was invalid")
    assert "parser.start" not in page.text


async def test_the_page_of_a_letter_is_that_of_its_call(client, world, program):
    for order, (place, action) in enumerate(product(({}, {"place": "poison"}), ("retry", "purge")), 4):
        run = f"/console/runs/{world.fail_call(PRICES, order, 2, 0, kept=False)}"
        event_id, program.sent = keep_call(program, order, replaycount="3" if place else "0"), []
        found = await client_of(world).json("/api/dlq/letters", filter=f"id={event_id}", **place)

        page = await client.get(f"{PATH}/{found['letters'][0]['id']}", params=place)

        assert (page.url.path, f"&#34;e-{order}&#34;" in page.text) == (run, True)
        if action == "retry":
            program.refusing = True
            shows(
                await client.post(f"{run}/retry"),
                "Could not retry the run: the Broker returned 503",
                status=503,
            )
            program.refusing = False
            await client.post(f"{run}/retry")
        else:
            await press(client, await follow(client, page, "Discard"))
        assert (len(program.sent), event_id in left(program)) == (action == "retry", False)


async def test_a_cause_lists_its_letters_oldest_first_and_each_shows_its_event_and_error(client, program):
    program.keep("e-0", code="504", subject="acme/newest", at="2026-01-31T12:02:00+00:00")
    answer = json.dumps({"error": {"code": "RUNTIME_ERROR", "message": "KeyError: 'vat'"}})
    program.keep("e-6", code="422", knativeerrordata=encoded(answer))

    cause = await follow(client, PATH, "The subscriber timed out")
    letter = await follow(client, cause, "invocation")
    failed = await follow(client, PATH, "The function's code failed", "invocation")

    assert re.findall(r"acme/ (\w+)", words(cause)) == ["hello", "resize", "newest"]
    assert ('href="/console/functions/acme/resize"' in cause.text, "order 17" in cause.text) == (True, False)
    shows(letter, '"name": "e-1"', "Subscriber response", HOSTILE)
    assert re.search(r"kn-lambda dlq show [0-9a-f]{12}", letter.text)
    shows(
        failed,
        "An invocation for acme/hello was moved to the dead-letter queue",
        "KeyError: 'vat' The function's code failed",
    )


async def test_letters_of_a_cause_are_replayed_after_their_number_is_confirmed(client, program):
    ask = await follow(client, f"{PATH}?cause=timeout", "Retry all")
    shows(ask, "Retry 2 events", "kn-lambda dlq replay --cause timeout")
    assert program.sent == []

    shows(await press(client, ask), "2 events retried")
    assert sorted(event["id"] for event in program.sent) == ["e-1", "e-2"]
    assert "timed out" not in words(await client.get(PATH))

    program.refusing = True
    done = await press(client, await client.get(f"{PATH}/replay?cause=validation_error"))
    shows(done, "0 events retried", "1 event could not be retried")
    assert left(program) == ["e-3"]


async def test_only_the_letters_that_were_asked_about_are_deleted(client, program):
    ask = await follow(client, f"{PATH}?cause=validation_error", "order 17", "Discard")
    shows(ask, "Discard 1 event")
    shows(await press(client, ask), "1 event discarded")
    assert left(program) == ["e-1", "e-2"]

    ask = await client.get(f"{PATH}/purge?cause=timeout")
    (program.folder / "e-1.json").unlink()
    program.keep("e-4", code="504", at=datetime.datetime.now(datetime.UTC).isoformat())
    shows(await press(client, ask, looked=int(time.time()) - 60), "1 event discarded")
    assert (left(program), program.sent) == (["e-4"], [])


async def test_letters_are_in_the_poison_queue_after_three_replays(client, program):
    program.keep("e-5", code="504", replaycount="3")
    shows(await client.get(f"{PATH}?place=poison"), "timed out : 1 (retry limit exceeded)")
    shows(letter := await follow(client, f"{PATH}?cause=timeout&place=poison", "invocation"), "3 times")

    done = await press(client, ask := await follow(client, letter, "Discard"))

    assert re.search("kn-lambda dlq purge [0-9a-f]{12} --poison", words(ask))
    assert "retry limit" not in words(await follow(client, done, "Failures"))
    assert left(program) == ["e-1", "e-2", "e-3"]


async def test_errors_about_dead_letters_are_pages_and_readers_are_offered_no_change(client, world):
    for path, status, said in [
        (f"{PATH}?cause=nothing", 404, "no matching dead letters found"),
        (f"{PATH}/{'0' * 32}", 404, "dead letter not found"),
        (f"{PATH}/purge", 404, "no matching dead letters found"),
        (f"{PATH}/replay?letter={'0' * 32}", 200, "no longer exist"),
        (f"{PATH}?cause=conflict", 200, "0 events"),
    ]:
        shows(await client.get(path), said, status=status)

    world.give("rights=read")
    assert "Retry all" not in (await client.get(f"{PATH}?cause=timeout")).text


async def test_the_letters_program_takes_a_session_in_a_header_only(client, program):
    """Browsers add cookies by themselves, to whatever another page has them send to that address."""
    direct, cookie = Client(program.app), client.cookies[COOKIE]

    assert await direct.status("/api/dlq", cookie=f"{COOKIE}={cookie}") == 401
    assert await direct.status("/api/dlq", authorization=SCHEME + cookie) == 200
    assert await direct.status("/api/dlq", authorization=f"{SCHEME}9{cookie}") == 401


async def test_without_the_letters_program_the_page_has_the_calls_alone(reader, make, unused_tcp_port):
    world = make(
        ShopWorld,
        console=True,
        holder="rights=operate,data",
        dead_letters_url=f"http://127.0.0.1:{unused_tcp_port}",
    )
    shows(await reader.get(PATH), "No recent failures")
    world.fail_call(PRICES, 1, 2, 3)

    shows(await client_of(world).get(PATH), "did not respond", "order 1", status=503)
    assert "did not respond" in refusal(await client_of(world).get("/api/dlq"), 503)
    assert await client_of(world).status("/console") == 200
