"""One list of runs and kept calls: what it has, for whom, and what is never kept."""

import base64
import dataclasses
import datetime
import json
import zlib

import pytest

from automation.events.configuration import Configuration
from automation.functions.pods import INVOCATION_RECORD_SUFFIX
from automation.logs.sources import PodReader
from automation.runs import calls
from automation.runs.calls import InvocationRecord, PodInvocationBuffer, RunFilter
from automation.runs.list import Query
from automation.runs.record import FAILED, Entry, TriggeringEvent, milliseconds
from components.manifests.kept_calls import HistorySettings
from tests.automation.conftest import World
from tests.automation.tables import cases


def call(world, number, **fields):
    sample = {"headers": {}, "body": json.dumps({"order": number}), "answer": '"paid"', "mask": []}
    event = TriggeringEvent(id=f"e{number}", source="shop", type="order.paid")
    at = milliseconds(world.clock()) - 1000 + number
    return InvocationRecord(**{"at": at, "ms": number % 7, "event": event, "sample": sample} | fields)


@pytest.fixture
async def world(tmp_path):
    """Ten calls are kept; the fifth has failed, and has its run."""
    world = World(tmp_path)
    world.put()
    await world.deploy()
    failed = call(world, 5, code="RUNTIME_ERROR", message="KeyError: 'vat'")
    world.parts.kept_calls.add(world.function, [*(call(world, n) for n in range(10) if n != 5), failed])
    at = datetime.datetime.fromtimestamp(failed.at / 1000, datetime.UTC)
    entry = Entry(
        kind=FAILED, function=world.function, event=failed.event, at=at, message=failed.message, stack="x"
    )
    world.parts.runs.add([entry])
    yield world
    await world.automation.close(5)


def listed(world, query, **wanted):
    """Return the numbers of the calls on all pages."""
    found, page = [], None
    while page is None or page.after:
        asked = dataclasses.replace(query, after=page.after if page else "")
        page = world.parts.kept_calls.page(asked, RunFilter(**{"with_data": True} | wanted))
        found += [int(run.entry.event.id[1:]) for run in page.runs]
    return found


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
def test_the_list_has_each_call_once(limit, wanted, numbers, world):
    for names in ({}, {"third_party_id": "tp1"}, {"third_party_id": "tp1", "parser_id": "p1"}):
        assert listed(world, Query(**names, limit=limit), **wanted) == numbers


@cases((True, '{"order": 3}', "paid"), (False, "", None))
def test_a_call_is_found_by_its_id_with_data_for_those_who_may_see_it(with_data, data, result, world):
    run = world.parts.kept_calls.find(call(world, 3).id_for(world.function)[:8], with_data=with_data)
    assert (run.data, run.as_json(whole=True)["result"], run.withholds_data) == (data, result, not with_data)


@pytest.mark.parametrize(
    ("keeping", "count"),
    [(HistorySettings(off=True), 0), (HistorySettings(mask=("order",)), 10), (None, 0)],
    ids=str,
)
async def test_what_may_not_be_kept_any_more_is_erased(world, keeping, count):
    changed = world.function_deploy(has_source=False, configuration=Configuration(calls=keeping))
    await world.send(changed if keeping else world.delete())
    (key,) = world.objects.keys("runs/calls/")
    stored = calls.loads(world.objects.get(key))
    assert (len(stored), [one for one in stored if one.sample]) == (count, [])


def test_calls_are_bounded_in_age_and_number_and_odd_ones_stay_longest(world):
    odd = call(world, -5000, code="RUNTIME_ERROR")
    many = [call(world, -number, **({"sample": None} if number % 2 else {})) for number in range(1, 2400)]
    kept = calls.merge_invocations(
        [odd, call(world, -8 * 86_400_000, code="X"), *many], HistorySettings(), world.clock()
    )
    assert (len(kept), sum(bool(one.sample) for one in kept), kept[-1]) == (
        2 * calls.MAX_INVOCATIONS,
        calls.MAX_INVOCATIONS,
        odd,
    )


GOOD = {"at": 1, "ms": 1, "event": {"id": "a"}, "subject": ""}


@cases(
    ({"mask": [], "calls": [GOOD, {**GOOD, "body": 1, "headers": []}]}, 2),
    *(({"mask": [], "calls": [GOOD | bad, GOOD]}, 1) for bad in ({"at": "x"}, {"answer": "{"}, {"error": 1})),
    ({"mask": [], "calls": [1, GOOD]}, 1),
    ({"calls": [GOOD]}, 0),
    ([1], 0),
)
def test_whatever_a_function_writes_in_the_place_of_calls_harms_nobody(told, count):
    found = PodInvocationBuffer(1)
    found.feed((), ["no base64", base64.b64encode(zlib.compress(json.dumps(told).encode())).decode()])
    assert len(found.invocations()) == count


def test_calls_are_no_lines_of_the_log_and_do_not_count_among_its_last(world):
    for second, text in enumerate(["one", "two", '{"calls":"a', "three", '50 %{"calls":"b', '{"calls":"c']):
        world.pods.write("pod", second, text + INVOCATION_RECORD_SUFFIX * ("calls" in text))
    reader = PodReader(world.pods, "pod", 1, 0)
    lines, _ = reader.read(0, tail=2)
    assert ([line.text for line in lines], reader.invocation_records) == (
        ["two", "three", "50 %"],
        ["a", "b", "c"],
    )
