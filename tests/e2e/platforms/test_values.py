"""Sends generated JSON values and bytes along each path of an event, and compares what arrives."""

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from importlib.metadata import version

import pytest

from kn_lambda import Client, ClientError, InvocationFailed
from local import stack_configuration
from local.api_tokens import tokens_file
from local.processes import Session
from tests.support.servers import serve_in_thread
from tests.support.values import ECHOES, TYPES, Sender, exact, generate_values, read_results
from tests.support.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.downloads]

PYTHON_SDK = "aws-durable-execution-sdk-python"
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


class Backend(BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.outcomes.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_): ...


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
    client, values = Client(url, token), generate_values()
    specs = {name: {"on": TYPES} for name in ECHOES} | {name: {"durable": {}} for name in WORKFLOWS}
    code = ECHOES | WORKFLOWS
    with ThreadPoolExecutor(len(code)) as pool:
        list(pool.map(lambda name: client.deploy(f"acme/{name}", code[name], spec=specs[name]), code))

    Sender(client, url, token, list(ECHOES), outcomes.copy).check_all(values)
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
