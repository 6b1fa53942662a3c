"""The parts of the service, which all its endpoints are given."""

from dataclasses import dataclass

from automation.app import Automation
from service.dead_letter_client import DeadLetters
from service.event_handler import CloudEventHandler
from service.health import Health
from service.metrics import Metrics
from service.request_body import ReadBody
from service.settings import AppSettings


@dataclass(frozen=True, kw_only=True)
class Service:
    """What `service.app` has put together."""

    settings: AppSettings
    automation: Automation
    cloud_events: CloudEventHandler
    letters: DeadLetters
    health: Health
    metrics: Metrics
    read: ReadBody
