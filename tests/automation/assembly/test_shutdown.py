"""Tests the order in which a replica releases its resources."""

import asyncio
import threading
from unittest.mock import Mock

import pytest

from automation.assembly.wiring import create_automation
from automation.builds.queries import Query
from automation.concurrency.resources import Resources
from automation.errors import DependencyUnavailable
from tests.support.waiting import eventually_async


def test_failed_close_does_not_keep_other_resources_open():
    resources, clients = Resources(), Mock()
    clients.second.close.side_effect = OSError("connection reset")
    for client in (clients.first, None, clients.second):
        assert resources.add(client) is client

    with pytest.raises(OSError, match="connection reset"):
        resources.close()

    assert [name for name, _, _ in clients.mock_calls] == ["second.close", "first.close"]


async def test_accepted_event_finishes_before_the_engine_and_the_clients_close(world):
    resources, closed, may_finish = Resources(), [], threading.Event()
    resources.callback(closed.append, "client")
    world.engine.close = lambda seconds: closed.append("engine")
    automation, up = create_automation(world.connect(resources=resources)), world.engine.up
    world.engine.up = lambda *args, **options: may_finish.wait() and up(*args, **options)
    processing = asyncio.create_task(automation.handle(world.build_start()))
    try:
        await eventually_async(lambda: automation.event_queues.stats.active)
        closing = asyncio.create_task(automation.close(60))
        await eventually_async(lambda: automation.event_queues._closing)

        with pytest.raises(DependencyUnavailable, match="shutting down"):
            await automation.builds.list(Query())
        assert await automation.live_status.describe(world.function) is None
        assert closed == []
    finally:
        may_finish.set()
    await closing

    assert (await processing).status == "started"
    assert closed == ["engine", "client"]
    with pytest.raises(DependencyUnavailable, match="shutting down"):
        await automation.readers.call(list)
