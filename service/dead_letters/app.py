"""The dead-letter application: stores events posted to `/`, replays them, and serves the API."""

import asyncio
import contextlib
import datetime
import logging
import math
import time
from collections.abc import AsyncIterator, Awaitable
from typing import Final

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response

from automation.consumer.messages import outcome_message
from automation.dead_letters.causes import REASONS, cause_of, reason_of_failure
from automation.dead_letters.counts import DeadLetterCounts
from automation.dead_letters.local_folder import FolderDeadLetterStore, FolderSessions
from automation.dead_letters.manager import DeadLetterManager, ReplayReport
from automation.dead_letters.model import replay_count, to_stored_message
from automation.dead_letters.outcomes import build_outcome
from automation.dead_letters.rabbitmq import RabbitmqDeadLetterStore, RabbitmqSessions
from automation.dead_letters.rejections import extract_rejected_event
from automation.dead_letters.stores import (
    DeadLetterQueueFull,
    DeadLetterStore,
    DeadLetterStoreUnavailable,
    QueueInUse,
    QueueSessions,
)
from automation.dead_letters.views import CATEGORIES, CAUSES
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.amqp_message import AmqpMessage
from automation.events.http_event import parse_http_event
from automation.events.model import ResponseEvent
from service.auth.sessions import Sessions
from service.auth.tokens import Tokens
from service.dead_letters import rest
from service.dead_letters.settings import Settings
from service.http.request_body import ByteBudget
from service.observability.logs import fields
from service.observability.request_metrics import RequestMetrics
from service.route_policy import DEAD_LETTER_ROUTES
from service.routes.routing import Endpoint, build_routes
from service.servers.health import Health
from service.servers.middleware import create_application

AGE_BUCKETS: Final = (1, 5, 15, 60, 300, 900, 3600, 4 * 3600, 24 * 3600, 7 * 24 * 3600)
"""Histogram buckets in seconds. They go up to a week, after which dead letters expire."""


REPLAY_OUTCOMES: Final = ("done", "held_back", "taken", "failed")
"""Outcomes of a scheduled replay, in order: completed, stopped by backpressure, handled by another process,
and failed.
"""


READY_TIMEOUT_SECONDS: Final = 2.5
"""Shorter than the readiness probe's 3-second timeout, so that the probe receives the reason."""

logger = logging.getLogger(__name__)

INITIAL_BACKOFF_SECONDS: Final = 0.2
MAX_BACKOFF_SECONDS: Final = 3.0
DEPTH_TIMEOUT_SECONDS: Final = 2.0
"""Well below the scrape timeout, so that a RabbitMQ outage does not make this service appear down."""
OVERFLOW_SECONDS: Final = 3.0
"""Minimum pause between two passes for overflow. Each raises the delivery count of all dead letters."""


class Metrics(RequestMetrics):
    """All metrics of the dead-letter service. Labels have fixed sets of values."""

    def __init__(self) -> None:
        super().__init__()
        self.letters = self._counter("dlq_messages_total", "Dead letters stored.", reason=REASONS)
        text = "Dead letters stored, by cause."
        self.causes = self._counter("dlq_messages_by_cause_total", text, cause=CAUSES)
        text = "Age of an event when it was stored as a dead letter."
        self.age = self._histogram("dlq_message_age_seconds", text, AGE_BUCKETS)
        self.depth = self._gauge("dlq_depth_gauge", "Dead letters in the queue; NaN if unknown.")
        text = "Dead letters that failed too many replays; NaN if unknown."
        self.poison_depth = self._gauge("dlq_poison_depth", text)
        self.poison = self._counter(
            "dlq_poison_messages_total", "Dead letters that failed their last replay."
        )
        self._replays = {
            outcome: self._counter(f"dlq_replay_{outcome}_total", text, category=CATEGORIES)
            for outcome, text in (
                ("success", "Dead letters replayed: published, confirmed and removed."),
                ("failure", "Dead letters whose replay failed; they stay in the queue."),
            )
        }
        self.replays = self._counter("dlq_replay_total", "Attempts to replay a dead letter.")
        self.purged = self._counter("dlq_purged_total", "Dead letters purged on request.")
        self.passes = self._counter("dlq_replay_passes_total", "Scheduled replays.", outcome=REPLAY_OUTCOMES)

    def count_replay(self, category: str, outcome: str) -> None:
        """Count an attempt to replay a dead letter: `success` or `failure`."""
        self.replays.inc()
        self._replays[outcome].labels(category).inc()

    def count_purge(self, count: int) -> None:
        """Count purged dead letters."""
        self.purged.inc(count)


def create_app(settings: Settings) -> Starlette:
    """Create the application. Its lifespan runs the replay schedule and closes the store."""
    letters, sessions = _create_stores(settings)
    metrics, http, memory = Metrics(), settings.http, ByteBudget(settings.in_flight_bytes)
    health = Health(lambda: _check_readiness(letters))
    manager = DeadLetterManager(sessions, settings.rules, metrics)

    async def store(request: Request) -> Response:
        """Return 202 once the event is stored. A body is treated as a reply event."""
        async with memory.body(request, http.max_body_bytes, http.body_timeout_seconds) as body:
            # Parsed in this process, because the container has no memory for a worker process.
            dead_letter = extract_rejected_event(
                parse_http_event(request.headers.items(), body), request.headers.get("host", "")
            )
            request.state.context.describe_unread(dead_letter.attributes)
            now, max_replays = datetime.datetime.now(datetime.UTC), settings.rules.most_replays
            message = to_stored_message(
                dead_letter, retries=settings.retries, most_replays=max_replays, now=now
            )
            await _put_with_retries(letters, message, settings.patience_seconds)
            outcome = build_outcome(
                message, now, most_replays=max_replays, has_automatic_replay=bool(settings.replay_seconds)
            )
        if replay_count(dead_letter.attributes) >= max_replays:
            metrics.poison.inc()
        metrics.letters.labels(reason_of_failure(dead_letter.attributes)).inc()
        metrics.causes.labels(cause_of(dead_letter.attributes)).inc()
        if (age := dead_letter.age_seconds(now)) is not None:
            metrics.age.observe(age)
        return await _publish_outcome(letters, outcome, now) if outcome else Response(status_code=202)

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
        schedules = asyncio.gather(
            run_replay_schedule(manager, metrics, settings.replay_seconds),
            run_overflow_replays(manager, letters, overflow_seconds),
        )
        try:
            yield
        finally:
            schedules.cancel()  # Cancelling loses no dead letters.
            await asyncio.gather(schedules, return_exceptions=True)
            await letters.close()

    endpoints = [
        Endpoint("POST", "/", store),
        *health.endpoints(scrape),
        *rest.endpoints(manager, letters, DeadLetterCounts(letters, sessions, settings.rules)),
    ]
    admit = rest.create_authenticator(Sessions(Tokens(http.api_tokens_file), time.time))
    return create_application(build_routes(DEAD_LETTER_ROUTES, endpoints, admit), metrics, health, lifespan)


def _create_stores(settings: Settings) -> tuple[DeadLetterStore, QueueSessions]:
    """Return the store of dead letters, and its sessions for browsing."""
    if settings.folder:
        return FolderDeadLetterStore(settings.folder), FolderSessions(settings.folder)
    assert settings.rabbitmq, "read() sets one of the two"
    return RabbitmqDeadLetterStore(settings.rabbitmq), RabbitmqSessions(settings.rabbitmq)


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


async def _put_with_retries(letters: DeadLetterStore, message: AmqpMessage, retry_seconds: float) -> None:
    """Store a dead letter. After `retry_seconds` the error is raised, and the sender redelivers."""
    deadline, delay = time.monotonic() + retry_seconds, INITIAL_BACKOFF_SECONDS
    while True:
        try:
            return await letters.put(message)
        except (DeadLetterQueueFull, DeadLetterStoreUnavailable):
            if time.monotonic() + delay > deadline:
                raise
        await asyncio.sleep(delay)
        delay = min(2 * delay, MAX_BACKOFF_SECONDS)


async def _publish_outcome(
    letters: DeadLetterStore, outcome: ResponseEvent, now: datetime.datetime
) -> Response:
    """Publish an outcome, or else reply with it, so that the Broker's dispatcher publishes it.

    After an error, the sender would store the dead letter again.
    """
    try:
        await letters.publish(outcome_message(outcome, now))
    except DependencyUnavailable as error:
        logger.warning("failed to publish an outcome; replying with it", extra=fields(error=error.message))
        return Response(outcome.body, 202, outcome.headers)
    return Response(status_code=202)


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
