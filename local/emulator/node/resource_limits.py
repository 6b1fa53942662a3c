"""Enforces containers' memory limits and CPU priorities, without control groups.

Not every machine allows writing control groups, and they would remain after `kill -9`. Instead, memory is
sampled, and a container above its limit is killed, as by the kernel's OOM killer. Containers of Jobs run at a
lower CPU priority than others.
"""

import asyncio
import contextlib
import os
from collections.abc import Callable, Iterator
from pathlib import Path

from kn_common import quantities
from local.emulator.objects import Json

SAMPLE_SECONDS = 0.1
"""The sampling interval for a container near its memory limit.

Far below the limit, the interval is five times as long. One sample takes 0.05 to 0.2 ms.
"""
_BATCH_NICE = 10
_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


def memory_limit(container: Json) -> int | None:
    """Return the container's memory limit in bytes, or None if it has no limit."""
    text = container.get("resources", {}).get("limits", {}).get("memory")
    return None if text is None else int(quantities.number(text))


def niceness(pod: Json) -> int:
    """Return the nice value of a pod. Jobs get a lower priority than pods that serve requests."""
    return 0 if pod["spec"].get("restartPolicy", "Always") == "Always" else _BATCH_NICE


def list_processes(pid: int) -> Iterator[Path]:
    """Yield the folders in /proc of a process and its descendants, which may exit meanwhile."""
    pending = [str(pid)]
    while pending:
        yield (process := Path("/proc", pending.pop()))
        with contextlib.suppress(OSError):
            for thread in (process / "task").iterdir():
                pending += (thread / "children").read_text().split()


def memory_used(pid: int) -> int:
    """Return the anonymous memory of a process and its descendants in bytes, or 0 if unknown.

    A process that has exited counts as 0. Unlike in a control group, pages shared after a fork count once per
    process.
    """
    total = 0
    for process in list_processes(pid):
        with contextlib.suppress(OSError, ValueError, IndexError):
            fields = (process / "statm").read_text().split()
            total += (int(fields[1]) - int(fields[2])) * _PAGE_BYTES
    return total


async def watch_memory(pid: int, limit: int, exceeded: Callable[[], None]) -> None:
    """Call `exceeded` once when the process and its descendants use more than `limit` bytes."""
    while (used := memory_used(pid)) <= limit:
        await asyncio.sleep(SAMPLE_SECONDS * (5 - 4 * used / limit))
    exceeded()
