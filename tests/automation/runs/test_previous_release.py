"""A replica of 0.3.0 and one of this release share a bucket, as in a rolling update."""

import pickle
import subprocess
import sys

import pytest

from automation.background.index_repair import REPAIR_SECONDS, IndexRepair
from automation.runs.dropped_records import DroppedRecords
from automation.runs.invocation_history import MAX_RECENT
from automation.runs.store import Query
from tests.automation.factories import FUNCTION
from tests.releases import extract_release

REPLICA = """
import pickle, sys
from automation.logs.stored_logs import BucketLogStore
from automation.runs.dropped_records import DroppedRecords
from automation.runs.invocation_history import InvocationHistory
from automation.runs.store import Query, RunStore
from automation.settings import AutomationSettings
from tests.automation.factories import FUNCTION, running
from tests.automation.memory_stores import MemoryObjects
from unittest.mock import Mock

objects, pods = MemoryObjects(), Mock(pods=lambda _: [])
settings = AutomationSettings(backend_url="file:///state", registry="registry.test", monitor_image="monitor")
runs, logs = RunStore(objects, lambda: now), BucketLogStore(objects)
history = InvocationHistory(objects, pods, runs, lambda _: running(), lambda _: (), settings, lambda: now)
while sys.stdin.buffer.peek():
    objects.objects, now, expression, items = pickle.load(sys.stdin.buffer)
    pickle.dump((eval(expression), objects.objects), sys.stdout.buffer)
    sys.stdout.flush()
"""


@pytest.fixture(scope="module")
def process(tmp_path_factory):
    folder = extract_release("87cda612", tmp_path_factory.mktemp("release"))
    with subprocess.Popen(
        [sys.executable, "-c", REPLICA], cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        yield process


@pytest.fixture
def old(process, storage):
    """Returns a function that evaluates an expression in the old replica, which takes a second."""

    def evaluate(expression, *items):
        pickle.dump((storage.objects.objects, storage.now(), expression, items), process.stdin)
        process.stdin.flush()
        result, storage.objects.objects = pickle.load(process.stdout)
        storage.seconds += 1
        return result

    return evaluate


def test_failures(old, storage):
    old("runs.add(items)", first := storage.failure("before", more=4))
    runs = storage.open_runs()
    repair = IndexRepair(storage.objects, runs, storage.now)
    assert repair.run_once() == 1
    old("runs.add(items)", storage.failure("during"))
    runs.add([storage.failure("new")])
    assert [run.entry.event.id for run in runs.page(Query(third_party_id="tp1")).runs] == [
        "new",
        "during",
        "before",
    ]
    storage.seconds += REPAIR_SECONDS
    assert repair.run_once() == 1
    assert runs.failures([FUNCTION])[FUNCTION].count == old("runs.failures()[FUNCTION].count") == 7
    old("runs.dismiss(items, 'ann')", first.run_id)
    runs.find_and_repair(first.run_id)
    assert [run.state for run in runs.failures([FUNCTION])[FUNCTION].runs] == [
        "failed",
        "failed",
        "cancelled",
    ]


def test_invocation_history(old, storage):
    history = storage.open_history()
    old("history.add(FUNCTION, items)", storage.invocation("before"))
    history.add(FUNCTION, [new := storage.invocation("new")])
    old("history.add(FUNCTION, items)", storage.invocation("during"))
    assert {item.event.id for item in history.list_invocations(FUNCTION)} == {"before", "new", "during"}
    history.add(FUNCTION, map(storage.invocation, range(MAX_RECENT)))
    assert old("len(history.list_invocations(FUNCTION))") == MAX_RECENT + 3
    assert old("history.find(*items, with_data=False).entry.event.id", new.id_for(FUNCTION)) == "new"


@pytest.mark.parametrize("tail", [0, 3])
def test_logs(old, storage, tail):
    old("logs.put(FUNCTION, items)", storage.line("before"))
    storage.open_logs().put(FUNCTION, [new := storage.line("new")])
    assert old("[line.text for line in logs.lines(FUNCTION, 0, 0)]") == ["before"]
    # An old replica that takes over a pod resumes after the last line that it knows.
    old("logs.put(FUNCTION, items)", new, storage.line("during"))
    assert [line.text for line in storage.open_logs().lines(FUNCTION, 0, tail)] == ["before", "new", "during"]


def test_dropped_records(old, storage):
    dropped = DroppedRecords(storage.objects, storage.open_runs().budget)
    dropped.add(FUNCTION, 1, storage.now())
    old("DroppedRecords(objects).add(FUNCTION, 2, now)")
    assert (dropped.count(Query(), storage.now()), old("DroppedRecords(objects).count(Query(), now)")) == (
        3,
        2,
    )
