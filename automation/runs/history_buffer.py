"""Buffers received records until they are added to the stored invocation history.

Each change of a function's history costs a write to the storage. So the first few changes are stored at
once, and further ones once a minute. The replica that holds the buffer includes it in its responses.
"""

import contextlib
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import Final

from automation.concurrency.threads import FairSemaphore
from automation.events import untrusted_json
from automation.events.model import FunctionId
from automation.functions.state import FunctionState
from automation.logs.sources import revision_of
from automation.runs.batches import Origin, parse_entries, with_deployment
from automation.runs.invocation_records import InvocationRecord, parse_sample
from automation.runs.record import milliseconds
from automation.runs.retention import MAX_INVOCATIONS
from kn_common.system import REAL, System

STORE_SECONDS: Final = 60.0
"""Interval at which a busy function's history is stored."""
STORE_BURST: Final = 5
"""How often the history of a function that was idle is stored without that delay."""
MAX_BYTES: Final = 48 * 1024 * 1024
_MAX_SAMPLE_BYTES: Final = 4 * 1024 * 1024
"""Limit for one function's samples. Its stored history has room for fewer."""
_OVERHEAD_BYTES: Final = 128
"""Memory that a record needs in addition to its text."""

_Line = tuple[Origin, bytes]


@dataclass
class BufferedHistory:
    """One function's records that are not stored yet, oldest first."""

    summaries: deque[_Line] = field(default_factory=deque)
    """Records without event data."""
    samples: deque[_Line] = field(default_factory=deque)
    dropped: int = 0
    summary_bytes: int = 0
    sample_bytes: int = 0

    def invocations(self, state: FunctionState) -> Iterator[InvocationRecord]:
        """Parse the records."""
        for _, group in groupby(self.summaries, lambda line: id(line[0])):
            origins, lines = zip(*group, strict=True)
            for parsed in parse_entries(lines, origins[0]):
                entry = with_deployment(parsed, state, origins[0].pod)
                yield InvocationRecord(
                    at=milliseconds(entry.at),
                    ms=entry.duration_ms or 0,
                    event=entry.event,
                    revision=entry.revision,
                    start=entry.start,
                    code=entry.code,
                    message=entry.message,
                    correlation_id=entry.correlation_id,
                    causation_id=entry.causation_id,
                )
        for origin, line in self.samples:
            with contextlib.suppress(ValueError, KeyError, TypeError):
                document = untrusted_json.loads(line.decode(errors="replace"))
                for sample in parse_sample(document, document["mask"], revision_of(state, origin.pod)):
                    # Samples that are dated ahead would displace later ones.
                    yield replace(sample, at=min(sample.at, milliseconds(origin.received_at)))


class HistoryBuffer:
    """The buffers of all functions. Thread-safe."""

    def __init__(self, system: System = REAL) -> None:
        self._system = system
        self._lock = system.lock()
        self._memory = FairSemaphore[None](MAX_BYTES // 2)
        self._waiting: dict[FunctionId, BufferedHistory] = {}
        """The function that has waited longest is first."""
        self._storing: dict[FunctionId, BufferedHistory] = {}
        self._rested_at: dict[FunctionId, float] = {}
        """When each function has its whole STORE_BURST again."""

    def add(self, origin: Origin, summaries: Sequence[bytes], samples: Sequence[bytes]) -> int:
        """Buffer records. Return how many did not fit."""
        tenant, summaries, samples = (
            origin.function.owner,
            summaries[-MAX_INVOCATIONS:],
            samples[-MAX_INVOCATIONS:],
        )
        if not (summaries or samples):
            return 0
        summary_bytes, sample_bytes = _size(summaries), _size(samples)
        with self._lock:
            if not self._memory.acquire(tenant, summary_bytes + sample_bytes):
                return len(summaries) + len(samples)
            buffer = self._buffer_of(origin.function)
            buffer.summaries += [(origin, line) for line in summaries]
            buffer.samples += [(origin, line) for line in samples]
            buffer.summary_bytes += summary_bytes
            buffer.sample_bytes += sample_bytes
            self._trim(tenant, buffer)
        return 0

    def add_dropped(self, function: FunctionId, count: int) -> None:
        """Count dropped records."""
        with self._lock:
            self._buffer_of(function).dropped += count

    def invocations(self, state: FunctionState, at_least: int = 0) -> list[InvocationRecord]:
        """Return a function's buffered invocations. With `at_least`, the older ones may be omitted."""
        with self._lock:
            buffers = [*filter(None, (self._storing.get(state.function), self._waiting.get(state.function)))]
            summaries = deque(line for buffer in buffers for line in buffer.summaries)
            samples = deque(line for buffer in buffers for line in buffer.samples)
        arrivals = [origin.received_at for origin, _ in summaries]
        if 0 < 2 * at_least < len(arrivals):
            # An invocation ends before its record arrives, so the batches up to a time have no later one.
            since = max((at for at in arrivals if at < arrivals[-2 * at_least]), default=arrivals[0])
            late = BufferedHistory(
                deque(line for line in summaries if line[0].received_at > since),
                deque(line for line in samples if line[0].received_at > since),
            )
            newest = [item for item in late.invocations(state) if item.at > milliseconds(since)]
            if len(newest) >= at_least:
                return newest
        return list(BufferedHistory(summaries, samples).invocations(state))

    def due(self, limit: int) -> list[FunctionId]:
        """Return up to `limit` functions whose history should be stored, or all if memory is scarce."""
        now = self._system.monotonic()
        with self._lock:
            if self._memory.total_in_use > MAX_BYTES // 4:  # A tenant may be halfway to its limit.
                return list(self._waiting)
            self._rested_at = {function: at for function, at in self._rested_at.items() if at > now}
            latest = now + (STORE_BURST - 1) * STORE_SECONDS
            return [name for name in self._waiting if self._rested_at.get(name, now) <= latest][:limit]

    def functions(self) -> list[FunctionId]:
        """Return all functions that have buffered records."""
        with self._lock:
            return list(self._waiting)

    def take(self, function: FunctionId) -> BufferedHistory | None:
        """Return a function's buffer for storing it, or None. Call `finish` afterwards."""
        now = self._system.monotonic()
        with self._lock:
            if function in self._storing or function not in self._waiting:
                return None
            rested_at = max(now, self._rested_at.get(function, now)) + STORE_SECONDS
            self._rested_at[function] = min(rested_at, now + STORE_BURST * STORE_SECONDS)
            self._storing[function] = self._waiting.pop(function)
            return self._storing[function]

    def finish(self, function: FunctionId, *, should_retry: bool) -> None:
        """Release the buffer that `take` returned, or put it back for another attempt."""
        with self._lock:
            taken = self._storing.pop(function)
            if not should_retry:
                self._memory.release(function.owner, taken.summary_bytes + taken.sample_bytes)
                return
            buffer = self._buffer_of(function)
            buffer.summaries, buffer.samples = (
                taken.summaries + buffer.summaries,
                taken.samples + buffer.samples,
            )
            buffer.dropped += taken.dropped
            buffer.summary_bytes += taken.summary_bytes
            buffer.sample_bytes += taken.sample_bytes
            self._trim(function.owner, buffer)

    def _buffer_of(self, function: FunctionId) -> BufferedHistory:
        if function not in self._waiting:
            self._waiting[function] = BufferedHistory()
        return self._waiting[function]

    def _trim(self, tenant: str, buffer: BufferedHistory) -> None:
        """Discard the oldest records that the stored history would not retain."""
        excess = range(len(buffer.summaries) - MAX_INVOCATIONS)
        released = _size([buffer.summaries.popleft()[1] for _ in excess])
        buffer.summary_bytes -= released
        while len(buffer.samples) > MAX_INVOCATIONS or buffer.sample_bytes > _MAX_SAMPLE_BYTES:
            size = _size([buffer.samples.popleft()[1]])
            buffer.sample_bytes -= size
            released += size
        self._memory.release(tenant, released)


def _size(lines: Sequence[bytes]) -> int:
    return sum(map(len, lines)) + _OVERHEAD_BYTES * len(lines)
