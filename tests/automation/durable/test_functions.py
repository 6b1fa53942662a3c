"""Runs of a deployed function: their events and ends, deletions, and requests while the storage is away."""

import contextlib
import json
from unittest.mock import Mock

import pytest
from aws_durable_execution_sdk_python import durable_execution

from automation.durable import runs as requests
from automation.durable.operations import RequestRejected
from automation.durable.runs import DurableRuns
from automation.errors import DependencyUnavailable
from automation.events.model import EventMeta, Invocation, JsonText
from automation.outbox.outbox import EventRejected
from automation.runs.list import Query
from tests.automation.durable.handlers import Client, until, waiting_callbacks
from tests.automation.durable.shop import SHIP, Shop
from tests.automation.tables import cases

AWAY = DependencyUnavailable("the storage is away")


def echo(event, context):
    """Return what is given, and wait for an answer if that is nothing."""
    return event or context.create_callback().result()


@pytest.fixture
def shop():
    with contextlib.closing(Shop()) as shop:
        code = durable_execution(echo, boto3_client=Client(shop.executions))
        shop.code["r2-lambda-acme-f"] = lambda *given: {"statusCode": 200, "body": code(*given)}
        yield shop


def begin(shop, payload=None, id="e1"):
    meta = EventMeta(id=id, source="shop", type="order", correlation_id="c")
    text = json.dumps(payload).encode()
    ids = {"invocation_id": id, "correlation_id": "c"}
    call = Invocation(meta=meta, function=SHIP, waits=False, payload=JsonText(text), **ids)
    return shop.functions.begin(call, shop.find(SHIP))


def asked(shop, run):
    """Return the id of the callback that a run waits for."""
    return until(lambda: waiting_callbacks(shop.executions.find(run.id)))[0].callback_id


def ended(shop, run):
    return until(lambda: (found := shop.executions.find(run.id)).is_told and found)


@cases(('{"größe": 1}', {"größe": 1}), ("[]", []), serialized_in_its_own_way=("<done/>", "<done/>"))
def test_a_runs_result_is_emitted_unchanged_and_listed_for_its_time(result, body, shop):
    shop.code["r2-lambda-acme-f"] = lambda *given: {"Status": "SUCCEEDED", "Result": result}
    run = ended(shop, begin(shop))
    ((told,), (listed,)) = shop.broker.sent, shop.store.page(Query()).runs
    assert (told["causationid"], told["data"]["result"]["body"], "holdsevents" in told) == ("e1", body, False)
    assert (listed.id, listed.state, shop.functions.open_runs.of(SHIP)) == (run.id, "succeeded", [])
    shop.functions.forgotten(run)
    assert shop.store.page(Query()).runs == ()
    assert [*shop.objects.keys("durable/latest"), *shop.objects.keys("durable/functions")] == []
    assert shop.store.find(run.id) is None


def test_a_run_has_ended_though_the_broker_refuses_its_result(shop):
    shop.broker.error = EventRejected("too large")
    assert ended(shop, begin(shop, 1)).status == "SUCCEEDED"


def test_a_call_may_take_as_long_as_its_revision_says_or_else_the_newest(shop):
    run = ended(shop, begin(shop, 1))
    for revision, seconds in {1: 10, 2: 20, 9: 20}.items():
        run.revisions.append(revision)
        assert shop.functions.invocation_timeout(run) == seconds


def test_a_function_deployed_after_its_deletion_has_none_of_the_old_runs(shop):
    """Its old runs are stopped, and their names are free."""
    asked(shop, first := begin(shop))
    assert [one.run for one in shop.functions.open_runs.of(SHIP)] == [first.id]
    shop.functions.stop_all(SHIP)
    stopped, second = ended(shop, first), ended(shop, begin(shop, "other data"))
    assert (stopped.status, stopped.error["ErrorType"]) == ("STOPPED", "FunctionDeleted")
    assert (second.result, begin(shop, "other data").id == second.id != first.id) == ('"other data"', True)
    with pytest.raises(RequestRejected, match="with a different payload"):
        begin(shop, "more")


@pytest.fixture
def runs(shop):
    runs = DurableRuns(shop.executions, shop.functions, 1)
    yield runs
    runs.close(0)


async def test_a_callback_is_answered_with_any_text_or_with_an_error_in_json(shop, runs):
    one, other = begin(shop), begin(shop, id="e2")
    await runs.answer(asked(shop, one), "succeed", b"any text")
    with pytest.raises(RequestRejected, match="The error is not valid JSON"):
        await runs.answer(asked(shop, other), "fail", b"no")
    await runs.answer(asked(shop, other), "fail", b'{"ErrorMessage": "no"}')
    assert (ended(shop, one).result, ended(shop, other).error["ErrorMessage"]) == ('"any text"', "no")


async def test_a_list_of_runs_has_those_that_can_be_read(shop, runs):
    run, get = ended(shop, begin(shop, 1)), shop.objects.get
    shop.objects.get = lambda key: get(key) if run.id in key else Mock(side_effect=AWAY)()
    assert await runs.progress_by_run([run.id, "unread"]) == {run.id: {}, "unread": {}}


@cases("", "it lets several writers be first")
def test_numbers_tell_of_storage_that_new_functions_are_refused_on(why, shop):
    runs = DurableRuns(shop.executions, shop.functions, 1, lambda: why)
    runs.run_once()
    assert runs.metrics().is_storage_unsafe == bool(why)
    runs.close(0)


@cases(
    it_comes_back_in_time=(60, False, 4),
    it_stays_away=(0, False, 1),
    the_replica_ends_and_others_may_reach_it=(60, True, 1),
)
async def test_a_checkpoint_waits_for_storage_that_is_away(patience, ends, tries, shop, runs, monkeypatch):
    """Without an answer the SDK gives up, and the step that has ended would be carried out again."""
    monkeypatch.setattr(requests, "STORAGE_RETRY_SECONDS", patience)
    monkeypatch.setattr(requests, "STORAGE_PAUSE_SECONDS", 0)
    tried = Mock(side_effect=[AWAY] * 3 + ["recorded"])
    shop.executions.checkpoint = lambda *request: (ends and runs.close(0), tried())[1]
    with pytest.raises(DependencyUnavailable) if tries == 1 else contextlib.nullcontext():
        assert await runs.checkpoint("r1", "t", []) == "recorded"
    assert tried.call_count == tries
