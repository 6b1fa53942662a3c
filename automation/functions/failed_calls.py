"""Failed calls, with equal errors together. Pure; the input are runs as the REST API shows them."""

import datetime
from collections import Counter
from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

_DAY: Final = datetime.timedelta(days=1)


@dataclass(frozen=True)
class Failure:
    """One error, and the calls that failed with it."""

    runs: Sequence[Mapping[str, Any]]
    """Newest first."""

    @property
    def last(self) -> Mapping[str, Any]:
        """The newest run."""
        return self.runs[0]

    @property
    def typical(self) -> Mapping[str, Any]:
        """The newest run with the most frequent message."""
        counts = Counter(map(message_of, self.runs))
        return max(self.runs, key=lambda one: counts[message_of(one)])

    @property
    def kind(self) -> tuple[str, str]:
        """What equal errors have in common."""
        return _kind(self.last)

    @property
    def message(self) -> str:
        """The error's first line, as most calls have it."""
        return message_of(self.typical)

    @property
    def place(self) -> str:
        """Where in the function's own code it is raised; empty: not known."""
        return place_of(self.last)

    @property
    def count(self) -> int:
        """Number of calls that failed, however often each was tried."""
        return sum(1 + int(one["more"] or 0) for one in self.runs)

    @property
    def calls(self) -> Sequence[Mapping[str, Any]]:
        """The runs that can be sent again together: Jobs take long."""
        return [one for one in self.runs if one["kind"] == "call"]

    def has(self, run: str) -> bool:
        """Return whether a run is among them."""
        return any(one["id"] == run for one in self.runs)

    @property
    def began_with(self) -> int | None:
        """The earliest revision that it is known of."""
        return min((one["first_revision"] for one in self.runs if one["first_revision"]), default=None)


def grouped(runs: Iterable[Mapping[str, Any]], states: Container[str] = ("failed",)) -> list[Failure]:
    """Return the errors of runs in these states, which are given newest first; the newest error is first."""
    found: dict[tuple[str, str], list[Mapping[str, Any]]] = {}
    for one in runs:
        if one["state"] in states:
            found.setdefault(_kind(one), []).append(one)
    return [Failure(each) for each in found.values()]


def _kind(run: Mapping[str, Any]) -> tuple[str, str]:
    """Return an error's place with its class: texts behind the class name the order, the user and so on."""
    message, place = message_of(run), place_of(run)
    return (message.partition(":")[0] if place else message), place


def was_refused(run: Mapping[str, Any]) -> bool:
    """Return whether a call never reached the handler: anybody may send what a function does not take."""
    error = run["error"] or {}
    return error.get("code") == "VALIDATION_ERROR" and not error.get("frames")


def may_go_on(run: Mapping[str, Any], serving: Container[int], now: datetime.datetime) -> bool:
    """Return whether a run's failure may go on: it is of the last day, and of a revision that serves."""
    return (
        now - datetime.datetime.fromisoformat(run["ended_at"]) < _DAY
        and (run["revision"] is None or run["revision"] in serving)
        and not was_refused(run)
    )


def message_of(run: Mapping[str, Any]) -> str:
    """Return the first line of a run's error."""
    error = run["error"] or {}
    return str(error.get("message") or error.get("code") or "Unknown error").strip().partition("\n")[0]


def frame_of(run: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the innermost place in the function's own code; None: not known."""
    frames = (run["error"] or {}).get("frames") or ()
    return frames[-1] if frames else None


def place_of(run: Mapping[str, Any]) -> str:
    """Return that place as text, such as `prices.py, line 14`."""
    frame = frame_of(run)
    return f"{frame['file']}, line {frame['line']}" if frame else ""
