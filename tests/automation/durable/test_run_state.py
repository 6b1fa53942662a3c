"""What the entries of a journal add up to, and what is refused."""

import contextlib
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.durable import run_state
from automation.durable.operations import MILLISECONDS, Refused, plain
from automation.durable.run_state import ANSWERED, INVOKED, STOPPED_BY, UNREACHED, Execution
from tests.automation.durable.entries import Journal, asleep, callback, retry, step, update, wait, working
from tests.automation.tables import cases

MIB = 2**20
INVOKE = update("CHAINED_INVOKE", "START", options={"FunctionName": "g"}, Payload="5")
NO_ANSWERS = [None, "text", {"Status": "DONE"}, {"Status": "SUCCEEDED", "Result": 1}]
NO_ANSWERS.append({"Status": "FAILED", "Error": ""})


def ending(payload):
    return update("EXECUTION", "SUCCEED", "r1", Payload=payload)


@cases(
    a_new_run=(Journal(), 0),
    a_wait=(asleep(wait(10)), 10),
    a_wait_beyond_the_runs_limit=(asleep(wait(3600), seconds=60), 60),
    a_step_that_nobody_carries_on=(asleep(step("START")), 1),
    a_steps_next_try=(asleep(step("START"), retry(5)), 5),
    a_callback=(asleep(callback()), 3600),
    its_answer=(asleep(callback()).answer(), 0),
    an_answer_during_a_call=(working(callback()).answer().end_call(), 0),
    # The branch that waits for it may have stopped by the time the handler is told of it.
    a_told_one=(working(callback(), wait(99, "2")).answer().checkpoint().end_call(), 0),
    the_call_after_it=(asleep(callback(), wait(99, "2")).answer().call().end_call(), 99),
)
def test_a_run_is_due_when_what_it_waits_for_is_over(journal, seconds):
    assert journal.run.is_due(1000 + seconds)
    assert not seconds or (journal.run.next_at == 1000 + seconds and not journal.run.is_due(999.9 + seconds))


def test_a_run_is_not_due_while_its_function_is_called():
    assert not Journal().call().run.is_due(2000.0)


@cases(
    (working().end_call("SUCCEEDED", Result="1"), "SUCCEEDED", "1", 0),
    (working().end_call("FAILED"), "FAILED", None, 0),
    (working(ending("big")).end_call("SUCCEEDED", Result=""), "SUCCEEDED", "big", 0),  # as of 6 MiB
    (asleep(wait(3600), seconds=60).after(60).call(), "TIMED_OUT", None, 0),
    *[(working().add(ANSWERED, call="c1", output=each), "RUNNING", None, 1) for each in NO_ANSWERS],
    (working().call("new").add(ANSWERED, call="c1", output={"Status": "SUCCEEDED"}), "RUNNING", None, 1),
)
def test_a_run_ends_with_what_its_latest_call_returns_or_at_its_limit(journal, status, result, failures):
    assert (journal.run.status, journal.run.result, journal.run.failures) == (status, result, failures)
    assert status != "TIMED_OUT" or journal.run.call is None


def test_a_run_has_its_result_from_the_moment_in_which_it_has_ended():
    seen, journal = set(), working()

    class Watched(Execution):
        def __setattr__(self, name, value):
            super().__setattr__(name, value)
            if not self.is_running:  # as threads may find it that wait for its end
                seen.add(self.result)

    journal.run.__class__ = Watched
    journal.end_call("SUCCEEDED", Result="1")
    assert seen == {"1"}


@cases(
    it_fails=(Journal.fail_call, [1, 2, 4, 8], "Oops"),
    it_waits=(Journal.end_call, [1, 2, 4, 8], "Cannot return PENDING status with no pending operations."),
    it_is_away=(lambda journal: journal.add(UNREACHED, call="c1"), [1, 2, 4, 8, 16, 32, *[60] * 4], None),
    it_gets_on=(lambda one: one.checkpoint(step(id=str(len(one.entries)))).fail_call(), [1] * 10, None),
)
def test_failed_calls_have_pauses_that_grow_and_the_fifth_in_a_row_ends_the_run(end, pauses, error):
    journal = Journal()
    assert [end(journal.call()).run.next_at - 1000 for _ in pauses] == pauses
    assert end(journal.call()).run.status == ("FAILED" if error else "RUNNING")
    assert not error or error in journal.run.error.values()


def test_a_call_that_nobody_ended_counts_as_failed():
    run = Journal().call("1").call("2").call("3").call("4").call("5").call("6").run
    assert (run.status, "the service lost the call" in run.error["ErrorMessage"]) == ("FAILED", True)


def test_waits_end_in_the_order_of_their_moments_and_time_never_goes_back():
    journal = asleep(wait(30, "a"), wait(10, "b"), wait(20, "c")).after(30).call()
    assert (journal.run.call.updated, journal["a"].status) == (["b", "c", "a"], "SUCCEEDED")
    assert journal.after(-5).checkpoint(wait(1))["1"].due_at == 1031, "clocks of replicas differ"


def test_a_handler_that_goes_on_working_learns_what_has_ended():
    journal = working(wait(10), callback("2"))
    assert not journal.after(9).checkpoint().told
    assert journal.after(1).checkpoint().told["1"].status == "SUCCEEDED"
    error = {"ErrorType": "No"}
    assert journal.answer("fail", "2", error=error).checkpoint().told["2"].error == error


def test_a_step_is_tried_again_after_its_pause():
    journal = asleep(step("START"), retry(5, Error={"ErrorType": "Busy"}))
    assert (journal["1"].status, journal["1"].attempt) == ("PENDING", 1)
    assert journal.events[2]["EventType"] == "StepFailed"
    assert journal.after(5).call()["1"].status == "READY"
    assert (journal.checkpoint(step("START"), step())["1"].status, journal["1"].attempt) == ("SUCCEEDED", 2)


@cases(
    used_up=(lambda journal: journal, True),
    the_call_was_replaced=(lambda journal: journal.call("new"), False),
    the_call_has_ended=(Journal.end_call, False),
)
def test_a_token_records_once_and_only_its_own_call_may_repeat_itself(then, is_repeated):
    journal = Journal().call()
    token = journal.run.token
    answer = list(journal.checkpoint(wait(10)).told.values())
    assert then(journal).run.repeated(token, [wait(10)]) == (answer if is_repeated else None)
    assert journal.run.repeated(token, [wait(11)]) is None
    with pytest.raises(Refused, match="Invalid checkpoint token"):
        journal.checkpoint(wait(10, "2"), token=token)
    assert "2" not in journal.run.operations


@cases(
    (lambda journal: journal.call("new"), "RUNNING"),
    (lambda journal: journal.add(STOPPED_BY, error={"ErrorMessage": "enough"}), "STOPPED"),
    (lambda journal: journal.after(60), "TIMED_OUT"),
)
def test_a_replaced_call_and_an_ended_run_take_no_checkpoint(then, status):
    journal = Journal(seconds=60).call()
    token = journal.run.token
    with pytest.raises(Refused, match="Invalid checkpoint token"):
        then(journal).checkpoint(wait(10), token=token)
    assert journal.run.status == status


@cases(
    ({"TimeoutSeconds": 60}, 0, 60, "Callback.Timeout"),
    ({"HeartbeatTimeoutSeconds": 10}, 0, 10, "Callback.Heartbeat"),
    ({"TimeoutSeconds": 5, "HeartbeatTimeoutSeconds": 10}, 0, 5, "Callback.Timeout"),
    ({"TimeoutSeconds": 25, "HeartbeatTimeoutSeconds": 10}, 2, 25, "Callback.Timeout"),
)
def test_a_callback_without_an_answer_times_out(options, heartbeats, seconds, kind):
    journal = asleep(callback(**options))
    for _ in range(heartbeats):
        assert journal.after(9).answer("heartbeat")["1"].is_open
    journal.now = journal.run.next_at
    with pytest.raises(Refused) as refused:
        journal.answer()
    assert (journal.now, refused.value.kind) == (1000 + seconds, "CallbackTimeoutException")
    assert (journal["1"].status, journal["1"].error["ErrorType"]) == ("TIMED_OUT", kind)


def test_a_callback_is_answered_once_and_by_its_own_id_only():
    journal = asleep(callback("1"), callback("2")).answer(payload="first")
    first, second = journal["1"].callback_id, journal["2"].callback_id
    journal.run.check_callback(second)
    with pytest.raises(Refused, match="already completed"):
        journal.answer(payload="second")
    with pytest.raises(Refused, match="Invalid callback id"):
        journal.run.check_callback(second[: len(second) // 2] + first[len(first) // 2 :])
    for text in ("", "äöü", "c29tZXRoaW5n", "not base64", "YS5iLmMuZA=="):
        with pytest.raises(Refused, match="Invalid callback id"):
            run_state.run_of_callback(text)
    assert (journal["1"].status, journal["1"].payload) == ("SUCCEEDED", "first")
    assert run_state.run_of_callback(first) == ("r1", "1")


def test_the_end_of_a_called_function_wakes_the_run_and_one_that_is_not_there_fails_at_once():
    error = {"ErrorType": "ResourceNotFoundException", "ErrorMessage": "Function not found: g"}
    assert working(INVOKE).told["1"].error == error
    target = {"function_arn": "arn:g:1", "name": "child", "durable": True}
    journal = Journal().call().checkpoint(INVOKE, targets={"1": target}).end_call()
    assert [each.input for each in journal.run.open_calls] == ["5"]
    for _ in range(2):  # replicas may tell it twice
        journal.add(INVOKED, operation="1", status="SUCCEEDED", payload="25")
    assert (journal["1"].payload, journal.run.is_due(1000.0)) == ("25", True)


@cases(
    ([{"Type": "STEP"}], "Id: a text"),
    ([7], "An update is an object"),
    ([step(Error="no")], "An error is an object"),
    ([step("START", options=[1])], "StepOptions is an object"),
    ([update("WAIT", "SUCCEED")], "Invalid action 'SUCCEED'"),
    ([update("WAIT", "START")], "WaitSeconds: 0 is not allowed"),
    ([wait(366 * 86400 + 1)], "is not allowed; allowed: 1 to"),
    ([step(Payload="x" * (MIB + 1))], "less than or equal to 1048576 bytes"),
    ([step(Payload="ü" * (MIB // 2) + "x")], "less than or equal to 1048576 bytes"),
    ([ending("x" * (6 * MIB + 1))], "less than or equal to 6291456 bytes"),
    ([wait(1), wait(1)], "already exist"),
    ([step(), step()], "Invalid current STEP state"),
    ([step("START"), update("CONTEXT", "SUCCEED")], "Inconsistent operation type"),
    ([step("START", ParentId="?")], "Invalid parent"),
    ([step("START", "a"), step("START", ParentId="a")], "Invalid parent"),
)
def test_a_wrong_update_is_refused_with_the_reason(updates, message):
    with pytest.raises(Refused, match=message):
        working(*updates)


def test_results_of_the_largest_sizes_are_taken():
    assert working(step(Payload="ü" * (MIB // 2)), ending("x" * 6 * MIB)).run.status == "SUCCEEDED"


@cases(
    ("MOST_OPERATIONS", 20, [step(id=str(number)) for number in range(20)], "at most 20 operations"),
    ("MOST_BYTES", 100, [step(Payload="x" * 90)], "at most 100 bytes"),
)
def test_a_run_records_up_to_its_limits(limit, value, updates, message, monkeypatch):
    monkeypatch.setattr(run_state, limit, value)
    journal = working(*updates)
    with pytest.raises(Refused, match=message):
        journal.checkpoint(step(id="one more", Payload="x" * 10))


@cases(
    ('{"t":"m","v":{"a":{"t":"l","v":[{"t":"i","v":1},{"t":"n","v":null}]}}}', {"a": [1, None]}),
    ('{"t":"m","v":{"t":{"t":"s","v":"s"},"v":{"t":"i","v":2}}}', {"t": "s", "v": 2}),
    ('{"t": "other", "v": 1}', {"t": "other", "v": 1}),
    ("no JSON", "no JSON"),
    (None, None),
    too_deep=("[" * 5000, "[" * 5000),
)
def test_results_are_told_as_the_code_returned_them(text, value):
    assert plain(text) == value


def test_operations_in_an_ended_context_are_not_replayed():
    journal = working(*(update("CONTEXT", "START", id) for id in "ab"))
    journal.checkpoint(step(id="aa", ParentId="a"), update("CONTEXT", "SUCCEED", "a"))
    journal.checkpoint(step(id="bb", ParentId="b"))
    journal.checkpoint(update("CONTEXT", "SUCCEED", "b", {"ReplayChildren": True}))
    assert [each.id for each in journal.run.replayed()] == ["r1", "a", "b", "bb"]


def test_a_run_may_begin_behind_steps_of_another_one():
    again = Journal(kept=working(*(step(id=id, Payload=id) for id in "abc")).run.before("c"))
    assert {each.id: each.payload for each in again.run.replayed()} == {"r1": None, "a": "a", "b": "b"}


@cases("0f" * 16, "8acb1619-3f53-4e09-b3d2-ec5061d88a90")
def test_the_history_tells_what_happened_and_names_calls_as_their_log_lines_do(call):
    events = asleep(step("START"), step(), wait(10, "2")).after(10).call(call).end_call("SUCCEEDED").events
    assert " ".join(event["EventType"] for event in events) == (
        "ExecutionStarted StepStarted StepSucceeded WaitStarted InvocationCompleted "
        "WaitSucceeded InvocationCompleted ExecutionSucceeded"
    )
    assert events[-2]["InvocationCompletedDetails"]["RequestId"] == run_state.invocation_id(call)


ids, seconds = st.sampled_from("abcde"), st.integers(1, 20)
payloads = st.sampled_from([None, "", '"ü"', "\ud800"])
kinds, actions = st.sampled_from(["STEP", "CONTEXT"]), st.sampled_from(["START", "SUCCEED", "FAIL"])
updates = st.one_of(
    st.builds(wait, seconds, ids),
    st.builds(retry, seconds, ids, Payload=payloads, Error=st.sampled_from([{}, {"ErrorType": "Oops"}])),
    st.builds(callback, ids, TimeoutSeconds=seconds, HeartbeatTimeoutSeconds=seconds),
    st.builds(update, kinds, actions, ids, Payload=payloads, ParentId=st.sampled_from(["", "", "a"])),
)
moves = st.one_of(
    st.tuples(st.just(Journal.call), st.tuples(st.uuids().map(str))),
    st.tuples(st.just(Journal.checkpoint), st.lists(updates, max_size=4)),
    st.tuples(st.sampled_from([Journal.end_call, Journal.fail_call]), st.just(())),
    st.tuples(st.just(Journal.answer), st.tuples(st.sampled_from(["succeed", "fail", "heartbeat"]), ids)),
    st.tuples(st.sampled_from([Journal.move, Journal.detach]), st.tuples(st.integers(1, 99))),
)


def seen(run, entry=None):
    """Add an entry; return what the handler learns or why it was refused, and all that anybody can learn."""
    try:
        told = entry and [each.wire() for each in run.apply(entry)]
    except Refused as refused:
        told = str(refused)
    operations = [operation.wire(MILLISECONDS) for operation in run.replayed()]
    return told, json.loads(json.dumps(run.snapshot())), operations, run.token, run.next_at, run.size


@given(st.lists(st.tuples(st.floats(0, 15), moves), max_size=25), st.data())
def test_a_snapshot_stands_for_the_entries_before_it(moves, data):
    journal = Journal(seconds=120)
    for pause, (move, arguments) in moves:
        if move is not Journal.answer or arguments[1] in journal.run.operations:  # else nobody knows its id
            with contextlib.suppress(Refused, AttributeError):  # refused, or there is no call
                move(journal.after(pause), *arguments)
    cut, whole = data.draw(st.integers(1, len(journal.entries))), Execution("r1", journal.entries[0])
    for entry in journal.entries[1:cut]:
        seen(whole, entry)
    restored = Execution.restore("r1", journal.entries[0], json.loads(json.dumps(whole.snapshot())))
    for entry in (None, *journal.entries[cut:]):
        assert seen(restored, entry) == seen(whole, entry)
    assert seen(whole) == seen(journal.run)
