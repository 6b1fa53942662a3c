"""The callbacks with the outcomes of asynchronous invocations: to the scheduler, and to a backend."""

import asyncio
import base64
import contextlib
import hmac
import json
from dataclasses import replace
from datetime import timedelta
from unittest.mock import AsyncMock

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from automation.adapters.http.event_sinks import scheduler_sink
from automation.adapters.http.http_sinks import SigningSink
from automation.callbacks.callback_requests import Receiver
from automation.callbacks.outcome_callbacks import OutcomeCallbacks
from automation.consumer.function_settings import FunctionSettings
from automation.errors import CallbackFailed, DependencyUnavailable, InvalidEvent
from automation.events.field_readers import header_attributes
from automation.events.model import FunctionId
from automation.events.outcome_events import InvocationIds, build_response
from automation.events.parser import parse
from automation.function_stacks.applied_settings import is_outdated
from automation.functions.program import function_args, function_program
from automation.functions.revisions import find_number
from automation.outbox.cloudevents import callback
from automation.outbox.sinks import BreakerPolicy, CircuitBreaker, EventRejected, OutcomeSink
from components.settings.delivery import DeliverySettings
from components.settings.tenants import TenantSettings
from service.consumer.backend import ResultBackend
from tests.automation import factories
from tests.automation.environments import settings
from tests.automation.fakes import Broker
from tests.automation.tables import cases
from tests.rabbitmq.subscribers import Subscriber
from tests.support.servers import serve_in_thread

ERROR = {"code": "X", "message": "ValueError: no", "retryable": False}
SETTINGS = FunctionSettings(revision=7, knative_revision="f-00003")
UNAVAILABLE = DependencyUnavailable("it does not respond")


class Receivers:
    def __init__(self):
        self.scheduler, self.backend = Broker(), Broker()
        self.backend.send = lambda message: self.backend.sent.append(json.loads(message.body))
        self.find_sender = AsyncMock(return_value=factories.FUNCTION)
        self.find_revision = AsyncMock(return_value=SETTINGS.revision)
        policy = BreakerPolicy(failures=2, open_seconds=60)
        self.callbacks = OutcomeCallbacks(
            scheduler=OutcomeSink(self.scheduler, CircuitBreaker(policy)),
            backend=self.backend,
            find_sender=self.find_sender,
            find_revision=self.find_revision,
        )

    async def report(self, end="success", tenant="tp1", is_from_broker=True, only="", **data):
        attributes = {"id": "1", "source": "io.knative.lambda/f", "type": f"io.knative.lambda.response.{end}"}
        attributes |= {
            "subject": "f",
            "thirdpartyid": tenant,
            "causationid": "e",
            "time": "2026-01-31T12:00:00Z",
        }
        notice = parse(attributes, {"contextId": "c-1", **data}, correlation_id="c", traceparent=None)
        await self.callbacks.report(
            factories.with_meta(notice, is_from_broker=is_from_broker, callback_receiver=only), notice.outcome
        )


@pytest.fixture
def receivers():
    yield (receivers := Receivers())
    receivers.callbacks.close()


@cases(
    ("success", {"result": {"body": {"eventEntries": [{"a": 1}]}}}, [{"a": 1}], ""),
    ("success", {"result": {"body": [1, 2]}}, [1, 2], ""),
    *[("success", {"result": {"body": body}}, [], "") for body in ({"a": 1}, "text", None)],
    *[(end, {"error": ERROR}, [], "ValueError: no") for end in ("error", "timeout")],
)
async def test_scheduler_receives_entries_or_error_of_its_own_runs(end, data, entries, why, receivers):
    for context_id in ("c-1", None, "", 1):
        await receivers.report(end, **data, contextId=context_id)
    expected = {"contextId": "c-1", "succeeded": not why, "eventEntries": entries, "errorMessage": why}
    assert (receivers.scheduler.sent, len(receivers.backend.sent)) == ([expected], 4)


async def test_result_keeps_its_size_in_the_callback(receivers):
    receivers.backend.send = receivers.backend.sent.append

    await receivers.report(result={"body": "é" * 1000 + "\ud83d"})

    assert f'"result":"{"é" * 1000}\\ud83d"'.encode() in receivers.backend.sent[0].body


async def test_rejection_by_the_scheduler_is_final_and_an_outage_affects_only_its_receiver(receivers):
    receivers.scheduler.error = EventRejected("400")
    with pytest.raises(InvalidEvent, match="schedulerUri: 400"):
        await receivers.report()
    for receivers.scheduler.error in (UNAVAILABLE, UNAVAILABLE, None):
        with pytest.raises(CallbackFailed) as raised:
            await receivers.report()
        assert raised.value.receiver == Receiver.SCHEDULER
    assert len(receivers.backend.sent) == 4


@cases((Receiver.SCHEDULER, 1, 0), (Receiver.BACKEND, 0, 1))
async def test_retry_for_one_receiver_does_not_reach_the_other(only, to_scheduler, to_backend, receivers):
    await receivers.report(only=only)

    assert (len(receivers.scheduler.sent), len(receivers.backend.sent)) == (to_scheduler, to_backend)


@cases(UNAVAILABLE, EventRejected("400"))
async def test_retry_reaches_both_receivers_if_both_have_failed(scheduler_error, receivers):
    receivers.scheduler.error, receivers.backend.send_async = (
        scheduler_error,
        AsyncMock(side_effect=UNAVAILABLE),
    )

    with pytest.raises(CallbackFailed) as raised:
        await receivers.report()

    assert raised.value.receiver == ""


async def test_callbacks_are_concurrent_and_only_an_unreachable_receiver_opens_the_breaker():
    all_arrived = asyncio.Barrier(50)

    async def refuse(request):
        await all_arrived.wait()
        return web.Response(status=500)

    async def send(count):
        requests = (receiver.send_async(callback({})) for _ in range(count))
        return {error.message.strip() for error in await asyncio.gather(*requests, return_exceptions=True)}

    async with RawTestServer(refuse) as server:
        receiver = scheduler_sink(settings(delivery=DeliverySettings(scheduler_uri=str(server.make_url("")))))
        assert await send(50) == {"the event sink did not accept the event: 500"}
        receiver.sink.close()
    await send(4)
    assert not receiver.breaker.is_open
    await send(1)
    assert "circuit breaker is open" in str(await send(1))


async def test_timeouts_of_some_results_do_not_open_the_breaker(receivers):
    async def hang_for_some(message):
        if b"slow" in message.body:
            await asyncio.sleep(0)
            raise UNAVAILABLE

    receivers.scheduler.send_async = hang_for_some
    reports = (receivers.report(result={"body": [body]}) for body in ("slow", "slow", "fast"))

    errors = await asyncio.gather(*reports, return_exceptions=True)
    assert [error and error.__cause__ for error in errors] == [UNAVAILABLE, UNAVAILABLE, None]
    await receivers.report()


async def test_backend_gets_results_and_errors_unchanged(receivers):
    await receivers.report(result={"body": {"Email": "ada@a.test", "text": "to ada@a.test", "n": 1}})
    await receivers.report("error", error={**ERROR, "message": "ValueError: ada@a.test"}, willReplay=True)

    success, failure = receivers.backend.sent
    assert success == {
        "tenant": "tp1",
        "stage": "production",
        "function": "parser1",
        "event": {"id": "e", "correlationId": "c"},
        "time": "2026-01-31T12:00:00+00:00",
        "succeeded": True,
        "result": {"Email": "ada@a.test", "text": "to ada@a.test", "n": 1},
        "error": None,
        "willReplay": False,
    }
    assert (failure["error"], failure["willReplay"]) == (
        {"code": "X", "message": "ValueError: ada@a.test"},
        True,
    )


async def test_result_arrives_without_a_record_of_its_function(receivers):
    receivers.find_sender.return_value = None

    await receivers.report(result={"body": 7})

    (sent,) = receivers.backend.sent
    assert (sent["tenant"], sent["function"], sent["result"]) == ("tp1", "f", 7)


def respond(function, status=200, **data):
    """Return a function's response, with the names that the consumer adds."""
    response = build_response(
        InvocationIds.read(function, {"id": "e", "source": "a b", "type": "t"}), status, data, factories.NOW
    )
    return response.headers | {"ce-subject": str(function)}, response.body


@cases({"body": {"n": 1.5, "text": "é"}}, {"body": None}, {"statusCode": 500, "body": "no"})
async def test_consumer_sends_the_same_request_as_the_control_plane(result, receivers):
    headers, body = respond(
        function := FunctionId("tp1..pr-7", "parser"), result=result, knativeRevision="f-00003"
    )
    notice = parse(header_attributes(headers), json.loads(body), correlation_id="e", traceparent=None)
    receivers.backend.send_async = AsyncMock()

    await receivers.callbacks.report(factories.with_meta(notice, is_from_broker=True), notice.outcome)

    request = ResultBackend(receivers.backend).build_request(headers, body, function, SETTINGS)
    receivers.backend.send_async.assert_awaited_once_with(request)
    sent = json.loads(request.body)
    assert sent["event"] == {"id": "e", "source": "a b", "type": "t", "correlationId": "e"}
    assert sent["revision"] == 7


def test_consumer_names_no_revision_for_an_image_that_names_none():
    headers, body = respond(factories.FUNCTION, result={"body": 1})

    request = ResultBackend(Broker()).build_request(headers, body, factories.FUNCTION, SETTINGS)

    assert "revision" not in json.loads(request.body)


@cases(None, UNAVAILABLE)
async def test_result_arrives_without_a_revision_that_cannot_be_found(found, receivers):
    receivers.find_revision.side_effect = [found]

    await receivers.report(result={"body": 7}, knativeRevision="f-00003")

    (sent,) = receivers.backend.sent
    assert (sent["result"], "revision" in sent) == (7, False)


@cases(
    recorded=(["f-00001", "f-00002"], "f-00001", 60, 1),
    same_second=(["f-00001", "f-00002"], "f-00002", 10, 2),
    first_one_before_its_record=([""], "f-00001", 60, 1),
    newest_before_its_record=(["f-00001", ""], "f-00002", 60, 2),
    one_of_two_without_a_record=(["f-00001", "", ""], "f-00002", 60, None),
    no_longer_retained=(["f-00005", ""], "f-00002", 60, None),
    unknown=(["f-00001"], "f-00002", 60, None),
    name_used_again=(["", "f-00001"], "f-00001", 5, None),
    deleted_function_of_the_same_name=(["f-00001"], "f-00001", -5, None),
)
def test_knative_revision_is_numbered_only_if_that_is_certain(names, name, seconds, number):
    state, start = factories.running(), factories.NOW.replace(microsecond=0)
    *previous, newest = (
        replace(
            state.deployment,
            number=index + 1,
            revision=each,
            deployed_at=start + timedelta(seconds=10 * index + 0.5),
        )
        for index, each in enumerate(names)
    )
    state = replace(state, deployment=newest, previous=tuple(previous))

    assert find_number(state, name, start + timedelta(seconds=seconds)) == number


@cases(
    failure=(500, {"error": ERROR}),
    run_of_the_scheduler=(200, {"contextId": "c-1"}),
    other_revision=(200, {"knativeRevision": "f-00002"}),
    large_result=(200, {"result": {"body": "x" * 10_000}}),
    other_tenant_in_the_data=(200, {"third_party_id": "other", "parser_id": "parser1"}),
)
def test_consumer_leaves_other_outcomes_to_the_control_plane(status, data):
    headers, body = respond(factories.FUNCTION, status, **data)

    assert ResultBackend(Broker()).build_request(headers, body, factories.FUNCTION, SETTINGS) is None


async def test_backend_gets_no_outcome_from_another_tenant_or_from_the_api(receivers):
    await receivers.report(tenant="other")
    await receivers.report(tenant="other", third_party_id="tp1", parser_id="parser1")
    await receivers.report(is_from_broker=False)
    assert receivers.backend.sent == []


async def test_callback_is_signed_with_each_key_and_never_sent_unsigned(tmp_path):
    keys, message = (b"a" * 32, b"b" * 32), replace(callback({"n": 1}), headers={"webhook-id": "m"})
    with (
        serve_in_thread(server := Subscriber()),
        contextlib.closing(SigningSink(server.url, tmp_path / "key")) as sink,
    ):
        with pytest.raises(DependencyUnavailable, match="outcomeCallbackKey is missing"):
            await sink.send_async(message)
        (tmp_path / "key").write_bytes(b"".join(b"whsec_%b\n" % base64.b64encode(key) for key in keys))
        await sink.send_async(message)

    ((_, _, headers, body),) = server.seen
    content = f"m.{headers['webhook-timestamp']}.".encode() + body
    digests = [base64.b64decode(each.removeprefix("v1,")) for each in headers["webhook-signature"].split()]
    assert digests == [hmac.digest(key, content, "sha256") for key in keys]


@cases(
    ("scheduler_uri", "a" * 64, True),
    ("outcome_callback_uri", "a" * 64, False),
    ("outcome_callback_uri", "", True),
)
def test_running_function_is_renewed_if_a_callback_needs_that(key, content_hash, is_renewed):
    state = factories.running()
    state = replace(state, deployment=replace(state.deployment, content_hash=content_hash))
    changed = settings(delivery=DeliverySettings(**{key: "http://127.0.0.1:1"}))

    assert is_outdated(function_program(state, settings()).outputs, state, changed) == is_renewed
    assert not is_outdated(function_program(state, changed).outputs, state, changed)
    trusting = replace(changed, tenants=TenantSettings(isolation=False))
    assert bool(function_args(state, state.deployment, trusting).delivery_url) == (not content_hash)
