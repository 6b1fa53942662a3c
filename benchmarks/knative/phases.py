"""Measures an environment while it is idle or gets blocks, and turns that into costs."""

import asyncio
import time
from collections import Counter
from dataclasses import dataclass, field
from typing import Final

from benchmarks.knative.environment import Environment
from benchmarks.knative.usage import PATH, POD, Meter
from benchmarks.measure import Measured
from benchmarks.parsers.backend import BLOCK_TYPE
from benchmarks.parsers.chain import Chain

_WARM_UP_BLOCKS: Final = 3


@dataclass
class Phase:
    """The sums of all turns with one load."""

    seconds: float = 0.0
    blocks: int = 0
    cpu_ms: Counter[str] = field(default_factory=Counter)
    sent_bytes: Counter[str] = field(default_factory=Counter)
    memory_mib: Counter[str] = field(default_factory=Counter)
    """The highest values at the end of a turn."""

    async def measure(self, environment: Environment, blocks: int, chain: Chain | None = None) -> None:
        """Add a turn. Without a chain, a second of rest counts as a block."""
        parsers = len(environment.tenants)
        if chain:
            await chain.send(environment, BLOCK_TYPE, parsers, _WARM_UP_BLOCKS)
        meter = Meter(environment)
        sent_bytes, cpu_ms, started_at = meter.read_sent_bytes(), meter.read_cpu_ms(), time.monotonic()
        await (chain.send(environment, BLOCK_TYPE, parsers, blocks) if chain else asyncio.sleep(blocks))
        self.cpu_ms += meter.read_cpu_ms() - cpu_ms
        self.seconds += time.monotonic() - started_at
        self.blocks += blocks
        self.sent_bytes += meter.read_sent_bytes() - sent_bytes
        self.memory_mib |= meter.read_memory_mib()

    def compute_millicores(self) -> dict[str, float]:
        """Return each component's average use."""
        return {name: round(ms / self.seconds, 1) for name, ms in self.cpu_ms.items()}

    def compute_costs(self, empty: "Phase", parsers: int) -> Measured:
        """Return the costs of one result, beyond what the cluster uses without functions."""
        results = self.blocks * parsers
        cpu_ms = {
            name: (ms - empty.cpu_ms[name] * self.seconds / empty.seconds) / results
            for name, ms in sorted(self.cpu_ms.items())
        }
        return {
            "total_ms": round(sum(cpu_ms.values()), 2),
            "path_ms": round(sum(cpu_ms[name] for name in PATH), 2),
            "pod_ms": round(sum(cpu_ms[name] for name in POD), 2),
            "seconds_per_block": round(self.seconds / self.blocks, 2),
            "cpu_ms": {name: round(ms, 2) for name, ms in cpu_ms.items()},
            "sent_kb": {name: round(size / results / 1000, 1) for name, size in self.sent_bytes.items()},
            "memory_mib": {
                name: round(mib / (parsers if name in ("function", "queue_proxy") else 1))
                for name, mib in self.memory_mib.items()
            },
        }
