"""A tenant that abuses every limit at once. It ignores `Retry-After`, and never pauses.

This runs as a process of its own. It reads its settings from the first line of its input, and writes a line
as its last clients start. When its input ends, it writes the number of responses by activity and status.
"""

import asyncio
import contextlib
import json
import os
import sys
import uuid
from collections import Counter
from collections.abc import AsyncIterator, Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from benchmarks.tenants import api
from benchmarks.tenants.api import Request

TENANT: Final = "abuser"
SLEEPER: Final = f"{TENANT}/sleeper"
SPLITTER: Final = f"{TENANT}/splitter"
FUNCTIONS: Final = {
    SLEEPER: "import time\n\n\ndef handler(event):\n    time.sleep(0.5)\n",
    SPLITTER: "def handler(event):\n    return [{'specversion': '1.0', 'type': 'item.found'}] * 1000\n",
}
EXPENSIVE: Final = ("returned_events", "invocations", "large_events", "medium_events", "deployments")
"""The activities of which some requests must be accepted."""
_LOWEST_PRIORITY: Final = 19
_HOLD_FIRST_SECONDS: Final = 0.1
"""Requests that stay open start first, because the others would use up the tenant's request rate.

With a longer head start, the tenant is throttled before its expensive requests arrive, and fewer of them run.
"""

Activities = Mapping[str, tuple[int, Callable[[int], Request]]]
"""The number of clients, and the next request of a client with a given number, by name."""


def _holding_activities(etag: str) -> Activities:
    unchanged = {"if-none-match": etag}
    return {
        "log_streams": (32, lambda _: Request("GET", f"/functions/{SLEEPER}/logs?follow=true")),
        "slow_uploads": (16, lambda _: replace(api.upload(SLEEPER), body=_trickle())),
        "long_polls": (100, lambda _: Request("GET", f"/functions/{SLEEPER}?wait=30", headers=unchanged)),
    }


def _busy_activities(registry: str) -> Activities:
    paths = ("/functions", f"/functions/{SLEEPER}", "/runs", "/builds")
    medium, large = _many_objects(200_000), _many_objects(2_000_000)

    def deploy(client: int) -> Request:
        # The image does not exist, so the control plane does all of its work, and no pod uses the CPU.
        image = {
            "repository": f"{registry}/knative-lambda-tenants-local/{TENANT}/missing",
            "tag": uuid.uuid4().hex,
        }
        return api.deployment(f"{TENANT}/loop-{client}", {"source": {"type": "image", "image": image}})

    return {
        "returned_events": (16, lambda _: api.event(api.INVOKE_ASYNC, SPLITTER)),
        "invocations": (64, lambda _: api.event(api.INVOKE, SLEEPER)),
        "polls": (32, lambda client: Request("GET", paths[client % len(paths)])),
        "events": (32, lambda _: api.event(api.CUSTOM_EVENT, "order")),
        "large_events": (4, lambda _: api.event(api.CUSTOM_EVENT, "order", large)),
        "medium_events": (4, lambda _: api.event(api.CUSTOM_EVENT, "order", medium)),
        "deployments": (8, deploy),
    }


def _many_objects(size_bytes: int) -> bytes:
    """Return JSON that is expensive to parse."""
    item = b'{"a":1},'
    return b'{"items":[' + item * (size_bytes // len(item)) + b"{}]}"


async def _trickle() -> AsyncIterator[bytes]:
    while True:
        yield b"\x1f"
        await asyncio.sleep(1)


async def _abuse(url: str, token: str, etag: str, registry: str) -> Counter[str]:
    counts, clients = Counter[str](), list[asyncio.Task[None]]()

    async def repeat(name: str, create_request: Callable[[int], Request], client: int) -> None:
        while True:
            try:
                status, _ = await api.send(http, create_request(client))
            except asyncio.CancelledError:
                counts[f"{name} open"] += 1
                raise
            counts[f"{name} {status}"] += 1

    def start(activities: Activities) -> None:
        """Start the activities in turns, so that none waits behind all clients of another."""
        for number in range(max(count for count, _ in activities.values())):
            for name, (count, create_request) in activities.items():
                if number < count:
                    clients.append(tasks.create_task(repeat(name, create_request, number)))

    async with api.connect(url, token, None) as http, asyncio.TaskGroup() as tasks:
        start(_holding_activities(etag))
        await asyncio.sleep(_HOLD_FIRST_SECONDS)
        start(_busy_activities(registry))
        print("started", flush=True)
        await asyncio.to_thread(sys.stdin.read)
        for client in clients:
            client.cancel()
    return counts


def lower_priority(pid: int) -> None:
    """Leave the CPU to the platform. Linux may schedule each session as a group, with its own priority."""
    os.setpriority(os.PRIO_PROCESS, pid, _LOWEST_PRIORITY)
    if os.getsid(pid) == pid:
        with contextlib.suppress(OSError):
            Path(f"/proc/{pid}/autogroup").write_text(str(_LOWEST_PRIORITY))


if __name__ == "__main__":
    os.setsid()
    lower_priority(os.getpid())
    print(json.dumps(asyncio.run(_abuse(**json.loads(sys.stdin.readline())))))
