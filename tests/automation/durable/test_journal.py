"""What is kept of runs: entries, snapshots, when they are due, which are open, and which replicas live."""

import json

import pytest

from automation.durable import journal as journals
from automation.durable.journal import JOURNALS, Journal, OpenRun, OpenRuns, Timer
from automation.durable.run_state import STOPPED_BY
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
    made = entries.Journal().call()
    for number in range(count):
        made.checkpoint(entries.step(id=str(number)))
    return made


def keep(journal, made, end=None):
    """Store the entries of a run, or the first ones; return it as it is read."""
    for number, entry in enumerate(made.entries[:end]):
        assert journal.append("r1", number, entry)
    return journal.read("r1")


def reads(bucket):
    """Return the list of the keys that are read from now on."""
    keys = []
    bucket.before = lambda name, key, *_: name == "get" and keys.append(key)
    return keys


def test_a_number_belongs_to_one_entry(journal, bucket):
    first, second = (entries.Journal(now=now).entries[0] for now in (1.0, 2.0))
    assert [journal.append("r1", 0, entry) for entry in (first, second, first)] == [True, False, True]
    bucket.create = lambda key, body: False
    with pytest.raises(DependencyUnavailable, match="but the object does not exist"):
        journal.append("r2", 0, first)


def test_entries_are_added_once_though_the_storage_fails_while_they_are_read(journal, bucket):
    """A run with other sums than its journal would be given up, or end, while others go on with it."""
    made = steps(0).call("c2").call("c3")
    run, whole = keep(journal, made, 2), keep(journal, made)
    bucket.before = lambda name, key, *_: setattr(bucket, "is_away", key.endswith("3"))
    with pytest.raises(DependencyUnavailable):
        journal.refresh(run)
    assert Journal(Bucket(bucket)).refresh(run).snapshot() == whole.snapshot()


def test_a_snapshot_spares_most_entries_and_a_journal_without_new_ones_takes_one_request(journal, bucket):
    made = steps(600)
    stale = keep(journal, made, 2)
    journal.put_snapshot(keep(journal, made, 553))
    keep(journal, made)
    for find in (lambda: journal.read("r1"), lambda: journal.refresh(stale)):
        read, found = reads(bucket), find()
        assert (len(found.operations), found.entries, len(read) < 300) == (601, 602, True)
    read = reads(bucket)
    assert (journal.refresh(found) is found, len(read)) == (True, 1)


def test_a_run_that_is_being_deleted_is_ended_or_not_there(journal, bucket):
    """Whoever reads it between two deletions must not call its function again."""
    journal.put_snapshot(keep(journal, steps(3).add(STOPPED_BY)))
    found, delete = [], bucket.delete
    bucket.delete = lambda key: (delete(key), found.append(Journal(bucket).load("r1")))
    journal.delete("r1")
    assert (bucket.objects, {run.status for run in found if run} <= {"STOPPED"}) == ({}, True)


@cases(
    a_field_less=lambda data: data.pop("_unreached"),
    a_newer_operation=lambda data: data["operations"][0].update(new=1),
    a_newer_call=lambda data: data.update(call={"new": 1}),
    a_deleted_run_with_this_name=lambda data: data.update(secret="another", operations=[]),
)
def test_a_snapshot_of_another_version_or_run_does_not_count(change, journal, bucket):
    journal.put_snapshot(run := keep(journal, steps(3)))
    change(data := json.loads(bucket.objects[f"{JOURNALS}r1/snapshot"]))
    bucket.objects[f"{JOURNALS}r1/snapshot"] = json.dumps(data).encode()
    assert journal.read("r1").snapshot() == run.snapshot()


def test_dues_come_in_the_order_of_their_moments(journal):
    dues = [Timer(moment, f"r{moment}", "a") for moment in (5, 3_599_999, 3_600_000, 9_000_000)]
    for due in reversed(dues):
        journal.put_timer(due)
    assert (list(journal.due(3600.0)), list(journal.due(9000.0, since=3600.0))) == (dues[:3], dues[2:])
    journal.delete_timer(dues[1])
    assert [journal.has_timer(due) for due in dues] == [True, False, True, True]


def test_open_runs_are_limited_for_each_function(bucket, monkeypatch):
    monkeypatch.setattr(journals, "MAX_OPEN_RUNS", 3)
    runs, function, longer = OpenRuns(bucket), FunctionId("acme", "order"), FunctionId("acme", "orders")
    for revision, run in [(2, "a"), (2, "f"), (10, "b")]:
        runs.add(function, OpenRun(revision, run))
    runs.add(longer, OpenRun(3, "c"))
    assert runs.revisions(function) == {2, 10}
    runs.require_capacity(longer)
    with pytest.raises(Saturated, match="acme/order has 3 unfinished runs"):
        runs.require_capacity(function)
