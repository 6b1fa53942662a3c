"""The wrapper's settings, read once from the environment."""

import math
import re
from collections.abc import Mapping
from typing import NamedTuple

from .limits import MAX_DELIVERY_BYTES

LOG_LEVELS = ("debug", "info", "warning", "error")
_MIN_DRAIN_SECONDS = 30.0
_REPLY_SECONDS = 5.0
"""Time allowed after an invocation's timeout for sending the timeout response."""
_WEB = "web:"
_LEVEL_ALIASES = {"warn": "warning"}
_NUMBER = re.compile(r"[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?", re.ASCII | re.IGNORECASE)


class InvalidSettings(Exception):
    """The environment variables are invalid. The message lists every problem."""


class Settings(NamedTuple):
    """The settings of this instance. Durations are in seconds, and sizes are in bytes."""

    function_name: str
    """FUNCTION_NAME, or Knative's K_SERVICE if it is not set. Required."""
    function_namespace: str
    """FUNCTION_NAMESPACE. Required."""
    third_party_id: str = ""
    parser_id: str = ""
    knative_revision: str = ""
    """K_REVISION, which Knative sets."""
    handler: str = "parser.handler"
    """HANDLER: `module.function`; see handlers.py for the fallbacks."""
    web: bool = False
    """Whether HANDLER starts with `web:`, which marks an HTTP function; see `web_routes.py`."""
    host: str = ""
    """HOST: the address to listen on. If empty, all IPv4 and IPv6 addresses are used."""
    port: int = 8080
    timeout_seconds: float = 60.0
    """TIMEOUT_SECONDS: the time limit of one invocation. It is at most a week, as for a Job."""
    drain_seconds: float = 65.0
    """DRAIN_SECONDS: how long requests in flight may take to finish after SIGTERM."""
    max_concurrency: int = 100
    """MAX_CONCURRENCY: the limit of concurrent invocations. Others wait, at most for their timeout."""
    max_body_bytes: int = MAX_DELIVERY_BYTES
    """MAX_BODY_BYTES: the largest request body."""
    log_level: str = "info"
    handler_event: str = "mixed"
    """HANDLER_EVENT: the format of the handler's first argument.

    `data` passes the event's data, and is used for all new functions. For `mixed`, see `mixed_events.py`.
    """
    has_aws_variables: bool = False
    """HANDLER_AWS_VARIABLES: whether the function gets AWS Lambda's environment variables."""
    durable: str = "false"
    """DURABLE: `true` for a durable function (see `durable.py`), or `replays` if it only runs replay checks.
    """
    durable_url: str = ""
    """AWS_ENDPOINT_URL_LAMBDA: the control plane's endpoint for durable runs."""
    report_context: bool = False
    """REPORT_CONTEXT: replies contain the event's `contextId`, and are delivered to the scheduler even after
    a failure.
    """
    report_refused: bool = False
    """REPORT_REFUSED: responses that permanently reject an event embed it, for the dead-letter sink."""


def settings_from(environ: Mapping[str, str]) -> Settings:
    """Read the settings. Raises InvalidSettings with every problem found."""
    reader = _Reader(environ)
    handler = environ.get("HANDLER") or "parser.handler"
    timeout = reader.number("TIMEOUT_SECONDS", 60.0, 0.01, 604_800)
    settings = Settings(
        function_name=reader.required("FUNCTION_NAME", "K_SERVICE"),
        function_namespace=reader.required("FUNCTION_NAMESPACE"),
        third_party_id=environ.get("THIRD_PARTY_ID", ""),
        parser_id=environ.get("PARSER_ID", ""),
        knative_revision=environ.get("K_REVISION", ""),
        handler=handler.removeprefix(_WEB),
        web=handler.startswith(_WEB),
        host=environ.get("HOST", ""),
        port=reader.integer("PORT", 8080, 0, 65535),
        timeout_seconds=timeout,
        drain_seconds=reader.number(
            "DRAIN_SECONDS", max(_MIN_DRAIN_SECONDS, timeout + _REPLY_SECONDS), 0, 3600
        ),
        max_concurrency=reader.integer("MAX_CONCURRENCY", 100, 1, 10_000),
        max_body_bytes=reader.integer("MAX_BODY_BYTES", MAX_DELIVERY_BYTES, 1, 1024**3),
        log_level=reader.level("LOG_LEVEL", "info"),
        handler_event=reader.choice("HANDLER_EVENT", "mixed", "data"),
        has_aws_variables=reader.flag("HANDLER_AWS_VARIABLES"),
        durable=reader.choice("DURABLE", "false", "true", "replays"),
        durable_url=environ.get("AWS_ENDPOINT_URL_LAMBDA", ""),
        report_context=reader.flag("REPORT_CONTEXT"),
        report_refused=reader.flag("REPORT_REFUSED"),
    )
    if settings.web and settings.durable != "false":
        reader.problems.append(
            "a durable function cannot serve HTTP requests; remove spec.durable or spec.http"
        )
    if reader.problems:
        raise InvalidSettings("; ".join(reader.problems))
    return settings


def is_tracing_enabled(environ: Mapping[str, str]) -> bool:
    """Return whether a collector is configured. `tracing` reads the other variables."""
    endpoints = ("OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
    return environ.get("OTEL_SDK_DISABLED", "").lower() != "true" and any(map(environ.get, endpoints))


class _Reader:
    def __init__(self, environ: Mapping[str, str]) -> None:
        self._environ = environ
        self.problems: list[str] = []

    def required(self, *names: str) -> str:
        value = next((self._environ[name] for name in names if self._environ.get(name)), "")
        if not value:
            self.problems.append(f"{names[0]} is not set; the platform sets it when it deploys the function")
        return value

    def integer(self, name: str, default: int, low: int, high: int) -> int:
        return int(self.number(name, default, low, high, whole=True))

    def number(self, name: str, default: float, low: float, high: float, *, whole: bool = False) -> float:
        text = self._environ.get(name)
        if not text:
            return default
        value = float(text) if _NUMBER.fullmatch(text) else -math.inf
        if low <= value <= high and (value.is_integer() or not whole):
            return value
        self.problems.append(f"{name} is {text!r}; expected a number from {low} to {high}")
        return default

    def choice(self, name: str, default: str, *alternatives: str) -> str:
        text = self._environ.get(name) or default
        if text not in (default, *alternatives):
            self.problems.append(f"{name} is {text!r}; allowed values: {', '.join((default, *alternatives))}")
        return text

    def flag(self, name: str) -> bool:
        return self.choice(name, "false", "true") == "true"

    def level(self, name: str, default: str) -> str:
        text = (self._environ.get(name) or default).lower()
        value = _LEVEL_ALIASES.get(text, text)
        if value not in LOG_LEVELS:
            self.problems.append(f"{name} is {text!r}; allowed values: {', '.join(LOG_LEVELS)}")
        return value
