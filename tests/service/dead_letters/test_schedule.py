"""Scheduled replays: their outcomes, and that an error does not end them."""

import asyncio

import pytest

from automation.dead_letters.letters import QueueInUse
from automation.dead_letters.replays import Report
from automation.errors import DependencyUnavailable
from service.dead_letters.app import Schedule
from service.dead_letters.metrics import PASSES, Metrics


class Manager:
    """Answers each pass with the next result."""

    def __init__(self, *results):
        self.results = list(results)
        self.done = asyncio.Event()

    async def pass_schedule(self):
        if not self.results:
            self.done.set()
            await asyncio.Event().wait()
        result = self.results.pop(0)
        if isinstance(result, Exception):
            raise result
        return result


async def test_replays_go_on_after_errors_and_are_counted_by_outcome():
    manager = Manager(
        DependencyUnavailable("RabbitMQ is away"),
        ZeroDivisionError(),
        QueueInUse("another process replays"),
        Report([{}], []),
        Report([], [], stopped="events pile up"),
    )
    metrics = Metrics()
    running = asyncio.create_task(Schedule(manager, metrics, 0.001).run())

    await asyncio.wait_for(manager.done.wait(), 10)

    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    counts = {
        one: metrics.registry.get_sample_value("dlq_replay_passes_total", {"outcome": one}) for one in PASSES
    }
    assert counts == {"done": 1, "held_back": 1, "taken": 1, "failed": 2}
