"""The runbook's commands of `kn-lambda`, pasted; tests/node has those of kubectl."""

import asyncio
import os

import pytest

from local.api_tokens import tokens_file
from local.deploy import THIRD_PARTY
from tests.alerts import runbook

pytestmark = pytest.mark.asyncio(loop_scope="session")


@pytest.mark.parametrize("command", [one for one in runbook.commands() if one.startswith("kn-lambda")])
async def test_a_command_works(session, function, tmp_path, command):
    variables = {
        "PATH": os.environ["PATH"],
        "KN_LAMBDA_SERVER": session.addresses.service,
        "KN_LAMBDA_TOKEN": tokens_file(session.addresses).read_text().strip(),
    }
    here = command.replace("NAME", f"{THIRD_PARTY}/{function.id}")

    status, said = await asyncio.to_thread(runbook.pasted, here, tmp_path, variables)

    assert status == 0, said
