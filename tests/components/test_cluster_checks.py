"""The hooks that read the cluster. tests/cluster also runs them with Pulumi's CLI and `--parallel 1`."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pulumi
import pytest

from components.checks.cluster_checks import create_check_hook


def test_check_runs_while_registrations_occupy_the_default_executor(monkeypatch):
    monkeypatch.setattr(pulumi, "ResourceHook", lambda name, callback, options: callback)
    monkeypatch.setattr(pulumi.runtime, "get_config", lambda key: None)

    async def register():
        hook = create_check_hook("check", lambda client, args: "rejected", None)
        loop, response = asyncio.get_running_loop(), threading.Event()
        loop.set_default_executor(ThreadPoolExecutor(1))
        loop.run_in_executor(None, response.wait)
        try:
            await asyncio.wait_for(hook(None), 30)
        finally:
            response.set()

    with ThreadPoolExecutor(1) as thread, pytest.raises(ValueError, match="rejected"):
        thread.submit(asyncio.run, register()).result()  # Other tests need this thread's event loop.
