"""Tests how the local platform stops its processes."""

from unittest.mock import AsyncMock, Mock

from local.processes import Session


async def test_child_may_exit_between_the_timeout_and_sigkill():
    child = Mock(returncode=None, wait=AsyncMock(side_effect=[TimeoutError, 0]))
    child.kill.side_effect = ProcessLookupError

    await Session._terminate(child)

    assert [name for name, *_ in child.method_calls] == ["terminate", "wait", "kill", "wait"]
