"""Renders bar charts as SVG with a text alternative. The colours are in console.css.

Positions are percentages of the width, so text keeps its size and no inline style is needed. Charts in lists
have no text and are stretched, which keeps their markup short.
"""

import datetime
import functools
import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final, Self

from markupsafe import Markup

_TOP: Final = 18
_BASE: Final = 98
_HEIGHT: Final = 142
_MIN_BAR_HEIGHT: Final = {"calls": 2, "fails": 10}
"""Minimum bar heights. A single failure must be visible among many invocations."""
_WINDOW_STEP_MINUTES: Final = 15
"""A chart's time range is a multiple of this value."""
_MIN_LABEL_GAP: Final = 26
"""Minimum distance between two labels, as a percentage of a phone screen's width."""


_SPARKLINE_HEIGHT: Final = 28
"""Height of a chart in a list."""
_MIN_SPARKLINE_BAR_HEIGHT: Final = {"calls": 2, "fails": 5}


@dataclass(frozen=True)
class Pin:
    """A deployment on the time axis."""

    text: str
    at: float
    """Position as a percentage of the width."""


@dataclass(frozen=True, kw_only=True)
class InvocationChart:
    """Invocations per minute or hour, oldest first. Non-finite values are unknown and omitted."""

    calls: Sequence[float]
    errors: Sequence[float]
    pins: Sequence[Pin] = ()
    is_day: bool = False
    """Whether each value covers an hour."""

    @classmethod
    def of(cls, calls: Sequence[float], errors: Sequence[float], pins: Sequence[Pin]) -> Self:
        """Create the chart for one hour, omitting the empty period before the first invocation."""
        first = next((index for index, value in enumerate(calls) if value > 0), 0)
        skipped = max(
            0, min(first // _WINDOW_STEP_MINUTES * _WINDOW_STEP_MINUTES, len(calls) - _WINDOW_STEP_MINUTES)
        )
        share = 1 - skipped / max(1, len(calls))
        shifted_pins = [Pin(pin.text, 100 - (100 - pin.at) / share) for pin in pins]
        return cls(
            calls=calls[skipped:], errors=errors[skipped:], pins=[pin for pin in shifted_pins if pin.at >= 0]
        )

    @property
    def top(self) -> float:
        """Value of the tallest bar."""
        return max(_finite([*self.calls, *self.errors]), default=0)

    @property
    def words(self) -> str:
        """The chart's text alternative."""
        pins = "".join(
            f" {pin.text[0].upper()}{pin.text[1:]} was deployed in this period." for pin in self.pins
        )
        total, failed = (format_count(sum(_finite(series))) for series in (self.calls, self.errors))
        return (
            f"Attempts {self._rate} in the last {'day' if self.is_day else 'hour'}, "
            f"peaking at {format_count(self.top)}: "
            f"{total}, of which {failed} failed.{pins}"
        )

    @property
    def svg(self) -> Markup:
        """The chart as SVG."""
        parts = [
            Markup('<text x="0" y="10">{} {}</text>').format(format_count(self.top), self._rate),
            Markup('<line class="rule" x1="0" x2="100%" y1="{0}.5" y2="{0}.5"/>').format(_BASE),
            *self._bars("calls", self.calls),
            *self._bars("fails", self.errors),
            *self._pins(),
            Markup('<text x="0" y="138">{} ago</text><text class="end" x="100%" y="138">now</text>').format(
                "a day" if self.is_day else f"{len(self.calls)} min" if len(self.calls) < 60 else "an hour"
            ),
        ]
        head = Markup('<svg class="plot" height="{}" role="img" aria-label="{}">').format(_HEIGHT, self.words)
        return head + Markup("").join(parts) + Markup("</svg>")

    @property
    def _rate(self) -> str:
        return "per hour" if self.is_day else "per minute"

    def _bars(self, css_class: str, values: Sequence[float]) -> Iterable[Markup]:
        step = 100 / max(1, len(values))
        for index, value in enumerate(values):
            if math.isfinite(value) and value > 0:
                height = max(_MIN_BAR_HEIGHT[css_class], (_BASE - _TOP) * value / self.top)
                yield Markup(
                    '<rect class="{}" x="{:.2f}%" y="{:.1f}" width="{:.2f}%" height="{:.1f}"/>'
                ).format(css_class, index * step, _BASE - height, step * 0.72, height)

    def _pins(self) -> Iterable[Markup]:
        """Yield the pins. Pins whose labels would overlap are merged at the latest position."""
        groups: list[list[Pin]] = []
        for pin in sorted(self.pins, key=lambda pin: -pin.at):
            if not groups or groups[-1][0].at - pin.at >= _MIN_LABEL_GAP:
                groups.append([])
            groups[-1].append(pin)
        for pin, *others in groups:
            side = "end" if pin.at > 88 else "middle" if pin.at > 12 else "begin"
            yield Markup(
                '<line class="pin" x1="{0:.2f}%" x2="{0:.2f}%" y1="{1}" y2="104"/>'
                '<circle class="dot" cx="{0:.2f}%" cy="104" r="3.5"/>'
                '<text class="strong {2}" x="{0:.2f}%" y="122">{3}</text>'
            ).format(pin.at, _TOP, side, f"{1 + len(others)} revisions" if others else pin.text)


@functools.lru_cache(maxsize=5000)
def hourly_sparkline(calls: tuple[float, ...], errors: tuple[float, ...]) -> Markup:
    """Render hourly invocations as a sparkline. Cached, because lists reload every few seconds."""
    top = max((*calls, *errors), default=0)

    def bars(css_class: str, values: Sequence[float]) -> Markup:
        heights = (
            max(_MIN_SPARKLINE_BAR_HEIGHT[css_class], round(_SPARKLINE_HEIGHT * value / top)) if value else 0
            for value in values
        )
        path = "".join(
            f"M{4 * index + 2} {_SPARKLINE_HEIGHT}V{_SPARKLINE_HEIGHT - height}"
            for index, height in enumerate(heights)
            if height
        )
        return Markup('<path class="{}" d="{}"/>').format(css_class, path) if path else Markup("")

    label = f"{format_count(sum(calls))} attempts, {format_count(sum(errors))} failed"
    head = Markup(
        '<svg class="hours" viewBox="0 0 {} {}" preserveAspectRatio="none" role="img" aria-label="{}">'
    ).format(4 * len(calls), _SPARKLINE_HEIGHT, label)
    return head + bars("calls", calls) + bars("fails", errors) + Markup("</svg>")


def pins_of(
    revisions: Iterable[tuple[int, str]], now: datetime.datetime, seconds: float = 3600
) -> tuple[Pin, ...]:
    """Return pins for the revisions that were deployed in the last `seconds`.

    `revisions` contains pairs of a revision number and a timestamp.
    """
    ages = [
        (number, (now - datetime.datetime.fromisoformat(timestamp)).total_seconds())
        for number, timestamp in revisions
    ]
    return tuple(
        Pin(f"revision {number}", 100 * (1 - max(0.0, age) / seconds))
        for number, age in ages
        if age < seconds
    )


def format_count(value: float) -> str:
    """Format a number of items."""
    return f"{value:,.0f}"


def _finite(values: Iterable[float]) -> list[float]:
    return [value for value in values if math.isfinite(value)]
