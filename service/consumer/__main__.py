"""Runs the consumer: `python -m service.consumer`.

Exit status: 0 after a graceful shutdown, 2 for wrong settings, 3 if the port is in use.
"""

import sys

from automation.consumer import Dispatcher, Ingress
from automation.dead_letters.rabbitmq import Link, RabbitmqLetters
from service import logs
from service.consumer.app import AppSettings, create_app
from service.consumer.metrics import Metrics
from service.consumer.settings import Settings, read
from service.server import Server, run


def main() -> int:
    """Deliver until a signal; return the exit status."""
    return run(read, server)


def server(settings: Settings) -> Server:
    """Return the consumer, ready to run. Raises CertificateUnusable."""
    logs.configure(settings.log_level)
    metrics, broker = Metrics(), settings.letters.server
    dispatcher = Dispatcher(broker, RabbitmqLetters(settings.letters), settings.route, metrics)
    app = create_app(dispatcher, Ingress(Link(broker), settings.exchange), metrics, app_settings(settings))
    return Server(app, settings.http, settings.environment)


def app_settings(settings: Settings) -> AppSettings:
    """Select the settings of the application."""
    return AppSettings(
        max_body_bytes=settings.http.max_body_bytes,
        body_timeout_seconds=settings.http.body_timeout_seconds,
        in_flight_bytes=settings.in_flight_bytes,
        grace_seconds=settings.http.shutdown_grace_seconds,
    )


if __name__ == "__main__":
    sys.exit(main())
