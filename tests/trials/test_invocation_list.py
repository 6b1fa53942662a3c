"""Tests the list of runs and recorded invocations: content, permissions and retention."""

import dataclasses
import datetime
import json

import pytest

from automation.events.configuration import Configuration
from automation.functions.pod_status import INVOCATION_RECORD_SUFFIX
from automation.logs.sources import PodReader
from automation.runs import invocation_records, retention
from automation.runs.batches import Origin
from automation.runs.history_buffer import HistoryBuffer
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import FAILED, Entry, TriggeringEvent, milliseconds
from automation.runs.search import RunFilter, RunSearch
from automation.runs.store import Query
from components.manifests.invocation_history import HistorySettings
from tests.automation.conftest import World
from tests.automation.tables import cases

WEEK = datetime.timedelta(days=7)


def make_invocation(world, number, **fields):
    sample = {"headers": {}, "body": json.dumps({"order": number}), "answer": '"paid"', "mask": []}
    event = TriggeringEvent(id=f"e{number}", source="shop", type="order.paid")
    at = milliseconds(world.clock()) - 1000 + number
    return InvocationRecord(**{"at": at, "ms": number % 7, "event": event, "sample": sample} | fields)


@pytest.fixture
async def world(tmp_path):
    """Ten recorded invocations. Number 5 failed and has a run."""
    world = World(tmp_path)
    world.put()
    await world.deploy()
    failed = make_invocation(world, 5, code="RUNTIME_ERROR", message="KeyError: 'vat'")
    world.parts.invocation_history.append(
        world.recorded, [*(make_invocation(world, n) for n in range(10) if n != 5), failed]
    )
    at = datetime.datetime.fromtimestamp(failed.at / 1000, datetime.UTC)
    entry = Entry(
        kind=FAILED, function=world.function, event=failed.event, at=at, message=failed.message, stack="x"
    )
    world.parts.runs.add([entry])
    yield world
    await world.automation.close(5)


def list_order_numbers(world, query, **filters):
    """Return the invocation numbers from all pages."""
    numbers, page = [], None
    search = RunSearch(world.parts.runs, world.parts.invocation_history, lambda run: "")
    while page is None or page.after:
        page_query = dataclasses.replace(query, after=page.after if page else "")
        page = search.page(page_query, RunFilter(**{"with_data": True} | filters))
        numbers += [int(run.entry.event.id[1:]) for run in page.runs]
    return numbers


@cases(
    (30, {}, [9, 8, 7, 6, 5, 4, 3, 2, 1, 0]),
    (1, {}, [9, 8, 7, 6, 5, 4, 3, 2, 1, 0]),
    (2, {"slowest": True}, [6, 4]),
    (30, {"text": '"ORDER":3'}, [3]),
    (30, {"text": '"order": 5'}, [5]),
    (30, {"text": "vat"}, [5]),
    (30, {"text": '"order": 3', "with_data": False}, []),
    (30, {"text": "e3", "with_data": False}, [3]),
)
def test_lists_each_invocation_once(limit, wanted, numbers, world):
    for names in ({}, {"third_party_id": "tp1"}, {"third_party_id": "tp1", "parser_id": "p1"}):
        assert list_order_numbers(world, Query(**names, limit=limit), **wanted) == numbers


@cases((True, '{"order": 3}', "paid"), (False, "", None))
def test_lookup_by_id_respects_data_permission(with_data, data, result, world):
    run = world.parts.invocation_history.find(
        make_invocation(world, 3).id_for(world.function)[:8], with_data=with_data
    )
    assert (run.data, run.as_details_json()["result"], run.withholds_data) == (data, result, not with_data)


@pytest.mark.parametrize(
    ("keeping", "count"),
    [(HistorySettings(off=True), 0), (HistorySettings(mask=("order",)), 10), (None, 0)],
    ids=str,
)
async def test_erases_data_when_recording_settings_change(world, keeping, count):
    changed = world.function_deploy(has_source=False, configuration=Configuration(calls=keeping))
    await world.send(changed if keeping else world.delete())
    (key,) = world.objects.keys("runs/calls/")
    stored = invocation_records.loads(world.objects.get(key))
    assert (len(stored), [invocation for invocation in stored if invocation.sample]) == (count, [])


def test_retention_is_bounded_and_prefers_unusual_invocations(world):
    unusual = make_invocation(world, -5000, code="RUNTIME_ERROR")
    many = [
        make_invocation(world, -number, **({"sample": None} if number % 2 else {}))
        for number in range(1, 2400)
    ]
    retained = invocation_records.merge_invocations(
        [unusual, make_invocation(world, -8 * 86_400_000, code="X"), *many],
        HistorySettings(),
        world.clock(),
        WEEK,
    )
    assert (len(retained), sum(bool(invocation.sample) for invocation in retained), retained[-1]) == (
        2 * retention.MAX_INVOCATIONS,
        retention.MAX_INVOCATIONS,
        unusual,
    )


@cases(many=(1200, 1), large=(100, 100_000))
def test_busy_revision_does_not_displace_all_earlier_invocations(count, body_bytes, world):
    sample = {"headers": {}, "body": "x" * body_bytes, "mask": []}
    earlier = [make_invocation(world, -5000 - number, revision=1) for number in range(5)]
    later = [make_invocation(world, -number, revision=2, sample=sample) for number in range(count)]

    merged = invocation_records.merge_invocations([*earlier, *later], HistorySettings(), world.clock(), WEEK)
    stored = invocation_records.loads(invocation_records.dumps(merged))

    assert [item for item in stored if item.revision == 1] == [item.without_sample() for item in earlier]
    assert invocation_records.merge_invocations(stored, HistorySettings(), world.clock(), WEEK) == stored


def test_stored_history_is_bounded_before_compression(world):
    sample = {"headers": {}, "body": "x" * 1_000_000, "mask": []}
    stored = invocation_records.dumps([make_invocation(world, number, sample=sample) for number in range(12)])
    assert 0 < len(invocation_records.loads(stored)) <= 8


GOOD = {"at": 1, "ms": 1, "event": {"id": "a"}, "subject": ""}


@cases(
    (GOOD, 1),
    (GOOD | {"body": 1, "headers": []}, 1),
    *((GOOD | bad, 0) for bad in ({"at": "x"}, {"answer": "{"}, {"error": 1})),
    (1, 0),
)
def test_ignores_malformed_samples(sample, count):
    assert len([*invocation_records.parse_sample(sample, [], 1)]) == count


def test_samples_of_old_images_are_not_log_lines(world):
    for second, text in enumerate(["one", "two", '{"calls":"a', "three", '50 %{"calls":"b', '{"calls":"c']):
        world.pods.write("pod", second, text + INVOCATION_RECORD_SUFFIX * ("calls" in text))
    reader = PodReader(world.pods, "pod", 1, 0)
    lines, _ = reader.read(0, tail=2)
    assert [line.text for line in lines] == ["two", "three", "50 %"]


async def test_pages_of_a_long_history_read_only_their_own_stored_runs(world, monkeypatch):
    world.parts.invocation_history.append(world.recorded, [make_invocation(world, n) for n in range(10, 90)])
    query, read, find = Query(**vars(world.function), limit=7), [], world.parts.runs.find
    monkeypatch.setattr(world.parts.runs, "find", lambda run: read.append(run) or find(run))

    assert list_order_numbers(world, query) == list(range(90))[::-1]
    assert len(read) <= 2


@cases(1, 7, 200)
def test_buffer_returns_its_newest_invocations_whatever_their_order_of_arrival(batch_size, world):
    buffer, pod = HistoryBuffer(), {"metadata": {"name": "pod", "labels": {}}}
    now, numbers = world.clock(), list(range(200))
    numbers[150], numbers[199] = numbers[199], numbers[150]
    for start in range(0, 200, batch_size):
        batch = numbers[start : start + batch_size]
        received_at = now + datetime.timedelta(seconds=max(numbers[: start + batch_size]))
        records = [{"at": milliseconds(now) + n * 1000, "ms": 1, "event": {"id": n + 1}} for n in batch]
        buffer.add(
            Origin(world.function, pod, received_at, False), [json.dumps(r).encode() for r in records], []
        )

    ids = sorted(int(item.event.id) for item in buffer.invocations(world.recorded, 10))

    assert (ids, len(ids) >= 10) == (list(range(201 - len(ids), 201)), True)
    assert len(ids) < 100 or batch_size == 200
