"""The state that journal entries produce, and the updates that are rejected."""

import pytest

from automation.durable import capability_keys, journal_entries, run_state
from automation.durable.journal_entries import ANSWERED, STOPPED_BY, UNREACHED
from automation.durable.operations import RequestRejected, decode_payload
from automation.durable.run_state import Execution
from tests.automation.durable.entries import (
    Journal,
    callback,
    retry,
    running_journal,
    step,
    suspended_journal,
    update,
    wait,
)
from tests.automation.tables import cases

MIB = 2**20
INVALID_OUTPUTS = [None, "text", {"Status": "DONE"}, {"Status": "SUCCEEDED", "Result": 1}]
INVALID_OUTPUTS.append({"Status": "FAILED", "Error": ""})


def ending(payload):
    return update("EXECUTION", "SUCCEED", "r1", Payload=payload)


@cases(
    a_new_run=(Journal(), 0),
    a_wait=(suspended_journal(wait(10)), 10),
    a_wait_beyond_the_runs_limit=(suspended_journal(wait(3600), seconds=60), 60),
    a_step_that_nobody_carries_on=(suspended_journal(step("START")), 1),
    a_steps_next_try=(suspended_journal(step("START"), retry(5)), 5),
    a_callback=(suspended_journal(callback()), 3600),
    its_answer=(suspended_journal(callback()).answer(), 0),
    an_answer_during_a_call=(running_journal(callback()).answer().end_call(), 0),
    # The waiting branch may have stopped by the time the handler learns of the result.
    a_told_one=(running_journal(callback(), wait(99, "2")).answer().checkpoint().end_call(), 0),
    the_call_after_it=(suspended_journal(callback(), wait(99, "2")).answer().call().end_call(), 99),
)
def test_run_is_due_when_wait_ends(journal, seconds):
    assert journal.run.is_due(1000 + seconds)
    assert not seconds or (journal.run.next_at == 1000 + seconds and not journal.run.is_due(999.9 + seconds))


@cases(
    (running_journal().end_call("SUCCEEDED", Result="1"), "SUCCEEDED", "1", 0),
    (running_journal().end_call("FAILED"), "FAILED", None, 0),
    (running_journal(ending("big")).end_call("SUCCEEDED", Result=""), "SUCCEEDED", "big", 0),  # as of 6 MiB
    (suspended_journal(wait(3600), seconds=60).after(60).call(), "TIMED_OUT", None, 0),
    *[
        (running_journal().add(ANSWERED, call="c1", output=each), "RUNNING", None, 1)
        for each in INVALID_OUTPUTS
    ],
    (
        running_journal().call("new").add(ANSWERED, call="c1", output={"Status": "SUCCEEDED"}),
        "RUNNING",
        None,
        1,
    ),
)
def test_run_ends_with_result_or_timeout(journal, status, result, failures):
    assert (journal.run.status, journal.run.result, journal.run.failures) == (status, result, failures)
    assert status != "TIMED_OUT" or journal.run.call is None


def test_result_is_set_before_status():
    seen, journal = set(), running_journal()

    class Watched(Execution):
        def __setattr__(self, name, value):
            super().__setattr__(name, value)
            if not self.is_running:  # as a thread that waits for the end could see it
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
def test_failures_back_off_and_fifth_ends_run(end, pauses, error):
    journal = Journal()
    assert [end(journal.call()).run.next_at - 1000 for _ in pauses] == pauses
    assert end(journal.call()).run.status == ("FAILED" if error else "RUNNING")
    assert not error or error in journal.run.error.values()


def test_abandoned_invocation_counts_as_failure():
    run = Journal().call("1").call("2").call("3").call("4").call("5").call("6").run
    assert (
        run.status,
        "the control plane lost track of the invocation, so its result is unknown"
        in run.error["ErrorMessage"],
    ) == ("FAILED", True)


def test_waits_end_in_order_with_monotonic_time():
    journal = suspended_journal(wait(30, "a"), wait(10, "b"), wait(20, "c")).after(30).call()
    assert (journal.run.call.updated, journal["a"].status) == (["b", "c", "a"], "SUCCEEDED")
    assert journal.after(-5).checkpoint(wait(1))["1"].due_at == 1031, "clocks of replicas differ"
    assert list(journal.after(10).checkpoint().told) == ["1"], "a handler that goes on working learns of it"


def test_step_is_retried_after_delay():
    journal = suspended_journal(step("START"), retry(5, Error={"ErrorType": "Busy"}))
    assert (journal["1"].status, journal["1"].attempt) == ("PENDING", 1)
    assert journal.events[2]["EventType"] == "StepFailed"
    assert journal.after(5).call()["1"].status == "READY"
    assert (journal.checkpoint(step("START"), step())["1"].status, journal["1"].attempt) == ("SUCCEEDED", 2)


@cases(
    the_call_was_replaced=(lambda journal: journal.call("new"), False),
    the_call_has_ended=(Journal.end_call, False),
    the_run_was_stopped=(lambda journal: journal.add(STOPPED_BY), True),
    the_runs_time_is_over=(lambda journal: journal.after(3600), True),
)
def test_checkpoint_token_is_single_use(then, is_repeated):
    journal = Journal().call()
    used = journal.run.token
    response, unused = list(journal.checkpoint(wait(10)).told.values()), journal.run.token
    with pytest.raises(RequestRejected, match="Invalid checkpoint token"):
        journal.checkpoint(wait(10, "2"), token=used)
    assert journal.run.duplicate_checkpoint_result(used, [wait(11)]) is None
    assert then(journal).run.duplicate_checkpoint_result(used, [wait(10)]) == (
        response if is_repeated else None
    )
    with pytest.raises(RequestRejected, match="Invalid checkpoint token"):
        journal.checkpoint(wait(10, "2"), token=unused)
    assert "2" not in journal.run.operations


@cases(
    ({"TimeoutSeconds": 60}, 0, 60, "Callback.Timeout"),
    ({"HeartbeatTimeoutSeconds": 10}, 0, 10, "Callback.Heartbeat"),
    ({"TimeoutSeconds": 5, "HeartbeatTimeoutSeconds": 10}, 0, 5, "Callback.Timeout"),
    ({"TimeoutSeconds": 25, "HeartbeatTimeoutSeconds": 10}, 2, 25, "Callback.Timeout"),
)
def test_callback_times_out(options, heartbeats, seconds, kind):
    journal = suspended_journal(callback(**options))
    for _ in range(heartbeats):
        assert journal.after(9).answer("heartbeat")["1"].is_open
    journal.now = journal.run.next_at
    with pytest.raises(RequestRejected) as caught:
        journal.answer()
    assert (journal.now, caught.value.kind) == (1000 + seconds, "CallbackTimeoutException")
    assert (journal["1"].status, journal["1"].error["ErrorType"]) == ("TIMED_OUT", kind)


def test_callback_completes_once_with_own_id():
    journal = suspended_journal(callback("1"), callback("2")).answer(payload="first")
    first, second = journal["1"].callback_id, journal["2"].callback_id
    journal.run.check_callback(second)
    with pytest.raises(RequestRejected, match="already completed"):
        journal.answer(payload="second")
    with pytest.raises(RequestRejected, match="Invalid callback id"):
        journal.run.check_callback(second[: len(second) // 2] + first[len(first) // 2 :])
    for text in ("", "äöü", "c29tZXRoaW5n", "not base64", "YS5iLmMuZA=="):
        with pytest.raises(RequestRejected, match="Invalid callback id"):
            capability_keys.parse_callback_id(text)
    assert (journal["1"].status, journal["1"].payload) == ("SUCCEEDED", "first")
    assert capability_keys.parse_callback_id(first) == ("r1", "1")


def test_chained_invoke_result_is_idempotent():
    invoke = update("CHAINED_INVOKE", "START", options={"FunctionName": "g"}, Payload="5")
    target = {"function_arn": "arn:g:1", "name": "child", "durable": True}
    journal = Journal().call().checkpoint(invoke, targets={"1": target}).end_call()
    for _ in range(2):
        journal.add(journal_entries.INVOKED, operation="1", status="SUCCEEDED", payload="25")
    assert (journal["1"].payload, journal.run.is_due(1000.0)) == ("25", True)


@cases(
    ([{"Type": "STEP"}], "Id must be a string"),
    ([7], "An update must be an object."),
    ([step(Error="no")], "An error must be an object"),
    ([step("START", options=[1])], "StepOptions must be an object"),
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
def test_rejects_invalid_update(updates, message):
    with pytest.raises(RequestRejected, match=message):
        running_journal(*updates)


def test_accepts_maximum_size_results():
    assert running_journal(step(Payload="ü" * (MIB // 2)), ending("x" * 6 * MIB)).run.status == "SUCCEEDED"


@cases(
    ("MAX_OPERATIONS", 20, [step(id=str(number)) for number in range(20)], "at most 20 operations"),
    ("MAX_RUN_BYTES", 100, [step(Payload="x" * 90)], "at most 100 bytes"),
)
def test_a_run_records_up_to_its_limits(limit, value, updates, message, monkeypatch):
    monkeypatch.setattr(run_state, limit, value)
    journal = running_journal(*updates)
    with pytest.raises(RequestRejected, match=message):
        journal.checkpoint(step(id="one more", Payload="x" * 10))


@cases(
    ('{"t":"m","v":{"a":{"t":"l","v":[{"t":"i","v":1},{"t":"n","v":null}]}}}', {"a": [1, None]}),
    ('{"t":"m","v":{"t":{"t":"s","v":"s"},"v":{"t":"i","v":2}}}', {"t": "s", "v": 2}),
    ('{"t": "other", "v": 1}', {"t": "other", "v": 1}),
    ("no JSON", "no JSON"),
    (None, None),
    too_deep=("[" * 5000, "[" * 5000),
)
def test_decodes_serialized_results(text, value):
    assert decode_payload(text) == value


def test_finished_context_is_not_replayed():
    journal = running_journal(*(update("CONTEXT", "START", id) for id in "ab"))
    journal.checkpoint(step(id="aa", ParentId="a"), update("CONTEXT", "SUCCEED", "a"))
    journal.checkpoint(step(id="bb", ParentId="b"))
    journal.checkpoint(update("CONTEXT", "SUCCEED", "b", {"ReplayChildren": True}))
    assert [operation.id for operation in journal.run.replayed()] == ["r1", "a", "b", "bb"]


@cases("0f" * 16, "8acb1619-3f53-4e09-b3d2-ec5061d88a90")
def test_history_lists_events_with_invocation_ids(call):
    events = (
        suspended_journal(step("START"), step(), wait(10, "2"))
        .after(10)
        .call(call)
        .end_call("SUCCEEDED")
        .events
    )
    assert " ".join(event["EventType"] for event in events) == (
        "ExecutionStarted StepStarted StepSucceeded WaitStarted InvocationCompleted "
        "WaitSucceeded InvocationCompleted ExecutionSucceeded"
    )
    assert events[-2]["InvocationCompletedDetails"]["RequestId"] == capability_keys.invocation_id(call)
