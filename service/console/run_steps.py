"""Presents the steps of a durable run as a tree and as a timeline.

The input is a run in the format of the REST API.
"""

import datetime
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from markupsafe import Markup

from automation.api_types.runs import RunDetailsJson, StepJson
from service.console.times import DAY, HOUR, MINUTE, format_long_duration

_WAIT_TYPES: Final = ("wait", "callback", "condition", "invoke")
"""Types of steps during which the function does not run."""
_MIN_BAR_WIDTH: Final = 0.5
"""Width of the shortest step, in percent."""
_TICK_INTERVALS: Final = (
    (1, "%H:%M:%S"),
    (10, "%H:%M:%S"),
    (MINUTE, "%H:%M"),
    (10 * MINUTE, "%H:%M"),
    (HOUR, "%H:%M"),
    (6 * HOUR, "%a %H:%M"),
    (DAY, "%a"),
    (2 * DAY, "%a"),
    (7 * DAY, "%-d %b"),
    (30 * DAY, "%-d %b"),
    (90 * DAY, "%-d %b"),
)
"""Tick intervals of the time axis in seconds, with their label formats."""
_MAX_TICKS: Final = 4
"""Maximum number of ticks. Their labels must fit on a phone."""
_MIN_LABEL_GAP: Final = 19
"""Minimum distance between a label and `now`, as a percentage of a phone screen's width."""


@dataclass(frozen=True)
class Step:
    """A step with its child steps."""

    data: StepJson
    parts: list["Step"] = field(default_factory=list)

    @property
    def is_quiet(self) -> bool:
        """Whether all of its child steps succeeded."""
        return all(part.data["state"] == "succeeded" and part.is_quiet for part in self.parts)


def tree(steps: Sequence[StepJson]) -> list[Step]:
    """Return the top-level steps, each with its child steps."""
    by_id: dict[str | None, Step] = {data["id"]: Step(data) for data in steps}
    for step in by_id.values():
        if parent := by_id.get(step.data["parent"]):
            parent.parts.append(step)
    return [step for step in by_id.values() if step.data["parent"] not in by_id]


def format_step_duration(step: StepJson) -> str:
    """Return a step's duration, or its start time if it took less than a second."""
    start_time = _parse_time(step["began_at"])
    seconds = (_parse_time(step["ended_at"]) - start_time).total_seconds() if step["ended_at"] else 0.0
    attempts_text = f", {step['attempts']} attempts" if step["attempts"] > 1 else ""
    return (format_long_duration(seconds) if seconds >= 1 else f"{start_time:%H:%M:%S}") + attempts_text


@dataclass(frozen=True)
class Timeline:
    """The timeline of a run's steps and pending waits."""

    run: RunDetailsJson
    now: datetime.datetime

    @property
    def is_worth_it(self) -> bool:
        """Whether the run has a wait step. Otherwise the timeline shows nothing useful."""
        return any(step["type"] in _WAIT_TYPES for step in self.run["steps"])

    @property
    def words(self) -> str:
        """The timeline's text alternative."""
        steps = [step for step in self.run["steps"] if step["parent"] is None]
        waits = self.run["waits_for"]
        until = max((wait["until"] for wait in waits if wait["until"]), default="")
        suffix = (
            f", then waiting until {_parse_time(until):%-d %B, %H:%M}"
            if until
            else ", then waiting"
            if waits
            else ""
        )
        return (
            f"{len(steps)} step{'' if len(steps) == 1 else 's'} in "
            f"{format_long_duration(self._last - self._first)}{suffix}"
        )

    @property
    def svg(self) -> Markup:
        """The timeline as SVG."""
        parent_ids = {step["parent"] for step in self.run["steps"]}
        parts = [*self._ticks()]
        parts += [
            bar for step in self.run["steps"] if step["id"] not in parent_ids for bar in self._bars(step)
        ]
        if not self._has_ended:
            parts.append(
                Markup(
                    '<line class="pin" x1="{0:.2f}%" x2="{0:.2f}%" y1="4" y2="38"/>'
                    '<text class="strong {1}" x="{0:.2f}%" y="52">now</text>'
                ).format(
                    position := self._position(self.now.timestamp()),
                    "end" if position > 88 else "middle" if position > 12 else "begin",
                )
            )
        head = Markup('<svg class="plot" height="56" role="img" aria-label="{}">').format(self.words)
        return head + Markup("").join(parts) + Markup("</svg>")

    @property
    def _has_ended(self) -> bool:
        return self.run["state"] not in ("waiting", "running")

    @property
    def _first(self) -> float:
        return _parse_time(self.run["began_at"]).timestamp()

    @property
    def _last(self) -> float:
        return _parse_time(self.run["ended_at"]).timestamp() if self._has_ended else self.now.timestamp()

    @property
    def _end(self) -> float:
        """End of the axis, which includes the latest pending wait."""
        deadlines = [
            _parse_time(wait["until"]).timestamp() for wait in self.run["waits_for"] if wait["until"]
        ]
        return max(self._first + 1, self._last, *deadlines)

    def _position(self, timestamp: float) -> float:
        return 100 * (timestamp - self._first) / (self._end - self._first)

    def _ticks(self) -> Iterator[Markup]:
        length = self._end - self._first
        unit, label_format = next(
            (interval for interval in _TICK_INTERVALS if length / interval[0] <= _MAX_TICKS),
            _TICK_INTERVALS[-1],
        )
        timestamp = (self._first // unit + 1) * unit
        while timestamp < self._end:
            position, label = (
                self._position(timestamp),
                datetime.datetime.fromtimestamp(timestamp, datetime.UTC).strftime(label_format),
            )
            yield Markup('<line class="rule" x1="{0:.2f}%" x2="{0:.2f}%" y1="4" y2="36"/>').format(position)
            if abs(position - self._position(self.now.timestamp())) > _MIN_LABEL_GAP and position < 92:
                yield Markup('<text class="middle" x="{:.2f}%" y="52">{}</text>').format(position, label)
            timestamp += unit

    def _bars(self, step: StepJson) -> Iterator[Markup]:
        start_time = _parse_time(step["began_at"]).timestamp()
        end_time = _parse_time(step["ended_at"]).timestamp() if step["ended_at"] else self._last
        until = _parse_time(step["until"]).timestamp() if step["until"] else end_time
        if step["type"] in _WAIT_TYPES:
            yield _bar("wait", self._position(start_time), self._position(until))
            yield _bar("past", self._position(start_time), self._position(end_time))
        else:
            css_class = "fails" if step["state"] == "failed" else "done"
            yield _bar(css_class, self._position(start_time), self._position(end_time))


def _bar(css_class: str, start: float, end: float) -> Markup:
    width = max(_MIN_BAR_WIDTH, end - start)
    return Markup('<rect class="{}" x="{:.2f}%" y="10" width="{:.2f}%" height="20" rx="2"/>').format(
        css_class, min(start, 100 - _MIN_BAR_WIDTH), width
    )


def _parse_time(timestamp: str) -> datetime.datetime:
    return datetime.datetime.fromisoformat(timestamp).astimezone(datetime.UTC)
