"""Runs of a deployed function: results, deletion, and requests during a storage outage."""

import contextlib
import json
from unittest.mock import Mock

import pytest
from aws_durable_execution_sdk_python import durable_execution

from automation.durable.operations import RequestRejected
from automation.durable.runs import DurableRuns
from automation.errors import DependencyUnavailable
from automation.events.json_text import JsonText
from automation.events.model import EventMeta, Invocation
from automation.outbox.sinks import EventRejected
from automation.runs.store import Query
from tests.automation.durable.handlers import Client, waiting_callbacks
from tests.automation.durable.sample_function import SHIP, SampleFunction
from tests.automation.tables import cases
from tests.support.waiting import eventually

pytestmark = pytest.mark.virtual_clock

UNAVAILABLE = DependencyUnavailable("the storage is away")


def echo(event, context):
    """Returns the event, or waits for a callback if it is empty."""
    return event or context.create_callback().result()


@pytest.fixture
def shop():
    with contextlib.closing(SampleFunction()) as shop:
        code = durable_execution(echo, boto3_client=Client(shop.executions))
        shop.code["r2-lambda-acme-f"] = lambda *given: {"statusCode": 200, "body": code(*given)}
        yield shop


def begin(shop, payload=None, id="e1"):
    meta = EventMeta(id=id, source="shop", type="order", correlation_id="c")
    text = json.dumps(payload).encode()
    ids = {"invocation_id": id, "correlation_id": "c"}
    call = Invocation(meta=meta, function=SHIP, waits=False, payload=JsonText(text), **ids)
    return shop.functions.start_run(call, shop.find(SHIP))


def pending_callback_id(shop, run):
    """Return the id of the callback that a run waits for."""
    return eventually(lambda: waiting_callbacks(shop.executions.find(run.id)))[0].callback_id


def wait_for_end(shop, run):
    return eventually(lambda: (execution := shop.executions.find(run.id)).is_reported and execution)


@cases(('{"größe": 1}', {"größe": 1}), ("[]", []), serialized_in_its_own_way=("<done/>", "<done/>"))
def test_result_is_emitted_and_listed_until_expiry(result, body, shop):
    shop.code["r2-lambda-acme-f"] = lambda *arguments: {"Status": "SUCCEEDED", "Result": result}
    run = wait_for_end(shop, begin(shop))
    ((event,), (listed,)) = shop.broker.sent, shop.store.page(Query()).runs
    assert (event["causationid"], event["data"]["result"]["body"], "holdsevents" in event) == (
        "e1",
        body,
        False,
    )
    assert (listed.id, listed.state, shop.functions.open_runs.list_for(SHIP)) == (run.id, "succeeded", [])
    shop.functions.on_expired(run)
    assert shop.store.page(Query()).runs == ()
    assert [*shop.objects.keys("durable/latest"), *shop.objects.keys("durable/functions")] == []
    assert shop.store.find(run.id) is None


def test_run_ends_when_broker_rejects_result(shop):
    shop.broker.error = EventRejected("too large")
    assert wait_for_end(shop, begin(shop, 1)).status == "SUCCEEDED"


def test_time_limit_comes_from_revision(shop):
    run = wait_for_end(shop, begin(shop, 1))
    for revision, seconds in {1: 10, 2: 20, 9: 20}.items():
        run.revisions.append(revision)
        assert shop.functions.invocation_timeout(run) == seconds


def test_redeployed_function_has_no_old_runs(shop):
    """Its old runs are stopped, and their names are free."""
    pending_callback_id(shop, first := begin(shop))
    assert [open_run.run for open_run in shop.functions.open_runs.list_for(SHIP)] == [first.id]
    shop.functions.stop_all(SHIP)
    stopped, second = wait_for_end(shop, first), wait_for_end(shop, begin(shop, "other data"))
    assert (stopped.status, stopped.error["ErrorType"]) == ("STOPPED", "FunctionDeleted")
    assert (second.result, begin(shop, "other data").id == second.id != first.id) == ('"other data"', True)
    with pytest.raises(RequestRejected, match="with a different payload"):
        begin(shop, "more")


@pytest.fixture
def runs(shop):
    runs = DurableRuns(shop.executions, shop.functions, 1)
    yield runs
    runs.close(0)


async def test_callback_accepts_text_or_json_error(shop, runs):
    first, second = begin(shop), begin(shop, id="e2")
    await runs.complete_callback(pending_callback_id(shop, first), "succeed", b"any text")
    with pytest.raises(RequestRejected, match="The error is not valid JSON"):
        await runs.complete_callback(pending_callback_id(shop, second), "fail", b"no")
    await runs.complete_callback(pending_callback_id(shop, second), "fail", b'{"ErrorMessage": "no"}')
    assert (wait_for_end(shop, first).result, wait_for_end(shop, second).error["ErrorMessage"]) == (
        '"any text"',
        "no",
    )


async def test_listing_tolerates_unreadable_runs(shop, runs):
    run, get = wait_for_end(shop, begin(shop, 1)), shop.objects.get
    shop.objects.get = lambda key: get(key) if run.id in key else Mock(side_effect=UNAVAILABLE)()
    assert await runs.progress_by_run([run.id, "unread"]) == {run.id: {}, "unread": {}}


@cases(
    it_comes_back_in_time=(3, False, 4),
    it_stays_away=(100, False, 41),
    the_replica_ends_and_others_may_reach_it=(3, True, 1),
)
async def test_checkpoint_waits_for_unavailable_storage(failures, ends, tries, shop, runs):
    """Without a response the SDK gives up, and the finished step would run again."""
    tried = Mock(side_effect=[UNAVAILABLE] * failures + ["recorded"])
    shop.executions.checkpoint = lambda *request: (ends and runs.close(0), tried())[1]
    with pytest.raises(DependencyUnavailable) if tries <= failures else contextlib.nullcontext():
        assert await runs.checkpoint("r1", "t", []) == "recorded"
    assert tried.call_count == tries


@cases(omitted=(None, {}), null=(JsonText(b"null"), None))
def test_run_without_data_gets_an_empty_object(payload, expected, shop):
    code = durable_execution(lambda event, context: [event], boto3_client=Client(shop.executions))
    shop.code["r2-lambda-acme-f"] = lambda *given: {"statusCode": 200, "body": code(*given)}
    meta = EventMeta(id="e1", source="shop", type="order", correlation_id="c")
    ids = {"invocation_id": "e1", "correlation_id": "c"}
    call = Invocation(meta=meta, function=SHIP, waits=False, payload=payload, **ids)
    run = wait_for_end(shop, shop.functions.start_run(call, shop.find(SHIP)))
    assert json.loads(run.result) == [expected]
