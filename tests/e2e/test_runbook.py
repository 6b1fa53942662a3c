"""Tests the runbook's `kn-lambda` commands. tests/node tests its kubectl commands."""

import pytest

from tests.alerts import runbook
from tests.automation.tables import cases

pytestmark = pytest.mark.asyncio(loop_scope="session")


@cases(*(one for one in runbook.commands() if one.startswith("kn-lambda")))
async def test_runbook_command_succeeds(command, kn, function):
    await kn(command.removeprefix("kn-lambda ").partition(" | ")[0].replace("NAME", f"demo/{function.id}"))
