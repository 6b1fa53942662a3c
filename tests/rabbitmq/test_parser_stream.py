"""A stream of blocks to parsers, of which some are always broken, slow, suspended or refused.

The queues are small, so that minutes stand for days. Slots, retries and delays are the defaults.
"""

import asyncio
import contextlib
import time
from collections import Counter
from functools import partial
from unittest.mock import patch

import httpx

from automation.dead_letters.causes import QUEUE_FULL
from automation.dead_letters.display import function_of
from benchmarks.delivery.paths import run_program
from benchmarks.parsers.environment import CONSUMER, CONTROL_PLANE, DEAD_LETTERS, start_environment
from kn_common.ports import reserve_port
from kn_lambda import Client, ClientError
from local.api_tokens import tokens_file
from local.processes import ROOT
from tests.rabbitmq.test_consumer_overload import POLICIES
from tests.support.waiting import eventually_async

HEALTHY = ("healthy-1", "healthy-2")
QUEUE_LENGTH = 45
"""The limit of the events queue and of the dead-letter queue. A backlog holds fewer blocks."""
BACKLOG_BYTES = 50_000
BLOCK_SECONDS = 0.3
STALL_SECONDS = 50
"""The slow parser takes this long for the first block, so its backlog overflows. It never catches up."""
FAILURE_SECONDS = 50
"""A refused outcome would have used up its retries by then."""
SERIAL = {"minReplicas": 1, "maxReplicas": 1, "containerConcurrency": 1}


class Stream:
    def __init__(self, environment):
        self.environment, self.accepted, self.statuses = environment, [], Counter()
        self.url = f"http://127.0.0.1:{environment.variables[CONTROL_PLANE]['PORT']}"
        self.token = tokens_file(environment.setup.session.addresses).read_text().split()[0]
        self.client = Client(self.url, self.token, timeout=10)  # It retries a 429 for that long.

    async def send_until(self, condition, block_seconds=BLOCK_SECONDS):
        async with asyncio.timeout(240):
            while not condition():
                faults = {
                    "broken": ["broken", "retried"],
                    "slow": {"slow": BLOCK_SECONDS if self.accepted else STALL_SECONDS},
                }
                try:
                    self.accepted.append(await self.environment.backend.publish(self.client, **faults))
                except ClientError as error:
                    self.statuses[error.status] += 1
                await asyncio.sleep(block_seconds)

    async def send(self, count, block_seconds=BLOCK_SECONDS):
        total = len(self.accepted) + count
        await self.send_until(lambda: len(self.accepted) == total, block_seconds)

    async def send_during_outage(self):
        rejections, ends_at = self.statuses[429], time.monotonic() + FAILURE_SECONDS
        await self.send_until(lambda: self.statuses[429] > rejections and time.monotonic() > ends_at)

    async def count_missing(self):
        return Counter(tenant for block in self.accepted for tenant in block.missing)

    async def list_dead_letters(self):
        return (await self.read("/api/dlq/letters?count=1000"))["letters"]

    async def read(self, path):
        headers = {"authorization": f"Bearer {self.token}"}
        async with httpx.AsyncClient(headers=headers, trust_env=False, timeout=60) as client:
            return (await client.get(self.url + path)).raise_for_status().json()


@contextlib.asynccontextmanager
async def add_replicas(environment):
    """Run a second consumer, which delivers to the second replica of the control plane."""
    with reserve_port() as port:
        changes = {"PORT": str(port), "SUBSCRIBER_URL": f"{environment.setup.session.addresses.service}/"}
        async with run_program(
            environment.setup, ROOT, "service.consumer", environment.variables[CONSUMER] | changes
        ):
            yield


async def test_every_accepted_block_has_an_outcome_for_each_parser(rabbit, tmp_path):
    variables = {"DLQ_MAX_LENGTH": str(QUEUE_LENGTH)}
    async with (
        start_environment(
            rabbit, tmp_path, backlog_bytes=BACKLOG_BYTES, amqp_variables=variables
        ) as environment,
        add_replicas(environment),
    ):
        for name in ("events", "dead letters"):
            policy = rabbit.call("GET", path := f"policies/{environment.vhost}/{POLICIES[name]}")
            policy["definition"]["max-length"] = QUEUE_LENGTH
            rabbit.call("PUT", path, policy)
        await environment.deploy_parsers([*HEALTHY, "broken", "refused", "suspended"])
        await environment.deploy_parsers(["retried"], retries={"errors": "all", "attempts": 2})
        await environment.deploy_parsers(["slow"], scaling=SERIAL)
        await asyncio.to_thread(environment.client.set_tenant, "suspended", suspended=True)
        # The other replica learns of it within seconds, and then updates the function.
        read_function = partial(asyncio.to_thread, environment.client.get_function, "suspended/parser")
        await eventually_async(read_function, until=lambda function: function.get("suspended"))
        backend, stream = environment.backend, Stream(environment)
        backend.refused_tenants = {"refused"}

        # The counts behind the shares are seconds old. At full speed, so small a queue fills in that time.
        await stream.send(QUEUE_LENGTH // 3, block_seconds=1)
        await stream.send(2 * QUEUE_LENGTH // 3)
        assert not stream.statuses

        await backend.stop()
        await stream.send_until(lambda: stream.statuses[429])
        await backend.start()
        await stream.send(QUEUE_LENGTH)

        for failure in ({"secret": b"the wrong key"}, {"rate_limit": 2}):
            with patch.multiple(backend, **failure):
                await stream.send_during_outage()
            await stream.send(QUEUE_LENGTH // 3)
        assert backend.error_statuses.keys() == {400, 429, 500}

        for role in (CONSUMER, CONTROL_PLANE, DEAD_LETTERS):
            await environment.kill(role)
            await environment.start(role)
            await stream.send(QUEUE_LENGTH // 3)

        assert (await stream.count_missing())["suspended"] == len(stream.accepted) > 3 * QUEUE_LENGTH
        await asyncio.to_thread(environment.client.set_tenant, "suspended", suspended=False)
        await eventually_async(stream.count_missing, 240, until=lambda missing: missing.keys() == {"refused"})
        waiting = await stream.read("/tenants/refused/outcomes")
        backend.refused_tenants = ()
        await eventually_async(stream.count_missing, 240, until=lambda missing: not missing)

        letters = await stream.list_dead_letters()
        conditions = (await stream.read("/functions/broken/parser"))["status"]["conditions"]

    assert {len(block.tenants) for block in stream.accepted} == {7}
    # One batch of released events is larger than this backlog, so the suspended tenant has overflow too.
    for block in stream.accepted:
        assert block.errors.keys() - (block.discarded & {"slow", "suspended", "refused"}) == {
            "broken",
            "retried",
        }
    assert {tenant for block in stream.accepted for tenant in block.discarded} >= {"broken", "retried"}
    failures = {function_of(letter) for letter in letters if letter["cause"] != QUEUE_FULL}
    assert failures - {"slow/parser"} == {"broken/parser", "retried/parser"}
    # How far a tenant gets beyond its share depends on the age of the counts, and so on the load. This bound
    # does not: a failure is reported before it is stored, and its outcome says if it was discarded instead.
    stored = sum(block.kept["broken"] for block in stream.accepted)
    assert (
        sum(function_of(letter) == "broken/parser" for letter in letters) <= stored < len(stream.accepted) / 2
    )
    assert (waiting["status"], waiting["age_seconds"] > FAILURE_SECONDS) == (500, True)
    assert "DeadLetterShareExceeded" in [condition["reason"] for condition in conditions]
