"""Runs both backends of examples/customers on real blocks, with a reorganization."""

import asyncio
import base64
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from kn_common.ports import reserve_port
from local.api_tokens import tokens_file
from tests.docs.pages import ROOT
from tests.e2e.platforms.test_tenant_isolation import platform
from tests.examples.customers import EXAMPLE, generate_branch
from tests.kn_lambda.cli_helpers import isolate_home
from tests.support.blocks import encode_block, sum_transfers
from tests.support.on_the_path import needs

pytestmark = [pytest.mark.long, pytest.mark.downloads, needs("node", "npm")]

KEY = "whsec_" + base64.b64encode(b"k" * 32).decode()


@pytest.fixture(scope="module")
def typescript(tmp_path_factory):
    """The folder of the compiled TypeScript backend."""
    root = tmp_path_factory.mktemp("typescript")
    folder = shutil.copytree(EXAMPLE / "typescript", root / EXAMPLE.relative_to(ROOT) / "typescript")
    (root / "service").symlink_to(ROOT / "service")
    for arguments in (["ci", "--ignore-scripts"], ["run", "build"]):
        subprocess.run(["npm", "--silent", *arguments], cwd=folder, check=True)
    return folder


def sum_amounts(block):
    return sum(log["amount"] for receipt in block["receipts"] for log in receipt["logs"])


async def test_backends_store_the_exact_results_of_the_canonical_blocks(typescript, tmp_path, monkeypatch):
    isolate_home(monkeypatch, tmp_path, tmp_path)
    *common, orphan = generate_branch(15, 4, size_bytes=100_000)
    fork = generate_branch(common[-1], 3, fork=1, size_bytes=2_000_000)
    (file := tmp_path / "blocks.json").write_bytes(encode_block([*common, orphan, *fork]))
    reported = [common[2], orphan, fork[0], fork[1], fork[1], *common[:2], *fork]
    expected = [(str(int(block["number"], 16)), str(sum_amounts(block))) for block in reported]
    assert all(sum_transfers(block) > 2**53 for block in reported)

    with reserve_port() as port:
        url = f"http://127.0.0.1:{port}/outcomes"
        keys = {"outcomeCallbackUri": url, "outcomeCallbackKey": KEY, "functionSharedSources": "chain"}
        async with platform(tmp_path, **keys) as session:
            variables = os.environ | {
                "KN_LAMBDA_SERVER": session.addresses.service,
                "KN_LAMBDA_TOKEN": tokens_file(session.addresses).read_text().strip(),
                "OUTCOME_URL": url,
                "OUTCOME_KEY": KEY,
                "PYTHONPATH": str(ROOT),
            }
            for command in (
                [sys.executable, "-B", EXAMPLE / "backend.py", file],
                ["node", typescript / "dist/backend.js", file],
            ):
                output = await asyncio.to_thread(subprocess.check_output, command, env=variables, text=True)

                assert re.findall(r"block (\d+): (\S+) from revision 1\n", output) == expected
                assert re.findall(r"lag: (.*)", output) == ["1", "0"]

    assert f"test: {sum_amounts(fork[2])}\n" in output


def test_typescript_stream_keeps_the_window_and_the_order(typescript):
    script = shutil.copy(Path(__file__).with_name("customer_chain.mjs"), typescript)

    subprocess.run(["node", script], check=True, timeout=120)
