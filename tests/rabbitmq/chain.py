"""A backend that publishes real blocks through two consumers, and keeps a ledger of their results."""

import asyncio
import contextlib
import itertools
import json
from collections import defaultdict
from functools import partial

import httpx
from aiohttp import web

from automation.events import stored_data
from benchmarks.parsers.backend import BLOCK_TYPE, SOURCE, Backend
from benchmarks.parsers.environment import CONTROL_PLANE, start_environment
from benchmarks.storage.s3_server import S3Server
from kn_lambda import Client, JsonText, Unavailable
from local.api_tokens import tokens_file
from tests.support.blocks import TRANSFER, encode_block, generate_block, sum_transfers
from tests.support.waiting import eventually_async

PARSER = f"""\
def handler(block, context):
    logs = (log for receipt in block["receipts"] for log in receipt["logs"])
    total = sum(log["amount"] for log in logs if log["topics"][0] == "{TRANSFER}")
    return [block["hash"], total, context.event.id]
"""
BROKEN = "def handler(block): raise ValueError('unknown log format')"
SPEC = {"on": [BLOCK_TYPE], "scaling": {"minReplicas": 1, "maxReplicas": 1}}


class Chain:
    """Publishes blocks as a backend does, and keeps a ledger of their results."""

    def __init__(self):
        self.environment = None
        self.expected, self.outcomes = {}, defaultdict(list)
        self.failing_methods, self.refused_requests = set(), 0
        self.refused_tenants = set()
        """Those whose outcomes get 503."""
        self._numbers = itertools.count()

    async def deploy(self, tenant, code=PARSER, **spec):
        deploy = partial(self.environment.background_client.deploy, spec=SPEC | spec)
        await asyncio.to_thread(deploy, f"{tenant}/parser", code)
        await self.wait_for_subscriber(f"{tenant}/parser", BLOCK_TYPE)

    async def wait_for_subscriber(self, function, event_type):
        dry_run = {"ce-type": event_type, "ce-dryrun": "true", "ce-allownosubscribers": "true"}
        await eventually_async(
            partial(self.post, "dry run", b"{}", dry_run),
            until=lambda reply: function in reply["takers"],
        )

    async def publish(self, size_bytes=300_000, tenant=None):
        """Returns the event's ID, which needs escapes in a header."""
        number = next(self._numbers)
        block, event_id = generate_block(number, size_bytes, amounts="integers"), f'blök "{number}" 100%'
        data, client = JsonText(encode_block(block)), Client(self.url, self.token, timeout=120)

        async def send():
            try:
                return await asyncio.to_thread(
                    client.publish, BLOCK_TYPE, data, tenant=tenant, source=SOURCE, id=event_id
                )
            except Unavailable:
                return None

        for name in (await eventually_async(send, 120)).subscribers:
            self.expected[name.partition("/")[0], event_id] = [block["hash"], sum_transfers(block), event_id]
        return event_id

    async def require_right_results(self, *tenants):
        expected = {key: result for key, result in self.expected.items() if key[0] in tenants}

        def find_missing():
            return [key for key in expected if not any(each["succeeded"] for each in self.outcomes[key])]

        await eventually_async(find_missing, 240, until=lambda missing: not missing)
        for key, result in expected.items():
            assert [each["result"] for each in self.outcomes[key]] == [result] * len(self.outcomes[key])

    async def wait_for_outcome(self, tenant, event_id, is_wanted=lambda _: True):
        """A sender's retry can cause several outcomes."""
        outcomes = self.outcomes[tenant, event_id]
        return await eventually_async(lambda: next(filter(is_wanted, outcomes), None), 120)

    @property
    def url(self):
        return f"http://127.0.0.1:{self.environment.variables[CONTROL_PLANE]['PORT']}"

    @property
    def token(self):
        return tokens_file(self.environment.setup.session.addresses).read_text().split()[0]

    @property
    def stored_keys(self):
        return [key for key in self.environment.s3.objects if stored_data.FOLDER in key]

    async def request(self, method, path, headers=(), **options):
        headers = {"authorization": f"Bearer {self.token}", **dict(headers)}
        async with httpx.AsyncClient(headers=headers, trust_env=False, timeout=60) as client:
            return (await client.request(method, self.url + path, **options)).raise_for_status().json()

    async def post(self, event_id, body, headers):
        attributes = {"specversion": "1.0", "id": event_id, "source": SOURCE, "type": BLOCK_TYPE}
        event = {f"ce-{name}": value for name, value in attributes.items()}
        headers = {"content-type": "application/json", **event, **headers}
        return await self.request("POST", "/events", headers=headers, content=body)


@contextlib.asynccontextmanager
async def start_chain(rabbit, folder, monkeypatch, **options):
    chain, handle = Chain(), S3Server._handle

    async def receive(_, request):
        outcome = json.loads(await request.content.read())
        if outcome["tenant"] in chain.refused_tenants:
            return web.Response(status=503)
        chain.outcomes[outcome["tenant"], outcome["event"]["id"]].append(outcome)
        return web.Response(status=204)

    async def handle_or_fail(server, request):
        if stored_data.FOLDER in request.path and request.method in chain.failing_methods:
            chain.refused_requests += 1
            return web.Response(status=503, headers={"connection": "close"})
        return await handle(server, request)

    monkeypatch.setattr(Backend, "_receive", receive)
    monkeypatch.setattr(S3Server, "_handle", handle_or_fail)
    async with start_environment(rabbit, folder, consumer_count=2, **options) as chain.environment:
        yield chain
