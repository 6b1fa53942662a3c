"""The background work of a controller."""

import asyncio
import contextlib
import logging
from collections.abc import Callable, Coroutine
from typing import Any

from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.etcd import Event, Watch
from local.emulator.objects import key

_log = logging.getLogger(__name__)


class Tasks:
    """A group of tasks that are stopped together."""

    def __init__(self) -> None:
        self._running: set[asyncio.Task[None]] = set()

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a task."""
        task = asyncio.create_task(work)
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return task

    def follow(self, watch: Watch, handle: Callable[[Event], None]) -> None:
        """Handle each event of a watch. An error with one object does not stop the others."""
        self.spawn(_follow(watch, handle)).add_done_callback(lambda _: watch.close())

    async def stop(self) -> None:
        """Cancel all tasks, and wait for them to finish."""
        for task in self._running:
            task.cancel()
        await asyncio.gather(*self._running, return_exceptions=True)


async def _follow(watch: Watch, handle: Callable[[Event], None]) -> None:
    async for event in watch:
        try:
            handle(event)
        except ApiError as error:
            # The object was changed or deleted concurrently. A later event reports the change.
            _log.info("overtaken: %s", error)
        except Exception:
            _log.exception("failed to handle an event for %s %s", event.object["kind"], key(event.object))


async def pause(seconds: float, unless: asyncio.Event) -> None:
    """Wait for `seconds`, or until an event is set."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await unless.wait()
