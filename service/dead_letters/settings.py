"""Reads the dead-letter service's settings from environment variables.

All errors are reported together. docs/reference/environment-variables.md lists the variables.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from automation.dead_letters.local_folder import FolderSettings
from automation.dead_letters.manager import ReplayPolicy
from automation.dead_letters.rabbitmq import RabbitmqSettings
from automation.dead_letters.rabbitmq_connections import Server
from automation.events.size_limits import MAX_MESSAGE_BYTES
from service.config.http_settings import ProgramSettings, read_http
from service.config.variables import AMQP_URL, LABEL, PATH, QUEUE, WEB_URL, Variables

MAX_STORE_RETRY_SECONDS: Final = 25.0
"""How long storing an event is retried before its sender gets an error.

This is below the delivery timeout of 30 seconds. eventing-rabbitmq's dispatcher drops a dead letter after six
attempts. Immediate errors would exhaust those attempts in half a minute. Delayed errors stretch them to three
minutes.
"""

IN_FLIGHT_BYTES: Final = 16 * 1024 * 1024
"""Memory budget for request bodies.

An event uses up to four times its size in memory, so this allows for 64 MiB of the container's 128 MiB. The
process itself uses 40 MiB.
"""


@dataclass(frozen=True, kw_only=True)
class Settings(ProgramSettings):
    """The dead-letter service's settings."""

    folder: FolderSettings | None
    """The folder for file-based storage. If None, dead letters are stored in RabbitMQ."""
    rabbitmq: RabbitmqSettings | None
    rules: ReplayPolicy
    replay_seconds: float
    retries: int
    patience_seconds: float
    in_flight_bytes: int


def read(environ: Mapping[str, str]) -> Settings:
    """Return the settings. Raises SettingsError with all errors."""
    variables = Variables(environ)
    environment = variables.text("ENVIRONMENT", LABEL) or "dev"
    internal_queue = variables.text("INTERNAL_QUEUE", QUEUE)
    settings = Settings(
        log_level=variables.log_level(),
        http=read_http(variables, environment, MAX_MESSAGE_BYTES),
        rules=(rules := _read_replay_policy(variables, has_consumer=bool(internal_queue))),
        folder=(folder := _folder(variables, rules)),
        rabbitmq=None if folder else _rabbitmq(variables, internal_queue),
        replay_seconds=variables.seconds("REPLAY_INTERVAL_SECONDS", 0, minimum=0),
        retries=variables.integer("DELIVERY_RETRIES", 5, minimum=0, maximum=1000),
        patience_seconds=variables.seconds("PATIENCE_SECONDS", MAX_STORE_RETRY_SECONDS, minimum=0),
        in_flight_bytes=variables.integer("IN_FLIGHT_BYTES", IN_FLIGHT_BYTES, minimum=1024, maximum=1024**3),
    )
    variables.check()
    return settings


def read_server(variables: Variables) -> Server:
    """Read the RabbitMQ address and credentials. Errors are collected in `variables`."""
    names = ("RABBITMQ_CA_FILE", "RABBITMQ_CERT_FILE", "RABBITMQ_KEY_FILE")
    authority, certificate, key = map(variables.path, names)
    if bool(certificate) != bool(key):
        variables.problems.append(f"{names[1]} and {names[2]}: only one is set; set both or neither")
    return Server(
        url=variables.required("RABBITMQ_URL", AMQP_URL),
        username_file=Path(variables.required("RABBITMQ_USERNAME_FILE", PATH)),
        password_file=Path(variables.required("RABBITMQ_PASSWORD_FILE", PATH)),
        ca_file=authority,
        certificate_file=certificate,
        key_file=key,
    )


def _folder(variables: Variables, rules: ReplayPolicy) -> FolderSettings | None:
    folder = variables.path("DLQ_FOLDER")
    if folder is None:
        return None
    target = variables.required("TARGET_URL", WEB_URL)
    return FolderSettings(folder=folder, target_url=target, most_replays=rules.most_replays)


def _rabbitmq(variables: Variables, internal_queue: str) -> RabbitmqSettings:
    server = read_server(variables)
    exchange = variables.required("DLQ_EXCHANGE", QUEUE)
    queue = variables.required("DLQ_NAME", QUEUE)
    return RabbitmqSettings(
        server=server,
        exchange=exchange,
        queue=queue,
        poison_queue=variables.text("DLQ_POISON_NAME", QUEUE) or f"{queue}-poison",
        target_exchange=variables.text("TARGET_EXCHANGE", QUEUE) or "cloud-events",
        target_queue=variables.required("TARGET_QUEUE", QUEUE),
        internal_queue=internal_queue,
    )


def _read_replay_policy(variables: Variables, *, has_consumer: bool) -> ReplayPolicy:
    default = ReplayPolicy()
    gap_ms = variables.integer("REPLAY_DELAY_MS", 100, minimum=0, maximum=60_000)
    return ReplayPolicy(
        most_replays=variables.integer("REPLAY_MAX_REPLAYS", default.most_replays, minimum=1, maximum=100),
        first_wait_seconds=variables.seconds(
            "REPLAY_FIRST_WAIT_SECONDS", default.first_wait_seconds, minimum=0
        ),
        most_waiting=variables.integer(
            "REPLAY_MAX_WAITING", default.most_waiting, minimum=0, maximum=1_000_000
        ),
        gap_seconds=gap_ms / 1000,
        batch=variables.integer("REPLAY_BATCH_SIZE", default.batch, minimum=1, maximum=1000),
        has_consumer=has_consumer,
    )
