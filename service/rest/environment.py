"""Endpoints that tell of the replica that answers, and how the environment is: RabbitMQ may be away."""

import asyncio
import contextlib
import datetime
import json
import math
import time
from collections.abc import Awaitable
from typing import Final, TypeVar

from prometheus_client.parser import text_string_to_metric_families
from starlette.requests import Request
from starlette.responses import Response

from automation.errors import PlatformError
from automation.functions.status import Condition, EnvironmentObservations, environment_conditions
from service import VERSION
from service.parts import Service
from service.responses import JSONResponse
from service.routing import Endpoint

FRESH_SECONDS: Final = 5.0
"""How long one look serves all who ask: each sends the Broker an event."""
PATIENCE_SECONDS: Final = 3.0
"""How long each part has for its answer: one that hangs is named, and hides none of the others."""
STARTING_SECONDS: Final = 30.0
"""How long the program for dead letters may take, which starts together with the service."""
_DEPTHS: Final = ("dlq_depth_gauge", "dlq_poison_depth")
_SILENT: Final = f"no response within {PATIENCE_SECONDS:.0f} s"

_T = TypeVar("_T")


class Environment:
    """Looks at what all functions depend on. For one event loop."""

    def __init__(self, service: Service) -> None:
        self._automation = service.automation
        self._health = service.health
        self._letters = service.letters
        self._began = time.monotonic()
        self._seen = EnvironmentObservations()
        self._seen_at = -math.inf
        self._looking: asyncio.Task[None] | None = None

    async def conditions(self) -> tuple[Condition, ...]:
        """Return what is wrong with the environment, the worst first."""
        if self._looking is None and time.monotonic() - self._seen_at > FRESH_SECONDS:
            self._looking = asyncio.create_task(self._look())
        if self._looking:
            await asyncio.wait([self._looking])  # it goes on for others if this request ends
        return environment_conditions(self._seen)

    async def _look(self) -> None:
        try:
            states, broker, triggers, backlog, rabbitmq, (letters, poison) = await asyncio.gather(
                _in_time(self._health.recent_states(), {}),
                _in_time(self._automation.probe_broker(), _SILENT),
                _in_time(self._automation.observations.find_unready_triggers(), []),
                _in_time(self._automation.observations.backlog(), {}),
                _in_time(self._rabbitmq(), self._without_letters(_SILENT)),
                _in_time(self._depths(), (0, 0)),
            )
            away = {name: state for name, state in {**rabbitmq, **states}.items() if state != "ok"}
            self._seen = EnvironmentObservations(
                away=away,
                broker=broker,
                unready_triggers=triggers,
                backlog=backlog,
                unknown=sorted(map(str, self._automation.health_monitor.unknown)),
                failing_tasks=list(map(vars, self._automation.task_failures.current())),
                dead_letters=letters,
                poison=poison,
            )
        except PlatformError:  # this replica is at its limit; the next question looks again
            pass
        finally:
            self._seen_at, self._looking = time.monotonic(), None

    async def _rabbitmq(self) -> dict[str, str]:
        """Return the state of RabbitMQ, by the program that keeps dead letters in it."""
        if not self._letters.are_kept:
            return {}
        try:
            return dict(json.loads(await self._letters.probe("/ready"))["dependencies"])
        except (PlatformError, ValueError, KeyError) as error:
            return self._without_letters(str(error.__cause__ or error))

    def _without_letters(self, why: str) -> dict[str, str]:
        return {} if time.monotonic() - self._began < STARTING_SECONDS else {"dead letters": why}

    async def _depths(self) -> tuple[int, ...]:
        """Return the numbers of dead letters by that program's metrics: a list hides them from others."""
        found: dict[str, float] = {}
        with contextlib.suppress(PlatformError, ValueError):
            families = text_string_to_metric_families((await self._letters.probe("/metrics")).decode())
            found = {one.name: one.samples[0].value for one in families if one.name in _DEPTHS}
        return tuple(int(count) if math.isfinite(count := found.get(name, 0)) else 0 for name in _DEPTHS)


def endpoints(service: Service, environment: Environment) -> list[Endpoint]:
    """Return the endpoints."""

    async def status(request: Request) -> Response:
        return JSONResponse({"conditions": [one.as_json() for one in await environment.conditions()]})

    async def broker(request: Request) -> Response:
        why = await service.automation.probe_broker()
        triggers = await _in_time(service.automation.observations.find_unready_triggers(), [])
        return JSONResponse({"takes_events": not why, "why": why or None, "unready_triggers": triggers})

    async def whoami(request: Request) -> Response:
        holder = request.state.holder
        return JSONResponse(
            {
                "name": holder.name or None,
                "rights": holder.sorted_rights,
                "environment": service.settings.environment,
                "namespace": service.settings.namespace,
                "version": VERSION,
            }
        )

    async def stats(request: Request) -> Response:
        numbers = service.automation.stats
        return JSONResponse(
            {
                "worker_count": numbers.workers,
                "queue_size": numbers.queue_depth,
                "max_queue_size": numbers.limit,
                "results_count": numbers.active,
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


async def _in_time(looking: Awaitable[_T], instead: _T) -> _T:
    try:
        return await asyncio.wait_for(looking, PATIENCE_SECONDS)
    except TimeoutError:
        return instead
