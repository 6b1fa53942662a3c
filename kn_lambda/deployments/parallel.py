"""Runs the same work for several functions at once."""

import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from queue import Empty, SimpleQueue
from typing import Final, TypeVar

MAX_THREADS: Final = 8
"""By default, a replica of the control plane processes this many of a tenant's events at once."""

_Item = TypeVar("_Item")
_Result = TypeVar("_Result")


@contextmanager
def start_all(work: Callable[[_Item], _Result], items: Sequence[_Item]) -> Iterator[list[Future[_Result]]]:
    """Yield a future for each item. Leaving the block abandons the unfinished ones.

    A ThreadPoolExecutor would delay the exit after Ctrl-C until its requests and their retries have ended.
    """
    futures, waiting = [Future[_Result]() for _ in items], SimpleQueue[int]()

    def run() -> None:
        with suppress(Empty):
            while futures[index := waiting.get_nowait()].set_running_or_notify_cancel():
                try:
                    futures[index].set_result(work(items[index]))
                except BaseException as error:
                    futures[index].set_exception(error)

    for index in range(len(items)):
        waiting.put(index)
    try:
        for _ in items[:MAX_THREADS]:
            threading.Thread(target=run, daemon=True).start()
        yield futures
    finally:
        for future in futures:
            future.cancel()
