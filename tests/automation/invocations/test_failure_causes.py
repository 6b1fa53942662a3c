"""What the cluster adds to the outcome of a dead letter."""

import asyncio
import base64
import json
import time
from unittest.mock import AsyncMock, Mock

import pytest

from automation.callbacks.failure_causes import FailureCauses
from automation.consumer.function_responses import forbid_retries
from automation.consumer.http_client import HttpResponse
from automation.dead_letters.outcomes import build_local_outcome
from automation.events.field_readers import header_attributes
from automation.events.parser import parse
from automation.invocations.capacity_monitor import CapacityMonitor
from automation.invocations.process_exits import ProcessExits
from automation.invocations.responses import response_json
from automation.runs.record import run_id
from components.manifests.function import START_EVENT
from kn_common.system import REAL
from tests.automation import factories
from tests.automation.instances import NO_NODE, PENDING, READY, define_pod
from tests.automation.tables import cases

pytestmark = pytest.mark.virtual_clock

EVENT = {
    "specversion": "1.0",
    "id": "e",
    "type": START_EVENT,
    "source": "network.notifi.tp1",
    "subject": "parser1",
}
INTERRUPTED = "the connection to the function was lost, as after a crash"
EVICTION = {"reason": "Evicted", "message": 'Usage of EmptyDir volume "tmp" exceeds the limit "2Gi". '}


class Cluster:
    def __init__(self, *pods):
        self.pods, self.record = list(pods), AsyncMock()
        self.causes = FailureCauses(
            process_exits=ProcessExits(lambda _: self.pods),
            capacity=CapacityMonitor(lambda _: self.pods, list, list, Mock()),
            get_state=AsyncMock(return_value=factories.running()),
            record=self.record,
            system=REAL,
        )
        self.causes.capacity.run_once()

    def report_exit(self, cause="OOMKilled", **status):
        ended = {"terminated": {"exitCode": 137, "reason": cause, "finishedAt": REAL.now().isoformat()}}
        self.pods[:] = [define_pod({"name": "function", "state": ended}, **status)]
        self.causes.process_exits.run_once(lambda: False)

    async def fail(self, status, response=b"", **forged):
        failure = {"knativeerrorcode": str(status), "knativeerrordata": base64.b64encode(response).decode()}
        event = build_local_outcome(EVENT | failure, b"{}", REAL.now())
        attributes = header_attributes(event.headers) | forged
        notice = parse(attributes, response_json(event), correlation_id="c", traceparent=None)
        return await self.causes.explain(factories.with_meta(notice, is_from_broker=True), notice.outcome)


@cases(
    memory=("OOMKilled", {}, "out of memory (limit 512Mi)"),
    tmp=("Error", EVICTION, "evicted, because /tmp exceeded its limit of 2Gi"),
)
async def test_crash_is_named_in_the_outcome_and_the_run(cause, status, reason):
    cluster = Cluster()
    asyncio.get_running_loop().call_later(3, lambda: cluster.report_exit(cause, **status))

    outcome = await cluster.fail(502)

    (entry,) = cluster.record.call_args.args
    assert outcome.error.startswith(f"the function exited during this invocation: {reason}")
    assert (entry.message, entry.run_id) == (outcome.error, run_id(factories.FUNCTION, EVENT["source"], "e"))
    assert outcome.knative_revision == cluster.pods[0]["metadata"]["labels"]["serving.knative.dev/revision"]


async def test_earlier_exit_is_not_blamed():
    cluster = Cluster()
    cluster.report_exit()
    await asyncio.sleep(30)
    started_at = time.monotonic()
    assert (await cluster.fail(502)).error == INTERRUPTED
    assert time.monotonic() - started_at < 10


async def test_few_outcomes_wait_for_an_exit_that_never_comes():
    cluster = Cluster()
    _, waiting = await asyncio.wait([asyncio.create_task(cluster.fail(502)) for _ in range(50)], timeout=2)
    assert len(await asyncio.gather(*waiting)) == 10


async def test_other_tenant_learns_and_records_nothing():
    cluster = Cluster()
    cluster.report_exit()
    assert (await cluster.fail(502, thirdpartyid="other")).error == INTERRUPTED
    cluster.record.assert_not_called()


@cases(503, 504)
async def test_missing_capacity_is_not_the_handlers_failure(status):
    outcome = await Cluster(PENDING).fail(status)
    assert (outcome.code, outcome.error) == (
        "SYSTEM_ERROR",
        f"the function is waiting for capacity: {NO_NODE}",
    )


@cases(INTERRUPTED, "the last attempt failed with status 503")
async def test_error_of_a_handler_is_not_taken_for_that_of_a_proxy(message):
    cluster = Cluster(PENDING)
    cluster.report_exit()
    response = json.dumps({"error": {"code": "RUNTIME_ERROR", "message": message}}).encode()

    outcome = await cluster.fail(500, response)

    assert (outcome.code, outcome.error) == ("RUNTIME_ERROR", message)
    cluster.record.assert_not_called()


async def test_crash_is_named_if_the_function_has_no_retries():
    cluster = Cluster()
    cluster.report_exit()
    response = forbid_retries(HttpResponse(502, {}, b"EOF"))
    outcome = await cluster.fail(response.status, response.body)
    assert outcome.error.startswith("the function exited during this invocation: out of memory")


async def test_timeout_of_a_running_instance_stays_a_timeout():
    assert (await Cluster(PENDING, READY).fail(504)).code == "TIMEOUT_ERROR"
