"""Steps of a durable run: as a tree, and when they were as a drawing. Pure.

The input is a run as the REST API shows it.
"""

import datetime
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from markupsafe import Markup

from console.times import DAY, HOUR, MINUTE, span

Json = Mapping[str, Any]

_WAITS: Final = ("wait", "callback", "condition", "invoke")
"""Types of steps during which the function does not run."""
_LEAST: Final = 0.5
"""Width of the shortest step, in percent."""
_UNITS: Final = (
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
"""Distances of marks on the time axis in seconds, with the form of their labels."""
_MARKS: Final = 4
"""Most marks: their labels have to fit on a phone."""
_APART: Final = 19
"""Least distance of a label from `now`, in percent of a phone's width."""


@dataclass(frozen=True)
class Step:
    """A step with its parts."""

    data: Json
    parts: list["Step"] = field(default_factory=list)

    @property
    def is_quiet(self) -> bool:
        """Whether all of its parts succeeded."""
        return all(part.data["state"] == "succeeded" and part.is_quiet for part in self.parts)


def tree(steps: Sequence[Json]) -> list[Step]:
    """Return the steps that are part of no other, each with its parts."""
    found = {one["id"]: Step(one) for one in steps}
    for one in found.values():
        if around := found.get(one.data["parent"]):
            around.parts.append(one)
    return [one for one in found.values() if one.data["parent"] not in found]


def took(step: Json) -> str:
    """Return how long a step took; if that is too short to be known, when it was."""
    began = _at(step["began_at"])
    length = (_at(step["ended_at"]) - began).total_seconds() if step["ended_at"] else 0.0
    tries = f", {step['attempts']} attempts" if step["attempts"] > 1 else ""
    return (span(length) if length >= 1 else f"{began:%H:%M:%S}") + tries


@dataclass(frozen=True)
class Times:
    """When the steps of a run were, and until when it waits."""

    run: Json
    now: datetime.datetime

    @property
    def is_worth_it(self) -> bool:
        """Whether the run waits for anything: else there is nothing to see."""
        return any(one["type"] in _WAITS for one in self.run["steps"])

    @property
    def words(self) -> str:
        """The drawing's text alternative."""
        steps = [one for one in self.run["steps"] if one["parent"] is None]
        waits = self.run["waits_for"]
        until = max((one["until"] for one in waits if one["until"]), default="")
        told = (
            f", then waiting until {_at(until):%-d %B, %H:%M}" if until else ", then waiting" if waits else ""
        )
        return f"{len(steps)} step{'' if len(steps) == 1 else 's'} in {span(self._last - self._first)}{told}"

    @property
    def svg(self) -> Markup:
        """The drawing."""
        whole = {one["parent"] for one in self.run["steps"]}
        parts = [*self._marks()]
        parts += [bar for one in self.run["steps"] if one["id"] not in whole for bar in self._bars(one)]
        if not self._is_over:
            parts.append(
                Markup(
                    '<line class="pin" x1="{0:.2f}%" x2="{0:.2f}%" y1="4" y2="38"/>'
                    '<text class="strong {1}" x="{0:.2f}%" y="52">now</text>'
                ).format(
                    place := self._place(self.now.timestamp()),
                    "end" if place > 88 else "middle" if place > 12 else "begin",
                )
            )
        head = Markup('<svg class="plot" height="56" role="img" aria-label="{}">').format(self.words)
        return head + Markup("").join(parts) + Markup("</svg>")

    @property
    def _is_over(self) -> bool:
        return self.run["state"] not in ("waiting", "running")

    @property
    def _first(self) -> float:
        return _at(self.run["began_at"]).timestamp()

    @property
    def _last(self) -> float:
        return _at(self.run["ended_at"]).timestamp() if self._is_over else self.now.timestamp()

    @property
    def _end(self) -> float:
        """End of the axis: of the latest wait, if the run waits."""
        untils = [_at(one["until"]).timestamp() for one in self.run["waits_for"] if one["until"]]
        return max(self._first + 1, self._last, *untils)

    def _place(self, at: float) -> float:
        return 100 * (at - self._first) / (self._end - self._first)

    def _marks(self) -> Iterator[Markup]:
        length = self._end - self._first
        unit, form = next((one for one in _UNITS if length / one[0] <= _MARKS), _UNITS[-1])
        at = (self._first // unit + 1) * unit
        while at < self._end:
            place, label = self._place(at), datetime.datetime.fromtimestamp(at, datetime.UTC).strftime(form)
            yield Markup('<line class="rule" x1="{0:.2f}%" x2="{0:.2f}%" y1="4" y2="36"/>').format(place)
            if abs(place - self._place(self.now.timestamp())) > _APART and place < 92:
                yield Markup('<text class="middle" x="{:.2f}%" y="52">{}</text>').format(place, label)
            at += unit

    def _bars(self, step: Json) -> Iterator[Markup]:
        began = _at(step["began_at"]).timestamp()
        ended = _at(step["ended_at"]).timestamp() if step["ended_at"] else self._last
        until = _at(step["until"]).timestamp() if step["until"] else ended
        if step["type"] in _WAITS:
            yield _bar("wait", self._place(began), self._place(until))
            yield _bar("past", self._place(began), self._place(ended))
        else:
            look = "fails" if step["state"] == "failed" else "done"
            yield _bar(look, self._place(began), self._place(ended))


def _bar(look: str, first: float, last: float) -> Markup:
    width = max(_LEAST, last - first)
    return Markup('<rect class="{}" x="{:.2f}%" y="10" width="{:.2f}%" height="20" rx="2"/>').format(
        look, min(first, 100 - _LEAST), width
    )


def _at(moment: str) -> datetime.datetime:
    return datetime.datetime.fromisoformat(moment).astimezone(datetime.UTC)
