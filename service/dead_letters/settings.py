"""Reads the dead-letter service's settings from environment variables.

All errors are reported together. `components.manifests.amqp_variables` declares the variables.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from automation.dead_letters.manager import ReplayPolicy
from automation.dead_letters.rabbitmq import RabbitmqSettings
from automation.events.size_limits import MAX_MESSAGE_BYTES
from components.manifests.amqp_variables import DeadLetterVariables, FolderSettings, Server
from service.config.http_settings import ProgramSettings, read_http
from service.config.variables import Variables


@dataclass(frozen=True, kw_only=True)
class Settings(ProgramSettings, DeadLetterVariables):
    """The dead-letter service's settings."""

    folder: FolderSettings | None
    """The folder for file-based storage. If None, dead letters are stored in RabbitMQ."""
    rabbitmq: RabbitmqSettings | None
    rules: ReplayPolicy


def read(environ: Mapping[str, str]) -> Settings:
    """Return the settings. Raises SettingsError with all errors."""
    variables = Variables(environ)
    environment = variables.values(Settings, "environment").get("environment", Settings.environment)
    has_folder = bool(variables.values(FolderSettings, "folder", required=()))
    has_consumer = bool(variables.values(RabbitmqSettings, "internal_queue"))
    promises_replays = bool(variables.values(Settings, "replay_seconds").get("replay_seconds"))
    settings = Settings(
        http=read_http(variables, environment, MAX_MESSAGE_BYTES),
        rules=ReplayPolicy(
            **variables.values(ReplayPolicy), has_consumer=has_consumer, promises_replays=promises_replays
        ),
        folder=variables.group(FolderSettings) if has_folder else None,
        rabbitmq=None if has_folder else _read_rabbitmq(variables),
        **variables.values(Settings),
    )
    variables.check()
    return settings


def read_server(variables: Variables) -> Server:
    """Read the RabbitMQ address and credentials. Errors are collected in `variables`."""
    values = variables.values(Server)
    variables.check_pair(Server, values, "certificate_file", "key_file")
    return Server(**values)


def _read_rabbitmq(variables: Variables) -> RabbitmqSettings:
    server, values = read_server(variables), variables.values(RabbitmqSettings)
    values.setdefault("poison_queue", f"{values['queue']}-poison")
    return RabbitmqSettings(**values, server=server)
