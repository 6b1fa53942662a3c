"""Storage of runs: entries, snapshots, due markers and open runs."""

import json

import pytest

from automation.durable import open_runs
from automation.durable.journal import JOURNALS, Journal, Timer
from automation.durable.journal_entries import STOPPED_BY
from automation.durable.open_runs import OpenRun, OpenRuns
from automation.errors import DependencyUnavailable, Saturated
from automation.events.model import FunctionId
from tests.automation.durable import entries
from tests.automation.durable.buckets import Bucket
from tests.automation.tables import cases


@pytest.fixture
def bucket():
    return Bucket()


@pytest.fixture
def journal(bucket):
    return Journal(bucket)


def steps(count):
    """Return a run by hand, with two entries and one for each step."""
    built = entries.Journal().call()
    for number in range(count):
        built.checkpoint(entries.step(id=str(number)))
    return built


def store(journal, built, end=None):
    """Store the entries of a run, or the first ones; return it as it is read."""
    for number, entry in enumerate(built.entries[:end]):
        assert journal.append("r1", number, entry)
    return journal.read("r1")


def reads(bucket):
    """Return the list of the keys that are read from now on."""
    keys = []
    bucket.before = lambda name, key, *_: name == "get" and keys.append(key)
    return keys


def test_entry_number_is_written_once(journal, bucket):
    first, second = (entries.Journal(now=now).entries[0] for now in (1.0, 2.0))
    assert [journal.append("r1", 0, entry) for entry in (first, second, first)] == [True, False, True]
    bucket.create = lambda key, body: False
    with pytest.raises(DependencyUnavailable, match="but the object does not exist"):
        journal.append("r2", 0, first)


def test_failed_refresh_does_not_apply_entries_twice(journal, bucket):
    """A run that diverged from its journal could be aborted or end while other replicas continue it."""
    built = steps(0).call("c2").call("c3")
    run, complete = store(journal, built, 2), store(journal, built)
    bucket.before = lambda name, key, *_: setattr(bucket, "is_away", key.endswith("3"))
    with pytest.raises(DependencyUnavailable):
        journal.refresh(run)
    assert Journal(Bucket(bucket)).refresh(run).snapshot() == complete.snapshot()


def test_snapshot_reduces_reads(journal, bucket):
    built = steps(600)
    stale = store(journal, built, 2)
    journal.put_snapshot(store(journal, built, 553))
    store(journal, built)
    for find in (lambda: journal.read("r1"), lambda: journal.refresh(stale)):
        read, run = reads(bucket), find()
        assert (len(run.operations), run.entries, len(read) < 300) == (601, 602, True)
    read = reads(bucket)
    assert (journal.refresh(run) is run, len(read)) == (True, 1)


def test_run_being_deleted_is_ended_or_missing(journal, bucket):
    """A reader between two deletions must not invoke the function again."""
    journal.put_snapshot(store(journal, steps(3).add(STOPPED_BY)))
    observed, delete = [], bucket.delete
    bucket.delete = lambda key: (delete(key), observed.append(Journal(bucket).read("r1")))
    journal.delete("r1")
    assert (bucket.objects, {run.status for run in observed if run} <= {"STOPPED"}) == ({}, True)


@cases(
    a_field_less=lambda data: data.pop("_unreached"),
    a_newer_operation=lambda data: data["operations"][0].update(new=1),
    a_newer_call=lambda data: data.update(call={"new": 1}),
    a_deleted_run_with_this_name=lambda data: data.update(secret="another", operations=[]),
)
def test_ignores_incompatible_snapshot(change, journal, bucket):
    journal.put_snapshot(run := store(journal, steps(3)))
    change(data := json.loads(bucket.objects[f"{JOURNALS}r1/snapshot"]))
    bucket.objects[f"{JOURNALS}r1/snapshot"] = json.dumps(data).encode()
    assert journal.read("r1").snapshot() == run.snapshot()


def test_due_markers_are_ordered_by_time(journal):
    dues = [Timer(moment, f"r{moment}", "a") for moment in (5, 3_599_999, 3_600_000, 9_000_000)]
    for due in reversed(dues):
        journal.put_timer(due)
    assert (list(journal.due_timers(3600.0)), list(journal.due_timers(9000.0, since=3600.0))) == (
        dues[:3],
        dues[2:],
    )
    journal.delete_timer(dues[1])
    assert [journal.has_timer(due) for due in dues] == [True, False, True, True]


def test_open_runs_are_limited_per_function(bucket, monkeypatch):
    monkeypatch.setattr(open_runs, "MAX_OPEN_RUNS", 3)
    runs, function, longer = OpenRuns(bucket), FunctionId("acme", "order"), FunctionId("acme", "orders")
    for revision, run in [(2, "a"), (2, "f"), (10, "b")]:
        runs.add(function, OpenRun(revision, run))
    runs.add(longer, OpenRun(3, "c"))
    assert runs.revisions(function) == {2, 10}
    runs.require_capacity(longer)
    with pytest.raises(Saturated, match="acme/order has 3 unfinished runs"):
        runs.require_capacity(function)
