"""Runs the guide "Run your customers' code" and its example, with the wheel and the new defaults."""

import asyncio
import base64
import subprocess
from functools import partial
from importlib.metadata import version

import pytest

from kn_common.ports import reserve_port
from kn_lambda import Client
from local.api_tokens import tokens_file
from tests.docs.pages import ROOT, blocks
from tests.e2e.conftest import Terminal
from tests.e2e.platforms.test_tenant_isolation import platform
from tests.examples.customers import EXAMPLE, generate_branch, load_example
from tests.kn_lambda.cli_helpers import containing, isolate_home
from tests.kn_lambda.installation import UV, Installed, build_wheel
from tests.support.waiting import eventually

pytestmark = pytest.mark.long

KEY = "whsec_" + base64.b64encode(b"k" * 32).decode()
PARSERS = {"acme/parser", "acme/other", "globex/parser"}
NODE = f"""
import json, pathlib, sys
sys.path.append({str(EXAMPLE)!r})
from node import RecordedNode
blocks = json.loads(pathlib.Path({str(EXAMPLE / "blocks.json")!r}).read_text())
node, new_heads = RecordedNode(blocks), blocks[2:]
"""
"""What the guide expects the reader to have."""


@pytest.mark.downloads
async def test_example_and_guide_work_with_one_token(tmp_path, monkeypatch, capsys):
    installed = Installed(tmp_path / "backend", str(build_wheel(tmp_path / "dist")))
    python = installed.packages.parents[2] / "bin" / "python"
    verifier = f"standardwebhooks=={version('standardwebhooks')}"
    install = [UV, "pip", "install", "--quiet", "--python", python, verifier]
    await asyncio.to_thread(subprocess.run, install, check=True)
    isolate_home(monkeypatch, tmp_path, tmp_path)
    (transcript,) = blocks((EXAMPLE / "README.md").read_text(), "console")
    guide = "\n".join(blocks((ROOT / "docs/guides/customer-code.md").read_text(), "python"))

    async def run(*arguments):
        done = await asyncio.to_thread(
            subprocess.run, [python, "-B", *arguments], capture_output=True, **installed.place
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    with reserve_port() as port:
        url = f"http://127.0.0.1:{port}/outcomes"
        keys = {"outcomeCallbackUri": url, "outcomeCallbackKey": KEY, "functionSharedSources": "chain"}
        async with platform(tmp_path, **keys) as session:
            created = await Terminal(capsys)(
                "token create backend --all-tenants --permissions deploy --ttl 90d"
            )
            installed.place["env"] |= {
                "KN_LAMBDA_SERVER": session.addresses.service,
                "KN_LAMBDA_TOKEN": created.out,
                "OUTCOME_URL": url,
                "OUTCOME_KEY": KEY,
            }

            output = await run(EXAMPLE / "backend.py", EXAMPLE / "blocks.json")
            assert output.splitlines() == transcript.splitlines()[1:]
            assert await run("-c", NODE + guide) == containing("handler.py…lag: ")


def check_recovery(client, example, received):
    """Lose results of several tenants, and recover those that can still arrive."""
    (block,) = generate_branch(17, 1)
    node = example.RecordedNode([block])
    for name in PARSERS:
        types = ["block.mined", example.format_own_type(name)]
        client.deploy(name, "def handler(event): return 1", spec={"on": types})
    example.follow_head(client, node, block)
    results, publish_missing = (
        example.chain[17].results,
        partial(example.publish_missing, client, node, 17, set()),
    )
    eventually(lambda: results.keys() == PARSERS)

    del results["acme/parser"]
    assert publish_missing() == {"acme/parser"}
    eventually(lambda: results.keys() == PARSERS)
    assert publish_missing() == set()

    del results["globex/parser"]
    client.set_tenant("globex", suspended=True)
    assert publish_missing() == {"globex/parser"}
    client.delete_tenant("globex")
    client.delete("acme/parser")
    del results["acme/parser"]
    eventually(lambda: not publish_missing())
    assert [outcome["tenant"] for outcome in received].count("globex") == 1
    assert [outcome["function"] for outcome in received].count("other") == 1


async def test_missed_results_are_recovered_until_their_function_is_deleted(tmp_path, monkeypatch):
    isolate_home(monkeypatch, tmp_path, tmp_path)
    example, received = load_example(), []

    def on_outcome(outcome):
        received.append(outcome)
        example.store_outcome(outcome)

    with example.receive_outcomes("http://127.0.0.1:0", KEY, on_outcome) as receiver:
        url = f"http://127.0.0.1:{receiver.server_port}"
        keys = {"outcomeCallbackUri": url, "outcomeCallbackKey": KEY, "functionSharedSources": "chain"}
        try:
            async with platform(tmp_path, **keys) as session:
                client = Client(session.addresses.service, tokens_file(session.addresses).read_text())
                await asyncio.to_thread(check_recovery, client, example, received)
        finally:
            receiver.shutdown()
