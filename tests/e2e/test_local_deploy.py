"""Tests `python -m local deploy`, which deploys with the code of `kn-lambda deploy`."""

import asyncio
import sys

import pytest

from local.deploy import TENANT
from local.processes import ROOT
from tests.e2e.test_main_path import post

pytestmark = pytest.mark.asyncio(loop_scope="session")

GREETER = "import os\n\n\ndef handler(event):\n    return os.environ['GREETING']\n"


async def run_deploy(session, folder):
    """Return the command's exit status and output."""
    arguments = ("-m", "local", "--work", session.data.parent, "deploy", folder)
    process = await asyncio.create_subprocess_exec(
        sys.executable, *arguments, cwd=ROOT, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
    )
    output, _ = await process.communicate()
    return process.returncode, output.decode()


async def test_deploys_settings_and_ignores_the_users_context(parser, session, client, monkeypatch):
    monkeypatch.setenv("KN_LAMBDA_STAGE", "staging")
    monkeypatch.setenv("KN_LAMBDA_TOKEN", "another-platform")
    (parser.write(GREETER).folder / "function.yaml").write_text("spec: {env: {GREETING: hi}}")

    status, output = await run_deploy(session, parser.folder)

    assert status == 0, output
    assert f'{parser.id} returned "hi"' in output
    assert (await client.function(TENANT, parser.id))["revision"] == 1


async def test_missing_secret_fails_before_the_build(parser, session, client):
    (parser.write(GREETER).folder / "function.yaml").write_text("spec: {secrets: [GREETING]}")

    status, output = await run_deploy(session, parser.folder)

    assert status == 1, output
    assert "lists GREETING in secrets, but no value is stored" in output
    assert await client.function(TENANT, parser.id) == {}


async def test_build_start_finds_the_deployed_code(function, operator, session):
    status, reply = await post(operator, session, "build.start", function.id)

    assert status == 200, reply
    assert reply["status"] == "skipped"
