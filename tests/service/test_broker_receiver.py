"""The door for all events of the Broker, of which functions take some."""

import asyncio
import logging

import pytest

from automation.errors import InvalidEvent
from automation.events.model import FunctionId
from service.app import create_app
from tests.service.durable_world import until
from tests.service.letters_world import keeping
from tests.service.rest_world import LINES, RestWorld, bearer, client_of

PATH = "/foreign-events"


class Foreign:
    def __init__(self):
        self.taken, self.error = [], None
        self.takers, self.others = [FunctionId("acme", "mail")], []

    def is_wanted(self, event_type, *, holds_events):
        return holds_events or event_type == "order.paid"

    async def take(self, letter, trace):
        if self.error:
            raise self.error
        self.taken.append((letter, trace))
        return self.takers

    def of_others(self, attributes):
        return self.others


@pytest.fixture
async def client(automation, app_settings, open_client):
    automation.foreign_events = Foreign()
    async with open_client(create_app(automation, app_settings())) as client:
        yield client


async def test_events_with_subscribers_are_passed_on_with_their_trace(client, automation, binary):
    trace = f"00-{'a' * 32}-{'b' * 16}-01"
    event = binary(ce_type="order.paid", ce_correlationid="order-17", ce_traceparent=trace)

    answer = await client.post(PATH, **event)

    assert (answer.status_code, answer.content) == (202, b"")
    ((letter, told),) = automation.foreign_events.taken
    assert (letter.attributes["type"], told.correlation_id, told.traceparent) == (
        "order.paid",
        "order-17",
        trace,
    )


async def test_a_structured_event_is_taken_too(client, automation, structured):
    assert (await client.post(PATH, **structured(type="order.paid"))).status_code == 202
    assert (await client.post(PATH, **structured(type="order.sent"))).status_code == 202
    assert [letter.attributes["type"] for letter, _ in automation.foreign_events.taken] == ["order.paid"]


async def test_an_event_without_subscribers_is_not_logged(client, automation, binary, caplog):
    caplog.set_level(logging.INFO)

    answer = await client.post(PATH, **binary(ce_type="order.sent"))

    assert (answer.status_code, answer.headers.get("connection")) == (202, None)
    assert automation.foreign_events.taken == []
    assert [record for record in caplog.records if record.name == "service.middleware"] == []


async def test_an_event_for_functions_of_another_third_party_is_counted_and_logged_once(
    client, automation, binary, caplog
):
    automation.foreign_events.takers, automation.foreign_events.others = [], [FunctionId("acme", "mail")]

    for number in range(3):
        await client.post(PATH, **binary(ce_type="order.paid", ce_id=str(number), ce_source="shop"))

    (line,) = [record for record in caplog.records if "third party" in record.getMessage()]
    assert (line.kl_source, line.kl_third_party, line.kl_function) == ("shop", "none", "acme/mail")
    counted = 'knative_lambda_withheld_events_total{event_type="order.paid",third_party="none"} 3.0'
    assert counted in (await client.get("/metrics")).text


async def test_answers_that_hold_events_are_passed_on_by_any_type(client, automation, binary):
    await client.post(PATH, **binary(ce_type="io.knative.lambda.response.success", ce_holdsevents="true"))

    assert len(automation.foreign_events.taken) == 1


async def test_events_that_cannot_be_passed_on_are_refused(client, automation, binary):
    automation.foreign_events.error = InvalidEvent("in a circle")

    assert (await client.post(PATH, **binary(ce_type="order.paid"))).status_code == 400


START = "network.notifi.lambda.parser.start"
FORGED = {"DurableExecutionArn": "arn:x", "CheckpointToken": "t", "InitialExecutionState": {"Operations": []}}


@pytest.mark.parametrize("data", [FORGED, {**FORGED, "long": "x" * 20_000}], ids=["short", "long"])
async def test_an_event_that_names_a_durable_function_begins_one_run_however_often_it_comes(
    refunds, caller, binary, data
):
    event = binary(START, data, ce_source="network.notifi.shop", ce_subject="refunds", ce_id="order-7")
    for _ in range(2):
        answer = await caller.post("/start-events", **event)
        assert (answer.status_code, answer.content) == (202, b""), answer.text

    (run,) = (await caller.get("/runs")).json()["runs"]
    found = await until(caller, run["id"], "waiting")
    assert found["data"] == data
    assert {step["name"]: step["state"] for step in found["steps"]} == {
        "read": "succeeded",
        "finance": "waiting",
    }


async def test_an_event_that_names_no_function_becomes_a_dead_letter(tmp_path, binary):
    async with keeping(tmp_path / "letters", tmp_path / "tokens") as sink:
        world = RestWorld(tmp_path, refused_events_url=sink.url)
        async with client_of(world, headers={}) as broker:
            answer = await broker.post("/start-events", **binary(START, ce_subject="hello", ce_source="shop"))
        await world.close()

    assert (answer.status_code, sink.asked) == (400, ["POST /"]), answer.text


@pytest.mark.parametrize(("who", "status"), [("deployer", 202), ("approver", 403), ("reader", 403)])
async def test_a_token_needs_the_right_to_deploy(
    automation, app_settings, open_client, binary, tmp_path, who, status
):
    automation.foreign_events = Foreign()
    (tmp_path / "tokens").write_text("\n".join(LINES.values()))
    event = binary(ce_type="order.paid")
    event["headers"] |= bearer(who)

    async with open_client(
        create_app(automation, app_settings(api_tokens_file=tmp_path / "tokens"))
    ) as client:
        assert (await client.post(PATH, **event)).status_code == status


async def test_a_body_for_nobody_is_read_for_a_limited_time(client, binary, monkeypatch):
    monkeypatch.setattr("service.request_body.LINGER_SECONDS", 0.1)

    async def endless():
        while True:
            yield bytes(1000)
            await asyncio.sleep(0.001)

    answer = await client.post(PATH, **{**binary(ce_type="order.sent"), "content": endless()})

    assert (answer.status_code, answer.headers["connection"]) == (202, "close")
