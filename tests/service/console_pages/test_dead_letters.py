"""Dead letters in the console: the service's pages over the letters' own program."""

import base64
import datetime
import json
import re
import time

import httpx
import pytest

from automation.calls.messages import start_id
from components.manifests.function import START_EVENT
from service.sessions import COOKIE, SCHEME
from tests.service.console_world import HOSTILE, press, sign_in, signed_in, words
from tests.service.letters_world import keeping
from tests.service.rest_world import BEARER, TOKEN, RestWorld
from tests.service.shop_world import PRICES, ShopWorld

PATH = "/console/dead-letters"
READER = "reader-0123456789"


@pytest.fixture
def tokens(tmp_path):
    return tmp_path / "tokens"


@pytest.fixture
async def program(tmp_path, tokens):
    async with keeping(tmp_path / "letters", tokens) as program:
        program.keep("e-1", code="504", knativeerrordata=base64.b64encode(HOSTILE.encode()).decode())
        program.keep("e-2", code="504", subject="acme/resize", at="2026-01-31T12:01:00+00:00")
        program.keep("e-3", code="400", type="com.example.other", subject="order 17")
        yield program


@pytest.fixture
async def world(program, tmp_path):
    world = ShopWorld(tmp_path, console=True, dead_letters_url=program.url)
    yield world
    await world.close()


@pytest.fixture
async def client(world, tokens):
    tokens.write_text(f"{TOKEN}\n{READER} name=rea rights=read\n")
    async with signed_in(world) as client:
        yield client


async def follow(client, page, text):
    """Return the page that a link of a page leads to."""
    address = re.search(rf'href="([^"]+)">{text}<', page.text)[1].replace("&amp;", "&")
    found = await client.get(address)
    assert found.status_code == 200, found.text
    return found


def keep_call(program, order, **attributes):
    """Have the letter of a call of shop/prices there, as the Broker gives up its start event."""
    sent = {"id": f"e-{order}", "source": "shop", "type": "order.created", "subject": f"order {order}"}
    start = {"type": START_EVENT, "source": "network.notifi.shop", "subject": "prices"}
    now = datetime.datetime.now(datetime.UTC).isoformat()
    event_id = start_id(PRICES, "shop", sent["id"])
    program.keep(
        event_id, code="422", at=now, invocation=json.dumps(sent), data=sent["id"], **start, **attributes
    )
    return event_id


async def test_a_call_and_its_letter_are_one_row_among_all_that_failed_the_latest_first(
    client, world, program
):
    world.fail_call(PRICES, 1, 2, 3)
    world.fail_call(PRICES, 2, 2, 2, kept=False, subject="")
    keep_call(program, 2)
    keep_call(program, 3)

    page = await client.get(PATH)

    assert re.findall(r'<th scope="row"><a href="/console/([a-z-]+)/[^>]+>([^<]+)', page.text)[:4] == [
        ("dead-letters", "order 3"),
        ("runs", "order 2"),
        ("runs", "order 1"),
        ("dead-letters", "call"),
    ]
    assert "5 events given up, and kept as dead letters" in words(page)
    assert "order 2 shop/ prices KeyError: &#39;vat&#39;" in words(page)
    assert "order 17 The event was invalid" in words(page)
    assert "parser.start" not in page.text


@pytest.mark.parametrize("replays", ["0", "3"])
@pytest.mark.parametrize(("action", "sent"), [("Send again", 1), ("Throw away", 0)])
async def test_the_page_of_a_letter_is_that_of_its_call(client, world, program, replays, action, sent):
    run, event_id = world.fail_call(PRICES, 2, 2, 0, kept=False), keep_call(program, 2, replaycount=replays)
    place = {"place": "poison"} if replays == "3" else {}
    listed = await client.get(
        "/api/dlq/letters", params={"filter": f"id={event_id}", **place}, headers=BEARER
    )

    page = await client.get(f"{PATH}/{listed.json()['letters'][0]['id']}", params=place)
    assert (page.url.path, "&#34;e-2&#34;" in page.text) == (f"/console/runs/{run}", True)
    await (
        client.post(f"{page.url.path}/retry") if sent else press(client, await follow(client, page, action))
    )

    assert (len(program.sent), (program.folder / f"{event_id}.json").exists()) == (sent, False)


async def test_a_call_whose_letter_the_broker_refuses_is_not_sent_again(client, world, program):
    run, program.refusing = world.fail_call(PRICES, 2, 2, 0, kept=False), True
    keep_call(program, 2)

    page = await client.post(f"/console/runs/{run}/retry")

    assert (page.status_code, "It was not sent again: the broker answered 503" in words(page)) == (503, True)


async def test_letters_of_a_cause_are_listed_oldest_first(client, program):
    program.keep("e-0", code="504", subject="acme/newest", at="2026-01-31T12:02:00+00:00")

    text = words(await client.get(f"{PATH}?cause=timeout"))

    assert re.findall(r"acme/ (\w+)", text) == ["hello", "resize", "newest"]


async def test_a_cause_links_to_its_letters_and_each_letter_shows_its_event(client):
    cause = await follow(client, await client.get(PATH), "The receiver took too long")
    assert "order 17" not in cause.text
    assert 'href="/console/functions/acme/resize"' in cause.text

    letter = await follow(client, cause, "call")

    assert '"name": "e-1"' in letter.text.replace("&#34;", '"')
    assert "What its receiver answered" in letter.text
    assert HOSTILE not in letter.text
    assert "&lt;b id=injected&gt;" in letter.text
    assert re.search(r"kn-lambda dead show [0-9a-f]{12}", letter.text)


async def test_letters_of_a_cause_are_replayed_after_their_number_is_confirmed(client, program):
    ask = await follow(client, await client.get(f"{PATH}?cause=timeout"), "Send all again")
    assert "Send 2 again" in words(ask)
    assert "kn-lambda dead replay --cause timeout" in words(ask)
    assert program.sent == []

    done = await press(client, ask)

    assert "2 events sent again" in words(done)
    assert sorted(event["id"] for event in program.sent) == ["e-1", "e-2"]
    assert "took too long" not in words(await client.get(PATH))


async def test_a_letter_is_deleted_alone(client, program):
    cause = await client.get(f"{PATH}?cause=validation_error")
    ask = await follow(client, await follow(client, cause, "order 17"), "Throw away")
    assert "Throw 1 away" in words(ask)

    assert "1 event thrown away" in words(await press(client, ask))

    assert {path.name for path in program.folder.glob("[!.]*")} == {"e-1.json", "e-2.json"}
    assert program.sent == []


async def test_letters_that_came_after_the_question_are_not_deleted(client, program):
    ask = await client.get(f"{PATH}/purge?cause=timeout")
    (program.folder / "e-1.json").unlink()
    program.keep("e-4", code="504", at=datetime.datetime.now(datetime.UTC).isoformat())

    assert "1 event thrown away" in words(await press(client, ask, looked=int(time.time()) - 60))

    assert (program.folder / "e-4.json").exists()


async def test_a_letter_that_cannot_be_replayed_is_kept_and_counted(client, program):
    program.refusing = True

    done = await press(client, await client.get(f"{PATH}/replay?cause=validation_error"))

    assert "0 events sent again" in words(done)
    assert "1 event could not be sent" in words(done)
    assert (program.folder / "e-3.json").exists()


async def test_a_letter_begins_with_the_error_of_its_function(client, program):
    answer = json.dumps({"error": {"code": "RUNTIME_ERROR", "message": "KeyError: 'vat'"}})
    program.keep("e-6", code="422", knativeerrordata=base64.b64encode(answer.encode()).decode())
    letter = await client.get(PATH)
    for name in ("The function&#39;s code failed", "call"):
        letter = await follow(client, letter, name)

    assert "A call for acme/hello was given up" in words(letter)
    assert "KeyError: &#39;vat&#39; The function&#39;s code failed" in words(letter)


async def test_letters_are_in_the_poison_queue_after_three_replays(client, program):
    program.keep("e-5", code="504", replaycount="3")
    assert "took too long : 1, sent again too often" in words(await client.get(f"{PATH}?place=poison"))
    cause = await client.get(f"{PATH}?cause=timeout&place=poison")
    letter = await follow(client, cause, "call")
    assert "3 times" in words(letter)

    ask = await follow(client, letter, "Throw away")
    assert re.search("kn-lambda dead purge [0-9a-f]{12} --poison", words(ask))
    done = await press(client, ask)

    assert "1 event thrown away" in words(done)
    assert "too often" not in words(await follow(client, done, "What has failed"))
    assert not (program.folder / "e-5.json").exists()


async def test_replays_and_deletions_of_letters_need_more_than_the_right_to_read(client, program):
    await sign_in(client, READER)

    page = await client.get(f"{PATH}?cause=timeout")

    assert "Send all again" not in page.text
    assert (await client.get(f"{PATH}/replay?cause=timeout")).status_code == 403
    assert (await client.post(f"{PATH}/purge", data={"cause": "timeout", "count": "9"})).status_code == 403
    assert len(list(program.folder.glob("e-*"))) == 3


async def test_the_dead_letter_sink_takes_a_session_in_a_header_only(client, program):
    """Browsers add cookies by themselves, to whatever another page has them send to that address."""
    cookie = client.cookies[COOKIE]
    async with httpx.AsyncClient(base_url=program.url) as direct:
        by_cookie = await direct.post(
            "/api/dlq/purge", json={"confirm": True}, headers={"cookie": f"{COOKIE}={cookie}"}
        )
        by_header = await direct.get("/api/dlq", headers={"authorization": SCHEME + cookie})
        made_up = await direct.get("/api/dlq", headers={"authorization": f"{SCHEME}9{cookie}"})

    assert (by_cookie.status_code, by_header.status_code, made_up.status_code) == (401, 200, 401)


async def test_a_token_in_a_header_reaches_the_dead_letter_sink(client):
    client.cookies.clear()

    assert "took too long" in words(await client.get(PATH, headers=BEARER))


@pytest.mark.parametrize(
    ("path", "status", "said"),
    [
        (f"{PATH}?cause=nothing", 404, "there are no such dead letters"),
        (f"{PATH}/{'0' * 32}", 404, "there is no such letter"),
        (f"{PATH}/purge", 404, "there are no such dead letters"),
        (f"{PATH}/replay?letter={'0' * 32}", 200, "They are not there any more"),
        (f"{PATH}?cause=conflict", 200, "0 events"),
    ],
)
async def test_errors_about_dead_letters_are_pages(client, path, status, said):
    page = await client.get(path)

    assert (page.status_code, said in page.text) == (status, True)


async def test_a_page_without_a_dead_letter_sink_has_the_calls_alone(tmp_path):
    world = RestWorld(tmp_path, console=True)
    async with signed_in(world) as client:
        text = words(await client.get(PATH))
    await world.close()

    assert "Nothing has failed lately" in text


async def test_a_dead_letter_sink_that_does_not_answer_is_a_503_with_the_calls(tmp_path, unused_tcp_port):
    world = ShopWorld(tmp_path, console=True, dead_letters_url=f"http://127.0.0.1:{unused_tcp_port}")
    world.fail_call(PRICES, 1, 2, 3)
    async with signed_in(world) as client:
        page = await client.get(PATH)
    await world.close()

    assert (page.status_code, "did not answer" in page.text, "order 1" in page.text) == (503, True, True)


async def test_the_list_of_functions_counts_dead_letters_without_reading_them(client, program):
    assert "3 events could not be delivered" in words(await client.get("/console"))
    assert not [one for one in program.asked if "/api/dlq" in str(one)]
