"""Runs real replicas of the control plane in virtual time, and attributes their requests to tasks.

The tasks schedule themselves as in production, but only one runs at a time. Between runs, the clock jumps to
the next timer. The replicas know nothing of this, and no code here knows what they store.
"""

import asyncio
import contextlib
import inspect
import selectors
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, TypeVar
from unittest.mock import patch

from starlette.requests import Request

from automation import assembly
from automation.app import Automation
from automation.events.model import FunctionId
from automation.logs.log_collector import LOG_SECONDS
from automation.periodic.periodic_tasks import PeriodicTask
from automation.runs import failure_recorder
from benchmarks.storage.environment import Environment
from benchmarks.storage.pods import Pods
from kn_common.system import REAL
from service.servers.health import Health
from tests.automation.memory_stores import MemoryScanCursor

FAILURE_INTERVAL: Final = 100
"""One in this many invocations fails."""
_PROBE_SECONDS: Final = 5
_T = TypeVar("_T")


class _Clock(selectors.DefaultSelector):
    """A selector that skips the time for which the event loop would sleep, unless a task is running."""

    def __init__(self) -> None:
        super().__init__()
        self.elapsed = 0.0
        self.running = asyncio.Lock()

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout and not self.running.locked():
            self.elapsed, timeout = self.elapsed + timeout, 0
        return super().select(timeout)


class Replicas:
    """The replicas of one simulation."""

    def __init__(self, environment: Environment) -> None:
        self.requests = defaultdict[str, Counter[str]](Counter)
        """Numbers of requests by task and verb."""
        self._environment = environment
        self._clock = _Clock()
        self._replicas: list[Automation] = []
        self._pods = Pods([])

    def simulate(self, scenario: Coroutine[Any, Any, _T], seconds_ago: float = 0) -> _T:
        """Run a scenario in virtual time. Call it in a thread, because the main loop serves the storage."""
        start, clock = time.time() - seconds_ago, self._clock
        loop = asyncio.SelectorEventLoop(clock)
        with (
            patch.object(loop, "time", lambda: clock.elapsed),
            patch.multiple(REAL, time=lambda: start + clock.elapsed, monotonic=lambda: start + clock.elapsed),
            # As on AWS: the storage is not tested, and the intervals are not those of the local platform.
            patch("kn_common.state_storage.s3_conditions.is_aws", lambda _: True),
            patch("automation.assembly.tasks.LOCAL_LOG_SECONDS", LOG_SECONDS),
            patch.object(failure_recorder, "LOCAL_INTERVAL_SECONDS", failure_recorder.INTERVAL_SECONDS),
            asyncio.Runner(loop_factory=lambda: loop) as runner,
        ):
            return runner.run(scenario)

    @contextlib.asynccontextmanager
    async def start(
        self, count: int, busy: Sequence[FunctionId], selects: Callable[[PeriodicTask], bool]
    ) -> AsyncIterator[None]:
        """Run replicas with the selected tasks. Raises SystemExit if a run of a task has failed."""
        self._pods, self._replicas = Pods(busy), []
        cursors = defaultdict[str, MemoryScanCursor](MemoryScanCursor)
        for _ in range(count):
            deps = assembly.connect(self._environment.settings)
            deps.resources.add(deps.pod_logs)
            deps = replace(deps, pod_logs=self._pods, calls=None, task_cursor=cursors.__getitem__)
            self._replicas.append(replica := assembly.assemble(deps))
            health = Health(replica.ready, survives_outages=True)
            probe = PeriodicTask("readiness probe", partial(_probe, health), _PROBE_SECONDS)
            replica.periodic_tasks.tasks = tuple(
                replace(task, run_once=partial(self._run, task.name, task.run_once))
                for task in filter(selects, (*replica.periodic_tasks.tasks, probe))
            )
            replica.periodic_tasks.start()
            await asyncio.sleep(1 / count)
        try:
            yield
        finally:
            async with self._clock.running:
                for replica in self._replicas:
                    await replica.close(grace_seconds=60)
        tasks = (task for replica in self._replicas for task in replica.periodic_tasks.tasks)
        if failed := {task.name for task in tasks if task.health.failed_runs}:
            raise SystemExit(f"these tasks failed, so the counts are invalid: {', '.join(failed)}")

    async def invoke(self, minutes: Iterable[int], *, only_failures: bool = False) -> None:
        """Invoke each busy function once a minute. Each pod stays connected to one replica."""
        pods = self._pods.manifests
        for minute in minutes:
            due = [
                (index, function, fails)
                for index, function in enumerate(pods)
                if (fails := (minute + index) % FAILURE_INTERVAL == 0) or not only_failures
            ]
            for index, function, fails in due:
                replica = self._replicas[index % len(self._replicas)]
                batch = self._pods.invoke(function, fails=fails)
                await self._run("failure records", replica.records.receive, pods[function], function, batch)
                if replica.meter:
                    replica.meter.count_invocations(function, 1)
                await asyncio.sleep(60 / len(due))
            await asyncio.sleep(0 if due else 60)

    async def _run(self, task: str, work: Callable[..., int | Awaitable[int]], *arguments: object) -> int:
        async with self._clock.running:
            result = work(*arguments)
            count = await result if inspect.isawaitable(result) else result
            requests = self._environment.s3.trace.requests
            while requests:  # A request between two runs counts for the later one.
                self.requests[task][requests.pop().verb] += 1
            return count


async def _probe(health: Health, _: object) -> int:
    request = Request({"type": "http", "headers": [(b"user-agent", b"kube-probe/1.34")]})
    return (await health._ready(request)).status_code
