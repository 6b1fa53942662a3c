"""Records a sample of invocations, for the invocation history and for replay tests.

Recording an invocation only allocates a tuple. A thread builds and masks the records, and passes them to the
sender in `records.py`.

A function with little traffic records every invocation. A busy one records a few per minute. Outliers have
their own budget, so that normal invocations do not crowd them out.
"""

import base64
import json
import threading
import time
from collections.abc import Mapping
from typing import Any, NamedTuple

from .call_failures import Outcome
from .context import Context
from .http11 import Request
from .records import RecordSender

NORMAL_BUDGET, OUTLIER_BUDGET = 100.0, 20.0
"""Token bucket sizes: the number of invocations that can be recorded in a burst."""
REFILL_SECONDS = 10.0
"""Each budget gains one token in this time."""
BYTES_PER_TOKEN = 4096
"""A larger record costs several tokens, which bounds the daily volume. What it omits costs nothing."""
MAX_BYTES = 32 * 1024
"""Maximum size of a recorded event or response."""
LARGE_EVENT_BYTES = 3 * BYTES_PER_TOKEN
"""The most that a larger event and its response count for, so that a replay test gets 25 of a burst."""
BUILD_DELAY_SECONDS = 0.1
"""Records are built after the response, but in time for the batch that reports their invocation."""
MAX_SHAPES = 1000
SHAPE_SAMPLING_INTERVAL = 16
"""Only one invocation in this many is checked for a new shape, because the check is expensive."""
_HEADERS = ("ce-", "content-type", "content-encoding")


class RecordingSettings(NamedTuple):
    """What to record."""

    mask: tuple[str, ...] = ()
    """Lowercase names of the fields whose values are masked."""
    requests: bool = False
    """Whether an invocation's outbound HTTP requests and their responses are recorded."""
    secrets: tuple[str, ...] = ()
    """Values that are masked everywhere."""


def read_recording_settings(environ: Mapping[str, str]) -> RecordingSettings | None:
    """Read KNATIVE_LAMBDA_CALLS: `false` or an object. Recording defaults to on under Knative."""
    config = json.loads(
        environ.get("KNATIVE_LAMBDA_CALLS") or ("{}" if environ.get("K_REVISION") else "false")
    )
    if config is False:
        return None
    secrets = filter(None, map(environ.get, config.get("secrets", ())))
    return RecordingSettings(tuple(config.get("mask", ())), config.get("requests", False), tuple(secrets))


class InvocationRecorder:
    """Records one instance's invocations. A race between threads only skews a budget slightly."""

    def __init__(self, settings: RecordingSettings, sender: RecordSender) -> None:
        self._settings = settings
        self._sender = sender
        self._budgets = [NORMAL_BUDGET, OUTLIER_BUDGET]
        self._refilled_at = time.monotonic()
        self._slowest, self._count = 0.0, 0
        self._shapes: set[int] = set()
        self._pending: list[tuple[float, bool, Request, Context, Outcome]] = []
        self._has_pending = threading.Event()
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None

    def add(self, request: Request, data: Any, context: Context, outcome: Outcome) -> None:
        """Record an invocation if the budget allows it."""
        if time.monotonic() - self._refilled_at > REFILL_SECONDS:
            self._refill()
        is_outlier = self._budgets[0] < 1
        if is_outlier and (self._budgets[1] < 1 or not self._is_outlier(data, outcome)):
            return
        size = len(outcome.result or "") if len(outcome.result or "") <= MAX_BYTES else 0
        size = size + len(request.body) if len(request.body) <= MAX_BYTES else min(size, LARGE_EVENT_BYTES)
        size += sum(len(outbound.sent) + len(outbound.received) for outbound in context.requests)
        self._budgets[is_outlier] -= 1 + size // BYTES_PER_TOKEN
        self._pending.append((time.time(), is_outlier, request, context, outcome))
        if not self._has_pending.is_set():
            self._has_pending.set()
            if self._thread is None:
                self._thread = threading.Thread(target=self._run, name="calls", daemon=True)
                self._thread.start()

    def flush(self) -> None:
        """Pass the pending records to the sender."""
        with self._lock:
            self._has_pending.clear()
            pending, self._pending = self._pending, []
            for entry in pending:
                self._sender.add_sample({**self._build_record(*entry), "mask": self._settings.mask})

    def _is_outlier(self, data: Any, outcome: Outcome) -> bool:
        """Whether an invocation failed, was twice as slow as others, or has a new data or result shape."""
        if outcome.failure or outcome.duration_seconds > 2 * self._slowest:
            self._slowest = max(self._slowest, outcome.duration_seconds)
            return True
        self._count += 1
        if self._count % SHAPE_SAMPLING_INTERVAL or len(self._shapes) >= MAX_SHAPES:
            return False
        shape = tuple((key, type(value)) for key, value in data.items()) if type(data) is dict else type(data)
        shape_count = len(self._shapes)
        self._shapes.add(hash((shape, len(outcome.result or "").bit_length())))
        return len(self._shapes) > shape_count

    def _refill(self) -> None:
        now = time.monotonic()
        tokens, self._refilled_at = (now - self._refilled_at) / REFILL_SECONDS, now
        self._budgets = [
            min(NORMAL_BUDGET, self._budgets[0] + tokens),
            min(OUTLIER_BUDGET, self._budgets[1] + tokens),
        ]
        self._slowest *= 0.9

    def _run(self) -> None:
        while self._has_pending.wait():
            time.sleep(BUILD_DELAY_SECONDS)
            self.flush()

    def _build_record(
        self, timestamp: float, is_outlier: bool, request: Request, context: Context, outcome: Outcome
    ) -> Any:
        """Return an invocation's record, from which its request can be replayed."""
        event, failure = context.event, outcome.failure
        record: dict[str, Any] = {
            "at": round(timestamp * 1000),
            "id": context.invocation_id,
            "ms": round(outcome.duration_seconds * 1000, 3),
            "odd": is_outlier,
            "event": {"id": event.id, "source": event.source, "type": event.type},
            "subject": event.subject or "",
            "headers": {name: text for name, text in request.headers.items() if name.startswith(_HEADERS)},
        }
        if len(request.body) <= MAX_BYTES:
            record["body"] = encode_body(request.body)
        if failure:
            record["error"] = {"code": failure.code, "message": failure.message}
        elif len(outcome.result or "") <= MAX_BYTES:
            record["answer"] = outcome.result or "null"
        if context.requests:
            record["requests"] = [outbound.as_record() for outbound in context.requests]
        if not (self._settings.mask or self._settings.secrets):
            return record
        from .masks import mask_invocation  # Imported lazily.

        return mask_invocation(record, self._settings.mask, self._settings.secrets)


def encode_body(body: bytes) -> str | dict[str, str]:
    """Return a body in a JSON-compatible form."""
    try:
        return body.decode()
    except UnicodeDecodeError:
        return {"base64": base64.b64encode(body).decode()}
