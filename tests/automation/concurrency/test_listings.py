"""One tenant's keys do not push another tenant's out of a list, and a list says when it is cut short."""

import dataclasses
import json

import pytest

from automation.builds import archive, entries
from automation.builds.queries import BuildQueries
from automation.builds.queries import Query as BuildQuery
from automation.concurrency.listings import MAX_SCANNED
from automation.durable.open_runs import OpenRuns
from automation.events.model import FunctionId
from automation.provenance import chain as provenance_chain
from automation.provenance import store as provenance_store
from automation.repair.index_repair import IndexRepair
from automation.runs.dropped_records import DroppedRecords
from automation.runs.record import FAILED, Entry, TriggeringEvent
from automation.runs.store import Query, Runs, RunStore
from tests.automation import factories
from tests.automation.factories import at
from tests.automation.memory_stores import MemoryObjects

# The busy tenant's keys sort first, and start with the quiet tenant's name.
QUIET, BUSY = FunctionId("acme", "orders"), FunctionId("acme-busy", "orders")
STAGED = FunctionId("acme..staging", "orders")


def failure(function, second):
    event = TriggeringEvent(id=f"e{second}", source="shop", type="order.created", subject="order")
    return Entry(kind=FAILED, function=function, event=event, at=at(second), pod="pod-a")


def build(function, second, build_id="b1"):
    return dataclasses.replace(
        entries.entry_of(function, factories.broken().build),
        build_id=build_id,
        job_name=f"{function.third_party_id}-{second}",
        requested_at=at(second).isoformat(),
    )


@pytest.fixture
def objects():
    return MemoryObjects()


@pytest.fixture
def store(objects):
    store = RunStore(objects, lambda: at(9000))
    yield store
    store.close()


@pytest.fixture
def builds(objects):
    builds = archive.Archive(objects)
    yield builds
    builds.close()


def add_keys(objects, keys):
    for key in keys:
        objects.put(key, b"", "application/json")


def flood_runs(objects, function=BUSY):
    add_keys(objects, (key for n in range(MAX_SCANNED + 1) for key in failure(function, 10 + n).index_keys))


async def test_other_tenants_failures_do_not_hide_runs(objects, store):
    store.add([failure(QUIET, 1), failure(STAGED, 2)])
    flood_runs(objects)
    runs = Runs(store)
    page, failures = await runs.list(Query(third_party_id="acme")), await runs.failures([QUIET, STAGED])
    runs.close()
    assert ([run.function for run in page.runs], page.after) == ([STAGED, QUIET], "")
    assert (failures[QUIET].count, failures[STAGED].count) == (1, 1)


def test_indexes_are_completed_once(objects, store):
    repair, added = IndexRepair(objects, store, lambda: at(9000)), []
    store.add([failure(QUIET, 1)])
    (key,) = objects.keys("runs/tenants/")
    for _ in range(2):
        del objects.objects[key]
        added.append(repair.run_once())
    assert added == [1, 0]


def test_runs_of_an_earlier_release_are_listed_once(objects, store):
    store.add([failure(QUIET, 1), failure(QUIET, 3)])
    for key in list(objects.keys("runs/tenants/")):
        del objects.objects[key]
    store.add([failure(QUIET, 2)])
    assert IndexRepair(objects, store, lambda: at(9000)).run_once() == 2
    assert [run.entry.event.id for run in store.page(Query(third_party_id="acme")).runs] == ["e3", "e2", "e1"]


def test_cut_list_of_runs_has_a_next_page(objects, store):
    store.add([failure(STAGED, 1)])
    flood_runs(objects, QUIET)
    first = store.page(Query(third_party_id=STAGED.third_party_id))
    second = store.page(Query(third_party_id=STAGED.third_party_id, after=first.after))
    assert (first.runs, [run.function for run in second.runs], second.after) == ((), [STAGED], "")


async def test_other_tenants_builds_do_not_hide_builds(objects, builds):
    builds.put(build(QUIET, 1))
    add_keys(objects, (key for n in range(entries.INDEX.limit) for key in build(BUSY, 10 + n).index_keys))
    queries = BuildQueries(builds, None, None)
    own = await queries.list(BuildQuery(third_party_id="acme"))
    unscoped = await queries.list(BuildQuery(parser_id="another"))
    queries.close()
    assert ([entry.function for entry in own.builds], own.is_complete) == ([QUIET], True)
    assert (unscoped.builds, unscoped.is_complete) == ([], False)


def test_build_is_found_among_other_tenants_with_its_id(builds):
    builds.put(build(STAGED, 1), *(build(BUSY, second) for second in range(50)))
    assert builds.find("b1", "acme").function == STAGED


@pytest.mark.parametrize("scope", ["", "acme", QUIET])
def test_other_tenants_waiting_runs_do_not_hide_callbacks(objects, scope):
    open_runs = OpenRuns(objects)
    for number in range(MAX_SCANNED + 1):
        open_runs.set_awaiting_callback(BUSY, f"{number:05d}", asks=True)
    open_runs.set_awaiting_callback(QUIET, "run", asks=True)
    busy = {} if scope else {BUSY: ["00000", "00001"]}
    assert open_runs.awaiting_callback(scope, 2) == {QUIET: ["run"], **busy}


def test_dropped_records_of_a_longer_tenant_name_are_not_read(objects, store):
    dropped = DroppedRecords(store.budget)
    for function in (QUIET, STAGED, BUSY):
        dropped.add(function, 2, at(0))
    assert dropped.count(Query(third_party_id="acme"), at(1)) == 4


async def test_other_tenants_revisions_do_not_hide_provenance(objects):
    for function, count in ((BUSY, provenance_store.MAX_SEARCH_RESULTS), (QUIET, 1)):
        for number in range(count):
            chain = json.dumps({"function": str(function), "update": {"at": ""}}).encode()
            objects.put(
                f"{provenance_chain.event_prefix('e1')}{function}/{number}.json", chain, "application/json"
            )
    queries = provenance_store.ProvenanceQueries(objects, None)
    chains = await queries.by_event("e1", "acme")
    queries.close()
    assert [chain["function"] for chain in chains] == ["acme/orders"]
