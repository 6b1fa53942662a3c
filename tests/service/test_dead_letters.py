"""Tests the dead-letter service: storing, listing, replaying and purging."""

import asyncio
import contextlib
import json
import shutil
from unittest.mock import AsyncMock

import pytest

from automation.dead_letters.local_folder import FolderDeadLetterStore
from automation.dead_letters.manager import ReplayReport
from automation.dead_letters.stores import DeadLetterQueueFull, QueueInUse
from automation.errors import DependencyUnavailable
from service.config.variables import SettingsError
from service.dead_letters import app
from service.dead_letters.metrics import REPLAY_OUTCOMES, Metrics
from service.dead_letters.settings import read
from tests.automation.tables import cases
from tests.service.clients import Client, error_text
from tests.service.dead_letter_helpers import running_dead_letter_service
from tests.service.messages import BATCH, DELETE, PLAN, STRUCTURED, TYPE_PREFIX, binary
from tests.service.rest_harness import BEARER, bearer
from tests.service.server_process import RABBITMQ

PATH = "/api/dlq"
DEAD_LETTER = binary("order.created", {"order": 1}, subject="acme/hello", knativeerrorcode="504")


@pytest.fixture
def client(program, tokens):
    return Client(program.app, BEARER)


async def list_dead_letters(client, **query):
    return (await client.json(f"{PATH}/letters", **query))["letters"]


async def test_stores_counts_lists_and_purges(client, program):
    response = await client.post_event(DEAD_LETTER)

    (stored,) = program.folder.glob("*.json")
    assert (response.status_code, response.content, "event-1" in stored.read_text()) == (202, b"", True)
    depths = {"dlq_depth_gauge 1.0", "dlq_poison_depth 0.0"}
    assert {*depths, 'dlq_messages_by_cause_total{cause="timeout"} 1.0'} <= await client.scrape()
    assert ((await client.json(PATH))["waiting"], await list_dead_letters(client, filter="type=other")) == (
        1,
        [],
    )
    (entry,) = await list_dead_letters(client, filter="type=order.created")
    detail = await client.json(f"{PATH}/letters/{entry['id']}")
    assert (detail["subject"], json.loads(detail["data"])["id"]) == ("acme/hello", "event-1")
    assert error_text(await client.post(f"{PATH}/purge", json={"filter": "type=order.created"}), 400)
    purged = await client.post(f"{PATH}/purge", json={"filter": "type=order.created", "confirm": True})
    assert (purged.json()["purged"], await list_dead_letters(client)) == (1, [])


@cases("{", "[]", '{"event": {}}', json.dumps({"received": 1, "event": {"note": "x" * 90_000}}))
async def test_unreadable_file_breaks_no_request(content, client, program):
    (program.folder / "unreadable.json").write_text(content)
    program.store_dead_letter("usual")

    listed = await list_dead_letters(client)
    replayed = (await client.post(f"{PATH}/replay", json={})).json()["replayed"]
    purged = (await client.post(f"{PATH}/purge", json={"confirm": True})).json()["purged"]

    assert ({letter["event_id"] for letter in listed}, replayed, purged) == ({None, "usual"}, 1, 1)


async def test_rejects_bad_requests_and_reports_readiness(client, program):
    assert error_text(await client.post("/", content=b"{}"), 400)
    assert error_text(await client.post_event(DEAD_LETTER | {"content": b" " * 65537}), 413)
    assert error_text(await client.get(PATH, headers={"authorization": ""}), 401)
    assert error_text(await client.get(f"{PATH}?place=attic"), 400)
    assert error_text(await client.get(f"{PATH}/letters/{'0' * 32}"), 404)
    assert (await list_dead_letters(client), await client.status("/ready")) == ([], 200)

    shutil.rmtree(program.folder)

    assert (await client.status("/ready"), await client.status("/health")) == (503, 200)
    assert "the dead-letter directory does not exist" in (await client.get("/ready")).text


async def test_replay_requires_permission_of_event(client, program):
    statuses = {"operate": [403, 200, 404], "deploy": [403, 403, 200], "approve": [403, 403, 403]}
    for type, more, permission in [
        (f"{TYPE_PREFIX}invoke.async", {}, "operate"),
        (f"{TYPE_PREFIX}lifecycle.function.ready", {}, "operate"),
        ("order.paid", {}, "operate"),
        (f"{TYPE_PREFIX}command.build.retry", {"data": {"reason": "again"}}, "operate"),
        (f"{TYPE_PREFIX}command.build.retry", {"data": {"s3_prefix": "draft/"}}, "deploy"),
        (DELETE, {"data": {}}, "deploy"),
        (f"{TYPE_PREFIX}command.function.deploy", {"data": {"spec": "unreadable"}}, "deploy"),
        ("order.paid", {"datacontenttype": BATCH}, "deploy"),
        ("order.paid", {"datacontenttype": STRUCTURED}, "deploy"),
        (DELETE, {"data": {}, "planid": PLAN}, "approve"),
    ]:
        program.sent = []
        program.store_dead_letter("e-1", type=type, **more)
        path = f"{PATH}/letters/{(await list_dead_letters(client))[0]['id']}/replay"

        responses = [
            await client.post(path, headers=bearer(role)) for role in ("reader", "named", "deployer")
        ]

        assert [response.status_code for response in responses] == statuses[permission], (type, more)
        assert len(program.sent) == (permission != "approve")
        assert permission == "operate" or f"lacks the {permission} permission" in responses[1].text


@cases(
    (f"{PATH}/replay", {"filter": "id=e*"}, {}),
    ("/dlq/process", {}, {}),
    (f"{PATH}/replay", {}, bearer("deployer") | {"x-sender-rights": "read,operate"}),  # a forwarded one
)
async def test_unauthorized_dead_letters_stay_and_are_reported(path, fields, headers, client, program):
    program.store_dead_letter("e-1", type=DELETE)
    program.store_dead_letter("e-2")
    replays = 'dlq_replay_success_total{category="transient"}'
    assert f"{replays} 0.0" in await client.scrape()

    report = (await client.post(path, json=fields, headers=headers)).json()

    assert (report["replayed"], report["failed"], [event["id"] for event in program.sent]) == (1, 1, ["e-2"])
    assert "lacks the deploy permission" in report["failures"][0]["error"]
    assert [entry["event_id"] for entry in await list_dead_letters(client)] == ["e-1"]
    assert f"{replays} 1.0" in await client.scrape()


@pytest.mark.virtual_clock
@cases(("10", 202, 4), ("0", 503, 1))
async def test_waits_limited_time_for_capacity(seconds, status, tries, tmp_path, monkeypatch):
    put = AsyncMock(side_effect=[DeadLetterQueueFull("full")] * 3 + [None])
    monkeypatch.setattr(FolderDeadLetterStore, "put", put)
    async with running_dead_letter_service(
        tmp_path / "letters", tmp_path, PATIENCE_SECONDS=seconds
    ) as program:
        response = await Client(program.app).post_event(DEAD_LETTER, ce_time="2026-01-01T00:00:00Z")
        metrics = await Client(program.app).scrape()

    assert (response.status_code, put.await_count) == (status, tries)
    assert ("dlq_message_age_seconds_sum 0.0" in metrics) == (status == 503)


async def test_scheduled_replays_survive_errors():
    failures = [DependencyUnavailable("RabbitMQ is away"), ZeroDivisionError(), QueueInUse("another replays")]
    passes = [
        *failures,
        ReplayReport([{}], []),
        ReplayReport([], [], stopped="events pile up"),
        asyncio.CancelledError,
    ]
    metrics = Metrics()

    with pytest.raises(asyncio.CancelledError):
        await app.run_replay_schedule(AsyncMock(**{"replay_due.side_effect": passes}), metrics, 0.001)

    value = metrics.registry.get_sample_value
    counts = {outcome: value("dlq_replay_passes_total", {"outcome": outcome}) for outcome in REPLAY_OUTCOMES}
    assert counts == {"done": 1, "held_back": 1, "taken": 1, "failed": 2}


def test_settings_select_rabbitmq_or_folder():
    required = RABBITMQ | {"DLQ_NAME": "letters", "TARGET_QUEUE": "events"}
    queue = read(required)
    folder = read({"DLQ_FOLDER": "/letters", "TARGET_URL": "http://broker.test", "REPLAY_MAX_REPLAYS": "5"})

    assert (queue.folder, queue.rabbitmq.poison_queue, queue.replay_seconds) == (None, "letters-poison", 0)
    assert (folder.rabbitmq, folder.folder.most_replays) == (None, 5)
    assert read(required | {"REPLAY_INTERVAL_SECONDS": "300"}).replay_seconds == 300
    with pytest.raises(SettingsError) as raised:
        read({"RABBITMQ_CERT_FILE": "/run/cert"})
    assert not [name for name in (*required, "RABBITMQ_KEY_FILE") if name not in str(raised.value)]


@pytest.mark.virtual_clock
async def test_depth_is_nan_while_queue_hangs(client, monkeypatch):
    monkeypatch.setattr(FolderDeadLetterStore, "depth", lambda self: asyncio.Event().wait())

    assert {"dlq_depth_gauge NaN", "dlq_poison_depth NaN"} <= await client.scrape()


@pytest.mark.virtual_clock
async def test_shutdown_ends_a_task_that_swallows_a_cancellation(program, monkeypatch):
    tasks = asyncio.Queue()

    async def swallow_once(*_):
        tasks.put_nowait(asyncio.current_task())
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        await asyncio.Event().wait()

    monkeypatch.setattr(app, "run_share_updates", swallow_once)

    async with program.app.router.lifespan_context(program.app):
        task = await tasks.get()

    assert task.cancelled()
