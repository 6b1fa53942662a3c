"""Calls of functions: their events, answers and refusals, why a process ended, and who is told of the end."""

import asyncio
import datetime
import json
import threading
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from automation import errors
from automation.calls import calls, messages
from automation.calls.calls import MAX_CONCURRENT_INVOCATIONS, Invoker, ProcessExits, SignedInvocations
from automation.calls.messages import (
    FunctionResponse,
    InvocationInterrupted,
    ResponseWithheld,
    SchedulerCallbacks,
)
from automation.errors import (
    DependencyUnavailable,
    FunctionNotReady,
    InvalidEvent,
    InvocationInProgress,
    Saturated,
)
from automation.events.configuration import RolloutPolicy
from automation.events.model import FunctionId, Reply, ResponseEvent
from automation.events.parser import parse
from automation.functions.pods import last_container_exit
from automation.functions.state import Deployment, FunctionState, Rollout
from automation.outbox.outbox import BreakerPolicy, CircuitBreaker, EventRejected, GuardedSink
from components.manifests.function import START_EVENT
from runtimes.python.wrapper.events import decode
from tests.automation import worlds
from tests.automation.calls.ended_pods import a_pod
from tests.automation.fakes import ANSWER, Broker, Functions
from tests.automation.memory import MemoryObjects
from tests.automation.tables import cases
from tests.automation.worlds import NOW, at

NEWER, NAME, GREETER = "io.knative.lambda.", "lambda-acme-greeter", FunctionId("acme", "greeter")
AWAY, SERVICE = DependencyUnavailable("it is away"), "serving.knative.dev/service"
MEMORY = "out of memory (limit 512Mi); raise spec.resources.limits.memory"


def call(kind="sync", attributes=None, **data):
    envelope = {"id": "e 1", "source": "ci", "type": f"{NEWER}invoke.{kind}", **(attributes or {})}
    data = {"functionName": "greeter", "namespace": "acme", "payload": {"a": 1}, **data}
    return parse(envelope, data, correlation_id="c-1", traceparent=None)


def response(status, body=b"", **headers):
    return FunctionResponse(status=status, headers={"content-type": "text/plain", **headers}, body=body)


class World:
    """One environment with the function acme/greeter, which runs."""

    def __init__(self):
        self.broker, self.functions, self.pods, self.trigger = Broker(), Functions(), [], Mock()
        deployment = Deployment(image="i", handler="h", deployed_at=NOW)
        self.state = FunctionState(function=GREETER, deployment=deployment)
        ports = self.find, self.broker, self.functions, ProcessExits(lambda _: self.pods), lambda: NOW
        self.caller = Invoker(*ports, seconds=20, require_trigger=self.trigger)

    def find(self, function):
        return self.state if function == GREETER else FunctionState(function=function)

    async def take(self, *kind, **data):
        return await self.caller.invoke(call(*kind, **data))


@pytest.fixture
def world():
    yield (world := World())
    world.caller.close()


@cases("async", "scheduled", "retry")
async def test_a_call_becomes_the_event_that_the_functions_trigger_wants_the_same_each_time(kind, world):
    reply, *_ = [await world.take(kind, {"id": id}) for id in ("e 1", "e 1", "e 2")]
    event, again, other = world.broker.sent
    assert event["type"] == START_EVENT
    assert (event["source"], event["subject"]) == ("network.notifi.acme", "greeter")
    assert (event["data"], event["correlationid"], event["causationid"]) == ({"a": 1}, "c-1", "e 1")
    assert (again, event["id"] == other["id"]) == (event, False)
    id = json.loads(event["invocation"])["invocationId"]
    assert (reply.status, reply.fields) == ("accepted", {"service_name": NAME, "invocation_id": id})
    assert (await world.take(kind, invocationId="its-own")).fields["invocation_id"] == "its-own"


def test_the_handler_sees_the_original_event_and_a_schedule_as_such():
    original = json.loads(
        json.loads(messages.start_event(call("async"), subject="order 7").body)["invocation"]
    )
    ping = worlds.with_meta(call("async"), type="dev.knative.sources.ping")
    assert (original["id"], original["source"], original["subject"]) == ("e 1", "ci", "order 7")
    assert json.loads(messages.direct_request(ping, None).body)["type"] == f"{NEWER}invoke.scheduled"


@cases(
    (AWAY, None, DependencyUnavailable, "away"),
    (None, AWAY, DependencyUnavailable, "away"),
    (None, EventRejected("413"), InvalidEvent, "413"),
)
async def test_a_call_is_not_accepted_without_its_trigger_or_the_broker(trigger, broker, error, said, world):
    world.trigger.side_effect, world.broker.error = trigger, broker
    with pytest.raises(error, match=said):
        await world.take("async")
    assert (world.broker.sent, world.trigger.call_args.args) == ([], (GREETER,))


@cases("sync", "async")
async def test_no_function_is_called_in_a_dry_run_nor_one_that_is_unknown_or_being_built(kind, world):
    planned = await world.take(kind, {"dryrun": True})
    with pytest.raises(errors.FunctionUnknown, match="no function acme/nobody"):
        await world.take(kind, functionName="nobody")
    world.state = FunctionState(function=GREETER, build=worlds.build())
    with pytest.raises(FunctionNotReady, match="acme/greeter is building"):
        await world.take(kind)
    assert (planned.status, planned.kind, world.broker.sent) == ("planned", "plan", [])
    assert world.functions.called == []


async def test_a_synchronous_call_of_a_function_that_never_started_fails_with_the_reason(world):
    failed = Rollout(policy=RolloutPolicy(), began_at=NOW, failure="no module named requests")
    world.state = replace(world.state, rollout=failed)
    with pytest.raises(FunctionNotReady, match="acme/greeter is not healthy: no module named") as refused:
        await world.take()
    assert refused.value.retry_after is None, "waiting alone mends nothing"
    assert (await world.take("async")).status == "accepted", "it may work when its turn comes"
    world.state = replace(world.state, rollout=replace(failed, stable=1, stable_revision="fn-00001"))
    assert (await world.take()).status == "answered", "the one before it has the traffic"


async def test_a_gateway_that_knows_no_ready_revision_does_not_answer_for_the_function(world):
    world.functions.answer = response(404, b"no route")
    assert (await world.take()).answer.status == 404, "an image of others may say so itself"
    world.state = replace(world.state, deployment=replace(world.state.deployment, content_hash="c"))
    with pytest.raises(FunctionNotReady, match="acme/greeter is not ready yet"):
        await world.take()


@cases(
    the_services_own_time=(None, at(19.5), 20),
    the_senders_if_that_is_shorter=(at(5).isoformat(), at(5), 5.5),
    and_not_if_it_is_longer=(at(3600).isoformat(), at(19.5), 20),
)
async def test_a_synchronous_call_has_a_deadline_and_the_functions_answer(deadline, told, seconds, world):
    headers = {**ANSWER.headers, "content-type": "a/b"}
    world.functions.answer = replace(ANSWER, headers=headers | {"set-cookie": "a=1"})
    answer = (await world.take(metadata={"deadlineAt": deadline, "retryCount": 1})).answer
    ((name, event, waited),) = world.functions.called
    assert (name, event["type"], event["source"], waited) == (NAME, f"{NEWER}invoke.sync", "ci", seconds)
    assert event["data"]["metadata"] == {"deadlineAt": told.isoformat(), "retryCount": 1}
    assert answer == ResponseEvent(status=200, headers=headers, body=b"{}")


@cases(
    (200, b'{"n":1}', "success", {"n": 1}, None, None),
    (201, b"done", "success", "done", None, None),
    *[(status, b"", "error", None, "RUNTIME_ERROR", False) for status in (404, 415, 422)],
    *[(status, b"oh", "error", "oh", "RUNTIME_ERROR", True) for status in (429, 500)],
    (504, b"", "timeout", None, "TIMEOUT_ERROR", True),
)
async def test_a_plain_answer_of_an_image_becomes_an_event(
    status, body, kind, content, code, retryable, world
):
    world.functions.answer = response(status, body)
    answer = (await world.take()).answer
    said = {"error": {}} | json.loads(answer.body)
    assert (answer.status, answer.headers["ce-type"]) == (status, f"{NEWER}response.{kind}")
    assert said["result"] == {"statusCode": status, "body": content}
    assert (said["error"].get("code"), said["error"].get("retryable")) == (code, retryable)


def ended_earlier(state):
    pod = a_pod(3, at=at(-60).isoformat())
    pod["status"]["containerStatuses"][1]["state"] = {state: {}}
    return pod


LATE, KILLED = (
    "the function did not respond within 19.5 s",
    a_pod(137, at=NOW.isoformat(), reason="OOMKilled"),
)


@cases(
    (None, ended_earlier("running"), 30, 504, "TIMEOUT_ERROR", LATE),
    (None, ended_earlier("waiting"), 30, 504, "TIMEOUT_ERROR", "has not restarted yet: exit code 3"),
    (ANSWER, KILLED, -1, 504, "TIMEOUT_ERROR", "deadlineAt passed before the function could be invoked"),
    (ResponseWithheld("the answer is too long"), KILLED, 30, 500, "SYSTEM_ERROR", "the answer is too long"),
    (
        InvocationInterrupted("502"),
        KILLED,
        30,
        500,
        "RUNTIME_ERROR",
        f"function exited during this invocation: {MEMORY}",
    ),
)
async def test_a_call_without_an_answer_is_told_the_reason(outcome, pod, left, status, code, message, world):
    world.functions.call, world.pods = Mock(side_effect=[outcome]), [pod]
    answer = (await world.take(invocationId="i-1", metadata={"deadlineAt": at(left).isoformat()})).answer
    said, kind = json.loads(answer.body), "error" if status == 500 else "timeout"
    assert (answer.status, said["error"]["code"], said["invocationId"]) == (status, code, "i-1")
    assert said["error"]["message"].endswith(message)
    assert said["error"]["retryable"] is (outcome is None)
    headers = [answer.headers[f"ce-{name}"] for name in ("type", "causationid", "correlationid")]
    assert headers == [f"{NEWER}response.{kind}", "e%201", "c-1"]


async def test_synchronous_calls_beyond_their_limit_are_refused(world):
    world.functions.held = threading.Event()
    waiting = asyncio.gather(*(world.take() for _ in range(MAX_CONCURRENT_INVOCATIONS)))
    await asyncio.sleep(0)  # every task has its place by now
    with pytest.raises(Saturated):
        await world.take()
    assert (await world.take("async")).status == "accepted"
    world.functions.held.set()
    await waiting


@cases("sync", "async")
async def test_a_payload_in_base64_reaches_the_handler_as_bytes(kind, world):
    await world.take(kind, payload="AAH/", isBase64Encoded=True, invocationId="i-1")
    (sent,) = world.broker.sent or [message for _, message, _ in world.functions.called]
    got = decode({"content-type": "application/cloudevents+json"}, json.dumps(sent).encode(), new_id=str)
    assert (got.data, got.invocation_id, got.envelope.id) == (b"\x00\x01\xff", "i-1", "e 1")
    assert got.envelope.type == f"{NEWER}invoke.{kind}"


@cases(
    (200, b"{}", ("succeeded", "", "")),
    (422, b'{"error": {"code": "RUNTIME_ERROR", "message": "no"}}', ("answered", "RUNTIME_ERROR", "no")),
    (500, b"oh", ("answered", "", "the function returned 500")),
)
def test_an_answer_is_an_entry_of_its_run(status, body, entry):
    found = messages.as_entry(call(), ResponseEvent(status=status, headers={}, body=body), NOW)
    assert (found.kind, found.code, found.message) == entry


@cases(
    (503, b"no healthy upstream", DependencyUnavailable),
    (502, b"dial tcp 127.0.0.1:8080: connect: connection refused", DependencyUnavailable),
    (502, b"EOF", InvocationInterrupted),
    (503, b"upstream connect error. reset reason: connection termination", InvocationInterrupted),
)
def test_an_error_of_the_gateway_tells_whether_the_function_was_called(status, body, error):
    messages.raise_for_gateway_error(NAME, response(status, body, **ANSWER.headers))  # the function's own
    with pytest.raises(error, match=f"the gateway returned {status}"):
        messages.raise_for_gateway_error(NAME, response(status, body))


def logged(message, logger="wrapper", level="info"):
    return json.dumps({"level": level, "message": message, "logger": logger})


READY, SEGFAULT = logged("ready"), "Fatal Python error: Segmentation fault"


@cases(
    ([a_pod(137, READY, reason="OOMKilled")], MEMORY),
    ([a_pod(134, f"{READY}\nFATAL ERROR: heap out of memory\n 1: 0x1")], MEMORY),
    ([a_pod(2, "fatal error: runtime: out of memory\n\ngoroutine 1")], MEMORY),
    ([a_pod(1, f"{READY}\n{logged('no tea', 'function')}")], "exit code 1: no tea"),
    ([a_pod(2, f"{READY}\npanic: no tea\n\ngoroutine 7")], "exit code 2: panic: no tea"),
    ([a_pod(139, f"{READY}\n{SEGFAULT}\n\nThread 0x1")], f"signal SIGSEGV: {SEGFAULT}"),
    ([a_pod(3, READY)], "exit code 3"),
    ([a_pod(3, f"no tea\n{logged('the event was not handled', level='error')}")], "exit code 3: no tea"),
    ([a_pod(200)], "exit code 200"),
    ([a_pod(1, "the password=hunter2 is wrong")], "exit code 1: the password=*** is wrong"),
    ([a_pod(1, "[]\n7", where="state")], "exit code 1: 7"),
    ([a_pod(number, at=at(number).isoformat()) for number in (1, 3, 2)], "exit code 3"),
    ([a_pod(at=at(-1).isoformat())], None),
    ([a_pod(code, deletionTimestamp=NOW.isoformat()) for code in (0, 143)], None),
    ([{"metadata": {}, "spec": {"containers": []}, "status": {}}], None),
)
def test_the_reason_of_the_latest_end_is_one_line(pods, why):
    end = last_container_exit(pods, at(0.9))
    assert (end and end.why) == why


def test_ends_are_known_for_a_day_although_their_pods_are_gone():
    now = datetime.datetime.now(datetime.UTC)
    old, new = now - datetime.timedelta(days=2), now - datetime.timedelta(seconds=5)
    labels = {SERVICE: NAME, "serving.knative.dev/revision": "greeter-00001"}
    ours = a_pod(3, at=new.isoformat(), labels=labels)
    ends = ProcessExits(
        Mock(side_effect=[[ours], [], [a_pod(at=old.isoformat(), labels={SERVICE: "other"})]])
    )
    assert [ends.run_once(lambda: False) for _ in range(3)] == [1, 1, 1]
    assert ends.last_before(NAME, now).why == "exit code 3"
    assert ends.last_before(NAME, now, "greeter-00001").revision == "greeter-00001"
    assert ends.last_before(NAME, now, "greeter-00002") is None
    assert ends.last_before(NAME, old) is ends.last_before("other", now) is None


def test_an_end_is_waited_for_until_kubernetes_knows_it(monkeypatch):
    monkeypatch.setattr(calls, "_PAUSE_SECONDS", 0)
    ends = ProcessExits(pods := Mock(side_effect=[AWAY, [], [a_pod(3, labels={SERVICE: NAME})]]))
    assert ends.wait(GREETER, at(0.9), 30).why == ends.last_before(NAME, at(0.9)).why == "exit code 3"
    pods.assert_called_with(GREETER)


def answered(status):
    answer = ResponseEvent(status=status, headers={"content-type": "a/json"}, body=b'{"paid": 10}\n')
    return Reply(status="answered", message="", answer=answer)


ACCEPTED = Reply(status="accepted", message="it runs", fields={"invocation_id": "i"})


class Replicas:
    """Replicas with one storage, and a function that has these outcomes, one after the other."""

    def __init__(self, *outcomes):
        self.objects, self.now, self.function = MemoryObjects(), NOW, AsyncMock(side_effect=outcomes)

    async def send(self, **changes):
        meta = replace(worlds.meta(), **{"message_id": "m1", **changes})
        return await SignedInvocations(self.objects, lambda: self.now, seconds=50).run_once(
            meta, self.function
        )


@cases(
    answered=(answered(200), {}, {}, 1),
    accepted=(ACCEPTED, {}, {}, 1),
    another_event_of_a_batch=(answered(200), {}, {"id": "2"}, 2),
    another_message=(answered(200), {}, {"message_id": "m2"}, 2),
    failed=(answered(500), {}, {}, 2),
    a_run_which_knows_its_event=(replace(ACCEPTED, fields={"run_id": "r"}), {}, {}, 2),
    unsigned=(ACCEPTED, {"message_id": ""}, {}, 2),
    a_dry_run=(ACCEPTED, {"dry_run": True}, {}, 2),
)
async def test_a_signed_call_that_has_its_answer_is_not_carried_out_again(outcome, first, again, count):
    replicas = Replicas(outcome, outcome)
    one, other = await replicas.send(**first), await replicas.send(**first, **again)
    assert (replicas.function.await_count, other.answer, other.fields) == (count, one.answer, one.fields)
    assert bool(replicas.objects.objects) == (not first), "others leave nothing behind"


async def test_a_repetition_before_the_answer_is_to_come_again_until_the_calls_time_is_over():
    replicas = Replicas(KeyError("the replica ends"), ACCEPTED)
    for error in (KeyError, InvocationInProgress):
        with pytest.raises(error):
            await replicas.send()
    replicas.now = at(51)
    assert await replicas.send() == ACCEPTED


async def test_a_signed_call_that_fails_is_tried_again_at_once_and_not_for_ever(monkeypatch):
    monkeypatch.setattr(calls, "MAX_ATTEMPTS", 3)
    replicas = Replicas(AWAY, AWAY, AWAY)
    for error, said in [*[(DependencyUnavailable, "away")] * 3, (Saturated, "failed 3 times")]:
        with pytest.raises(error, match=said):
            await replicas.send()


async def test_an_answer_that_cannot_be_kept_is_given_all_the_same():
    (replicas := Replicas(ACCEPTED)).objects.put = Mock(side_effect=AWAY)
    assert await replicas.send() == ACCEPTED


def run(end="success", **data):
    """Return the run that a function's response describes, as the service reads it."""
    envelope = {"id": "1", "source": "io.knative.lambda/f", "type": f"{NEWER}response.{end}"}
    return parse(envelope, {"contextId": "c-1", **data}, correlation_id="c", traceparent=None).execution


@pytest.fixture
def scheduler():
    scheduler, breaker = Broker(), CircuitBreaker(BreakerPolicy(failures=2, open_seconds=60))
    callbacks = SchedulerCallbacks(GuardedSink(scheduler, breaker))
    scheduler.report = callbacks.report
    yield scheduler
    callbacks.close()


ERROR = {"code": "X", "message": "ValueError: no", "retryable": False}


@cases(
    ("success", {"result": {"body": {"eventEntries": [{"a": 1}]}}}, [{"a": 1}], ""),
    ("success", {"result": {"body": [1, 2]}}, [1, 2], ""),
    *[("success", {"result": {"body": body}}, [], "") for body in ({"a": 1}, "text", None)],
    *[(end, {"error": ERROR}, [], "ValueError: no") for end in ("error", "timeout")],
)
async def test_the_scheduler_gets_the_entries_or_the_error_of_a_run(end, data, entries, why, scheduler):
    await scheduler.report(run(end, **data))
    told = {"contextId": "c-1", "succeeded": not why, "eventEntries": entries, "errorMessage": why}
    assert scheduler.sent == [told]
    assert not any(run(end, **data, contextId=id) for id in (None, "", 1)), "it has not asked for these"


async def test_a_refused_report_is_not_sent_again_and_a_scheduler_that_is_away_is_paused(scheduler):
    scheduler.error = EventRejected("400")
    with pytest.raises(InvalidEvent, match="did not accept the result of c-1"):
        await scheduler.report(run())
    for scheduler.error in (AWAY, AWAY, None):
        with pytest.raises(DependencyUnavailable):
            await scheduler.report(run())


async def test_a_function_at_its_limit_can_still_invoke_itself(world):
    released, nested = threading.Event(), worlds.with_meta(call(), is_nested=True, id="nested")
    world.functions.call = lambda name, message, *_: ("nested" in repr(message) or released.wait()) and ANSWER
    waiting = [asyncio.create_task(world.take()) for _ in range(MAX_CONCURRENT_INVOCATIONS)]
    await asyncio.sleep(0)
    try:
        assert (await world.caller.take(nested)).answer.status == 200
    finally:
        released.set()
        await asyncio.gather(*waiting)


@cases(the_retry_conflicts=([False],), the_client_gives_up=(AWAY,))
async def test_a_signed_call_runs_if_the_response_to_its_first_write_is_lost(outcome):
    replicas = Replicas(ACCEPTED)
    create, respond = replicas.objects.create, Mock(side_effect=outcome)
    replicas.objects.create = lambda *arguments: create(*arguments) and respond()
    assert await replicas.send() == ACCEPTED
