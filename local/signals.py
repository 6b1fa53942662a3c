"""Lets a signal end a command's work without interrupting its cleanup."""

import asyncio
import signal
from collections.abc import Awaitable
from typing import Any, TypeVar

_Result = TypeVar("_Result")


def catch_signals(*numbers: signal.Signals) -> asyncio.Future[signal.Signals]:
    """Return a future for the first of these signals. Later ones are ignored until the event loop closes."""
    loop = asyncio.get_running_loop()
    received: asyncio.Future[signal.Signals] = loop.create_future()

    def record(number: signal.Signals) -> None:
        if not received.done():
            received.set_result(number)

    for number in numbers:
        if (number, signal.getsignal(number)) != (signal.SIGHUP, signal.SIG_IGN):  # as under `nohup`
            loop.add_signal_handler(number, record, number)
    return received


async def run_until(end: asyncio.Future[Any], work: Awaitable[_Result]) -> _Result | None:
    """Return the result of the work, or cancel it and return None if `end` is done first."""
    task = asyncio.ensure_future(work)
    await asyncio.wait({task, end}, return_when=asyncio.FIRST_COMPLETED)
    task.cancel()
    try:
        return await task
    except asyncio.CancelledError:
        return None
