"""Metrics of HTTP requests, which every server has. Imports no other part of the service."""

from typing import Final

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, ProcessCollector
from prometheus_client.exposition import choose_encoder
from starlette.requests import Request
from starlette.responses import Response

REQUEST_BUCKETS: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
"""Seconds; finest around 100 ms, the objective for a reply."""

METHODS: Final = frozenset(("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"))
"""Values of the label `method`; any other method is `other`."""


class RequestMetrics:
    """Metrics of the process, its requests and errors, in a registry to which each server adds its own."""

    def __init__(self) -> None:
        self.registry = CollectorRegistry()
        ProcessCollector(registry=self.registry)
        self.requests = self._counter("http_requests_total", "HTTP requests.", "method", "path", "status")
        self.request_seconds = self._histogram(
            "http_request_duration_seconds", "HTTP requests, by duration.", REQUEST_BUCKETS, "method", "path"
        )
        """Without long-lived responses, which have `untimed` in their scope."""
        self.errors = self._counter("errors_total", "Requests answered with an error.", "error_type")

    def render(self, accept: str, registry: CollectorRegistry | None = None) -> tuple[bytes, str]:
        """Return the metrics and their content type, in the format that an Accept header asks for."""
        encode, content_type = choose_encoder(accept)
        return encode(registry or self.registry), content_type

    async def scrape(self, request: Request, registry: CollectorRegistry | None = None) -> Response:
        """Answer Prometheus."""
        body, content_type = self.render(request.headers.get("accept", ""), registry)
        return Response(body, headers={"content-type": content_type})

    def _counter(self, name: str, text: str, *labels: str) -> Counter:
        return Counter(name, text, labels, registry=self.registry)

    def _gauge(self, name: str, text: str, *labels: str) -> Gauge:
        return Gauge(name, text, labels, registry=self.registry)

    def _histogram(self, name: str, text: str, buckets: tuple[float, ...], *labels: str) -> Histogram:
        return Histogram(name, text, labels, buckets=buckets, registry=self.registry)
