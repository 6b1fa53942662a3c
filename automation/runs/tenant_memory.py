"""A memory limit that tenants share fairly."""

from collections import Counter


class TenantMemory:
    """Counts buffered bytes. A tenant gets at most half of what the others leave. Not thread-safe."""

    def __init__(self, limit_bytes: int) -> None:
        self._limit_bytes = limit_bytes
        self._used = Counter[str]()
        self._total = 0

    @property
    def is_scarce(self) -> bool:
        """Whether buffers should be stored soon, because a tenant may be halfway to its limit."""
        return self._total > self._limit_bytes // 4

    def reserve(self, tenant: str, size: int) -> bool:
        """Count bytes for a tenant. Return False if they do not fit."""
        if self._used[tenant] + size > self._limit_bytes - self._total - size:
            return False
        self._used[tenant] += size
        self._total += size
        return True

    def release(self, tenant: str, size: int) -> None:
        """Stop counting bytes that were reserved."""
        self._total -= size
        self._used[tenant] -= size
        if not self._used[tenant]:
            del self._used[tenant]
