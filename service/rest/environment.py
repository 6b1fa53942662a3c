"""Endpoints for the environment's status and for details of the responding replica."""

import asyncio
import contextlib
import datetime
import json
import math
import time
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from prometheus_client.parser import text_string_to_metric_families
from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.status import EnvironmentStatusJson
from automation.concurrency.requesters import PLATFORM, acting_as
from automation.errors import BacklogFull, DependencyUnavailable, PlatformError
from automation.functions.conditions import Condition
from automation.functions.environment_status import EnvironmentObservations, environment_conditions
from automation.functions.isolation_status import OFF, UNKNOWN
from automation.functions.lost_outcomes import LostOutcomes
from automation.functions.missed_work import DeadLetterReport
from automation.functions.trigger_status import DeliveryProblem
from automation.functions.waiting_outcomes import failing_callback_conditions
from automation.outbox.cloudevents import probe_event
from automation.outbox.sinks import EventRejected, EventSink
from automation.periodic.task_failures import SharedTaskFailures
from automation.periodic.task_leases import TaskCursor
from automation.ports import ImageRegistry
from automation.repair.renewals import Renewals
from automation.retention.image_count import ImageCount
from automation.retention.volume import StorageVolume
from automation.settings import AutomationSettings
from automation.status.backlogs import Backlogs, DeliveryReport
from automation.status.health_monitor import HealthMonitor
from automation.status.live_status import LiveStatus
from automation.updates.event_queues import EventQueues
from components.naming import stages
from kn_common.system import System
from service import VERSION
from service.dependencies import ServiceDependencies
from service.http.responses import JSONResponse
from service.routes.routing import Endpoint

CACHE_SECONDS: Final = 5.0
"""How long a check's result is cached, because each check sends an event to the Broker."""
CHECK_TIMEOUT_SECONDS: Final = 3.0
"""Timeout per component, so that a hanging component is reported and does not hide the others."""
STARTUP_GRACE_SECONDS: Final = 30.0
"""Startup time allowed for the dead-letter service, which starts together with the control plane."""
_DEPTH_METRICS: Final = ("dlq_depth_gauge", "dlq_poison_depth")
_TIMEOUT_MESSAGE: Final = f"no response within {CHECK_TIMEOUT_SECONDS:.0f} s"

_T = TypeVar("_T")


class EnvironmentStatus:
    """Checks the components that all functions depend on. Not thread-safe."""

    def __init__(
        self,
        service: ServiceDependencies,
        *,
        live_status: LiveStatus,
        backlogs: Backlogs,
        health_monitor: HealthMonitor,
        renewals: Renewals,
        task_failures: SharedTaskFailures,
        volume: StorageVolume,
        image_count: ImageCount,
        broker: EventSink,
        images: ImageRegistry,
        policy_check: TaskCursor,
        settings: AutomationSettings,
        system: System,
    ) -> None:
        self._live_status = live_status
        self._backlogs = backlogs
        self._health_monitor = health_monitor
        self._renewals = renewals
        self._task_failures = task_failures
        self._volume = volume
        self._image_count = image_count
        self._broker = broker
        self._images = images
        self._policy_check = policy_check
        self._settings = settings
        self._system = system
        self._readers = service.readers
        self._health = service.health
        self._dead_letters = service.letters
        self._started_at = time.monotonic()
        self._latest = EnvironmentObservations()
        self._lost_outcomes = LostOutcomes(system)
        """Outlasts a restart of the process that has reported a loss."""
        self._checked_at = -math.inf
        self._running_check: asyncio.Task[None] | None = None

    async def conditions(self, reader_scope: str, tenant_id: str) -> tuple[Condition, ...]:
        """Return the conditions that a reader may see. With a tenant ID, omit those of other stages."""
        conditions = environment_conditions(await self.observe(tenant_id or reader_scope))
        if reader_scope or not tenant_id:
            return conditions
        callbacks = failing_callback_conditions(stages.owner_of(tenant_id), self._latest.waiting_outcomes)
        return (*callbacks, *conditions)

    async def observe(self, tenant: str = "") -> EnvironmentObservations:
        """Return the result of a recent check. With a tenant, omit the functions of others."""
        if self._running_check is None and time.monotonic() - self._checked_at > CACHE_SECONDS:
            with acting_as(
                PLATFORM
            ):  # Everyone gets the result, so it must not depend on one tenant's share.
                self._running_check = asyncio.create_task(self._check())
        if self._running_check:
            # The check continues for other requests if this one is cancelled.
            await asyncio.wait([self._running_check])
        return _restrict(self._latest, tenant) if tenant else self._latest

    async def probe_broker(self) -> str:
        """Send the Broker an event without subscribers. Return the error, or an empty string."""
        return await self._probe(lambda: self._broker.send(probe_event(self._system)))

    async def find_unready_triggers(self) -> list[DeliveryProblem]:
        """Return why each of the platform's Triggers is not ready, or an empty list after a timeout."""
        return await _with_timeout(self._live_status.find_unready_triggers(), [])

    async def _probe(self, request: Callable[[], object]) -> str:
        try:
            await self._readers.call(request)
        except (BacklogFull, DependencyUnavailable, EventRejected) as error:
            return str(error)
        return ""

    async def _check(self) -> None:
        try:
            states, broker, triggers, observations, rabbitmq, (depths, report) = await asyncio.gather(
                self._check_stores(),
                _with_timeout(self.probe_broker(), _TIMEOUT_MESSAGE),
                self.find_unready_triggers(),
                asyncio.gather(
                    _with_timeout(self._live_status.backlog(), {}),
                    _with_timeout(self._read_delivery_report(), DeliveryReport()),
                    _with_timeout(self._read_isolation(), UNKNOWN),
                    self._backlogs.observe_outcomes(),
                ),
                _with_timeout(self._check_rabbitmq(), self._dead_letter_service_down(_TIMEOUT_MESSAGE)),
                self._observe_dead_letters(),
            )
            backlog, delivery, isolation, waiting = observations
            dead_letters, poison = depths
            self._lost_outcomes.merge(delivery.lost_outcomes)
            self._lost_outcomes.merge(report.lost_outcomes)
            self._lost_outcomes.merge(self._backlogs.stored_callbacks.lost.read())
            unavailable = {name: state for name, state in {**rabbitmq, **states}.items() if state != "ok"}
            self._latest = EnvironmentObservations(
                away=unavailable,
                failed_nodes=self._live_status.failed_nodes,
                shortages=self._live_status.shortages,
                broker=broker,
                waiting_outcomes=waiting,
                unready_triggers=triggers,
                stalled_seconds=delivery.stalled_seconds,
                alarm=delivery.alarm,
                backlog=backlog,
                unknown=sorted(map(str, self._health_monitor.unknown)),
                lagging=self._renewals.lagging,
                failing_tasks=list(map(vars, self._task_failures.current())),
                volume_shortage=self._volume.describe_shortage(),
                image_count=self._image_count.count,
                tenant_isolation=isolation,
                dead_letters=dead_letters,
                dead_letter_report=report,
                lost_outcomes=self._lost_outcomes.read(),
                poison=poison,
            )
        except PlatformError:  # This replica is saturated. A later request checks again.
            pass
        finally:
            self._checked_at, self._running_check = time.monotonic(), None

    async def _check_stores(self) -> dict[str, str]:
        """Return the states of the storage and the registry. Only builds and new pods need the registry."""
        states, registry = await asyncio.gather(
            _with_timeout(self._health.recent_states(), {}),
            _with_timeout(self._probe(self._images.check), _TIMEOUT_MESSAGE),
        )
        return {**states, "registry": registry or "ok"}

    async def _read_isolation(self) -> str:
        if not self._settings.tenants.isolation:
            return OFF
        if self._settings.closed_url:  # Otherwise, nothing keeps a stored result up to date.
            with contextlib.suppress(PlatformError):
                return (await self._readers.call(self._policy_check.position)).last or UNKNOWN
        return UNKNOWN

    async def _read_delivery_report(self) -> DeliveryReport:
        with contextlib.suppress(PlatformError):  # The probe reports a Broker that does not respond.
            return await self._backlogs.report() or DeliveryReport()
        return DeliveryReport()

    async def _check_rabbitmq(self) -> dict[str, str]:
        """Return the state of RabbitMQ, as the dead-letter service reports it."""
        if not self._dead_letters.is_enabled:
            return {}
        try:
            return dict(json.loads(await self._dead_letters.probe("/ready"))["dependencies"])
        except (PlatformError, ValueError, KeyError) as error:
            return self._dead_letter_service_down(str(error))

    def _dead_letter_service_down(self, reason: str) -> dict[str, str]:
        return {} if time.monotonic() - self._started_at < STARTUP_GRACE_SECONDS else {"dead letters": reason}

    async def _observe_dead_letters(self) -> tuple[tuple[int, ...], DeadLetterReport]:
        """Read the depths first, because a count hides the dead letters for a moment."""
        depths = await _with_timeout(self._read_depths(), ())
        if not depths:
            return (0, 0), DeadLetterReport()
        return depths, await self._backlogs.observe_dead_letters()

    async def _read_depths(self) -> tuple[int, ...]:
        """Read the dead-letter counts from metrics. Listing the queue would hide its messages."""
        values: dict[str, float] = {}
        with contextlib.suppress(PlatformError, ValueError):
            families = text_string_to_metric_families((await self._dead_letters.probe("/metrics")).decode())
            values = {
                family.name: family.samples[0].value for family in families if family.name in _DEPTH_METRICS
            }
        return tuple(
            int(count) if math.isfinite(count := values.get(name, 0)) else 0 for name in _DEPTH_METRICS
        )


def _restrict(observed: EnvironmentObservations, tenant: str) -> EnvironmentObservations:
    """Return the observations about shared components and about one tenant's functions.

    The errors of background tasks may name any function, and dead letters are counted for all tenants.
    """

    def is_visible(name: str) -> bool:
        return "/" in name and stages.includes(tenant, name.partition("/")[0])

    return EnvironmentObservations(
        away=observed.away,
        shortages={
            name: each._replace(quota="") for name, each in observed.shortages.items() if is_visible(name)
        },
        broker=observed.broker,
        unready_triggers=observed.unready_triggers,
        stalled_seconds=observed.stalled_seconds,
        alarm=observed.alarm,
        backlog={name: count for name, count in observed.backlog.items() if is_visible(name)},
        unknown=[name for name in observed.unknown if is_visible(name)],
        lagging=observed.lagging and [function for function in observed.lagging if is_visible(function.name)],
    )


def endpoints(
    service: ServiceDependencies, environment: EnvironmentStatus, event_queues: EventQueues
) -> list[Endpoint]:
    """Return the endpoints."""

    async def status(request: Request) -> Response:
        observed = await environment.observe(request.state.holder.tenant)
        conditions = [condition.as_json() for condition in environment_conditions(observed)]
        lagging = None if observed.lagging is None else [function.as_json() for function in observed.lagging]
        return JSONResponse(
            EnvironmentStatusJson(
                conditions=conditions, lagging_functions=lagging, tenant_isolation=observed.tenant_isolation
            )
        )

    async def broker(request: Request) -> Response:
        problem = await environment.probe_broker()
        triggers = [each.why for each in await environment.find_unready_triggers()]
        return JSONResponse(
            {"takes_events": not problem, "why": problem or None, "unready_triggers": triggers}
        )

    async def whoami(request: Request) -> Response:
        holder = request.state.holder
        return JSONResponse(
            {
                "name": holder.name or None,
                "rights": holder.sorted_permissions,
                **({"tenant": holder.tenant} if holder.tenant else {}),
                **({"temporary_only": True} if holder.temporary_only else {}),
                "environment": service.settings.environment,
                "namespace": service.settings.namespace,
                "version": VERSION,
            }
        )

    async def stats(request: Request) -> Response:
        queue_stats = event_queues.stats
        return JSONResponse(
            {
                "worker_count": queue_stats.workers,
                "queue_size": queue_stats.queue_depth,
                "max_queue_size": queue_stats.limit,
                "results_count": queue_stats.active,
                "is_shutdown": service.health.draining,
                "timestamp": datetime.datetime.now(datetime.UTC).isoformat(),
            }
        )

    return [
        Endpoint("GET", "/status", status),
        Endpoint("GET", "/broker", broker),
        Endpoint("GET", "/whoami", whoami),
        Endpoint("GET", "/async-jobs/stats", stats),
    ]


async def _with_timeout(check: Awaitable[_T], default: _T) -> _T:
    try:
        return await asyncio.wait_for(check, CHECK_TIMEOUT_SECONDS)
    except TimeoutError:
        return default
