"""Runs Celery on the platform's RabbitMQ. It is installed into a cached folder, like the other peers."""

import asyncio
import contextlib
import json
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any, Final

from benchmarks.delivery.paths import Setup, consumer_variables
from benchmarks.parsers.backend import build_block
from benchmarks.parsers.environment import list_family
from benchmarks.peers import Peer, ensure_installed

_CELERY: Final = Peer("celery_tasks", "celery", "5.7.0")
_WORKER_ARGUMENTS: Final = (
    *("-m", "celery", "--quiet", "--app", _CELERY.maker, "worker"),
    *("--without-gossip", "--without-mingle", "--without-heartbeat"),
)
USUAL: Final = "usual"
TUNED: Final = ("prefork", "solo")
"""These have Celery's default log level, and one producer."""
_VARIANTS: Final = {
    USUAL: ("--concurrency=2", "--loglevel=info"),
    "prefork": ("--concurrency=2",),
    "solo": ("--pool=solo",),
}


@dataclass(frozen=True)
class Celery:
    """A worker, and a client that turns each block into one task for each parser."""

    worker: Process
    client: Process
    parsers: int

    async def stream(self, blocks: int, size_bytes: int) -> None:
        """Send at most a block a second, and wait for its results."""
        for _ in range(blocks):
            await self.send(json.dumps(build_block(size_bytes)).encode())

    async def send(self, block: bytes) -> Any:
        """Return a real block's results, or else an empty list, after at least a second."""
        assert self.client.stdin
        assert self.client.stdout
        self.client.stdin.write(block + b"\n")
        line, _ = await asyncio.gather(self.client.stdout.readline(), asyncio.sleep(1))
        if not line:
            raise RuntimeError("Celery's client has exited")
        return json.loads(line)

    def list_processes(self) -> dict[str, list[int]]:
        """Return the process IDs of each role."""
        return {"worker": list_family(self.worker.pid), "client": [self.client.pid]}


@contextlib.asynccontextmanager
async def start_celery(setup: Setup, parsers: int, variant: str) -> AsyncIterator[Celery]:
    """Run Celery in a virtual host of its own. Raises PeerUnavailable."""
    folder = await asyncio.to_thread(ensure_installed, "python", _CELERY)
    python = str(folder / "bin/python")
    with setup.virtual_host() as vhost:
        options = {"cwd": folder, "env": consumer_variables(setup, vhost, "") | {"PYTHONWARNINGS": "ignore"}}
        worker_arguments = *_WORKER_ARGUMENTS, *_VARIANTS[variant], f"--logfile={setup.folder}/celery.log"
        client_arguments = "-m", _CELERY.maker, str(parsers), *(["--tuned"] if variant in TUNED else [])
        async with (
            _run(python, *worker_arguments, stdout=DEVNULL, **options) as worker,
            _run(python, *client_arguments, stdin=PIPE, stdout=PIPE, **options) as client,
        ):
            yield Celery(worker, client, parsers)


@contextlib.asynccontextmanager
async def _run(*command: str, **options: Any) -> AsyncIterator[Process]:
    process = await asyncio.create_subprocess_exec(*command, **options)
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
        await process.wait()
