"""Runs the guide "Run your customers' code" and its example, with the wheel and the new defaults."""

import asyncio
import base64
import subprocess
from importlib.metadata import version

import pytest

from kn_common.ports import reserve_port
from kn_lambda import Client
from local.api_tokens import tokens_file
from tests.docs.pages import ROOT, blocks
from tests.e2e.conftest import Terminal
from tests.e2e.platforms.test_tenant_isolation import platform
from tests.examples.test_customers_example import BLOCK, load_example
from tests.kn_lambda.cli_helpers import containing, isolate_home
from tests.kn_lambda.installation import UV, Installed, build_wheel
from tests.support.waiting import eventually

pytestmark = pytest.mark.long

EXAMPLE = ROOT / "examples" / "customers"
KEY = "whsec_" + base64.b64encode(b"k" * 32).decode()
PARSERS = [("acme/parser", "production"), ("acme/parser", "test"), ("globex/parser", "production")]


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

            assert (await run(EXAMPLE / "backend.py")).splitlines() == transcript.splitlines()[1:]
            assert await run("-c", guide) == containing("handler.py…1 functions will report an outcome")


def check_recovery(client, example, received):
    """Lose results of several tenants and a stage, and recover those that can still arrive."""
    for name, stage in PARSERS:
        client.deploy(name, "def handler(event): return 1", spec={"on": ["block.mined"]}, stage=stage)
    expected = example.publish_block(client, BLOCK) | example.publish_block(client, BLOCK, "acme", "test")
    eventually(lambda: set(example.results), until=lambda keys: keys == expected)
    assert {(f"{tenant}/{name}", stage) for tenant, stage, name, _ in expected} == set(PARSERS)

    for stage in ("production", "test"):
        lost = ("acme", stage, "parser", "block-17")
        del example.results[lost]
        assert example.publish_missing(client, BLOCK, expected) == {lost}
        eventually(lambda: set(example.results), until=lambda keys: keys == expected)
    assert example.publish_missing(client, BLOCK, expected) == set()

    lost = ("globex", "production", "parser", "block-17")
    del example.results[lost]
    client.set_tenant("globex", suspended=True)
    assert example.publish_missing(client, BLOCK, expected) == {lost}
    client.delete_tenant("globex")
    example.results.clear()
    client.delete("acme/parser")
    client.delete("acme/parser", stage="test")
    eventually(lambda: example.publish_missing(client, BLOCK, expected), until=lambda keys: not keys)
    assert [outcome["tenant"] for outcome in received].count("globex") == 1


async def test_missed_results_are_recovered_until_their_function_is_deleted(tmp_path, monkeypatch):
    isolate_home(monkeypatch, tmp_path, tmp_path)
    example, received = load_example("results"), []

    def on_outcome(outcome):
        received.append(outcome)
        example.store_outcome(outcome)

    with load_example("outcomes").receive_outcomes("http://127.0.0.1:0", KEY, on_outcome) as receiver:
        url = f"http://127.0.0.1:{receiver.server_port}"
        keys = {"outcomeCallbackUri": url, "outcomeCallbackKey": KEY, "functionSharedSources": "chain"}
        try:
            async with platform(tmp_path, **keys) as session:
                client = Client(session.addresses.service, tokens_file(session.addresses).read_text())
                await asyncio.to_thread(check_recovery, client, example, received)
        finally:
            receiver.shutdown()
