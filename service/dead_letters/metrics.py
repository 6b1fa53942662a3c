"""The dead-letter service's metrics."""

from typing import Final

from automation.dead_letters.causes import REASONS
from automation.dead_letters.views import CATEGORIES, CAUSES
from service.observability.request_metrics import DISCARDS_HELP, RequestMetrics

AGE_BUCKETS: Final = (1, 5, 15, 60, 300, 900, 3600, 4 * 3600, 24 * 3600, 7 * 24 * 3600)
"""Histogram buckets in seconds. They go up to a week, after which dead letters expire."""


REPLAY_OUTCOMES: Final = ("done", "held_back", "taken", "failed")
"""Outcomes of a scheduled replay, in order: completed, stopped by backpressure, handled by another process,
and failed.
"""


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
        self.discards = self._counter("dlq_discarded_total", DISCARDS_HELP)
        self.passes = self._counter("dlq_replay_passes_total", "Scheduled replays.", outcome=REPLAY_OUTCOMES)

    def count_replay(self, category: str, outcome: str) -> None:
        """Count an attempt to replay a dead letter: `success` or `failure`."""
        self.replays.inc()
        self._replays[outcome].labels(category).inc()

    def count_purge(self, count: int) -> None:
        """Count purged dead letters."""
        self.purged.inc(count)
