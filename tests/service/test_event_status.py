"""Tests that the sender's event ID finds runs, dead letters and log lines, and that searches deny nothing."""

import base64
import datetime
import json
import random
import time
from dataclasses import replace
from itertools import product

import pytest
from starlette.responses import Response

from automation.dead_letters import local_folder
from automation.dead_letters.causes import OVERFLOW_RESPONSE
from automation.events.model import FunctionId
from automation.functions.waiting_outcomes import TenantOutcomes, WaitingOutcomes
from automation.invocations.start_events import start_event_id
from automation.logs.lines import SECOND, PodLine
from automation.runs import search
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import (
    CANCELLED,
    REQUESTED,
    RESENT,
    STARTED,
    SUCCEEDED,
    Entry,
    TriggeringEvent,
    milliseconds,
    rerun_source,
)
from components.manifests.function import START_EVENT, start_source
from tests.automation.tables import cases
from tests.service.console_helpers import page_text
from tests.service.dead_letter_helpers import running_dead_letter_service
from tests.service.durable_helpers import deploy_refunds, fail_and_retry, start_waiting_run, wait_for_state
from tests.service.rest_harness import TOKEN
from tests.service.shop_harness import PRICES, STACK, WORKS, ShopHarness
from tests.service.tenant_harness import ACME, HELLO, TOKEN_FILE, client_for

LABELS, STAGED = FunctionId("shop", "labels"), FunctionId("shop..qa", "prices")
READER, TESTER = "reader-0123456789abcdef", {"name": "tim", "rights": ["deploy"], "tenant": "shop..q*"}
ODD_ID = "Zoë's <order>, no. 7/*"


@pytest.fixture
async def world(tmp_path):
    async with running_dead_letter_service(tmp_path / "letters", tmp_path / "tokens") as letters:
        world = ShopHarness(tmp_path, console=True, dead_letters_url=letters.url)
        world.letters = letters
        world.write_tokens(*TOKEN_FILE, f"{READER} name=rita rights=read")
        for function in (PRICES, LABELS, STAGED, HELLO):
            await world.roll_out(function, WORKS)
        yield world
        await world.close()


@pytest.fixture
def client(world):
    return client_for(world)


def dead_letter(world, function, event_id, *, response="KeyError: 'iban'", **attributes):
    """Store the start event that a function has rejected."""
    original = {"id": event_id, "source": "shop", "type": "order.created", "subject": "INV-005"}
    error = base64.b64encode(json.dumps({"error": {"message": response}}).encode()).decode()
    world.letters.store_dead_letter(
        start_event_id(function, "shop", event_id),
        **{"code": "422", "knativeerrordata": error, "data": {"card": "4242 Zürich"}, **attributes},
        at=datetime.datetime.now(datetime.UTC).isoformat(),
        type=START_EVENT,
        source=start_source(function.third_party_id),
        subject=function.parser_id,
        invocation=json.dumps(original),
    )


def log_invocation(world, function, event_id, printed, seconds_ago=5, **failure):
    at = time.time_ns() - seconds_ago * SECOND
    end = {
        "level": "error" if failure else "info",
        "message": f"the event was {'not ' if failure else ''}handled",
        "logger": "wrapper",
        "invocation": {"id": "i-1", "duration_ms": 5},
        "cloudevent": {"id": event_id, "source": "shop", "type": "order.created"},
    }
    lines = [(at - 1000, f"{printed} kn_invocation=i-1"), (at, json.dumps(end | failure))]
    world.parts.bucket_logs.put(function, [PodLine(when, "pod", 1, text) for when, text in lines])


async def ask(client, path, **params):
    response = await client.get(path, params=params)
    assert response.status_code == 200, response.text
    return response.json()


def names(entries):
    return [f"{entry['third_party_id']}/{entry['parser_id']}" for entry in entries]


async def test_each_function_is_listed_with_what_any_store_knows(world, client, terminal):
    run = world.fail_call(PRICES, 7, revision=1, minutes_ago=1, kept=False)
    dead_letter(world, PRICES, "e-7")
    log_invocation(world, LABELS, "e-7", "label printed")
    log_invocation(world, LABELS, "e-70", "mentions e-7", seconds_ago=9)
    dead_letter(world, STAGED, "e-7")
    for seconds_ago in (20, 10):
        log_invocation(world, STAGED, "e-7", "trying", seconds_ago, error="KeyError: 'iban'", stack=STACK)
    dead_letter(world, HELLO, "e-7")

    status = await ask(client, "/event-status", third_party_id="shop", event_id="e-7")

    labels, prices, staged = status["functions"]
    assert (names(status["functions"]), status["notes"]) == ([str(LABELS), str(PRICES), str(STAGED)], [])
    assert (labels["state"], labels["run_id"], labels["error"]) == ("succeeded", None, None)
    assert [line["text"] for line in labels["lines"]] == [
        "label printed",
        "order.created e-7 succeeded in 5.0 ms",
    ]
    assert (prices["state"], prices["run_id"], prices["error"]["frames"][-1]["line"]) == ("failed", run, 8)
    assert (staged["attempts"], staged["error"]["frames"][-1]["line"]) == (2, 8)
    assert {prices["dead_letter"], staged["dead_letter"]} == {each["id"] for each in status["dead_letters"]}
    opened = await client.json(f"/runs/{staged['run_id'][:8]}")
    assert (opened["dead_letter"], opened["data"]) == (staged["dead_letter"], {"card": "4242 Zürich"})
    assert (await client.get(f"/console/runs/{staged['run_id']}")).status_code == 200
    exit_status, output, hints = await (await terminal(world))("runs", "show", "e-7", "--tenant", "shop")
    assert (exit_status, "parser.py:8" in output, "label printed" in output) == (0, True, True)
    assert "sent to 3 functions" in hints


async def test_unknown_event_is_not_denied(world, client, terminal):
    log_invocation(world, LABELS, "old", "long ago", seconds_ago=7200)

    status = await ask(client, "/event-status", third_party_id="shop", event_id="old")

    assert (status["functions"], "may still be waiting" in status["message"]) == ([], True)
    kn = await terminal(world)
    assert "set --since" in (await kn("runs", "show", "old"))[2]
    assert "long ago" in (await kn("runs", "show", "old", "--since", "3h"))[1]
    exit_status, _, error = await kn("runs", "show", "abcdef12")
    assert (exit_status, "not found" in error, "may still be waiting" in error) == (6, False, True)


async def test_old_run_is_found_without_reading_the_others(world, client, monkeypatch):
    oldest, *_ = [world.fail_call(PRICES, order, 1, 200 - order, kept=False) for order in range(120)]
    read, find = [], world.parts.runs.find
    monkeypatch.setattr(world.parts.runs, "find", lambda run: read.append(run) or find(run))

    status = await ask(client, "/event-status", third_party_id="shop", event_id="e-0")

    assert ([found["run_id"] for found in status["functions"]], len(read)) == ([oldest], 31)
    senders, logs = status["notes"]
    assert ("search the runs for this ID" in senders, "set `since`" in logs) == (True, True)


@cases(RESENT, CANCELLED, SUCCEEDED)
async def test_later_dead_letter_outdates_a_stored_run(kind, world, client):
    run = world.parts.runs.find(world.fail_call(PRICES, 1, revision=1, minutes_ago=5))
    world.parts.runs.add([replace(run.entry, kind=kind, at=run.entry.at + datetime.timedelta(minutes=1))])
    dead_letter(world, PRICES, "e-1")

    (found,) = (await ask(client, "/event-status", event_id="e-1"))["functions"]

    assert (found["state"], found["error"]["message"], found["run_id"]) == (
        "failed",
        "KeyError: 'iban'",
        run.id,
    )


async def test_two_senders_of_one_id_keep_their_own_lines(world, client):
    def end(source):
        invocation = {"invocation": {"id": source, "duration_ms": 50}, "logger": "wrapper", "level": "info"}
        event = {"id": "7", "source": source, "type": "order.created"}
        return json.dumps({"message": "the event was handled", "cloudevent": event, **invocation})

    texts = [f"for {name} kn_invocation={name}" for name in ("shop", "erp", "third")] + [
        end("shop"),
        end("erp"),
    ]
    at = time.time_ns() - 5 * SECOND
    world.parts.bucket_logs.put(PRICES, [PodLine(at + i, "pod", 1, text) for i, text in enumerate(texts)])

    found = (await ask(client, "/event-status", event_id="7"))["functions"]

    printed = {each["event"]["source"]: [line["text"] for line in each["lines"][:-1]] for each in found}
    assert printed == {"shop": ["for shop"], "erp": ["for erp"]}


@cases("7", '"7"', "é", "a\\b", " 7 ", "x" * 4096, "é" * 4096)
async def test_any_id_is_found_in_the_log(event_id, world, client):
    log_invocation(world, PRICES, event_id, "printed")

    status = await ask(client, "/event-status", event_id=event_id)

    assert ([len(each["lines"]) for each in status["functions"]], status["notes"]) == ([2], [])


async def test_filter_by_id_never_selects_the_copies_of_other_subscribers(world, client):
    for function in (PRICES, HELLO):
        dead_letter(world, function, "block-17")

    assert (await ask(client, "/api/dlq/letters", filter="id=block-17,source=shop"))["count"] == 0
    own = await ask(client, "/api/dlq/letters", filter=f"id={start_event_id(PRICES, 'shop', 'block-17')}")
    assert own["count"] == 1


async def test_run_is_not_denied_while_dead_letters_cannot_be_read(world, client, terminal):
    world.letters.app = Response(status_code=503)

    assert "dead letters were not searched" in (await client.get("/runs/19000000")).text
    assert "dead letters were not searched" in (await (await terminal(world))("runs", "show", "19000000"))[2]


async def test_all_retries_of_an_old_durable_run_are_found(world, client):
    at, source = datetime.datetime.now(datetime.UTC) - datetime.timedelta(hours=1), "shop"
    for number in range(3):
        event = TriggeringEvent(id="old", source=source, type="order.created")
        entry = Entry(kind=STARTED, function=PRICES, event=event, at=at, is_durable=True)
        world.parts.runs.add(
            [entry, replace(entry, kind=CANCELLED, at=at + datetime.timedelta(seconds=number + 1))]
        )
        source = rerun_source(source, entry.run_id)
    for order in range(110):
        world.fail_call(PRICES, order, revision=1, minutes_ago=1, kept=False)

    (found,) = (await ask(client, "/event-status", event_id="old"))["functions"]

    assert (found["run_id"], found["attempts"]) == (entry.run_id, 3)


async def test_overflow_is_waiting_and_a_later_success_wins(world, client, monkeypatch):
    monkeypatch.setattr(local_folder, "_RETRIES", 0)  # As the consumer stores overflow.
    overflow = base64.b64encode(OVERFLOW_RESPONSE).decode()
    dead_letter(world, LABELS, "e-1", code="429", knativeerrordata=overflow)
    world.fail_call(PRICES, 1, revision=1, minutes_ago=2)
    log_invocation(world, PRICES, "e-1", "second try")

    labels, prices = (await ask(client, "/event-status", event_id="e-1"))["functions"]

    assert [(each["state"], each["error"]) for each in (labels, prices)] == [
        ("waiting", None),
        ("succeeded", None),
    ]
    assert (await client.get(f"/console/runs/{labels['run_id']}")).status_code == 200


async def test_retried_durable_run_keeps_its_event(world, client):
    await deploy_refunds(world)
    first = await start_waiting_run(client)
    await client.post(f"/runs/{first}/cancel")
    await wait_for_state(client, first, "cancelled")
    second = (await client.post(f"/runs/{first}/retry")).json()["run_id"]
    await wait_for_state(client, second, "waiting")

    runs = (await ask(client, "/event-status", third_party_id="shop", event_id="order-7"))["functions"]

    assert [(run["run_id"], run["state"]) for run in runs] == [(second, "waiting")]
    assert {(run["event"]["id"], run["event"]["source"]) for run in runs} == {("order-7", "shop")}
    assert (await ask(client, "/runs", text='"order": 7'))["count"] == 2
    assert (await ask(client_for(world, READER), "/runs", text='"order": 7'))["count"] == 0


@cases(
    (TOKEN, {}, [HELLO, LABELS, PRICES, STAGED]),
    (TOKEN, {"third_party_id": "shop"}, [LABELS, PRICES, STAGED]),
    (TOKEN, {"stage": "production"}, [HELLO, LABELS, PRICES]),
    (TOKEN, {"third_party_id": "shop", "parser_id": "prices"}, [PRICES]),
    (TOKEN, {"third_party_id": "shop", "stage": "qa", "parser_id": "prices"}, [STAGED]),
    (TOKEN, {"parser_id": "prices"}, [PRICES, STAGED]),
    (ACME, {}, [HELLO]),
    (TESTER, {"parser_id": "prices"}, [STAGED]),
    (TESTER, {"stage": "production"}, []),
)
async def test_all_lists_take_the_same_filters(token, filters, expected, world):
    for function in (PRICES, LABELS, STAGED, HELLO):
        for seconds_ago, event_id in ((5, ODD_ID), (9, f"{ODD_ID}2")):
            dead_letter(world, function, event_id)
            log_invocation(world, function, event_id, "printed", seconds_ago, error="no")
    if token is TESTER:
        token = (await client_for(world).post("/tokens", json=TESTER)).json()["token"]
    client, query, expected = (
        client_for(world, token),
        {"event_id": ODD_ID, **filters},
        sorted(map(str, expected)),
    )

    assert sorted(names((await ask(client, "/event-status", **query))["functions"])) == expected
    assert sorted(names((await ask(client, "/runs", **query))["runs"])) == expected
    assert sorted(names((await ask(client, "/logs", **query))["lines"])) == sorted(expected * 2)
    letters = (await ask(client, "/api/dlq/letters", **query))["letters"]
    assert sorted(letter["call"]["function"] for letter in letters) == expected


@cases("/event-status", "/runs", "/logs", "/api/dlq/letters")
async def test_another_tenant_cannot_be_selected(path, world):
    response = await client_for(world, ACME).get(path, params={"third_party_id": "shop", "event_id": "e"})
    assert response.status_code == 404


@cases(" inv-005 ", "zürich", "iban")
async def test_data_of_a_dead_letter_is_searched_only_with_the_permission(text, world, client):
    dead_letter(world, PRICES, "e-1")
    reader = client_for(world, READER)

    for path in ("/runs", "/api/dlq/letters"):
        assert [(await ask(each, path, text=text))["count"] for each in (client, reader)] == [1, 0]


async def test_reader_without_data_gets_states_and_lines_of_code_only(world):
    world.fail_call(PRICES, 1, revision=1, minutes_ago=1, subject="INV-005", message="KeyError: 'iban'")
    for function in (PRICES, LABELS):
        dead_letter(world, function, "e-1")
        log_invocation(world, function, "e-1", "printed", error="KeyError: 'iban'", stack=STACK)

    status = await ask(client_for(world, READER), "/event-status", event_id="e-1")

    assert [each["error"]["message"][:9] for each in status["functions"]] == ["KeyError:"] * 2
    assert [word for word in ("iban", "INV-005", "4242", "vat") if word in json.dumps(status)] == []


async def test_search_reads_on_until_it_finds_and_says_where_it_stopped(world, client, monkeypatch):
    oldest, *_ = [
        world.fail_call(PRICES, order, 1, 300 - order, kept=False, subject="") for order in range(130)
    ]
    dead_letter(world, PRICES, "e-0")

    page = await ask(client, "/runs", text="INV-005")
    assert [(run["id"], run["event"]["subject"]) for run in page["runs"]] == [(oldest, "INV-005")]

    monkeypatch.setattr(search, "MAX_SEARCHED_RUNS", 100)
    first = await ask(client, "/runs", text="INV-005")
    second = await ask(client, "/runs", text="INV-005", **{"continue": first["continue"]})
    assert (first["runs"], [run["id"] for run in second["runs"]], second["continue"]) == ([], [oldest], None)


@cases(*product(({"all": "true"}, {"text": "order."}), ({}, vars(PRICES))))
async def test_pages_list_each_event_once(options, scope, world, client):
    chance = random.Random(7)
    for function, order in product((PRICES, LABELS), range(70)):
        world.fail_call(function, order, 1, chance.randrange(1, 40), kept=False)
        if order % 7 == 0:
            dead_letter(world, function, f"e-{order}")
        if order % 10 == 0:
            world.succeed_calls(function, 6, revision=order + 1, minutes_ago=chance.randrange(1, 40))
    listed, query = [], {**options, **scope, "limit": 11}

    while query:
        page = await ask(client, "/runs", **query)
        listed += [(run["parser_id"], run["event"]["id"]) for run in page["runs"]]
        query = page["continue"] and {**query, "continue": page["continue"]}

    assert len(listed) == len(set(listed)) == (70 + 42) * (1 if scope else 2)


async def test_job_is_found_by_its_data_and_its_event(world, client, terminal):
    event = TriggeringEvent(id="j-1", source="shop", type="job.start")
    entry = Entry(kind=REQUESTED, function=PRICES, event=event, at=datetime.datetime.now(datetime.UTC))
    world.parts.runs.add([entry], json.dumps({"data": {"payload": {"city": "Zürich"}}}).encode())

    assert [run["id"] for run in (await ask(client, "/runs", text="zürich"))["runs"]] == [entry.run_id]
    assert (await ask(client, "/runs", text="payload"))["runs"] == []
    row = (await (await terminal(world))("runs", "show", "j-1"))[1].splitlines()[1].split()
    assert (row[:2], entry.run_id[:8] in row) == (["shop/prices", "waiting"], True)


async def test_search_names_what_it_could_not_read(world, client, monkeypatch):
    for function in (PRICES, LABELS):
        world.succeed_calls(function, 1, revision=1, minutes_ago=1)
    monkeypatch.setattr(search, "MAX_SEARCHED_FUNCTIONS", 1)
    world.letters.app = Response(status_code=503)

    for path in ("/runs", "/event-status"):
        functions, letters = (await ask(client, path, event_id="ok-1-0"))["notes"]
        assert ("select a tenant or a function" in functions, "try again" in letters) == (True, True)


async def test_logs_of_an_event_need_no_function(world, terminal):
    for function in (PRICES, LABELS):
        log_invocation(world, function, "e-1", f"printed by {function.parser_id}")

    _, output, _ = await (await terminal(world))("logs", "--event", "e-1")

    assert ("printed by prices" in output, "printed by labels" in output) == (True, True)


async def test_dlq_commands_select_a_function_and_an_event(world, terminal):
    for function, event_id in ((PRICES, "e-1"), (PRICES, "e-2"), (PRICES, "e-3"), (LABELS, "e-1")):
        dead_letter(world, function, event_id)
    kn = await terminal(world)

    _, output, hint = await kn("dlq", "ls", "shop/prices", "--limit", "2")
    assert (output.count("KeyError: 'iban'"), "--limit 3" in hint) == (2, True)
    unconfirmed = (await kn("dlq", "purge", "shop/prices", "--event", "e-1", "--no-input"))[2]
    assert "1 dead letter with event ID e-1 for shop/prices" in unconfirmed
    assert (await kn("dlq", "replay", "shop/prices", "--event", "e-1", "--yes"))[0] == 0

    left = json.loads((await kn("dlq", "ls", "-o", "json"))[1])
    assert [(each["call"]["function"], each["event_id"], each["type"]) for each in left] == [
        ("shop/prices", "e-2", "order.created"),
        ("shop/prices", "e-3", "order.created"),
        ("shop/labels", "e-1", "order.created"),
    ]


async def test_runs_show_looks_beyond_the_default_tenant_and_takes_a_short_uuid(world, terminal, monkeypatch):
    event_id = "6f1c0e52-8a51-4d0b-9d3e-0c7e1b2a9f44"
    dead_letter(world, PRICES, event_id)
    kn = await terminal(world)
    monkeypatch.setenv("KN_LAMBDA_TENANT", "acme")

    assert "shop/prices" in (await kn("runs", "show", event_id))[1]
    assert event_id in (await kn("runs", "show", event_id[:8]))[1]
    assert "no record" in (await kn("runs", "show", event_id, "--tenant", "acme"))[1]


async def test_successful_retry_of_a_durable_run_is_the_only_answer(world, client, terminal):
    first, second = await fail_and_retry(client, await deploy_refunds(world))

    (found,) = (await ask(client, "/event-status", event_id="order-7"))["functions"]

    assert (found["run_id"], found["state"], found["attempts"], found["error"]) == (
        second,
        "succeeded",
        2,
        None,
    )
    listed = (await (await terminal(world))("runs", "ls", "shop/refunds"))[1]
    assert ("retried" in listed, "retrying" in listed) == (True, False)
    assert first not in (await client.get("/console/runs?status=open")).text


async def test_retried_event_is_listed_once_across_pages(world, client):
    for order in range(4):
        run = world.parts.runs.find(world.fail_call(PRICES, order, 1, minutes_ago=20 + order, kept=False))
    success = replace(run.entry, kind=SUCCEEDED, at=world.clock.ago(minutes=1))
    world.parts.runs.add([success])
    record = InvocationRecord(at=milliseconds(success.at), ms=9, event=success.event, revision=1)
    world.parts.invocation_history.append(world.parts.state(PRICES), [record])
    listed, query = [], {"all": "true", "limit": 2}

    while query:
        page = await ask(client, "/runs", **query)
        listed += [(run["event"]["id"], run["state"]) for run in page["runs"]]
        query = page["continue"] and {**query, "continue": page["continue"]}

    assert listed == [("e-0", "failed"), ("e-1", "failed"), ("e-2", "failed"), ("e-3", "succeeded")]


async def test_discarded_run_has_the_time_of_its_discard(world, client):
    run = world.fail_call(PRICES, 1, revision=1, minutes_ago=24)
    await client.post(f"/runs/{run}/cancel")

    (found,) = (await ask(client, "/event-status", event_id="e-1"))["functions"]

    assert datetime.datetime.fromisoformat(found["ended_at"]) > world.clock.ago(minutes=1)
    text = page_text(await client.get("/console/runs"))
    assert ("cancelled" in text, "24 min" in text) == (True, False)


@cases(PRICES, STAGED)
async def test_stage_has_its_log_lines_without_pods(function, world, client):
    log_invocation(world, function, "e-1", "printed before the pod ended", error="no", correlation_id="c-1")
    run = world.fail_call(function, 1, revision=1, minutes_ago=0, correlation_id="c-1")

    page = await client.get(
        "/console/runs", params={"text": "e-1", "third_party_id": function.third_party_id}
    )

    for each in (page, await client.get(f"/console/runs/{run}/way")):
        assert "printed before the pod ended" in each.text


async def test_list_by_state_says_where_it_has_stopped(world, terminal, monkeypatch):
    runs = [world.fail_call(PRICES, order, 1, minutes_ago=order + 1) for order in range(3)]
    world.parts.runs.dismiss(runs[1:2], "")
    monkeypatch.setattr("kn_lambda.commands.runs._MAX_SEARCHED", 2)

    _, output, hints = await (await terminal(world))("runs", "ls", "-A", "--state", "failed", "--limit", "2")

    assert (runs[0][:8] in output, "only the last 2 runs were searched" in hints) == (True, True)


async def test_console_advises_only_its_own_controls(world, client):
    log_invocation(world, LABELS, "old", "long ago", seconds_ago=7200)
    for order in range(31):
        world.fail_call(PRICES, order, revision=1, minutes_ago=1, kept=False)

    text = page_text(await client.get("/console/runs?text=old"))

    assert ("choose a period" in text, "since" in text, "search the runs" in text) == (True, False, False)
    assert "long ago" in (await client.get("/console/runs?text=old&since=24h")).text


async def test_answer_tells_of_the_waiting_outcomes_of_its_own_tenant(world, client):
    outcomes = {"shop": TenantOutcomes(count=3, size_bytes=100, age_seconds=90, error="the receiver's text")}
    world.automation.stored_callbacks.waiting = WaitingOutcomes(100, outcomes)
    for function in (STAGED, HELLO):
        log_invocation(world, function, "e-1", "printed")

    hello, staged = (await ask(client, "/event-status", event_id="e-1"))["functions"]

    assert (hello["note"], "outcome may not have arrived" in staged["note"]) == (None, True)
    for token, is_told in ((TOKEN, True), (ACME, False)):
        unknown = await ask(client_for(world, token), "/event-status", event_id="e-2")
        assert ("waiting for shop: too many outcomes" in str(unknown["notes"])) == is_told
    own, other = [(await client.get(f"/console?third_party_id={name}")).text for name in ("shop", "acme")]
    title = "Callbacks of tenant shop are failing"
    assert (own.count(title), title in own.partition("Outside this stage")[0]) == (1, True)
    assert title in other.partition("Outside this stage")[2]
