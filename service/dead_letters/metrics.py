"""Prometheus metrics of the dead letter service. Labels have fixed sets of values."""

import math
from typing import Final

from automation.dead_letters.letters import REASONS
from automation.dead_letters.views import CATEGORIES, CAUSES
from service.request_metrics import RequestMetrics

AGE_BUCKETS: Final = (1, 5, 15, 60, 300, 900, 3600, 4 * 3600, 24 * 3600, 7 * 24 * 3600)
"""Seconds; up to a week, after which dead letters expire."""


PASSES: Final = ("done", "held_back", "taken", "failed")
"""Outcomes of a scheduled replay: completed; stopped by back-pressure; done by another process; error."""


class Metrics(RequestMetrics):
    """All metrics of one sink, in a registry of its own."""

    def __init__(self) -> None:
        super().__init__()
        self.letters = self._counter("dlq_messages_total", "Dead letters stored.", "reason")
        self.causes = self._counter("dlq_messages_by_cause_total", "Dead letters stored, by cause.", "cause")
        self.age = self._histogram(
            "dlq_message_age_seconds", "Dead letters stored, by the age of their event.", AGE_BUCKETS
        )
        self.depth = self._gauge("dlq_depth_gauge", "Dead letters in the queue; NaN if unknown.")
        self.depth.set(math.nan)
        self.poison_depth = self._gauge(
            "dlq_poison_depth", "Dead letters that failed too many replays; NaN if unknown."
        )
        self.poison_depth.set(math.nan)
        self.poison = self._counter(
            "dlq_poison_messages_total", "Dead letters that failed their last replay."
        )
        self._replays = {
            outcome: self._counter(f"dlq_replay_{outcome}_total", text, "category")
            for outcome, text in (
                ("success", "Dead letters replayed: published, confirmed and removed."),
                ("failure", "Dead letters whose replay failed; they stay in the queue."),
            )
        }
        self.replays = self._counter("dlq_replay_total", "Attempts to replay a dead letter.")
        self.purged = self._counter("dlq_purged_total", "Dead letters purged on request.")
        self.passes = self._counter("dlq_replay_passes_total", "Scheduled replays.", "outcome")
        for category in CATEGORIES:
            for counter in self._replays.values():
                counter.labels(category)
        for outcome in PASSES:
            self.passes.labels(outcome)
        for cause in CAUSES:
            self.causes.labels(cause)
        for reason in REASONS:
            self.letters.labels(reason)

    def count_letter(self, reason: str, cause: str, age_seconds: float | None) -> None:
        """Count a stored dead letter."""
        self.letters.labels(reason).inc()
        self.causes.labels(cause).inc()
        if age_seconds is not None:
            self.age.observe(age_seconds)

    def count_replay(self, category: str, outcome: str) -> None:
        """Count an attempt to replay a dead letter: `success` or `failure`."""
        self.replays.inc()
        self._replays[outcome].labels(category).inc()

    def count_purge(self, count: int) -> None:
        """Count purged dead letters."""
        self.purged.inc(count)
