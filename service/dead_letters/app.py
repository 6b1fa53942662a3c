"""The dead letter service: stores what is posted to `/`, replays it by a schedule, and serves the API."""

import asyncio
import contextlib
import datetime
import logging
import math
import time
from collections.abc import AsyncIterator
from typing import Final

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response

from automation.dead_letters.letters import (
    REASONS,
    DeadLetterQueueFull,
    DeadLetterStore,
    DeadLetterStoreUnavailable,
    Message,
    QueueInUse,
    QueueSessions,
    parse_dead_letter,
    to_stored_message,
)
from automation.dead_letters.local_folder import FolderDeadLetterStore, FolderSessions, extract_rejected_event
from automation.dead_letters.rabbitmq import RabbitmqDeadLetterStore, RabbitmqSessions
from automation.dead_letters.replays import DeadLetterManager
from automation.dead_letters.views import CATEGORIES, CAUSES
from automation.errors import DependencyUnavailable, PlatformError
from service.dead_letters import rest
from service.dead_letters.settings import Settings
from service.doors import DEAD_LETTERS
from service.health import Health
from service.logs import fields
from service.middleware import RequestMetrics, application
from service.request_body import ByteBudget
from service.routing import Endpoint, routes
from service.sessions import Sessions
from service.tokens import Tokens

AGE_BUCKETS: Final = (1, 5, 15, 60, 300, 900, 3600, 4 * 3600, 24 * 3600, 7 * 24 * 3600)
"""Seconds; up to a week, after which dead letters expire."""


PASSES: Final = ("done", "held_back", "taken", "failed")
"""Outcomes of a scheduled replay: completed; stopped by back-pressure; done by another process; error."""


READY_TIMEOUT_SECONDS: Final = 2.5
"""Below the timeout of the readiness probe, 3 seconds, so that the probe sees the reason."""

logger = logging.getLogger(__name__)

FIRST_WAIT_SECONDS: Final = 0.2
LONGEST_WAIT_SECONDS: Final = 3.0
DEPTH_SECONDS: Final = 2.0
"""Far below the timeout of a scrape: this program is not to look dead while RabbitMQ is away."""


class Metrics(RequestMetrics):
    """All metrics of one sink. Labels have fixed sets of values."""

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
        self.passes = self._counter("dlq_replay_passes_total", "Scheduled replays.", outcome=PASSES)

    def count_replay(self, category: str, outcome: str) -> None:
        """Count an attempt to replay a dead letter: `success` or `failure`."""
        self.replays.inc()
        self._replays[outcome].labels(category).inc()

    def count_purge(self, count: int) -> None:
        """Count purged dead letters."""
        self.purged.inc(count)


def create_app(settings: Settings) -> Starlette:
    """Return the application; its lifespan runs the schedule, and closes the store."""
    letters, sessions = _stores(settings)
    metrics, http, memory = Metrics(), settings.http, ByteBudget(settings.in_flight_bytes)
    health = Health(lambda: _readiness(letters))
    manager = DeadLetterManager(sessions, settings.rules, metrics)

    async def take(request: Request) -> Response:
        """Answer 202 once the event is stored. The body is empty, because one would be a reply event."""
        async with memory.body(request, http.max_body_bytes, http.body_timeout_seconds) as body:
            # Parsed in this process: the container has no memory for a second one, as the service has.
            letter = extract_rejected_event(
                parse_dead_letter(request.headers.items(), body), request.headers.get("host", "")
            )
            request.state.context.describe_unread(letter.attributes)
            now, most = datetime.datetime.now(datetime.UTC), settings.rules.most_replays
            message = to_stored_message(letter, retries=settings.retries, most_replays=most, now=now)
            await _put(letters, message, settings.patience_seconds)
        if letter.replays >= most:
            metrics.poison.inc()
        metrics.letters.labels(letter.reason).inc()
        metrics.causes.labels(letter.cause).inc()
        if (age := letter.age_seconds(now)) is not None:
            metrics.age.observe(age)
        return Response(status_code=202)

    async def scrape(request: Request) -> Response:
        waiting = poison = math.nan
        with contextlib.suppress(DependencyUnavailable, TimeoutError):
            async with asyncio.timeout(DEPTH_SECONDS):
                waiting, poison = await letters.depth(), await letters.poison_depth()
        metrics.depth.set(waiting)
        metrics.poison_depth.set(poison)
        return await metrics.scrape(request)

    @contextlib.asynccontextmanager
    async def lifespan(app: Starlette) -> AsyncIterator[None]:
        running = asyncio.create_task(replay_regularly(manager, metrics, settings.replay_seconds))
        try:
            yield
        finally:
            running.cancel()  # which loses no dead letters
            await asyncio.gather(running, return_exceptions=True)
            await letters.close()

    endpoints = [Endpoint("POST", "/", take), *health.endpoints(scrape), *rest.endpoints(manager)]
    admit = rest.admitting(Sessions(Tokens(http.api_tokens_file), time.time))
    return application(routes(DEAD_LETTERS, endpoints, admit), metrics, health, lifespan)


def _stores(settings: Settings) -> tuple[DeadLetterStore, QueueSessions]:
    """Return the store of dead letters, and its sessions for browsing."""
    if settings.folder:
        return FolderDeadLetterStore(settings.folder), FolderSessions(settings.folder)
    assert settings.rabbitmq, "read() sets one of the two"
    return RabbitmqDeadLetterStore(settings.rabbitmq), RabbitmqSessions(settings.rabbitmq)


async def _readiness(letters: DeadLetterStore) -> dict[str, str]:
    """Return whether RabbitMQ is reachable, even with a full queue, or the reason why not."""
    try:
        async with asyncio.timeout(READY_TIMEOUT_SECONDS):
            await letters.check()
    except TimeoutError:
        return {"rabbitmq": f"no response within {READY_TIMEOUT_SECONDS:g} seconds"}
    except DeadLetterStoreUnavailable as error:
        return {"rabbitmq": f"{error.message}: {error.__cause__!r}"}
    return {"rabbitmq": "ok"}


async def _put(letters: DeadLetterStore, message: Message, patience_seconds: float) -> None:
    """Store a letter. Raises LettersFull or LettersUnavailable at last: its sender then delivers it again."""
    deadline, wait = time.monotonic() + patience_seconds, FIRST_WAIT_SECONDS
    while True:
        try:
            return await letters.put(message)
        except (DeadLetterQueueFull, DeadLetterStoreUnavailable):
            if time.monotonic() + wait > deadline:
                raise
        await asyncio.sleep(wait)
        wait = min(2 * wait, LONGEST_WAIT_SECONDS)


async def replay_regularly(manager: DeadLetterManager, metrics: Metrics, every_seconds: float) -> None:
    """Replay until cancelled, or never for 0 seconds; of several processes, the first one does it."""
    while every_seconds:
        await asyncio.sleep(every_seconds)
        metrics.passes.labels(await _pass(manager)).inc()


async def _pass(manager: DeadLetterManager) -> str:
    """Return the outcome of a scheduled replay; errors are logged, and the next one tries again."""
    try:
        report = await manager.replay_due()
    except QueueInUse:
        return "taken"
    except PlatformError as error:
        logger.warning("replay failed", extra=fields(error=error.message, cause=repr(error.__cause__)))
        return "failed"
    except Exception:
        logger.exception("replay failed with an unexpected error")
        return "failed"
    if report.replayed or report.failed or report.stopped:
        numbers = {"replayed": len(report.replayed), "failed": len(report.failed)}
        logger.info("replayed dead letters", extra=fields(**numbers, stopped=report.stopped))
    return "held_back" if report.stopped else "done"
