"""Decodes large messages in another process.

The emulator's loop also serves the storage and the API server. Parsing megabytes of JSON would stop them for
half a second, even in a thread.
"""

import asyncio
import functools
import gc
import multiprocessing
import os
import threading
from collections.abc import Mapping
from concurrent.futures.process import BrokenProcessPool, ProcessPoolExecutor

from local.emulator.eventing.messages import Message, decode

LARGE_BYTES = 256 * 1024
_NICENESS = 10
_GC_THRESHOLD = 1_000_000
"""Decoded documents have no reference cycles."""


async def decode_without_blocking(headers: Mapping[str, str], body: bytes) -> list[Message]:
    """Return the result of `decode`, or raise its error. Binary mode needs no parsing."""
    if len(body) > LARGE_BYTES and "ce-specversion" not in headers:
        try:
            return await asyncio.wrap_future(_start_worker().submit(decode, headers, body))
        except BrokenProcessPool:
            _start_worker.cache_clear()
    return decode(headers, body)


@functools.cache
def _start_worker() -> ProcessPoolExecutor:
    return ProcessPoolExecutor(1, multiprocessing.get_context("spawn"), _initialize_worker)


def _initialize_worker() -> None:
    os.nice(_NICENESS)
    gc.set_threshold(_GC_THRESHOLD)
    threading.Thread(target=_exit_with_parent, daemon=True).start()


def _exit_with_parent() -> None:
    """Exit if the parent was killed. Otherwise the pool would wait for its queue forever."""
    if parent := multiprocessing.parent_process():
        parent.join()
        os._exit(0)
