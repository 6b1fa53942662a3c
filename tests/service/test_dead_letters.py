"""The dead letters' own program: it keeps what it is sent, and lists, replays and purges it for tokens."""

import asyncio
import json
import shutil
from unittest.mock import AsyncMock

import pytest

from automation.dead_letters.letters import DeadLetterQueueFull, QueueInUse
from automation.dead_letters.local_folder import FolderDeadLetterStore
from automation.dead_letters.replays import ReplayReport
from automation.errors import DependencyUnavailable
from service.dead_letters import app
from service.dead_letters.app import REPLAY_OUTCOMES, Metrics
from service.dead_letters.settings import read
from service.variables import SettingsError
from tests.automation.tables import cases
from tests.service.clients import Client, refusal
from tests.service.letters_world import keeping
from tests.service.messages import BATCH, DELETE, NEWER, PLAN, STRUCTURED, binary
from tests.service.rest_world import BEARER, bearer
from tests.service.served import RABBITMQ

PATH = "/api/dlq"
LETTER = binary("order.created", {"order": 1}, subject="acme/hello", knativeerrorcode="504")


@pytest.fixture
def client(program, tokens):
    return Client(program.app, BEARER)


async def letters(client, **query):
    return (await client.json(f"{PATH}/letters", **query))["letters"]


async def test_a_letter_is_kept_counted_listed_and_purged(client, program):
    response = await client.tell(LETTER)

    (kept,) = program.folder.glob("*.json")
    assert (response.status_code, response.content, "event-1" in kept.read_text()) == (202, b"", True)
    depths = {"dlq_depth_gauge 1.0", "dlq_poison_depth 0.0"}
    assert {*depths, 'dlq_messages_by_cause_total{cause="timeout"} 1.0'} <= await client.scrape()
    assert ((await client.json(PATH))["waiting"], await letters(client, filter="type=other")) == (1, [])
    (one,) = await letters(client, filter="type=order.created")
    found = await client.json(f"{PATH}/letters/{one['id']}")
    assert (found["subject"], json.loads(found["data"])["id"]) == ("acme/hello", "event-1")
    assert refusal(await client.post(f"{PATH}/purge", json={"filter": "type=order.created"}), 400)
    purged = await client.post(f"{PATH}/purge", json={"filter": "type=order.created", "confirm": True})
    assert (purged.json()["purged"], await letters(client)) == (1, [])


async def test_wrong_requests_are_refused_and_only_readiness_needs_the_place_of_the_letters(client, program):
    assert refusal(await client.post("/", content=b"{}"), 400)
    assert refusal(await client.tell(LETTER | {"content": b" " * 65537}), 413)
    assert refusal(await client.get(PATH, headers={"authorization": ""}), 401)
    assert refusal(await client.get(f"{PATH}?place=attic"), 400)
    assert refusal(await client.get(f"{PATH}/letters/{'0' * 32}"), 404)
    assert (await letters(client), await client.status("/ready")) == ([], 200)

    shutil.rmtree(program.folder)

    assert (await client.status("/ready"), await client.status("/health")) == (503, 200)
    assert "the dead-letter directory does not exist" in (await client.get("/ready")).text


async def test_a_letter_is_sent_again_with_the_right_that_its_event_needs(client, program):
    statuses = {"operate": [403, 200, 404], "deploy": [403, 403, 200], "approve": [403, 403, 403]}
    for type, more, right in [
        (f"{NEWER}invoke.async", {}, "operate"),
        (f"{NEWER}lifecycle.function.ready", {}, "operate"),
        ("order.paid", {}, "operate"),
        (f"{NEWER}command.build.retry", {"data": {"reason": "again"}}, "operate"),
        (f"{NEWER}command.build.retry", {"data": {"s3_prefix": "draft/"}}, "deploy"),
        (DELETE, {"data": {}}, "deploy"),
        (f"{NEWER}command.function.deploy", {"data": {"spec": "unreadable"}}, "deploy"),
        ("order.paid", {"datacontenttype": BATCH}, "deploy"),
        ("order.paid", {"datacontenttype": STRUCTURED}, "deploy"),
        (DELETE, {"data": {}, "planid": PLAN}, "approve"),
    ]:
        program.sent = []
        program.keep("e-1", type=type, **more)
        path = f"{PATH}/letters/{(await letters(client))[0]['id']}/replay"

        answers = [await client.post(path, headers=bearer(who)) for who in ("reader", "named", "deployer")]

        assert [answer.status_code for answer in answers] == statuses[right], (type, more)
        assert len(program.sent) == (right != "approve")
        assert right == "operate" or f"lacks the {right} permission" in answers[1].text


@cases(
    (f"{PATH}/replay", {"filter": "id=e*"}, {}),
    ("/dlq/process", {}, {}),
    (f"{PATH}/replay", {}, bearer("deployer") | {"x-sender-rights": "read,operate"}),  # a forwarded one
)
async def test_letters_that_one_may_not_send_stay_and_are_named(path, fields, headers, client, program):
    program.keep("e-1", type=DELETE)
    program.keep("e-2")
    replays = 'dlq_replay_success_total{category="transient"}'
    assert f"{replays} 0.0" in await client.scrape()

    report = (await client.post(path, json=fields, headers=headers)).json()

    assert (report["replayed"], report["failed"], [event["id"] for event in program.sent]) == (1, 1, ["e-2"])
    assert "lacks the deploy permission" in report["failures"][0]["error"]
    assert [one["event_id"] for one in await letters(client)] == ["e-1"]
    assert f"{replays} 1.0" in await client.scrape()


@cases(("10", 202, 4), ("0", 503, 1))
async def test_a_letter_waits_for_room_for_some_seconds(seconds, status, tries, tmp_path, monkeypatch):
    monkeypatch.setattr(app, "INITIAL_BACKOFF_SECONDS", 0.001)
    put = AsyncMock(side_effect=[DeadLetterQueueFull("full")] * 3 + [None])
    monkeypatch.setattr(FolderDeadLetterStore, "put", put)
    async with keeping(tmp_path / "letters", tmp_path, PATIENCE_SECONDS=seconds) as program:
        answer = await Client(program.app).tell(LETTER, ce_time="2026-01-01T00:00:00Z")
        metrics = await Client(program.app).scrape()

    assert (answer.status_code, put.await_count) == (status, tries)
    assert ("dlq_message_age_seconds_sum 0.0" in metrics) == (status == 503)


async def test_scheduled_replays_go_on_after_errors_and_are_counted_by_outcome():
    failures = [DependencyUnavailable("RabbitMQ is away"), ZeroDivisionError(), QueueInUse("another replays")]
    passes = [
        *failures,
        ReplayReport([{}], []),
        ReplayReport([], [], stopped="events pile up"),
        asyncio.CancelledError,
    ]
    metrics = Metrics()

    with pytest.raises(asyncio.CancelledError):
        await app.run_replay_schedule(AsyncMock(**{"pass_schedule.side_effect": passes}), metrics, 0.001)

    value = metrics.registry.get_sample_value
    counts = {one: value("dlq_replay_passes_total", {"outcome": one}) for one in REPLAY_OUTCOMES}
    assert counts == {"done": 1, "held_back": 1, "taken": 1, "failed": 2}


def test_letters_are_in_rabbitmq_or_in_a_folder_and_missing_settings_are_all_reported():
    least = RABBITMQ | {"DLQ_NAME": "letters", "TARGET_QUEUE": "events"}
    queue = read(least)
    folder = read({"DLQ_FOLDER": "/letters", "TARGET_URL": "http://broker.test", "REPLAY_MAX_REPLAYS": "5"})

    assert (queue.folder, queue.rabbitmq.poison_queue, queue.replay_seconds) == (None, "letters-poison", 0)
    assert (folder.rabbitmq, folder.folder.most_replays) == (None, 5)
    assert read(least | {"REPLAY_INTERVAL_SECONDS": "300"}).replay_seconds == 300
    with pytest.raises(SettingsError) as refused:
        read({"RABBITMQ_CERT_FILE": "/run/cert"})
    assert not [name for name in (*least, "RABBITMQ_KEY_FILE") if name not in str(refused.value)]


async def test_depths_are_unknown_while_the_queue_does_not_answer(client, monkeypatch):
    monkeypatch.setattr(app, "DEPTH_TIMEOUT_SECONDS", 0)
    monkeypatch.setattr(FolderDeadLetterStore, "depth", lambda self: asyncio.Event().wait())

    assert {"dlq_depth_gauge NaN", "dlq_poison_depth NaN"} <= await client.scrape()
