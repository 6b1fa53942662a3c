"""Function invocations: events, responses, rejections, exit reasons and scheduler callbacks."""

import asyncio
import datetime
import json
import threading
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from automation import errors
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
from automation.functions.pod_status import last_container_exit
from automation.functions.state import Deployment, FunctionState, Rollout
from automation.invocations import messages, responses, signed_invocations
from automation.invocations.invoker import MAX_CONCURRENT_INVOCATIONS, Invoker
from automation.invocations.process_exits import ProcessExits
from automation.invocations.responses import FunctionResponse, InvocationInterrupted, ResponseWithheld
from automation.invocations.signed_invocations import SignedInvocations
from automation.outbox.sinks import EventRejected
from components.manifests.function import START_EVENT
from runtimes.python.wrapper.events import decode
from tests.automation import factories
from tests.automation.factories import NOW, at
from tests.automation.fakes import SUCCESS_RESPONSE, Broker, Functions
from tests.automation.invocations.terminated_pods import terminated_pod
from tests.automation.memory_stores import MemoryObjects
from tests.automation.tables import cases

TYPE_PREFIX, NAME, GREETER = "io.knative.lambda.", "lambda-acme-greeter", FunctionId("acme", "greeter")
UNAVAILABLE, SERVICE = DependencyUnavailable("it is away"), "serving.knative.dev/service"
MEMORY = "out of memory (limit 512Mi); raise spec.resources.limits.memory"


def call(kind="sync", attributes=None, **data):
    envelope = {"id": "e 1", "source": "ci", "type": f"{TYPE_PREFIX}invoke.{kind}", **(attributes or {})}
    data = {"functionName": "greeter", "namespace": "acme", "payload": {"a": 1}, **data}
    return parse(envelope, data, correlation_id="c-1", traceparent=None)


def response(status, body=b"", **headers):
    return FunctionResponse(status=status, headers={"content-type": "text/plain", **headers}, body=body)


class InvocationHarness:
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
    yield (world := InvocationHarness())
    world.caller.close()


@cases("async", "scheduled", "retry")
async def test_async_invocation_publishes_deterministic_start_event(kind, world):
    reply, *_ = [await world.take(kind, {"id": id}) for id in ("e 1", "e 1", "e 2")]
    event, again, other = world.broker.sent
    assert event["type"] == START_EVENT
    assert (event["source"], event["subject"]) == ("network.notifi.acme", "greeter")
    assert (event["data"], event["correlationid"], event["causationid"]) == ({"a": 1}, "c-1", "e 1")
    assert (again, event["id"] == other["id"]) == (event, False)
    id = json.loads(event["invocation"])["invocationId"]
    assert (reply.status, reply.fields) == ("accepted", {"service_name": NAME, "invocation_id": id})
    assert (await world.take(kind, invocationId="its-own")).fields["invocation_id"] == "its-own"


def test_handler_sees_original_or_scheduled_event():
    original = json.loads(
        json.loads(messages.start_event(call("async"), subject="order 7").body)["invocation"]
    )
    ping = factories.with_meta(call("async"), type="dev.knative.sources.ping")
    assert (original["id"], original["source"], original["subject"]) == ("e 1", "ci", "order 7")
    assert json.loads(messages.direct_request(ping, None).body)["type"] == f"{TYPE_PREFIX}invoke.scheduled"


@cases(
    (UNAVAILABLE, None, DependencyUnavailable, "away"),
    (None, UNAVAILABLE, DependencyUnavailable, "away"),
    (None, EventRejected("413"), InvalidEvent, "413"),
)
async def test_async_invocation_needs_trigger_and_broker(trigger, broker, error, reported, world):
    world.trigger.side_effect, world.broker.error = trigger, broker
    with pytest.raises(error, match=reported):
        await world.take("async")
    assert (world.broker.sent, world.trigger.call_args.args) == ([], (GREETER,))


@cases("sync", "async")
async def test_skips_dry_run_and_rejects_undeployed(kind, world):
    planned = await world.take(kind, {"dryrun": True})
    with pytest.raises(errors.FunctionUnknown, match="no function acme/nobody"):
        await world.take(kind, functionName="nobody")
    world.state = FunctionState(function=GREETER, build=factories.build())
    with pytest.raises(FunctionNotReady, match="acme/greeter is building"):
        await world.take(kind)
    assert (planned.status, planned.kind, world.broker.sent) == ("planned", "plan", [])
    assert world.functions.called == []


async def test_sync_invocation_reports_startup_failure(world):
    failed = Rollout(policy=RolloutPolicy(), began_at=NOW, failure="no module named requests")
    world.state = replace(world.state, rollout=failed)
    with pytest.raises(FunctionNotReady, match="acme/greeter is not healthy: no module named") as caught:
        await world.take()
    assert caught.value.retry_after is None, "waiting alone mends nothing"
    assert (await world.take("async")).status == "accepted", "it may work when its turn comes"
    world.state = replace(world.state, rollout=replace(failed, stable=1, stable_revision="fn-00001"))
    assert (await world.take()).status == "answered", "the one before it has the traffic"


async def test_gateway_404_means_not_ready(world):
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
async def test_sync_invocation_has_deadline_and_response(deadline, told, seconds, world):
    headers = {**SUCCESS_RESPONSE.headers, "content-type": "a/b"}
    world.functions.answer = replace(SUCCESS_RESPONSE, headers=headers | {"set-cookie": "a=1"})
    result = (await world.take(metadata={"deadlineAt": deadline, "retryCount": 1})).answer
    ((name, event, waited),) = world.functions.called
    assert (name, event["type"], event["source"], waited) == (
        NAME,
        f"{TYPE_PREFIX}invoke.sync",
        "ci",
        seconds,
    )
    assert event["data"]["metadata"] == {"deadlineAt": told.isoformat(), "retryCount": 1}
    assert result == ResponseEvent(status=200, headers=headers, body=b"{}")


@cases(
    (200, b'{"n":1}', "success", {"n": 1}, None, None),
    (201, b"done", "success", "done", None, None),
    *[(status, b"", "error", None, "RUNTIME_ERROR", False) for status in (404, 415, 422)],
    *[(status, b"oh", "error", "oh", "RUNTIME_ERROR", True) for status in (429, 500)],
    (504, b"", "timeout", None, "TIMEOUT_ERROR", True),
)
async def test_plain_response_becomes_event(status, body, kind, content, code, retryable, world):
    world.functions.answer = response(status, body)
    result = (await world.take()).answer
    data = {"error": {}} | json.loads(result.body)
    assert (result.status, result.headers["ce-type"]) == (status, f"{TYPE_PREFIX}response.{kind}")
    assert data["result"] == {"statusCode": status, "body": content}
    assert (data["error"].get("code"), data["error"].get("retryable")) == (code, retryable)


def ended_earlier(state):
    pod = terminated_pod(3, at=at(-60).isoformat())
    pod["status"]["containerStatuses"][1]["state"] = {state: {}}
    return pod


LATE, KILLED = (
    "the function did not respond within 19.5 s",
    terminated_pod(137, at=NOW.isoformat(), reason="OOMKilled"),
)


@cases(
    (None, ended_earlier("running"), 30, 504, "TIMEOUT_ERROR", LATE),
    (None, ended_earlier("waiting"), 30, 504, "TIMEOUT_ERROR", "has not restarted yet: exit code 3"),
    (
        SUCCESS_RESPONSE,
        KILLED,
        -1,
        504,
        "TIMEOUT_ERROR",
        "deadlineAt passed before the function could be invoked",
    ),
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
async def test_missing_response_reports_reason(outcome, pod, left, status, code, message, world):
    world.functions.call, world.pods = Mock(side_effect=[outcome]), [pod]
    result = (await world.take(invocationId="i-1", metadata={"deadlineAt": at(left).isoformat()})).answer
    data, kind = json.loads(result.body), "error" if status == 500 else "timeout"
    assert (result.status, data["error"]["code"], data["invocationId"]) == (status, code, "i-1")
    assert data["error"]["message"].endswith(message)
    assert data["error"]["retryable"] is (outcome is None)
    headers = [result.headers[f"ce-{name}"] for name in ("type", "causationid", "correlationid")]
    assert headers == [f"{TYPE_PREFIX}response.{kind}", "e%201", "c-1"]


async def test_rejects_sync_invocations_over_limit(world):
    world.functions.held = threading.Event()
    waiting = asyncio.gather(*(world.take() for _ in range(MAX_CONCURRENT_INVOCATIONS)))
    await asyncio.sleep(0)  # every task has its slot by now
    with pytest.raises(Saturated):
        await world.take()
    assert (await world.take("async")).status == "accepted"
    world.functions.held.set()
    await waiting


@cases("sync", "async")
async def test_base64_payload_arrives_as_bytes(kind, world):
    await world.take(kind, payload="AAH/", isBase64Encoded=True, invocationId="i-1")
    (sent,) = world.broker.sent or [message for _, message, _ in world.functions.called]
    got = decode({"content-type": "application/cloudevents+json"}, json.dumps(sent).encode(), new_id=str)
    assert (got.data, got.invocation_id, got.envelope.id) == (b"\x00\x01\xff", "i-1", "e 1")
    assert got.envelope.type == f"{TYPE_PREFIX}invoke.{kind}"


@cases(
    (200, b"{}", ("succeeded", "", "")),
    (422, b'{"error": {"code": "RUNTIME_ERROR", "message": "no"}}', ("answered", "RUNTIME_ERROR", "no")),
    (500, b"oh", ("answered", "", "the function returned 500")),
)
def test_response_becomes_run_entry(status, body, entry):
    actual = responses.as_entry(call(), ResponseEvent(status=status, headers={}, body=body), NOW)
    assert (actual.kind, actual.code, actual.message) == entry


@cases(
    (503, b"no healthy upstream", DependencyUnavailable),
    (502, b"dial tcp 127.0.0.1:8080: connect: connection refused", DependencyUnavailable),
    (502, b"EOF", InvocationInterrupted),
    (503, b"upstream connect error. reset reason: connection termination", InvocationInterrupted),
)
def test_gateway_error_shows_whether_function_ran(status, body, error):
    responses.raise_for_gateway_error(
        NAME, response(status, body, **SUCCESS_RESPONSE.headers)
    )  # the function's own
    with pytest.raises(error, match=f"the gateway returned {status}"):
        responses.raise_for_gateway_error(NAME, response(status, body))


def logged(message, logger="wrapper", level="info"):
    return json.dumps({"level": level, "message": message, "logger": logger})


READY, SEGFAULT = logged("ready"), "Fatal Python error: Segmentation fault"


@cases(
    ([terminated_pod(137, READY, reason="OOMKilled")], MEMORY),
    ([terminated_pod(134, f"{READY}\nFATAL ERROR: heap out of memory\n 1: 0x1")], MEMORY),
    ([terminated_pod(2, "fatal error: runtime: out of memory\n\ngoroutine 1")], MEMORY),
    ([terminated_pod(1, f"{READY}\n{logged('no tea', 'function')}")], "exit code 1: no tea"),
    ([terminated_pod(2, f"{READY}\npanic: no tea\n\ngoroutine 7")], "exit code 2: panic: no tea"),
    ([terminated_pod(139, f"{READY}\n{SEGFAULT}\n\nThread 0x1")], f"signal SIGSEGV: {SEGFAULT}"),
    ([terminated_pod(78, "heap out of memory, retrying\nno tea")], "exit code 78: no tea"),
    ([terminated_pod(3, READY)], "exit code 3"),
    (
        [terminated_pod(3, f"no tea\n{logged('the event was not handled', level='error')}")],
        "exit code 3: no tea",
    ),
    ([terminated_pod(200)], "exit code 200"),
    ([terminated_pod(1, "the password=hunter2 is wrong")], "exit code 1: the password=*** is wrong"),
    ([terminated_pod(1, "[]\n7", where="state")], "exit code 1: 7"),
    ([terminated_pod(number, at=at(number).isoformat()) for number in (1, 3, 2)], "exit code 3"),
    ([terminated_pod(at=at(-1).isoformat())], None),
    ([terminated_pod(code, deletionTimestamp=NOW.isoformat()) for code in (0, 143)], None),
    ([{"metadata": {}, "spec": {"containers": []}, "status": {}}], None),
)
def test_last_exit_reason_is_one_line(pods, why):
    end = last_container_exit(pods, at(0.9))
    assert (end and end.why) == why


def test_exits_are_remembered_for_a_day():
    now = datetime.datetime.now(datetime.UTC)
    old, new = now - datetime.timedelta(days=2), now - datetime.timedelta(seconds=5)
    labels = {SERVICE: NAME, "serving.knative.dev/revision": "greeter-00001"}
    ours = terminated_pod(3, at=new.isoformat(), labels=labels)
    ends = ProcessExits(
        Mock(side_effect=[[ours], [], [terminated_pod(at=old.isoformat(), labels={SERVICE: "other"})]])
    )
    assert [ends.run_once(lambda: False) for _ in range(3)] == [1, 1, 1]
    assert ends.last_before(NAME, now).why == "exit code 3"
    assert ends.last_before(NAME, now, "greeter-00001").revision == "greeter-00001"
    assert ends.last_before(NAME, now, "greeter-00002") is None
    assert ends.last_before(NAME, old) is ends.last_before("other", now) is None


@pytest.mark.virtual_clock
def test_waits_for_kubernetes_to_report_exit():
    ends = ProcessExits(
        pods := Mock(side_effect=[UNAVAILABLE, [], [terminated_pod(3, labels={SERVICE: NAME})]])
    )
    assert ends.wait(GREETER, at(0.9), 30).why == ends.last_before(NAME, at(0.9)).why == "exit code 3"
    pods.assert_called_with(GREETER)


def reply_with_status(status):
    function_response = ResponseEvent(
        status=status, headers={"content-type": "a/json"}, body=b'{"paid": 10}\n'
    )
    return Reply(status="answered", message="", answer=function_response)


ACCEPTED = Reply(status="accepted", message="it runs", fields={"invocation_id": "i"})


class Replicas:
    """Replicas with one storage, and a function that has these outcomes, one after the other."""

    def __init__(self, *outcomes):
        self.objects, self.now, self.function = MemoryObjects(), NOW, AsyncMock(side_effect=outcomes)

    async def send(self, **changes):
        meta = replace(factories.meta(), **{"message_id": "m1", **changes})
        return await SignedInvocations(self.objects, lambda: self.now, seconds=50).run_once(
            meta, self.function
        )


@cases(
    answered=(reply_with_status(200), {}, {}, 1),
    accepted=(ACCEPTED, {}, {}, 1),
    another_event_of_a_batch=(reply_with_status(200), {}, {"id": "2"}, 2),
    another_message=(reply_with_status(200), {}, {"message_id": "m2"}, 2),
    failed=(reply_with_status(500), {}, {}, 2),
    a_run_which_knows_its_event=(replace(ACCEPTED, fields={"run_id": "r"}), {}, {}, 2),
    unsigned=(ACCEPTED, {"message_id": ""}, {}, 2),
    a_dry_run=(ACCEPTED, {"dry_run": True}, {}, 2),
)
async def test_completed_signed_invocation_is_deduplicated(outcome, first, again, count):
    replicas = Replicas(outcome, outcome)
    original, repeated = await replicas.send(**first), await replicas.send(**first, **again)
    assert (replicas.function.await_count, repeated.answer, repeated.fields) == (
        count,
        original.answer,
        original.fields,
    )
    assert bool(replicas.objects.objects) == (not first), "others leave nothing behind"


async def test_in_flight_duplicate_is_rejected_until_timeout():
    replicas = Replicas(KeyError("the replica ends"), ACCEPTED)
    for error in (KeyError, InvocationInProgress):
        with pytest.raises(error):
            await replicas.send()
    replicas.now = at(51)
    assert await replicas.send() == ACCEPTED


async def test_failed_signed_invocation_has_limited_retries(monkeypatch):
    monkeypatch.setattr(signed_invocations, "MAX_ATTEMPTS", 3)
    replicas = Replicas(UNAVAILABLE, UNAVAILABLE, UNAVAILABLE)
    for error, message in [*[(DependencyUnavailable, "away")] * 3, (Saturated, "failed 3 times")]:
        with pytest.raises(error, match=message):
            await replicas.send()


async def test_response_is_returned_when_storing_fails():
    (replicas := Replicas(ACCEPTED)).objects.put = Mock(side_effect=UNAVAILABLE)
    assert await replicas.send() == ACCEPTED


async def test_function_at_limit_can_invoke_itself(world):
    released, nested = threading.Event(), factories.with_meta(call(), is_nested=True, id="nested")
    world.functions.call = lambda name, message, *_: (
        ("nested" in repr(message) or released.wait()) and SUCCESS_RESPONSE
    )
    waiting = [asyncio.create_task(world.take()) for _ in range(MAX_CONCURRENT_INVOCATIONS)]
    await asyncio.sleep(0)
    try:
        assert (await world.caller.invoke(nested)).answer.status == 200
    finally:
        released.set()
        await asyncio.gather(*waiting)


@cases(the_retry_conflicts=([False],), the_client_gives_up=(UNAVAILABLE,))
async def test_signed_invocation_survives_lost_write_response(outcome):
    replicas = Replicas(ACCEPTED)
    create, respond = replicas.objects.create, Mock(side_effect=outcome)
    replicas.objects.create = lambda *arguments: create(*arguments) and respond()
    assert await replicas.send() == ACCEPTED
