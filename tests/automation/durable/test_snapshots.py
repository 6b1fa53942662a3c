"""Tests that a run restored from a snapshot equals the run that replayed every journal entry."""

import contextlib
import json
from dataclasses import asdict

from hypothesis import given, settings
from hypothesis import strategies as st

from automation.durable import journal_entries
from automation.durable.operations import RequestRejected
from automation.durable.run_state import Execution
from tests.automation.durable.entries import Journal, callback, retry, running_journal, step, update, wait
from tests.support.hypothesis_budget import examples

IDS = st.sampled_from("abcde")
PAYLOADS = st.sampled_from([None, "", '"ü"', "\ud800"])
SECONDS = st.integers(1, 20)
UPDATES = st.one_of(
    st.builds(wait, SECONDS, IDS),
    st.builds(retry, SECONDS, IDS, Payload=PAYLOADS, Error=st.sampled_from([{}, {"ErrorType": "Oops"}])),
    st.builds(callback, IDS, TimeoutSeconds=SECONDS, HeartbeatTimeoutSeconds=SECONDS),
    st.builds(
        lambda kind, action, id, payload, parent: update(kind, action, id, Payload=payload, **parent),
        st.sampled_from(["STEP", "CONTEXT"]),
        st.sampled_from(["START", "SUCCEED", "FAIL"]),
        IDS,
        PAYLOADS,
        st.sampled_from([{}, {}, {"ParentId": "a"}]),
    ),
)


@st.composite
def journals(draw):
    """Draw a journal, one entry at a time, from the entries that the run's state allows."""
    journal = Journal(seconds=300)
    for number in range(draw(st.integers(1, 20))):
        journal.after(draw(st.floats(0, 15)))
        run = journal.run
        actions = ["checkpoint"] * 4 + ["end_call", "fail_call"] if run.call else ["call", "call", "move"]
        with contextlib.suppress(RequestRejected):  # a rejected entry stays in the journal
            match draw(st.sampled_from([*actions, "answer"])):
                case "call":
                    journal.call(f"c{number}")
                case "checkpoint":
                    journal.checkpoint(*draw(st.lists(UPDATES, min_size=1, max_size=3)))
                case "end_call":
                    journal.end_call()
                case "fail_call":
                    journal.fail_call()
                case "move":
                    journal.move(draw(st.integers(1, 9)))
                case "answer":
                    outcome = draw(st.sampled_from(["succeed", "fail", "heartbeat"]))
                    journal.answer(outcome, draw(st.sampled_from(sorted(run.operations))))
    return journal


def state_of(run):
    fields = vars(run) | {"_due_heap": run.next_at}  # only the first item of the heap matters
    return json.dumps(fields, default=asdict, sort_keys=True)


def apply(run, entry):
    """Apply an entry. Return the updates for the handler, or the rejection."""
    try:
        return [operation.to_wire() for operation in run.apply(entry)]
    except RequestRejected as rejection:
        return str(rejection)


def assert_snapshot_is_equivalent(journal, length):
    """Take a snapshot after `length` entries, and apply the others to the run and to its restored copy."""
    first = journal.entries[0]
    full = Execution("r1", first)
    for entry in journal.entries[1:length]:
        apply(full, entry)

    restored = Execution.restore("r1", first, json.loads(json.dumps(full.snapshot())))

    assert state_of(restored) == state_of(full)
    for entry in journal.entries[length:]:
        assert apply(restored, entry) == apply(full, entry)
    assert state_of(restored) == state_of(full)


def test_snapshots_of_a_journal_with_every_kind_of_entry():
    journal = running_journal(
        update("CONTEXT", "START", "a"), wait(30, "b", ParentId="a"), retry(5, Payload="\ud800")
    )
    journal.checkpoint(callback("c", HeartbeatTimeoutSeconds=10), callback("d", TimeoutSeconds=20))
    journal.after(4).answer("heartbeat", "c").detach(9).fail_call()
    journal.after(2).call().add(journal_entries.UNREACHED, call="c1")
    journal.move(2).call().answer(id="d", payload='"ü"', by="ada")
    journal.checkpoint(step("START"), step()).end_call()
    journal.after(30).call().checkpoint(update("CONTEXT", "FAIL", "a", Error={"ErrorType": "Oops"}))
    journal.end_call("FAILED", Result="1", Error={}).add(journal_entries.REPORTED)

    for length in range(1, len(journal.entries) + 1):
        assert_snapshot_is_equivalent(journal, length)


@settings(max_examples=examples(60))
@given(journals(), st.data())
def test_snapshot_of_any_journal(journal, data):
    assert_snapshot_is_equivalent(journal, data.draw(st.integers(1, len(journal.entries))))
