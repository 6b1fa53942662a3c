"""Compares the peak memory of programs with the limits of their pods in `prd`."""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from benchmarks.parsers.environment import (
    BACKGROUND,
    CONSUMER,
    CONTROL_PLANE,
    DEAD_LETTERS,
    RABBITMQ,
    Environment,
)
from components.manifests import consumer, dead_letters
from components.manifests.rabbitmq_cluster import SIZES
from components.settings.environment_defaults import CAPACITIES

SIZE: Final = SIZES["prd"]
_LIMITS_MIB: Final = {
    **dict.fromkeys((CONTROL_PLANE, BACKGROUND), CAPACITIES["prd"].service.memory_limits),
    CONSUMER: consumer.COMPUTE.memory_limits,
    DEAD_LETTERS: dead_letters.COMPUTE.memory_limits,
    RABBITMQ: 1024 * int(SIZE.limits[1].removesuffix("Gi")),
}


def read_peak_mib(environment: Environment) -> dict[str, int]:
    """Return the highest resident memory of each program's replicas so far, which samples could miss."""
    processes = environment.list_processes()
    peaks = {
        role: sum(map(_read_peak_kib, processes[role])) // 1024
        for role in {*_LIMITS_MIB, *environment.consumers}
    }
    peaks[CONSUMER] = max(peaks[role] for role in environment.consumers)
    return {role: peaks[role] for role in _LIMITS_MIB}


def compare_with_limits(peak_mib: Mapping[str, int]) -> float:
    """Return the highest ratio of a peak to its limit."""
    return round(max(peak_mib[role] / limit for role, limit in _LIMITS_MIB.items()), 2)


def _read_peak_kib(pid: int) -> int:
    match = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(match[1]) if match else 0
