"""Parses the stack key `tenantQuotas`."""

import enum
import functools
import json
from collections.abc import Mapping
from typing import Any, Final

from components.settings.tenant_tables import EVERY_TENANT, check_fields, parse_table

KEY: Final = "tenantQuotas"
MIB: Final = 2**20


class Quota(enum.StrEnum):
    """A tenant's quotas, by their names in the stack."""

    FUNCTIONS = "functions"
    INSTANCES = "instances"
    """The sum of `maxReplicas` over all functions."""
    PUBLIC_INSTANCES = "publicInstances"
    """The sum of `maxReplicas` over the public functions."""
    BUILDS = "builds"
    """Concurrent builds."""
    JOBS = "jobs"
    """Concurrent function Jobs."""
    EVENTS_PER_SECOND = "eventsPerSecond"
    SECRETS = "secrets"
    TOKENS = "tokens"
    CPU = "cpuMillicores"
    MEMORY = "memoryMib"
    """The requests of all functions at `maxReplicas`, and of the running Jobs."""
    STORAGE = "storageMib"
    """Uploads, build contexts and the code of revisions."""
    STAGES = "stages"
    """Stages that have a function, apart from production."""


_EXAMPLE: Final = '{"*": {"functions": 20, "eventsPerSecond": 100}, "acme": {"functions": 200}}'
_MAX_LIMIT: Final = 1_000_000_000
_THROTTLING: Final = (Quota.BUILDS, Quota.JOBS, Quota.EVENTS_PER_SECOND)
"""These quotas delay work. With a limit of 0, it would wait forever."""

Limits = Mapping[Quota, int | None]
"""None means no limit."""

DEFAULTS: Final[Limits] = {
    Quota.FUNCTIONS: 40,
    Quota.INSTANCES: 500,
    Quota.CPU: 52_000,
    Quota.MEMORY: 69_632,
    Quota.STORAGE: 4096,
    Quota.STAGES: 10,
    Quota.SECRETS: 60,
    Quota.TOKENS: 100,
    Quota.EVENTS_PER_SECOND: 200,
}
"""Room for 15 functions in production and in staging, and for 10 in previews.

Instances, CPU and memory fit 50 default functions and a Job, so that `functions` is the first limit that a
tenant meets. Storage is 40% of the in-cluster volume. The other quotas have stack keys of their own.
"""


@functools.lru_cache(maxsize=8)
def parse(text: str) -> Mapping[str, Limits]:
    """Return the entries by tenant. Raises ValueError."""
    return parse_table(text, parse_limits, _EXAMPLE)


def add_defaults(text: str) -> str:
    """Return the key's value with DEFAULTS for the limits that it does not name. Raises ValueError."""
    table = parse(text)
    return json.dumps({**table, EVERY_TENANT: {**DEFAULTS, **table.get(EVERY_TENANT, {})}})


def resolve(text: str, tenant: str) -> Limits:
    """Return the limits that the key sets for a tenant."""
    table = parse(text)
    return {**table.get(EVERY_TENANT, {}), **table.get(tenant, {})}


def parse_limits(entry: Any) -> Limits:
    """Return the limits of one tenant. Raises ValueError."""
    limits = {Quota(name): limit for name, limit in check_fields(entry, list(Quota)).items()}
    for quota, limit in limits.items():
        minimum = 1 if quota in _THROTTLING else 0
        if limit is not None and not (type(limit) is int and minimum <= limit <= _MAX_LIMIT):
            raise ValueError(
                f"{quota} is {json.dumps(limit)}: expected an integer from {minimum} to {_MAX_LIMIT}, or "
                "null for no limit"
            )
    return limits
