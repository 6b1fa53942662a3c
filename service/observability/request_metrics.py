"""The metrics that every server has: its process, its requests and its errors."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import product
from typing import Final, TypeVar

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, ProcessCollector
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.exposition import choose_encoder
from prometheus_client.registry import Collector
from starlette.requests import Request
from starlette.responses import Response

from automation.functions.waiting_outcomes import WaitingOutcomes

REQUEST_BUCKETS: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
"""Histogram buckets in seconds. They are finest around 100 ms, which is the SLO for a reply."""

_Metric = TypeVar("_Metric", Counter, Histogram)
DISCARDS_HELP: Final = "Events not kept because their tenant is above its share of the dead-letter queue."
"""The consumer and the dead-letter service both have this counter."""


class RequestMetrics:
    """Process, request and error metrics, in a registry to which each server adds its own.

    Each metric lists the label values whose series are initialized at startup. A series that first appeared
    with an error would have a rate of zero.
    """

    def __init__(self, errors: Iterable[str] = ()) -> None:
        self.registry = CollectorRegistry()
        ProcessCollector(registry=self.registry)
        self.requests = self._counter("http_requests_total", "HTTP requests.", method=(), path=(), status=())
        self.request_seconds = self._histogram(
            "http_request_duration_seconds",
            "Duration of HTTP requests.",
            REQUEST_BUCKETS,
            method=(),
            path=(),
        )
        """Excludes long-lived responses, which have `untimed` in their scope."""
        self.errors = self._counter(
            "errors_total", "HTTP requests that returned an error.", error_type=errors
        )

    def render(self, accept: str, registry: CollectorRegistry | None = None) -> tuple[bytes, str]:
        """Return the metrics and their content type, in the format that an Accept header asks for."""
        encode, content_type = choose_encoder(accept)
        return encode(registry or self.registry), content_type

    async def scrape(self, request: Request, registry: CollectorRegistry | None = None) -> Response:
        """Respond to a Prometheus scrape."""
        body, content_type = self.render(request.headers.get("accept", ""), registry)
        return Response(body, headers={"content-type": content_type})

    def watch(self, name: str, text: str, read: Callable[[], float]) -> None:
        """Add a gauge that is read at each scrape."""
        self._gauge(name, text).set_function(read)

    def _counter(self, name: str, text: str, **labels: Iterable[str]) -> Counter:
        return _initialize_series(Counter(name, text, labels, registry=self.registry), labels)

    def _histogram(
        self, name: str, text: str, buckets: Sequence[float], **labels: Iterable[str]
    ) -> Histogram:
        return _initialize_series(
            Histogram(name, text, labels, buckets=buckets, registry=self.registry), labels
        )

    def _gauge(self, name: str, text: str, *labels: str) -> Gauge:
        return Gauge(name, text, labels, registry=self.registry)


class WaitingOutcomesCollector(Collector):
    """The gauge of the consumer and the control plane for the outcomes that they retry."""

    def __init__(self, read: Callable[[], WaitingOutcomes]) -> None:
        self._read = read

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """Yield series only for the tenants whose callbacks fail."""
        text = "How long the oldest outcome of a tenant has waited for its callback."
        gauge = GaugeMetricFamily("knative_lambda_waiting_outcome_age_seconds", text, labels=["tenant"])
        for tenant, outcomes in self._read().by_tenant.items():
            if tenant or outcomes.error:
                gauge.add_metric([tenant], outcomes.age_seconds)
        yield gauge


class LostOutcomesCollector(Collector):
    """The gauge for `LostOutcomes.read`."""

    def __init__(self, read: Callable[[], Mapping[str, float]]) -> None:
        self._read = read

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """Yield series only for the tenants that have recently lost an outcome."""
        text = "Unix time at which an outcome of a tenant was last discarded."
        gauge = GaugeMetricFamily("dlq_outcome_discarded_timestamp_seconds", text, labels=["tenant"])
        for tenant, at in self._read().items():
            gauge.add_metric([tenant], at)
        yield gauge


def _initialize_series(metric: _Metric, labels: Mapping[str, Iterable[str]]) -> _Metric:
    for values in product(*labels.values()) if labels else ():
        metric.labels(*values)
    return metric
