"""Sends generated JSON values and bytes along each path of an event, and compares what arrives."""

import asyncio
import base64
import json
import random
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from importlib.metadata import version

import pytest
import urllib3

from kn_lambda import Client, ClientError, InvocationFailed
from local import stack_configuration
from local.api_tokens import tokens_file
from local.processes import Session
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.downloads]

PYTHON_SDK = "aws-durable-execution-sdk-python"
ECHOES = {
    "python": {
        "handler.py": """
import base64

def handler(event, context):
    if context.event.type == "value.failing" and "replaycount" not in context.event.extensions:
        raise ValueError("until it is replayed")
    if context.event.type == "value.relayed":
        context.emit("value.emitted", event, id=f"{context.event.id} by python")
    if isinstance(event, bytes):
        return {"statusCode": 200, "body": base64.b64encode(event).decode(), "isBase64Encoded": True}
    return event
"""
    },
    "nodejs": {
        "handler.js": """
exports.handler = async (event, { event: { id, type, extensions } }) => {
  if (type === 'value.failing' && !extensions.replaycount) throw new Error('until it is replayed');
  if (type === 'value.relayed') await knLambda.emit('value.emitted', event, { id: `${id} by nodejs` });
  if (!Buffer.isBuffer(event)) return event;
  return { statusCode: 200, body: event.toString('base64'), isBase64Encoded: true };
};
"""
    },
    "go": {
        "handler.go": """package handler

import (
	"context"
	"errors"
)

func Handler(ctx context.Context, event any) (any, error) {
	if count, _ := ctx.Value("replaycount").(string); ctx.Value("type") == "value.failing" && count == "" {
		return nil, errors.New("until it is replayed")
	}
	if ctx.Value("type") == "value.relayed" {
		emit := ctx.Value("emit").(func(string, any, ...string) error)
		return event, emit("value.emitted", event, "id", ctx.Value("id").(string)+" by go")
	}
	return event, nil
}
"""
    },
}
WORKFLOWS = {
    "python-workflow": {
        "requirements.txt": f"{PYTHON_SDK}=={version(PYTHON_SDK)}",
        "handler.py": """
from aws_durable_execution_sdk_python import durable_execution

@durable_execution
def handler(event, context):
    stored = context.step(lambda _: event["value"], name="store")
    return [context.invoke(event["child"], stored, name="child"), stored]
""",
    },
    "nodejs-workflow": {
        "package.json": json.dumps({"dependencies": {"@aws/durable-execution-sdk-js": "2.6.0"}}),
        "handler.js": """
const { withDurableExecution } = require('@aws/durable-execution-sdk-js');

exports.handler = withDurableExecution(async (event, context) => {
  const stored = await context.step('store', async () => event.value);
  return [await context.invoke('child', event.child, stored), stored];
});
""",
    },
}
"""Go has no SDK for durable functions, so it takes part as a child."""
TYPES = ["value.published", "value.relayed", "value.emitted", "value.failing"]
EDGES = [b"", b'"{}"', "", "aGk=", 0, False, [], 2**53 + 1, -(2**255), 1.5e-13]


def generate_value(rng, depth=0):
    def text():
        return "".join(rng.choices('a0 %"\\\0\n<é€😀\u2028\ufffd', k=rng.randrange(8)))

    scalars = [
        lambda: rng.choice([-1, 1]) * rng.getrandbits(rng.choice([8, 53, 54, 64, 256])),
        lambda: rng.choice([-1, 1]) * (2**53 + rng.randrange(-2, 3)),
        lambda: rng.uniform(-1, 1) * 10.0 ** rng.randrange(-30, 30),
        lambda: rng.choice([None, True, False, str(rng.getrandbits(80))]),
        text,
    ]
    containers = [
        lambda: [generate_value(rng, depth + 1) for _ in range(rng.randrange(8))],
        # After a key with a backslash, JSON.parse of Node.js 24 can return it for another key.
        lambda: {text().replace("\\", ""): generate_value(rng, depth + 1) for _ in range(rng.randrange(8))},
    ]
    return rng.choice(scalars * (depth > 0) + containers * (depth < 4))()


def exact(value):
    """Return a form in which only equal values compare equal. JSON does not tell 1.0 from 1."""
    if isinstance(value, dict):
        return {key: exact(item) for key, item in value.items()}
    if isinstance(value, list):
        return [exact(item) for item in value]
    return ("number", Decimal(repr(value))) if type(value) in (int, float) else value


class Backend(BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.outcomes.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_): ...


def read_results(outcomes):
    return {
        (outcome["function"], outcome["event"]["id"]): exact(
            base64.b64decode(outcome["result"]) if outcome.get("isBase64Encoded") else outcome["result"]
        )
        for outcome in outcomes
        if outcome["succeeded"] and outcome["function"] in ECHOES
    }


def check_events(client, values, outcomes, replay):
    expected = {}
    for number, value in enumerate(values):
        for kind in ("published", "relayed", "failing"):
            event_id = f'{kind} {number} 50%25 "é"'
            client.publish(f"value.{kind}", value, tenant="acme", id=event_id)
            emitted = [f"{event_id} by {name}" for name in ECHOES if kind == "relayed"]
            expected |= {(name, each): exact(value) for name in ECHOES for each in (event_id, *emitted)}
    replayed = []
    eventually(lambda: replayed.append(replay()) or sum(replayed) == len(values) * len(ECHOES))
    results = eventually(lambda: read_results(outcomes), until=lambda found: len(found) >= len(expected))
    assert results == expected


def check_workflows(client, values, outcomes):
    values = [value for value in values if not isinstance(value, bytes)]
    for workflow in WORKFLOWS:

        def run(child, value, workflow=workflow):
            return exact(client.invoke(f"acme/{workflow}", {"child": child, "value": value}))

        for child in ECHOES:
            assert run(child, values) == exact([values, values]), (workflow, child)
            response = {"statusCode": 200, "body": 2**64 + 1}
            assert run(child, response) == exact([response, response]), (workflow, child)
        with pytest.raises(InvocationFailed, match="status 402"):
            run("go", {"statusCode": 402, "body": "order 17"})
        with pytest.raises(ClientError, match="binary data"):
            client.invoke(f"acme/{workflow}", b"\xff")

        outcomes.clear()
        run("nodejs", {"specversion": "1.0", "type": "value.emitted", "id": workflow, "data": values})
        results = eventually(lambda: read_results(outcomes), until=lambda found: len(found) >= len(ECHOES))
        assert results == {(name, workflow): exact(values) for name in ECHOES}


def check_values(url, token, outcomes):
    def replay():
        headers = {"Authorization": f"Bearer {token}"}
        response = urllib3.request(
            "POST", f"{url}/api/dlq/replay", json={"force": True, "count": 100}, headers=headers, timeout=60
        )
        return response.json()["replayed"]

    client, rng = Client(url, token), random.Random(157)
    values = [*EDGES, rng.randbytes(300), *(generate_value(rng) for _ in range(10))]
    specs = {name: {"on": TYPES} for name in ECHOES} | {name: {"durable": {}} for name in WORKFLOWS}
    code = ECHOES | WORKFLOWS
    with ThreadPoolExecutor(len(code)) as pool:
        list(pool.map(lambda name: client.deploy(f"acme/{name}", code[name], spec=specs[name]), code))

    for name in ECHOES:
        assert exact([client.invoke(f"acme/{name}", value) for value in values]) == exact(values), name
    check_events(client, values, outcomes, replay)
    check_workflows(client, values, outcomes)


async def test_values_arrive_as_they_were_sent(tmp_path):
    with serve_in_thread(ThreadingHTTPServer(("127.0.0.1", 0), Backend)) as backend:
        backend.outcomes = []
        keys = {
            "outcomeCallbackUri": f"http://127.0.0.1:{backend.server_port}/",
            "outcomeCallbackKey": "whsec_" + "B" * 32,
        }
        configuration = stack_configuration.load(keys)
        session = Session(
            data=tmp_path / "run", cache=tmp_path / "cache", configuration=configuration, dead_letter_api=True
        )
        try:
            await session.start()
            await session.wait_for_dead_letter_api()
            token = tokens_file(session.addresses).read_text().strip()
            await asyncio.to_thread(check_values, session.addresses.service, token, backend.outcomes)
        finally:
            await session.stop()
