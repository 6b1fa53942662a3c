"""Reads the consumer's settings from environment variables, and reports all errors together.

docs/reference/environment-variables.md lists the variables.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from automation.consumer.config import DispatcherConfig
from automation.consumer.routes import Routes
from automation.dead_letters.rabbitmq_connections import Server
from automation.events.size_limits import MAX_EVENT_BYTES
from automation.events.string_formats import Syntax
from components import naming
from service.config.http_settings import ProgramSettings, read_http
from service.config.variables import EVENT_TYPES, FUNCTION_URL, LABEL, QUEUE, WEB_URL, Variables
from service.dead_letters.settings import IN_FLIGHT_BYTES, read_server


def _is_webhook_table(text: str) -> bool:
    try:
        table = json.loads(text)
    except ValueError:
        return False
    return isinstance(table, dict) and all(
        isinstance(url, str) and WEB_URL.accepts(url) for url in table.values()
    )


_WEBHOOKS: Final = Syntax("a JSON object with an http or https URL for each event type", _is_webhook_table)


@dataclass(frozen=True, kw_only=True)
class Settings(ProgramSettings):
    """The consumer's settings."""

    server: Server
    route: DispatcherConfig
    exchange: str
    """EVENTS_EXCHANGE: exchange for events that arrive over HTTP."""
    in_flight_bytes: int
    """IN_FLIGHT_BYTES: memory for events that are being received over HTTP."""


def read(environ: Mapping[str, str]) -> Settings:
    """Return the settings. Raises SettingsError with all errors."""
    variables = Variables(environ)
    environment = variables.text("ENVIRONMENT", LABEL) or "dev"
    log_level = variables.log_level()
    http = read_http(variables, environment, MAX_EVENT_BYTES)
    retries = variables.integer("DELIVERY_RETRIES", 5, minimum=0, maximum=100)
    route = DispatcherConfig(
        queue=variables.required("EVENTS_QUEUE", QUEUE),
        routes=_read_routes(variables, environment),
        reply_exchange=variables.text("REPLY_EXCHANGE", QUEUE),
        dead_letter_exchange=variables.required("DLQ_EXCHANGE", QUEUE),
        checks_responses=variables.flag("TENANT_ISOLATION") or False,
        prefetch=variables.integer("PREFETCH", 10, minimum=1, maximum=1000),
        backlog_bytes=variables.integer(
            "BACKLOG_BYTES", DispatcherConfig.backlog_bytes, minimum=1024, maximum=1024**4
        ),
        backlog_queues=variables.integer("BACKLOG_QUEUES", 16, minimum=1, maximum=256),
        is_draining=variables.flag("DRAIN_ONLY") or False,
        retries=retries,
        routing_retries=variables.integer("ROUTING_RETRIES", retries, minimum=0, maximum=100),
        first_wait_seconds=variables.seconds("DELIVERY_FIRST_WAIT_SECONDS", 1, minimum=0),
        most_replays=variables.integer("REPLAY_MAX_REPLAYS", 3, minimum=1, maximum=100),
    )
    server = read_server(variables)
    exchange = variables.text("EVENTS_EXCHANGE", QUEUE) or "cloud-events"
    in_flight = variables.integer("IN_FLIGHT_BYTES", IN_FLIGHT_BYTES, minimum=1024, maximum=1024**3)
    variables.check()
    return Settings(
        log_level=log_level,
        http=http,
        server=server,
        route=route,
        exchange=exchange,
        in_flight_bytes=in_flight,
    )


def _read_routes(variables: Variables, environment: str) -> Routes:
    types = variables.text("SUBSCRIBER_TYPES", EVENT_TYPES)
    return Routes(
        service_url=variables.required("SUBSCRIBER_URL", WEB_URL),
        service_types=frozenset(filter(None, types.split(","))),
        custom_events_url=variables.text("FOREIGN_EVENTS_URL", WEB_URL),
        service_timeout_seconds=variables.seconds("DELIVERY_TIMEOUT_SECONDS", 30),
        function_url=variables.text("FUNCTION_URL", FUNCTION_URL),
        namespace=variables.text("NAMESPACE", LABEL) or naming.namespace(environment),
        function_timeout_seconds=variables.seconds("FUNCTION_TIMEOUT_SECONDS", 330),
        webhooks=tuple(json.loads(variables.text("WEBHOOKS", _WEBHOOKS) or "{}").items()),
    )
