"""Metrics, dashboards and traces."""

import re
from dataclasses import dataclass
from typing import ClassVar, Final

from components import naming
from components.settings import values
from components.settings.fields import Group, setting

OTLP_PORTS: Final = (4317, 4318)
"""OTLP ports of collectors: 4317 for gRPC, 4318 for HTTP."""

_LABEL: Final = re.compile(r"([a-z0-9.-]+/)?[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?")


def label_pairs(value: str) -> tuple[tuple[str, str], ...]:
    """Parse labels in the form `key=value`, separated by commas."""
    pairs = [part.strip().partition("=") for part in value.split(",")]
    if not all(_LABEL.fullmatch(key) and naming.is_label_value(text) for key, _, text in pairs):
        raise ValueError("expected labels such as release=prometheus, separated by commas")
    return tuple((key, text) for key, _, text in pairs)


def otlp(value: str) -> str:
    """Parse the URL of an OTLP collector. Its port selects gRPC or HTTP."""
    try:
        address = values.url(value)
    except ValueError:
        address = ""
    if not address.rstrip("/").endswith(tuple(f":{port}" for port in OTLP_PORTS)):
        raise ValueError("expected an http or https URL with port 4317 (gRPC) or 4318 (HTTP) and no path")
    return address.rstrip("/")


def ratio(value: str) -> float:
    """Parse a number from 0 to 1."""
    return _number(value, 0, 1)


def percent(value: str) -> float:
    """Parse an availability objective from 50 to 99.999 percent."""
    return _number(value, 50, 99.999)


def _number(value: str, minimum: float, maximum: float) -> float:
    if not re.fullmatch(r"\d{1,3}(\.\d{1,6})?", value) or not minimum <= float(value) <= maximum:
        raise ValueError(f"expected a number from {minimum:g} to {maximum:g}")
    return float(value)


@dataclass(frozen=True, kw_only=True)
class ObservabilitySettings(Group):
    """Monitors, alert rules, dashboards, traces and thresholds."""

    PREFIX: ClassVar[str] = "observability"

    enabled: bool = setting(values.flag, derived=lambda environment, _: environment != "local")
    """Whether the stack creates Prometheus monitors, alert rules and Grafana dashboards."""
    labels: tuple[tuple[str, str], ...] = setting(label_pairs, ())
    """Labels by which Prometheus selects the monitors and rules, such as `release=kube-prometheus-stack`.

    Type: list of `key=value`.
    """
    dashboard_labels: tuple[tuple[str, str], ...] = setting(label_pairs, (("grafana_dashboard", "1"),))
    """Labels by which Grafana's sidecar finds the dashboards.

    Type: list of `key=value`.
    """
    runbook_url: str = setting(values.url, "")
    """URL of the published runbook, which alerts link to.

    Default: the runbook's file name.
    """
    availability_percent: float = setting(percent, 99.9)
    """Service level objective: the percentage of events that are processed without an error.

    Type: number, 50 to 99.999.
    """
    build_seconds: int = setting(values.count, 90)
    """Service level objective: the time in seconds within which 95% of builds finish.

    An alert fires if it is exceeded.
    """
    dead_letters: int = setting(values.count, 100)
    """Number of dead letters above which a critical alert fires."""
    otlp_endpoint: str = setting(otlp, "")
    """URL of the OpenTelemetry collector.

    Port 4317 selects gRPC, and port 4318 selects HTTP. Functions always use HTTP on port 4318.

    Type: HTTP(S) URL with port 4317 or 4318.
    Default: none; no traces are exported.
    """
    trace_ratio: float = setting(ratio, 1.0)
    """Fraction of traces that are sampled when the caller has made no sampling decision.

    Type: number, 0 to 1.
    """
