"""The dependencies that all endpoints of the control plane receive."""

from collections.abc import Callable
from dataclasses import dataclass

from starlette.requests import Request

from automation.concurrency.threads import BoundedExecutor
from service.auth.data_access import DataAccess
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
    """What endpoints share. `service.app` passes each of them the other components that it uses."""

    settings: AppSettings
    readers: BoundedExecutor
    """Threads for the blocking calls of requests."""
    data_access: Callable[[Request], DataAccess]
    """Returns the filter for the event data that a request's sender may see."""
    cloud_events: CloudEventHandler
    event_quota: EventQuota
    letters: DeadLetterGateway
    health: Health
    metrics: Metrics
    read: ReadBody
    throttle: Throttle
