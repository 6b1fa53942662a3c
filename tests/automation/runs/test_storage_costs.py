"""Writes are small, and reads grow neither with a function's age nor with other tenants."""

import random
from unittest.mock import Mock

import pytest

from automation.durable import open_runs
from automation.errors import Saturated
from automation.events.model import FunctionId
from automation.logs.log_collector import FLUSH_SECONDS
from automation.runs.invocation_history import MAX_RECENT
from automation.runs.store import Query
from automation.status.health_monitor import HealthMonitor
from tests.automation.factories import FUNCTION, running


def test_invocation_does_not_rewrite_the_history(storage):
    history, chance = storage.open_history(), random.Random(0)

    def invoke(event):
        storage.seconds += 60
        return storage.invocation(event, sample={"body": chance.randbytes(300).hex(), "mask": []})

    history.append(running(), [*map(invoke, range(500))])
    requests = storage.objects.measure(
        lambda: [history.append(running(), [invoke(n)]) for n in range(500, 560)]
    )
    assert requests["PUT"] == 60 + 1 + 2, "one move to the large object, and one hour in the index"
    assert sum(storage.objects.written) < 60 * 20_000
    assert [int(item.event.id) for item in history.list_invocations(FUNCTION) if item.sample] == [
        *range(559, 59, -1)
    ]


def test_invocation_of_another_replica_survives_a_move(storage, monkeypatch):
    update = storage.objects.update

    def interrupt(key, change):
        if "_recent" not in key:
            monkeypatch.undo()
            storage.open_history().append(running(), [storage.invocation("other")])
        return update(key, change)

    monkeypatch.setattr(storage.objects, "update", interrupt)
    storage.open_history().append(running(), [*map(storage.invocation, range(MAX_RECENT + 1))])
    assert len(storage.open_history().list_invocations(FUNCTION)) == MAX_RECENT + 2


def test_invocation_a_second_needs_one_write_in_most_minutes(storage):
    history = storage.open_history()

    def store_minute(minute):
        invocations = [storage.invocation(60 * minute + second) for second in range(60)]
        return storage.objects.measure(lambda: history.append(running(), invocations))["PUT"]

    store_minute(0)
    assert [*map(store_minute, range(1, 7))] == [1, 1, 1, 1, 2, 1]
    assert len(history.list_invocations(FUNCTION)) == 7 * 60


def test_one_invocation_a_minute_needs_under_1000_inodes_a_day(storage):
    history, logs, runs, inodes = storage.open_history(), storage.open_logs(), storage.open_runs(), []
    for minute in range(101):
        storage.seconds += 60
        history.append(running(), [storage.invocation(minute)])
        if minute * 60 % FLUSH_SECONDS == 0:
            logs.put(FUNCTION, [storage.line("handled")])
        if minute % 100 == 0:
            runs.add([storage.failure(minute)])
            inodes.append(storage.objects.count_inodes())
    assert (inodes[1] - inodes[0]) * 1440 / 100 < 1000


@pytest.mark.parametrize("failures", [1, 200])
def test_failures_are_read_with_constant_requests(storage, failures):
    runs, objects, idle = storage.open_runs(), storage.objects, FunctionId(FUNCTION.third_party_id, "idle")
    runs.add(
        storage.failure(n, function)
        for n in range(failures)
        for function in (FUNCTION, FunctionId("tp1-b", "f"))
    )
    assert objects.measure(lambda: runs.failures([FUNCTION])) == {"GET": 1}
    assert objects.measure(lambda: runs.failures([FUNCTION, idle])) == {"LIST": 1, "GET": 1}
    assert len(objects.listed) == 1
    query = Query(**vars(FUNCTION))
    assert objects.measure(lambda: runs.page(query, uses_summary=True)) == {"LIST": 2, "GET": 1}
    assert runs.page(query, uses_summary=True) == runs.page(query)
    objects.measure(lambda: runs.page(Query(third_party_id="quiet")))
    assert objects.listed == []


def test_monitor_reads_a_summary_only_after_it_has_changed(storage):
    runs, exits = storage.open_runs(), Mock(count=lambda *_: 0)
    monitor = HealthMonitor(
        runs=runs, function_list=None, stacks=None, services=None, clock=storage.now, process_exits=exits
    )

    def check(seconds):
        storage.seconds += seconds
        return storage.objects.measure(monitor.count_failed_invocations), monitor.failed_calls.get(FUNCTION)

    assert check(0) == ({"GET": 1}, None)
    runs.add([storage.failure(1)])
    assert check(30) == ({"GET": 2}, 1)
    runs.add([storage.failure(2)])
    assert [check(90), check(30), check(600)] == [({"GET": 2}, 2), ({"GET": 1}, 2), ({"GET": 1}, None)]


def test_tail_is_read_in_few_round_trips(storage):
    logs = storage.open_logs()
    for number in range(1000):
        storage.seconds += FLUSH_SECONDS
        logs.put(FUNCTION, [storage.line(str(number))])
    storage.executor, lines = Mock(wraps=storage.executor), []
    requests = storage.objects.measure(lambda: lines.extend(logs.lines(FUNCTION, 0, 100)))
    assert [int(line.text) for line in lines] == [*range(900, 1000)]
    assert (requests, storage.executor.call_count) == ({"LIST": 4, "GET": 104}, 4)


def test_many_open_runs_are_counted_rarely(storage, monkeypatch):
    monkeypatch.setattr(open_runs, "MAX_OPEN_RUNS", 1000)
    index = open_runs.OpenRuns(storage.objects, storage)
    for number in range(970):
        index.add(FUNCTION, open_runs.OpenRun(1, str(number)))

    def start(number):
        storage.seconds += 60
        index.require_capacity(FUNCTION)
        index.add(FUNCTION, open_runs.OpenRun(2, str(number)))

    assert storage.objects.measure(lambda: [*map(start, range(30))])["LIST"] == 3
    with pytest.raises(Saturated):
        start(30)
    index.remove(FUNCTION, open_runs.OpenRun(1, "0"))
    start(30)
