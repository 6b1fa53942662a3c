"""The function's metrics in the Prometheus text format and in OpenMetrics.

The formats are implemented here, so that the wrapper has no dependencies. Prometheus prefers OpenMetrics
(https://prometheus.io/docs/specs/om/open_metrics_spec/). In that format, each duration bucket has its last
sampled trace as an exemplar.
"""

import bisect
import functools
import itertools
import threading
import time
from collections.abc import Iterator, Sequence

BUCKETS = (0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0)
"""Upper bounds of invocation durations, in seconds."""
START_BUCKETS = (0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0)
"""Upper bounds of startup durations, in seconds."""
CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
OPENMETRICS_CONTENT_TYPE = "application/openmetrics-text; version=1.0.0; charset=utf-8"

_PREFIX = "knative_lambda_function"


class Metrics:
    """Counts invocations. Thread-safe."""

    def __init__(self, function: str, namespace: str) -> None:
        self._labels = f'function="{_escape(function)}",namespace="{_escape(namespace)}"'
        self._lock = threading.Lock()
        self._has_begun = threading.Condition(self._lock)
        self._errors: dict[str, int] = {}
        self._durations = {status: _Histogram(BUCKETS) for status in ("success", "error")}
        self._starts = {until: _Histogram(START_BUCKETS) for until in ("ready", "first_call")}
        self._in_flight = 0
        self._started = self._started_at_last_check = 0
        self._cold_start_seconds = 0.0
        self._ready_at = time.monotonic()

    def ready(self, cold_start_seconds: float) -> None:
        """Record the time from process start to readiness."""
        self._cold_start_seconds = cold_start_seconds
        self._ready_at = time.monotonic()
        self._starts["ready"].add(cold_start_seconds)

    def begin(self) -> bool:
        """Record the start of an invocation. Return True for the instance's first one."""
        with self._lock:
            self._in_flight += 1
            self._started += 1
            self._has_begun.notify()
            if self._started > 1:
                return False
            self._starts["first_call"].add(self._cold_start_seconds + time.monotonic() - self._ready_at)
            return True

    def wait_for_invocation(self) -> None:
        """Wait while no invocation is running. The end of a wait counts as a check for a slow one."""
        with self._lock:
            if not self._in_flight:
                self._has_begun.wait()
                self._started_at_last_check = self._started

    def has_slow_invocation(self) -> bool:
        """Return whether a running invocation had already started at the previous check."""
        with self._lock:
            started_since, self._started_at_last_check = (
                self._started - self._started_at_last_check,
                self._started,
            )
            return self._in_flight > started_since

    def end(self, seconds: float, error_type: str | None, trace_id: str = "") -> None:
        """Record the end of an invocation. `error_type` is None on success."""
        with self._lock:
            self._in_flight -= 1
            self._durations["success" if error_type is None else "error"].add(seconds, trace_id)
        if error_type is not None:
            self.error(error_type)

    def count_crashes(self, count: int) -> None:
        """Count the invocations that ended with an earlier process. Their duration is unknown."""
        for _ in range(count):
            self._durations["error"].add(0.0)
            self.error("runtime")

    def error(self, error_type: str) -> None:
        """Count an error, even if the request never reached the handler."""
        with self._lock:
            self._errors[error_type] = self._errors.get(error_type, 0) + 1

    def render(self, *, open_metrics: bool = False) -> str:
        """Render all metrics in the Prometheus text format or in OpenMetrics."""
        with self._lock:
            page = _Exposition(self._labels, open_metrics)
            page.head("invocations_total", "counter", "Handler invocations by outcome.")
            for status, histogram in self._durations.items():
                page.line("invocations_total", f'status="{status}"', sum(histogram.counts))
            page.head("errors_total", "counter", "Errors by type.")
            for kind, count in self._errors.items():
                page.line("errors_total", f'error_type="{kind}"', count)
            page.head("cold_starts_total", "counter", "Cold starts (first invocations of an instance).")
            page.line("cold_starts_total", "", min(1, self._started))
            page.histograms(
                "duration_seconds", "status", self._durations, "Duration of handler invocations in seconds."
            )
            page.head("in_flight", "gauge", "Handler invocations in progress.")
            page.line("in_flight", "", self._in_flight)
            page.head("cold_start_seconds", "gauge", "Seconds from process start to readiness.")
            page.line("cold_start_seconds", "", round(self._cold_start_seconds, 4))
            text = "Seconds from process start to readiness and to the first invocation."
            page.histograms("start_duration_seconds", "until", self._starts, text)
            return page.text()


class _Histogram:
    """Counts per bucket, with an infinite last bucket, and each bucket's latest trace."""

    def __init__(self, bounds: Sequence[float]) -> None:
        self.bounds = bounds
        self.counts = [0] * (len(bounds) + 1)
        self.seconds = 0.0
        self._exemplars: dict[int, tuple[str, float, float]] = {}

    def add(self, seconds: float, trace_id: str = "") -> None:
        index = bisect.bisect_left(self.bounds, seconds)
        self.counts[index] += 1
        self.seconds += seconds
        if trace_id:
            self._exemplars[index] = (trace_id, seconds, time.time())

    def buckets(self) -> Iterator[tuple[float, int, str]]:
        """Yield each upper bound, its cumulative count, and its exemplar or an empty string."""
        counts = itertools.accumulate(self.counts)
        for index, (bound, count) in enumerate(zip((*self.bounds, float("inf")), counts, strict=True)):
            exemplar = ""
            if index in self._exemplars:
                trace_id, seconds, timestamp = self._exemplars[index]
                exemplar = f' # {{trace_id="{trace_id}"}} {seconds:.6f} {timestamp:.3f}'
            yield bound, count, exemplar


class _Exposition:
    """Builds the text of a metrics response."""

    def __init__(self, labels: str, open_metrics: bool) -> None:
        self._labels = labels
        self._is_openmetrics = open_metrics
        self._lines: list[str] = []

    def head(self, name: str, kind: str, text: str) -> None:
        family = f"{_PREFIX}_{name.removesuffix('_total') if self._is_openmetrics else name}"
        self._lines += [f"# HELP {family} {text}", f"# TYPE {family} {kind}"]

    def line(self, name: str, label: str, value: float, exemplar: str = "") -> None:
        labels = f"{self._labels},{label}" if label else self._labels
        self._lines.append(f"{_PREFIX}_{name}{{{labels}}} {value}{exemplar if self._is_openmetrics else ''}")

    def histograms(self, name: str, label: str, histograms: dict[str, _Histogram], text: str) -> None:
        self.head(name, "histogram", text)
        for value, histogram in histograms.items():
            for bound, count, exemplar in histogram.buckets():
                labels = f'{label}="{value}",le="{self._format_bound(bound)}"'
                self.line(f"{name}_bucket", labels, count, exemplar)
            self.line(f"{name}_sum", f'{label}="{value}"', round(histogram.seconds, 6))
            self.line(f"{name}_count", f'{label}="{value}"', sum(histogram.counts))

    def text(self) -> str:
        return "\n".join([*self._lines, *(["# EOF"] if self._is_openmetrics else []), ""])

    def _format_bound(self, bound: float) -> str:
        """Format a bucket bound. OpenMetrics requires a decimal point in whole numbers."""
        if bound == float("inf"):
            return "+Inf"
        return repr(bound) if self._is_openmetrics else f"{bound:g}"


def _escape(value: str) -> str:
    return value.replace("\\", r"\\").replace('"', r"\"").replace("\n", r"\n")


def memory_mb() -> float:
    """Return the resident memory in MB. Cached for a second, as it costs four system calls."""
    return _resident_mb(int(time.monotonic()))


@functools.lru_cache(maxsize=1)
def _resident_mb(_second: int) -> float:
    try:
        with open("/proc/self/statm", "rb", buffering=0) as file:  # Buffering doubles the system calls.
            return round(int(file.read(256).split()[1]) * 4096 / 1e6, 1)
    except OSError:  # /proc is not available.
        return 0.0
