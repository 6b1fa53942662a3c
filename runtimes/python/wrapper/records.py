"""Sends invocation records to the control plane, in batches over one connection.

`automation/runs/batches.py` describes the format. Records do not go through the log, where a handler could
print one and where event data does not belong.

An invocation only appends a line to a buffer. A failed one also waits until its record has arrived, but not
while the control plane is unavailable. A batch is resent until it is accepted. Meanwhile, new records wait in
bounded buffers. If one overflows, its oldest records are dropped, and the next batch reports their number.
"""

import collections
import json
import logging
import os
import socket
import threading
import time
from collections.abc import Iterable, Mapping
from json.encoder import encode_basestring_ascii as quoted
from typing import TYPE_CHECKING, Any

from . import pending_connections
from .call_failures import Failure
from .context import Context
from .events import START_TYPE

if TYPE_CHECKING:
    import http.client

FAILED_BYTES, SAMPLE_BYTES, SUCCEEDED_BYTES = 1024 * 1024, 2 * 1024 * 1024, 128 * 1024
"""Buffer sizes. The last one holds about as many invocations as a function's history."""
BATCH_SECONDS = 0.25
"""How long a record waits for others. The control plane's responses set a longer interval between batches."""
FAILURE_WAIT_SECONDS = 1.0
"""How long the response to a failed invocation waits for its record."""
REQUEST_SECONDS = 5.0
MIN_RETRY_SECONDS, MAX_RETRY_SECONDS = 0.5, 8.0
CLOSE_SECONDS = 3.0
"""How long the last batches may delay shutdown."""
MAX_REQUEST_CHARACTERS = 200
MAX_IMPORTS = 5
_INVALID_BATCH_STATUSES = (400, 413)
"""A retry cannot fix these. Others are retried: an earlier release responds with 404 during an upgrade."""

_log = logging.getLogger("wrapper")


class _Buffer:
    """The latest lines that fit into a size."""

    def __init__(self, max_bytes: int) -> None:
        self.lines: collections.deque[str] = collections.deque()
        self._max_bytes, self._bytes = max_bytes, 0

    def add(self, line: str) -> int:
        """Add an ASCII line, and return how many lines were dropped."""
        if len(line) > self._max_bytes:
            return 1
        self.lines.append(line)
        self._bytes += len(line)
        dropped = 0
        while self._bytes > self._max_bytes:
            self._bytes -= len(self.lines.popleft())
            dropped += 1
        return dropped


class _Batch:
    """The records and counts that one request sends."""

    def __init__(self) -> None:
        self.failed, self.samples = _Buffer(FAILED_BYTES), _Buffer(SAMPLE_BYTES)
        self.succeeded = _Buffer(SUCCEEDED_BYTES)
        self.invocations = self.start_events = self.dropped = 0
        self.began_at = 0.0
        """When the first record was added, or 0 if there is none."""
        self.is_done = False
        """Whether the control plane has accepted or rejected it."""

    @property
    def records(self) -> list[str]:
        """Its records, in the order of the format."""
        return [*self.failed.lines, *self.samples.lines, *self.succeeded.lines]

    def encode(self) -> bytes:
        """Return the request's body."""
        header = {
            "id": os.urandom(8).hex(),
            "invocations": self.invocations,
            "start_events": self.start_events,
            "dropped": self.dropped,
            "failed": len(self.failed.lines),
            "samples": len(self.samples.lines),
            "reports_start": True,
        }
        return "\n".join((json.dumps(header), *self.records)).encode()


class RecordSender:
    """Sends one instance's records. It is thread-safe and never raises."""

    def __init__(self, url: str, pod: str) -> None:
        self._url = url
        self._headers = {"Content-Type": "application/jsonl", "Knative-Lambda-Pod": pod}
        self._connection: http.client.HTTPConnection | None = None
        self._path = ""
        self._start_field = ""
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._batch = _Batch()
        self._sending: _Batch | None = None
        self._is_available = True
        """False from a failed or slow request until the next successful one."""
        self._is_closing = False
        threading.Thread(target=self._run, name="records", daemon=True).start()

    def set_start(self, init_seconds: float, imports: Iterable[tuple[str, float]]) -> None:
        """Note that the instance is ready now. The record of its first invocation describes the start."""
        totals = collections.Counter[str]()
        for package, ms in imports:
            totals[package] += round(ms)
        start = {
            "ready_at": int(time.time() * 1000),
            "init_ms": round(init_seconds * 1000),
            "imports_ms": totals.total(),
            "imports": dict(totals.most_common(MAX_IMPORTS)),
        }
        self._start_field = f',"start":{json.dumps(start)}'

    def add(
        self, context: Context, ms: float, failure: Failure | None, http: Mapping[str, Any] | None = None
    ) -> None:
        """Record the end of an invocation. `http` has the method, path and status of a web request."""
        event, optional_fields = context.event, self._start_field if context.cold_start else ""
        if http:
            request = f"{http['method']} {http['path']}"[:MAX_REQUEST_CHARACTERS]
            optional_fields += ',"request":' + quoted(request if failure else f"{request} {http['status']}")
        if cause := event.extensions.get("causationid"):
            optional_fields += f',"causation_id":{quoted(cause)}'
        if context.trace.trace_id:
            optional_fields += f',"trace_id":"{context.trace.trace_id}"'
        if failure:
            error = {"code": failure.code, "message": failure.message, "stack": failure.stack}
            optional_fields += f',"error":{json.dumps(error)}'
        line = (
            f'{{"at":{int(time.time() * 1000)},"ms":{ms},"event":{{"id":{quoted(event.id)},'
            f'"source":{quoted(event.source)},"type":{quoted(event.type)}}},'
            f'"correlation_id":{quoted(context.correlation_id)}{optional_fields}}}'
        )
        with self._lock:
            batch = self._current_batch()
            batch.invocations += 1
            batch.start_events += event.type == START_TYPE or "invocation" in event.extensions
            if failure:
                batch.dropped += batch.failed.add(line)
                self._wait_until_sent(batch)
            elif (dropped := batch.succeeded.add(line)) and not self._is_available:
                batch.dropped += (
                    dropped  # Otherwise, newer records only displace those that no history keeps.
                )

    def add_sample(self, record: Mapping[str, Any]) -> None:
        """Add a record with event data."""
        line = json.dumps(record, separators=(",", ":"))
        with self._lock:
            batch = self._current_batch()
            batch.dropped += batch.samples.add(line)

    def close(self) -> None:
        """Send the remaining records, or log how many are lost."""
        with self._lock:
            self._is_closing = True
            self._changed.notify_all()
            self._changed.wait_for(lambda: not (self._sending or self._batch.began_at), CLOSE_SECONDS)
            lost = sum(len(batch.records) + batch.dropped for batch in (self._sending, self._batch) if batch)
        if lost:
            _log.warning(
                "invocation records were dropped: the control plane is unavailable", extra={"records": lost}
            )

    def _current_batch(self) -> _Batch:
        if not self._batch.began_at:
            self._batch.began_at = time.monotonic()
            self._changed.notify_all()
        return self._batch

    def _wait_until_sent(self, batch: _Batch) -> None:
        self._changed.notify_all()
        if not self._changed.wait_for(lambda: batch.is_done or not self._is_available, FAILURE_WAIT_SECONDS):
            self._is_available = False

    def _run(self) -> None:
        not_before = 0.0
        while True:
            with self._lock:
                self._changed.wait_for(lambda: self._batch.began_at)
                delay = max(not_before, self._batch.began_at + BATCH_SECONDS) - time.monotonic()
                self._changed.wait_for(lambda: self._batch.failed.lines or self._is_closing, delay)
                batch = self._sending = self._batch
                self._batch = _Batch()
            not_before = self._deliver(batch) + time.monotonic()

    def _deliver(self, batch: _Batch) -> float:
        """Send a batch until the control plane accepts or rejects it. Return the seconds until the next."""
        body, delay = batch.encode(), MIN_RETRY_SECONDS
        while True:
            status, interval = self._post(body)
            with self._lock:
                self._is_available = batch.is_done = status == 204 or status in _INVALID_BATCH_STATUSES
                self._changed.notify_all()
                if batch.is_done:
                    self._sending = None
                    if status != 204:
                        self._batch.dropped += len(batch.records) + batch.dropped
                    return interval
                if self._is_closing:
                    self._changed.wait(MIN_RETRY_SECONDS)
                else:
                    self._changed.wait_for(lambda: self._is_closing, delay)
            delay = min(2 * delay, MAX_RETRY_SECONDS)

    def _post(self, body: bytes) -> tuple[int, float]:
        """Return the response's status and interval. The status is 0 if there is no response."""
        is_reused = self._connection is not None
        try:
            connection = self._connection = self._connection or self._connect()
            connection.request("POST", self._path, body, self._headers)
            response = connection.getresponse()
            response.read()
            return response.status, float(response.getheader("Knative-Lambda-Interval") or 0)
        except Exception as error:  # The function's libraries may patch http.client, and raise anything.
            if self._connection:
                self._connection.close()
            self._connection = None
            # The server closes idle connections.
            return self._post(body) if is_reused and isinstance(error, ConnectionError) else (0, 0.0)

    def _connect(self) -> "http.client.HTTPConnection":
        import http.client  # Imported lazily: it adds 10 ms to a cold start.
        from urllib.parse import urlsplit

        url = urlsplit(self._url)
        kind = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
        connection = kind(url.netloc, timeout=REQUEST_SECONDS)
        self._path, pending_connections.own_port = url.path, connection.port
        return connection


sender: RecordSender | None = None
"""None if no records are sent, as in a replay test or on a developer's machine."""


def configure(environ: Mapping[str, str]) -> None:
    """Start sending records if KNATIVE_LAMBDA_RECORDS is set."""
    global sender
    if url := environ.get("KNATIVE_LAMBDA_RECORDS"):
        # A pod's host name is its name. HOSTNAME is not used, because functions set it for their servers.
        sender = RecordSender(url, environ.get("KNATIVE_LAMBDA_POD") or socket.gethostname())
