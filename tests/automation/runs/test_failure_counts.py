"""The number of failed invocations counts each event once, however often it is retried."""

from unittest.mock import patch

import pytest

from automation.errors import DependencyUnavailable
from automation.runs import failure_summary
from automation.runs.failure_samples import sample_failures
from automation.runs.record import FAILED, FAILURE_RESPONSE, Entry, TriggeringEvent
from automation.runs.store import RunStore
from tests.automation.factories import FUNCTION, at
from tests.automation.memory_stores import MemoryObjects
from tests.automation.runs.storage import DAY


@pytest.mark.parametrize(("events", "tries", "count"), [(10, range(4), 10), (2, range(6), 2), (2, [3, 4], 2)])
def test_retries_do_not_add_to_count(events, tries, count):
    store = RunStore(MemoryObjects(), lambda: at(100))
    for attempt in tries:
        entries = (
            Entry(
                kind=FAILED,
                function=FUNCTION,
                event=TriggeringEvent(id=f"e{(position + 3 * attempt) % events}", source="shop", type="t"),
                at=at(10 * attempt + position / 10),
                is_repetition=attempt > 0,
            )
            for position in range(events)
        )
        store.add(sample_failures(entries))
    assert store.failures([FUNCTION])[FUNCTION].count == count
    store.close()


def test_synchronous_failure_counts_once(storage):
    runs = storage.open_runs()
    runs.add(storage.failure(event, kind=FAILURE_RESPONSE) for event in range(10))
    runs.add(sample_failures(map(storage.failure, range(10))))
    assert runs.failures([FUNCTION])[FUNCTION].count == 10


def test_summary_is_bounded_and_keeps_the_count(storage, monkeypatch):
    monkeypatch.setattr(failure_summary, "MAX_ATTEMPTS", 20)
    monkeypatch.setattr(failure_summary, "MAX_RUN_BYTES", 10_000)
    runs, start = storage.open_runs(), storage.now()
    for event in range(100):
        storage.seconds += 10
        runs.add([storage.failure(event, more=999, stack="x" * 2000)] * 2)
    assert runs.repair_summaries(start, lambda: False) == 0
    failures = runs.failures([FUNCTION])[FUNCTION]
    assert (failures.count, len(failures.runs), len(runs.summaries.read(FUNCTION).attempts)) == (
        100_000,
        4,
        20,
    )
    storage.seconds += DAY + 1
    assert runs.failures([FUNCTION]) == {}
    storage.seconds += 7 * DAY
    runs.add([storage.failure("later")])
    summary = runs.summaries.read(FUNCTION)
    assert (summary.count(start), len(summary.list_runs(storage.now()))) == (1, 1)


def test_summary_is_repaired_after_a_failed_write(storage):
    runs = storage.open_runs()
    with patch.object(storage.objects, "update", side_effect=DependencyUnavailable("no space left")):
        runs.add([storage.failure(1)])
    assert runs.repair_summaries(storage.now(), lambda: False) == 1
    assert runs.failures([FUNCTION])[FUNCTION].runs[0].entry == storage.failure(1)


def test_concurrent_failures_are_all_counted(storage):
    replicas = storage.open_runs(), storage.open_runs()
    with storage.executor(8, "pods") as threads:
        list(threads.map(lambda event: replicas[event % 2].add([storage.failure(event)]), range(60)))
    assert replicas[0].failures([FUNCTION])[FUNCTION].count == 60
