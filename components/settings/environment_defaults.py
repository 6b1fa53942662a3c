"""The environments with their default quotas, and the number and size of the platform's pods.

The stack keys `quota*` and `service*` override these values. `local` has no entry, because it enforces no
quotas.
"""

from collections.abc import Mapping
from typing import Final

from components.manifests.capacity import Capacity
from components.manifests.containers import Compute

LOCAL_BUILDS: Final = 5
"""Concurrent builds on a developer's machine; CAPACITIES has the limits of the other environments."""

CAPACITIES: Final[Mapping[str, Capacity]] = {
    "dev": Capacity(
        requests_cores=4,
        requests_gib=8,
        limits_cores=8,
        limits_gib=16,
        pods=20,
        functions=20,
        builds=5,
        volume_claims=2,
        service_min_pods=1,
        service_pods=1,
        service_cpu_percent=70,
        service=Compute(cpu_requests=250, memory_requests=512, cpu_limits=500, memory_limits=1024),
        dead_letter_pods=1,
    ),
    "stg": Capacity(
        requests_cores=8,
        requests_gib=16,
        limits_cores=16,
        limits_gib=32,
        pods=50,
        functions=50,
        builds=10,
        volume_claims=5,
        service_min_pods=2,
        service_pods=5,
        service_cpu_percent=70,
        service=Compute(cpu_requests=500, memory_requests=1024, cpu_limits=1000, memory_limits=2048),
        dead_letter_pods=2,
    ),
    "prd": Capacity(
        requests_cores=16,
        requests_gib=32,
        limits_cores=32,
        limits_gib=64,
        pods=100,
        functions=100,
        builds=20,
        volume_claims=10,
        service_min_pods=3,
        service_pods=10,
        service_cpu_percent=60,
        service=Compute(cpu_requests=1000, memory_requests=2048, cpu_limits=2000, memory_limits=4096),
        dead_letter_pods=2,
    ),
}
"""Capacity by environment."""
