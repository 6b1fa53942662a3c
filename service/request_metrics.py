"""Metrics of HTTP requests, which every server has. Imports no other part of the service."""

from typing import Final

from prometheus_client import CollectorRegistry, Counter, Histogram
from prometheus_client.exposition import choose_encoder

REQUEST_BUCKETS: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
"""Seconds; finest around 100 ms, the objective for a reply."""

METHODS: Final = frozenset(("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"))
"""Values of the label `method`; any other method is `other`."""


class RequestMetrics:
    """Metrics of requests and errors, in a registry to which each server adds its own."""

    def __init__(self) -> None:
        self.registry = CollectorRegistry()
        self.requests = Counter(
            "http_requests_total", "HTTP requests.", ("method", "path", "status"), registry=self.registry
        )
        self.request_seconds = Histogram(
            "http_request_duration_seconds",
            "HTTP requests, by duration.",
            ("method", "path"),
            registry=self.registry,
            buckets=REQUEST_BUCKETS,
        )
        """Without long-lived responses, which have `untimed` in their scope."""
        self.errors = Counter(
            "errors_total", "Requests answered with an error.", ("error_type",), registry=self.registry
        )

    def render(self, accept: str, registry: CollectorRegistry | None = None) -> tuple[bytes, str]:
        """Return the metrics and their content type, in the format that an Accept header asks for."""
        encode, content_type = choose_encoder(accept)
        return encode(registry or self.registry), content_type
