"""Environment variables of OpenTelemetry SDKs: collector, service name and sampling.

OpenTelemetry defines the names and values (configuration/sdk-environment-variables.md and
protocol/exporter.md). Metrics are scraped and logs are read from standard output, so their exporters are off.
"""

from collections.abc import Mapping
from typing import Final
from urllib.parse import quote

from components.manifests.containers import from_field, literal, variables
from components.manifests.control_plane_variables import ControlPlaneVariables
from components.manifests.metadata import Manifest
from kn_common.variables import to_variables

GRPC_PORT: Final = 4317
HTTP_PORT: Final = 4318

_POD_NAME: Final = "OTEL_POD_NAME"
_ATTRIBUTES: Final = "OTEL_RESOURCE_ATTRIBUTES"


def environment(
    *, service: str, environment: str, namespace: str, endpoint: str, trace_ratio: float
) -> list[Manifest]:
    """Return a container's variables, or an empty list if there is no endpoint.

    `endpoint` is the URL of an OTLP collector. Its port selects the protocol: 4317 for gRPC, 4318 for HTTP.
    `trace_ratio` is the fraction of traces, from 0 to 1, that is sampled if the caller made no sampling
    decision.
    """
    values = of_function(
        service=service,
        environment=environment,
        namespace=namespace,
        endpoint=endpoint,
        trace_ratio=trace_ratio,
    )
    if not values:
        return []
    # The kubelet expands `$(…)` from variables that come earlier in the list.
    attributes = f"{literal(values.pop(_ATTRIBUTES))},k8s.pod.name=$({_POD_NAME})"
    return [
        from_field(_POD_NAME, "metadata.name"),
        *variables(values),
        {"name": _ATTRIBUTES, "value": attributes},
    ]


def of_function(
    *, service: str, environment: str, namespace: str, endpoint: str, trace_ratio: float
) -> dict[str, str]:
    """Return a function's variables. Knative does not allow references to fields of the pod."""
    if not endpoint:
        return {}
    attributes = {
        "service.namespace": "knative-lambda",
        "deployment.environment": environment,
        "k8s.namespace.name": namespace,
    }
    return {
        "OTEL_SERVICE_NAME": service,
        "OTEL_EXPORTER_OTLP_ENDPOINT": endpoint,
        "OTEL_EXPORTER_OTLP_PROTOCOL": "grpc" if endpoint.endswith(f":{GRPC_PORT}") else "http/protobuf",
        "OTEL_TRACES_EXPORTER": "otlp",
        "OTEL_METRICS_EXPORTER": "none",
        "OTEL_LOGS_EXPORTER": "none",
        "OTEL_PROPAGATORS": "tracecontext,baggage",
        "OTEL_TRACES_SAMPLER": "parentbased_traceidratio",
        "OTEL_TRACES_SAMPLER_ARG": f"{trace_ratio:g}",
        _ATTRIBUTES: ",".join(f"{name}={quote(value, safe='')}" for name, value in attributes.items()),
    }


def control_plane_tracing_variables(endpoint: str, trace_ratio: float) -> Mapping[str, str]:
    """Return the control plane's variables for its functions' traces."""
    if not endpoint:
        return {}
    return to_variables(
        ControlPlaneVariables,
        function_otlp_endpoint=over_http(endpoint),
        function_trace_ratio=f"{trace_ratio:g}",
    )


def over_http(endpoint: str) -> str:
    """Return the collector's URL for OTLP over HTTP, the only protocol of the functions' wrappers."""
    host = endpoint.removesuffix(f":{GRPC_PORT}")
    return endpoint if host == endpoint else f"{host}:{HTTP_PORT}"
