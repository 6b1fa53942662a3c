"""Runs the guide "Run your customers' code" and its example, with the wheel and the new defaults."""

import asyncio
import base64
import subprocess
from importlib.metadata import version

import pytest

from kn_common.ports import reserve_port
from tests.docs.pages import ROOT, blocks
from tests.e2e.conftest import Terminal
from tests.e2e.platforms.test_tenant_isolation import platform
from tests.kn_lambda.cli_helpers import containing, isolate_home
from tests.kn_lambda.installation import UV, Installed, build_wheel

pytestmark = [pytest.mark.long, pytest.mark.downloads]

EXAMPLE = ROOT / "examples" / "customers"
KEY = "whsec_" + base64.b64encode(b"k" * 32).decode()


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
        assert done.returncode == 0, done.stderr
        return done.stdout

    with reserve_port() as port:
        url = f"http://127.0.0.1:{port}/outcomes"
        keys = {"outcomeCallbackUri": url, "outcomeCallbackKey": KEY, "functionSharedSources": "chain"}
        async with platform(tmp_path, defaults="v0.5", **keys) as session:
            created = await Terminal(capsys)("token create backend --permissions deploy --ttl 90d")
            installed.place["env"] |= {
                "KN_LAMBDA_SERVER": session.addresses.service,
                "KN_LAMBDA_TOKEN": created.out,
                "OUTCOME_URL": url,
                "OUTCOME_KEY": KEY,
            }

            assert (await run(EXAMPLE / "backend.py")).splitlines() == transcript.splitlines()[1:]
            assert await run("-c", guide) == containing("handler.py…1 functions will report an outcome")
