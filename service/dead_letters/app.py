"""The dead-letter application: stores events posted to `/`, replays them, and serves the API."""

import asyncio
import contextlib
import logging
import math
import time
from collections.abc import AsyncIterator, Awaitable
from typing import Final

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response

from automation.dead_letters.counts import DeadLetterCounts
from automation.dead_letters.incoming import forward_dead_letters
from automation.dead_letters.local_folder import FolderDeadLetterStore, FolderSessions
from automation.dead_letters.manager import DeadLetterManager, ReplayReport
from automation.dead_letters.rabbitmq import (
    BACKGROUND_SCAN_SECONDS,
    RabbitmqDeadLetterStore,
    RabbitmqSessions,
    RabbitmqSettings,
)
from automation.dead_letters.shares import DeadLetterShares
from automation.dead_letters.stores import (
    DeadLetterStore,
    DeadLetterStoreUnavailable,
    QueueInUse,
    QueueSessions,
)
from automation.errors import DependencyUnavailable, PlatformError
from components.naming import incoming_queue
from service.auth.sessions import Sessions
from service.auth.tokens import Tokens
from service.dead_letters import rest
from service.dead_letters.metrics import Metrics
from service.dead_letters.settings import Settings
from service.dead_letters.sink import DeadLetterSink
from service.observability.logs import fields
from service.observability.request_metrics import LostOutcomesCollector
from service.route_policy import DEAD_LETTER_ROUTES
from service.routes.routing import Endpoint, build_routes
from service.servers.health import Health
from service.servers.middleware import create_application

READY_TIMEOUT_SECONDS: Final = 2.5
"""Shorter than the readiness probe's 3-second timeout, so that the probe receives the reason."""

logger = logging.getLogger(__name__)

DEPTH_TIMEOUT_SECONDS: Final = 2.0
"""Well below the scrape timeout, so that a RabbitMQ outage does not make this service appear down."""
OVERFLOW_SECONDS: Final = 3.0
"""Minimum pause between two passes for overflow. Each raises the delivery count of all dead letters."""
SHARES_SECONDS: Final = 3.0
"""Interval at which the depths are compared with the latest count, and that count is announced."""
CANCEL_SECONDS: Final = 1.0
"""Time for a cancelled task to close its connection, before it is cancelled again."""


def create_app(settings: Settings) -> Starlette:
    """Create the application. Its lifespan runs the replay schedule and closes the store."""
    letters, sessions, background_sessions = _create_stores(settings)
    metrics, http, shares = Metrics(), settings.http, DeadLetterShares()
    metrics.registry.register(LostOutcomesCollector(shares.lost_outcomes.read))
    health = Health(lambda: _check_readiness(letters))
    sink = DeadLetterSink(settings, letters, shares, metrics)
    manager = DeadLetterManager(sessions, settings.rules, metrics, reserve_memory=sink.memory.reserve)
    scheduler = DeadLetterManager(
        background_sessions, settings.rules, metrics, reserve_memory=sink.memory.reserve
    )
    counts = DeadLetterCounts(letters, background_sessions, settings.rules, shares, settings.max_length)

    async def scrape(request: Request) -> Response:
        waiting = poison = math.nan
        with contextlib.suppress(DependencyUnavailable, TimeoutError):
            async with asyncio.timeout(DEPTH_TIMEOUT_SECONDS):
                waiting, poison = await letters.depth(), await letters.poison_depth()
        metrics.depth.set(waiting)
        metrics.poison_depth.set(poison)
        return await metrics.scrape(request)

    @contextlib.asynccontextmanager
    async def lifespan(app: Starlette) -> AsyncIterator[None]:
        overflow_seconds = (
            min(settings.replay_seconds, OVERFLOW_SECONDS) if settings.rules.has_consumer else 0
        )
        schedules = (
            run_replay_schedule(scheduler, metrics, settings.replay_seconds),
            run_overflow_replays(scheduler, letters, overflow_seconds),
            run_share_updates(counts, shares, letters),
            _receive_queued(settings.rabbitmq, sink),
        )
        tasks = [asyncio.create_task(schedule) for schedule in schedules]
        try:
            yield
        finally:
            # Cancelling loses no dead letters. It is repeated, because the AMQP client can swallow it.
            while running := [task for task in tasks if task.cancel()]:
                await asyncio.wait(running, timeout=CANCEL_SECONDS)
            await letters.close()

    endpoints = [
        Endpoint("POST", "/", sink.receive),
        *health.endpoints(scrape),
        *rest.endpoints(manager, scheduler, letters, counts, shares),
    ]
    admit = rest.create_authenticator(Sessions(Tokens(http.api_tokens_file), time.time))
    return create_application(build_routes(DEAD_LETTER_ROUTES, endpoints, admit), metrics, health, lifespan)


def _create_stores(settings: Settings) -> tuple[DeadLetterStore, QueueSessions, QueueSessions]:
    """Return the store of dead letters, and its sessions for requests and for background work."""
    if settings.folder:
        sessions = FolderSessions(settings.folder)
        return FolderDeadLetterStore(settings.folder), sessions, sessions
    assert settings.rabbitmq, "read() sets one of the two"
    return (
        RabbitmqDeadLetterStore(settings.rabbitmq),
        RabbitmqSessions(settings.rabbitmq),
        RabbitmqSessions(settings.rabbitmq, BACKGROUND_SCAN_SECONDS),
    )


async def _receive_queued(rabbitmq: RabbitmqSettings | None, sink: DeadLetterSink) -> None:
    if rabbitmq:
        await forward_dead_letters(rabbitmq.server, incoming_queue(rabbitmq.queue), sink.receive_queued)


async def _check_readiness(letters: DeadLetterStore) -> dict[str, str]:
    """Return "ok" if RabbitMQ is reachable, even with a full queue. Otherwise return the reason."""
    try:
        async with asyncio.timeout(READY_TIMEOUT_SECONDS):
            await letters.check()
    except TimeoutError:
        return {"rabbitmq": f"no response within {READY_TIMEOUT_SECONDS:g} seconds"}
    except DeadLetterStoreUnavailable as error:
        return {"rabbitmq": f"{error.message}: {error.__cause__!r}"}
    return {"rabbitmq": "ok"}


async def run_share_updates(
    counts: DeadLetterCounts, shares: DeadLetterShares, letters: DeadLetterStore
) -> None:
    """Keep the tenants' shares current here and in the consumers, until cancelled."""
    while True:
        try:
            await counts.read()
            await letters.announce_shares(shares.build_announcement())
        except QueueInUse:
            pass  # The first count has not ended yet.
        except PlatformError as error:
            extra = fields(error=error.message, cause=repr(error.__cause__))
            logger.warning("failed to announce the counts of dead letters", extra=extra)
        await asyncio.sleep(SHARES_SECONDS)


async def run_replay_schedule(manager: DeadLetterManager, metrics: Metrics, interval_seconds: float) -> None:
    """Replay dead letters periodically until cancelled.

    An interval of 0 disables the schedule. Only one process replays at a time.
    """
    while interval_seconds:
        await asyncio.sleep(interval_seconds)
        outcome, _ = await _run_scheduled_replay(manager.replay_due())
        metrics.passes.labels(outcome).inc()


async def run_overflow_replays(
    manager: DeadLetterManager, letters: DeadLetterStore, interval_seconds: float
) -> None:
    """Replay overflow while there is any, until cancelled. An interval of 0 disables that.

    A pass reads and locks the whole queue. After one that finds no overflow, the next therefore waits until
    the queue's depth changes, and pauses grow with the duration of a pass.
    """
    pause, depth_without_overflow = interval_seconds, 0
    while interval_seconds:
        await asyncio.sleep(max(pause, interval_seconds))
        pause = 0
        with contextlib.suppress(DeadLetterStoreUnavailable):  # Readiness reports it.
            if (depth := await letters.depth()) == depth_without_overflow:
                continue
            started_at = time.monotonic()
            outcome, replayed_count = await _run_scheduled_replay(manager.replay_overflow())
            is_finished = outcome == "done" and not replayed_count
            depth_without_overflow = depth if is_finished else 0
            pause = (time.monotonic() - started_at) * (10 if is_finished else 1)


async def _run_scheduled_replay(replay: Awaitable[ReplayReport]) -> tuple[str, int]:
    """Return a replay's outcome and number of events. Errors are logged, and the next run retries."""
    try:
        report = await replay
    except QueueInUse:
        return "taken", 0
    except PlatformError as error:
        logger.warning("replay failed", extra=fields(error=error.message, cause=repr(error.__cause__)))
        return "failed", 0
    except Exception:
        logger.exception("replay failed with an unexpected error")
        return "failed", 0
    if report.replayed or report.failed or report.stopped:
        counts = {"replayed": len(report.replayed), "failed": len(report.failed)}
        logger.info("replayed dead letters", extra=fields(**counts, stopped=report.stopped))
    return "held_back" if report.stopped else "done", len(report.replayed)
