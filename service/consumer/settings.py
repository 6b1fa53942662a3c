"""Reads the consumer's settings from environment variables, and reports all errors together.

`components.manifests.amqp_variables` declares the variables.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from automation.consumer.config import DispatcherConfig
from automation.consumer.routes import Routes
from automation.events.size_limits import MAX_EVENT_BYTES
from components import naming
from components.manifests.amqp_variables import ConsumerVariables, Server
from service.config.http_settings import ProgramSettings, read_http
from service.config.variables import Variables
from service.dead_letters.settings import read_server


@dataclass(frozen=True, kw_only=True)
class Settings(ProgramSettings, ConsumerVariables):
    """The consumer's settings."""

    server: Server
    route: DispatcherConfig


def read(environ: Mapping[str, str]) -> Settings:
    """Return the settings. Raises SettingsError with all errors."""
    variables = Variables(environ)
    values = variables.values(Settings)
    environment = values.get("environment", Settings.environment)
    routes = {"namespace": naming.namespace(environment)} | variables.values(Routes)
    dispatcher = variables.values(DispatcherConfig, required=["queue", "dead_letter_exchange"])
    dispatcher.setdefault("routing_retries", dispatcher.get("retries", DispatcherConfig.retries))
    settings = Settings(
        **values,
        http=read_http(variables, environment, MAX_EVENT_BYTES),
        server=read_server(variables),
        route=DispatcherConfig(**dispatcher, routes=Routes(**routes)),
    )
    variables.check()
    return settings
