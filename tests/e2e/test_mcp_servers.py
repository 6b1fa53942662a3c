"""Deploys the MCP templates of `init`, and calls them with the official client."""

import asyncio
import json
import subprocess
import sys
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from tests.kn_lambda.cli_helpers import ROOT, containing, write_files
from tests.runtimes import versions
from tests.support.waiting import eventually_async

pytestmark = [pytest.mark.asyncio(loop_scope="session"), pytest.mark.long, pytest.mark.downloads]

TOKEN = "a-token-of-the-tests"
CLIENT = Path(__file__).with_name("mcp_client.py")
INSTANCE_TOOL = """
import asyncio, os

@server.tool()
async def instance() -> int:
    await asyncio.sleep(0.1)  # The gateway prefers an idle instance.
    return os.getpid()
"""
PRICES = "def handler(event):\n    return {'cents': {'tea': 350}[event['item']]}\n"
CALL_UNFINISHED_RUN = """
import asyncio, os
import app, httpx2

os.environ["FUNCTIONS_URL"] = "http://functions.test"
accepted = httpx2.Response(202, json={"status": "accepted", "run_id": "3fa1b2c4"})
app.functions = httpx2.AsyncClient(transport=httpx2.MockTransport(lambda request: accepted))
result = asyncio.run(app.invoke("refund", {}))
print(result.is_error, result.content[0].text)
"""
"""Uses a mock, because the control plane sends this reply only after it has waited 28 seconds for the run."""


@pytest.fixture(scope="module")
def run_python():
    """Run Python with the SDK. It is installed before a test gets a home without pip's settings."""
    env = {"PYTHONPATH": str(versions.python_packages(sys.executable, "mcp==2.4.0"))}

    async def run(*arguments, cwd=None):
        command = [sys.executable, *arguments]
        done = await asyncio.to_thread(
            subprocess.run, command, env=env, cwd=cwd, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run


@pytest.fixture
def deploy(kn, session, http, run_python, tmp_path):
    """Test and deploy a server's folder, and return a function that lists and calls its tools."""

    async def deploy_server(name):
        await run_python("-m", "unittest", cwd=tmp_path / name)
        await kn(f"secret set {name} TOKEN", keys=TOKEN.encode())
        host = {"Host": urlsplit((await kn(f"deploy {name}")).out.strip()).netloc}
        async with http.post(f"{session.addresses.gateway}/mcp", json={}, headers=host) as response:
            assert response.status == 401
        headers = json.dumps(host | {"Authorization": f"Bearer {TOKEN}"})

        async def call(mode, *calls):
            return json.loads(
                await run_python(CLIENT, session.addresses.gateway, headers, mode, json.dumps(calls))
            )

        return call

    return deploy_server


async def test_two_instances_serve_one_client(kn, deploy, tmp_path):
    await kn("init tools --template mcp")
    for name, text in {"app.py": INSTANCE_TOOL, "function.yaml": "  scaling: {minReplicas: 2}\n"}.items():
        (tmp_path / "tools" / name).write_text((tmp_path / "tools" / name).read_text() + text)
    call = await deploy("tools")
    for mode in ("legacy", "auto"):
        calls = [("price", {"item": "tea"}), ("price", {"item": "gold"}), *[("instance", {})] * 20]
        tools, (tea, gold, *instances) = await eventually_async(
            lambda mode=mode, calls=calls: call(mode, *calls),
            until=lambda reply: len({text for _, text in reply[1][2:]}) == 2,
        )
        assert (tools, tea, gold) == (
            ["price", "instance"],
            [False, "350"],
            [True, containing("unknown item")],
        )
        assert not any(is_error for is_error, _ in instances)
    await kn("delete tools --yes")


async def test_gateway_offers_only_listed_functions_of_its_tenant(kn, deploy, tmp_path):
    await kn("init gateway --template mcp-gateway")
    tool = {
        "inputSchema": {"type": "object", "properties": {"item": {"type": "string"}}, "required": ["item"]}
    }
    foreign = ["payout", "rival/payout", "../rival/payout"]
    listed = ["tea-prices", *foreign]
    write_files(
        tmp_path,
        {"tea-prices/parser.py": PRICES, "gateway/tools.json": json.dumps(dict.fromkeys(listed, tool))},
    )
    await kn("deploy tea-prices")
    await kn("deploy tea-prices --name rival/payout")
    call, tea = await deploy("gateway"), {"item": "tea"}
    for mode in ("legacy", "auto"):
        calls = [("tea-prices", tea), ("tea-prices", {"item": "gold"}), ("tea-prices", {}), ("gateway", tea)]
        tools, results = await call(mode, *calls, *((name, tea) for name in foreign))
        assert tools == listed
        assert results[:4] == [
            [False, '{"cents": 350}'],
            [True, containing("KeyError: 'gold'")],
            [True, "invalid arguments: 'item' is a required property"],
            [True, containing("unknown tool 'gateway'")],
        ]
        assert [is_error for is_error, _ in results[4:]] == [True] * len(foreign), results
    assert "350" in (await kn(f"invoke rival/payout '{json.dumps(tea)}'")).out
    await kn("delete gateway tea-prices rival/payout --yes")


async def test_gateway_reports_an_unfinished_durable_run(run_python):
    template = ROOT / "runtimes/starters/mcp-gateway"
    output = await run_python("-B", "-c", CALL_UNFINISHED_RUN, cwd=template)
    assert output == "False refund is still running as 3fa1b2c4; do not start it again\n"
