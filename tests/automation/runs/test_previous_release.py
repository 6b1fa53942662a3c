"""This release reads what earlier ones have stored, and shares a bucket with the previous one."""

import datetime
import pickle
import subprocess
import sys
from dataclasses import replace

import pytest

from automation.repair.index_repair import IndexRepair
from automation.runs.dropped_records import DroppedRecords
from automation.runs.invocation_history import MAX_RECENT
from automation.runs.record import FAILURE_RESPONSE, RESENT
from automation.runs.store import Query
from tests.automation.factories import FUNCTION, running
from tests.support.releases import PREVIOUS, extract_release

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
stores = [runs] if "runs" in InvocationHistory.__init__.__annotations__ else []
history = InvocationHistory(objects, pods, *stores, lambda _: running(), lambda *_: (), settings, lambda: now)
while sys.stdin.buffer.peek():
    objects.objects, now, expression, items = pickle.load(sys.stdin.buffer)
    pickle.dump((eval(expression), objects.objects), sys.stdout.buffer)
    sys.stdout.flush()
"""


only_previous = pytest.mark.parametrize("process", [PREVIOUS], indirect=True)


@pytest.fixture(scope="module", params=[PREVIOUS, "837ce19fe", "87cda612"])
def process(request, tmp_path_factory):
    folder = extract_release(request.param, tmp_path_factory.mktemp("release"))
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


def test_stored_data_opens(old, storage):
    old("runs.add(items)", storage.failure("before", more=4))
    old(
        "history.add(FUNCTION, items) if hasattr(history, 'add') else history.append(running(), items)",
        storage.invocation("before"),
    )
    old("logs.put(FUNCTION, items)", storage.line("before"))
    runs, history, logs = storage.open_runs(), storage.open_history(), storage.open_logs()

    IndexRepair(storage.objects, runs, storage.now).run_once()
    runs.add([storage.failure("new")])
    history.append(running(), [storage.invocation("new")])
    logs.put(FUNCTION, [storage.line("new")])

    assert [run.entry.event.id for run in runs.page(Query(third_party_id="tp1")).runs] == ["new", "before"]
    assert runs.failures([FUNCTION])[FUNCTION].count == 6
    assert [item.event.id for item in history.list_invocations(FUNCTION)] == ["new", "before"]
    for tail in (0, 2):
        assert [line.text for line in logs.lines(FUNCTION, 0, tail)] == ["before", "new"]


def test_stored_dismissal_opens(old, storage):
    old("runs.add(items)", failure := storage.failure("dismissed"))
    IndexRepair(storage.objects, runs := storage.open_runs(), storage.now).run_once()
    old("runs.dismiss(items, 'ann')", failure.run_id)
    runs.find_and_repair(failure.run_id)
    assert [run.state for run in runs.failures([FUNCTION])[FUNCTION].runs] == ["cancelled"]


@only_previous
def test_previous_release_reads_what_this_one_stores(old, storage):
    history, runs = storage.open_history(), storage.open_runs()
    runs.add([storage.failure("new")])
    history.append(running(), [new := storage.invocation("new"), *map(storage.invocation, range(MAX_RECENT))])
    storage.open_logs().put(FUNCTION, [storage.line("new")])
    DroppedRecords(runs.budget).add(FUNCTION, 2, storage.now())

    assert old("runs.failures([FUNCTION])[FUNCTION].count") == 1
    assert old("len(history.list_invocations(FUNCTION))") == MAX_RECENT + 1
    assert old("history.find(*items, with_data=False).entry.event.id", new.id_for(FUNCTION)) == "new"
    assert old("[line.text for line in logs.lines(FUNCTION, 0, 0)]") == ["new"]
    assert old("DroppedRecords(runs.budget).count(Query(), now)") == 2


@only_previous
def test_previous_release_reads_retried_runs(old, storage):
    runs, failure = storage.open_runs(), storage.failure("call")
    ended = replace(storage.failure("durable"), kind=FAILURE_RESPONSE, is_durable=True)
    later = failure.at + datetime.timedelta(seconds=1)
    runs.add([failure, ended, replace(ended, kind=RESENT, at=later, is_durable=False, retried_as="f00")])
    assert runs.claim_retry(runs.find(failure.run_id), replace(failure, kind=RESENT, at=later))

    assert old("[runs.find(run).state for run in items]", failure.run_id, ended.run_id) == [RESENT, RESENT]
    assert runs.find(ended.run_id).state == RESENT
