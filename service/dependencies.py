"""The dependencies that all endpoints of the control plane receive."""

from dataclasses import dataclass

from automation.app import Automation
from service.dead_letter_client import DeadLetterGateway
from service.event_handler import CloudEventHandler
from service.event_quota import EventQuota
from service.health import Health
from service.metrics import Metrics
from service.request_body import ReadBody
from service.settings import AppSettings
from service.throttle import Throttle


@dataclass(frozen=True, kw_only=True)
class ServiceDependencies:
    """The components that `service.app` assembles."""

    settings: AppSettings
    automation: Automation
    cloud_events: CloudEventHandler
    event_quota: EventQuota
    letters: DeadLetterGateway
    health: Health
    metrics: Metrics
    read: ReadBody
    throttle: Throttle
