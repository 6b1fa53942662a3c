"""A backend that sends real blocks while its environment changes, and expects every result."""

import contextlib
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from benchmarks.frameworks import transfers
from kn_lambda import Unavailable
from kn_lambda.api.transport import SOURCE
from tests.knative_install.fleet import SECONDS, Fleet
from tests.support.blocks import generate_block
from tests.support.waiting import eventually

STREAM_KEYS = {"functionSharedSources": SOURCE}
_TENANTS = ("prompt", "slow", "suspended")
_BLOCK_TYPE, _BLOCK_BYTES, _BLOCK_SECONDS = "block.mined", 100_000, 3
_FIRST_BLOCKS = 10
_PARSER = {
    "transfers.py": Path(transfers.__file__).read_text(),
    "main.py": """\
import os
import time

import transfers


def parse(block):
    time.sleep(int(os.environ["SECONDS"]))
    return transfers.handler(block)
""",
}
_SPEC = {
    "on": [_BLOCK_TYPE],
    "runtime": {"handler": "main.parse"},
    "resources": {"requests": {"cpu": "10m"}},
    "scaling": {"maxReplicas": 1, "containerConcurrency": 1},
}


class BlockStream:
    def __init__(self, fleet: Fleet) -> None:
        self._fleet, self._expected = fleet, dict[str, dict]()
        for tenant in _TENANTS:
            self._deploy(tenant, seconds=0)

    @contextlib.contextmanager
    def keeping_queues_busy(self) -> Iterator[None]:
        """Send blocks beside a backlog, held events and waiting outcomes. Then check all results."""
        client, ended = self._fleet.client, threading.Event()
        self._deploy("slow", seconds=3 * _BLOCK_SECONDS)
        client.set_tenant("suspended", suspended=True)
        for _ in range(_FIRST_BLOCKS):
            self._publish()

        def stream() -> None:
            while not ended.wait(_BLOCK_SECONDS):
                self._publish()

        with ThreadPoolExecutor() as pool:
            streaming = pool.submit(stream)
            try:
                yield
            finally:
                ended.set()
        streaming.result()

        self._deploy("slow", seconds=0)
        client.set_tenant("suspended", suspended=False)
        with self._fleet.receiving():
            eventually(self._list_missing, SECONDS, until=lambda missing: not missing)

    def _deploy(self, tenant: str, seconds: int) -> None:
        spec = _SPEC | {"env": {"SECONDS": str(seconds)}}
        self._fleet.client.deploy(f"{tenant}/parser", _PARSER, spec=spec, timeout=SECONDS)

    def _publish(self) -> None:
        block = generate_block(len(self._expected), _BLOCK_BYTES)

        def is_accepted() -> bool:
            with contextlib.suppress(Unavailable):
                return bool(self._fleet.client.publish(_BLOCK_TYPE, block, tenant=None, id=block["hash"]))
            return False

        eventually(is_accepted, SECONDS)
        self._expected[block["hash"]] = transfers.handler(block)

    def _list_missing(self) -> list[tuple[str, str]]:
        results = {
            (outcome["tenant"], outcome["event"]["id"]): outcome.get("result")
            for outcome in self._fleet.outcomes
        }
        return [
            (tenant, event_id)
            for tenant in _TENANTS
            for event_id, result in self._expected.items()
            if results.get((tenant, event_id)) != result
        ]
