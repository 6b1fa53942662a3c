"""The dead letter service: stores what is posted to `/`, replays it by a schedule, and serves the API."""

import asyncio
import contextlib
import datetime
import logging
import math
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation.dead_letters.letters import (
    Letter,
    Letters,
    LettersFull,
    LettersUnavailable,
    Message,
    QueueInUse,
    QueueSessions,
    keep,
    receive,
)
from automation.dead_letters.local_folder import refused_event
from automation.dead_letters.replays import DeadLetterManager, Rules
from automation.errors import DependencyUnavailable, PlatformError
from service.dead_letters import rest
from service.dead_letters.metrics import Metrics
from service.doors import DEAD_LETTERS
from service.liveness import Lifecycle
from service.logs import fields
from service.middleware import application
from service.request_body import ByteBudget
from service.routing import Endpoint, routes
from service.sessions import Sessions
from service.tokens import Tokens

READY_TIMEOUT_SECONDS: Final = 2.5
"""Below the timeout of the readiness probe, 3 seconds, so that the probe sees the reason."""

logger = logging.getLogger(__name__)

FIRST_WAIT_SECONDS: Final = 0.2
LONGEST_WAIT_SECONDS: Final = 3.0
DEPTH_SECONDS: Final = 2.0
"""Far below the timeout of a scrape: this program is not to look dead while RabbitMQ is away."""


@dataclass(frozen=True, kw_only=True)
class AppSettings:
    """Settings of the application."""

    max_body_bytes: int
    body_timeout_seconds: float
    retries: int
    """Retries of a delivery before its event becomes a dead letter."""
    patience_seconds: float
    """How long storing an event is retried."""
    in_flight_bytes: int
    """Memory for events that are being received and stored."""
    api_tokens_file: Path | None
    """Bearer tokens of the API, one a line; None: the API refuses every request."""
    rules: Rules
    """Rules of replays."""
    replay_seconds: float
    """Interval of scheduled replays; 0: none."""


class Health(Lifecycle):
    """Answers probes."""

    def __init__(self, letters: Letters) -> None:
        super().__init__()
        self._letters = letters

    async def ready(self, request: Request) -> JSONResponse:
        """Answer 200 if RabbitMQ is reachable, even with a full queue, otherwise 503 with the reason."""
        return self._by_rabbitmq(await self._state())

    async def _state(self) -> str:
        try:
            async with asyncio.timeout(READY_TIMEOUT_SECONDS):
                await self._letters.check()
        except TimeoutError:
            return f"no answer within {READY_TIMEOUT_SECONDS:g} seconds"
        except LettersUnavailable as error:
            return f"{error.message}: {error.__cause__!r}"
        return "ok"


class Sink:
    """Stores dead letters; an error makes the sender deliver the event again."""

    def __init__(
        self, letters: Letters, metrics: Metrics, *, retries: int, most_replays: int, patience_seconds: float
    ) -> None:
        self._letters = letters
        self._metrics = metrics
        self._retries = retries
        self._most_replays = most_replays
        self._patience_seconds = patience_seconds

    async def take(self, letter: Letter) -> None:
        """Return once the event is stored. Raises LettersFull or LettersUnavailable after the last retry."""
        now = datetime.datetime.now(datetime.UTC)
        await self._put(keep(letter, retries=self._retries, most_replays=self._most_replays, now=now))
        if letter.replays >= self._most_replays:
            self._metrics.poison.inc()
        self._metrics.count_letter(letter.reason, letter.cause, letter.age_seconds(now))

    async def _put(self, message: Message) -> None:
        deadline = time.monotonic() + self._patience_seconds
        wait = FIRST_WAIT_SECONDS
        while True:
            try:
                return await self._letters.put(message)
            except (LettersFull, LettersUnavailable):
                if time.monotonic() + wait > deadline:
                    raise
            await asyncio.sleep(wait)
            wait = min(2 * wait, LONGEST_WAIT_SECONDS)

    async def depths(self) -> tuple[float, float]:
        """Return the lengths of the dead letter queue and the poison queue; NaN if unknown."""
        try:
            async with asyncio.timeout(DEPTH_SECONDS):
                return await self._letters.depth(), await self._letters.poison()
        except (DependencyUnavailable, TimeoutError):
            return math.nan, math.nan


class Schedule:
    """Replays dead letters at a fixed interval; of several processes, the first one does it."""

    def __init__(self, manager: DeadLetterManager, metrics: Metrics, every_seconds: float) -> None:
        self._manager = manager
        self._metrics = metrics
        self._every_seconds = every_seconds

    async def run(self) -> None:
        """Replay until cancelled; errors are logged, and the next run tries again."""
        while True:
            await asyncio.sleep(self._every_seconds)
            self._metrics.passes.labels(await self._pass()).inc()

    async def _pass(self) -> str:
        try:
            report = await self._manager.pass_schedule()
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


def create_app(letters: Letters, sessions: QueueSessions, settings: AppSettings) -> Starlette:
    """Return the application; its lifespan closes the store."""
    metrics = Metrics()
    health, memory = Health(letters), ByteBudget(settings.in_flight_bytes)
    sink = Sink(
        letters,
        metrics,
        retries=settings.retries,
        most_replays=settings.rules.most_replays,
        patience_seconds=settings.patience_seconds,
    )
    manager = DeadLetterManager(sessions, settings.rules, metrics)
    schedule = Schedule(manager, metrics, settings.replay_seconds) if settings.replay_seconds else None

    async def take(request: Request) -> Response:
        """Answer 202 once the event is stored. The body is empty, because one would be a reply event."""
        async with memory.body(request, settings.max_body_bytes, settings.body_timeout_seconds) as body:
            # Parsed in this process: the container has no memory for a second one, as the service has.
            letter = refused_event(receive(request.headers.items(), body), request.headers.get("host", ""))
            request.state.context.describe_unread(letter.attributes)
            await sink.take(letter)
        return Response(status_code=202)

    async def scrape(request: Request) -> Response:
        waiting, poison = await sink.depths()
        metrics.depth.set(waiting)
        metrics.poison_depth.set(poison)
        return await metrics.scrape(request)

    endpoints = [Endpoint("POST", "/", take), *health.endpoints(scrape), *rest.endpoints(manager)]
    admit = rest.admitting(Sessions(Tokens(settings.api_tokens_file), time.time))
    found = routes(DEAD_LETTERS, endpoints, admit)
    return application(found, metrics, health, lambda app: _lifespan(letters, schedule))


@contextlib.asynccontextmanager
async def _lifespan(letters: Letters, schedule: Schedule | None) -> AsyncIterator[None]:
    """Run the schedule while the application runs. Cancelling a replay loses no dead letters."""
    running = asyncio.create_task(schedule.run()) if schedule else None
    try:
        yield
    finally:
        if running is not None:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)
        await letters.close()
