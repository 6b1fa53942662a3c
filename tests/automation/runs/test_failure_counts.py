"""The number of failed invocations counts each event once, however often it is retried."""

import pytest

from automation.runs.failure_samples import sample_failures
from automation.runs.record import FAILED, Entry, TriggeringEvent
from automation.runs.store import RunStore
from tests.automation.factories import FUNCTION, at
from tests.automation.memory_stores import MemoryObjects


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
    assert store.failures()[FUNCTION].count == store.failures(FUNCTION)[FUNCTION].count == count
    store.close()
