"""Stores dead letters, and retries before it refuses one. No web framework."""

import asyncio
import datetime
import math
import time
from typing import Final

from automation.dead_letters.letters import Letter, Letters, LettersFull, LettersUnavailable, Message, keep
from automation.errors import DependencyUnavailable
from service.dead_letters.metrics import Metrics

FIRST_WAIT_SECONDS: Final = 0.2
LONGEST_WAIT_SECONDS: Final = 3.0
DEPTH_SECONDS: Final = 2.0
"""Far below the timeout of a scrape: this program is not to look dead while RabbitMQ is away."""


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
