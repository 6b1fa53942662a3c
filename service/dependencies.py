"""The dependencies that all endpoints of the control plane receive."""

from dataclasses import dataclass

from automation.app import Automation
from service.clients.dead_letter_client import DeadLetterGateway
from service.config.settings import AppSettings
from service.events.event_handler import CloudEventHandler
from service.events.event_quota import EventQuota
from service.http.request_body import ReadBody
from service.http.throttle import Throttle
from service.observability.metrics import Metrics
from service.servers.health import Health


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
