"""Groups failed invocations by error. The input is runs as the REST API returns them."""

import datetime
import re
from collections import Counter
from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from automation.api_types.functions import FunctionJson
from automation.api_types.runs import FrameJson, RunJson
from automation.api_types.status import SourceLineJson

FILTER_FAILED: Final = "FILTER_FAILED"
"""The error code of an event that was not delivered, because the function's filter failed for it."""
LOOP_STOPPED: Final = "LOOP_STOPPED"
"""The error code of an event that was not delivered, because the function recurs too often in its chain."""
_DAY: Final = datetime.timedelta(days=1)
_WORD: Final = re.compile(r"[\w-]+")


@dataclass(frozen=True)
class FailureGroup:
    """One error, and the invocations that failed with it."""

    runs: Sequence[RunJson]
    """Newest first."""

    @property
    def last(self) -> RunJson:
        """The newest run."""
        return self.runs[0]

    @property
    def typical(self) -> RunJson:
        """The newest run with the most frequent message."""
        counts = Counter(map(message_of, self.runs))
        return max(self.runs, key=lambda run: counts[message_of(run)])

    @property
    def message(self) -> str:
        """The most frequent first line of the error."""
        return message_of(self.typical)

    @property
    def place(self) -> str:
        """Where the error is raised in the function's own code. Empty if unknown."""
        return location_of(self.last)

    @property
    def count(self) -> int:
        """Number of failed invocations. Retries count once."""
        return sum(1 + int(run["more"] or 0) for run in self.runs)

    @property
    def attempts(self) -> int:
        """Number of recorded attempts. An invocation without its own record counts as one."""
        return sum(max(1, int(run["attempts"])) + int(run["more"] or 0) for run in self.runs)

    @property
    def retries_note(self) -> str:
        """The number of attempts, to follow the number of invocations. Empty if there were no retries."""
        return f" ({self.attempts:,} attempts)" if self.attempts > self.count else ""

    @property
    def began_at(self) -> str:
        """When the error first occurred."""
        return min(str(run["first_failed_at"] or run["began_at"]) for run in self.runs)

    @property
    def calls(self) -> Sequence[RunJson]:
        """The runs that can be retried together. Jobs are excluded because they take long."""
        return [run for run in self.runs if run["kind"] == "call"]

    def has(self, run: str) -> bool:
        """Return whether a run is in the group."""
        return any(member["id"] == run for member in self.runs)

    @property
    def began_with(self) -> int | None:
        """The earliest revision on which the error is known to occur."""
        # Durable runs and some Jobs have only their last revision.
        revisions = (run["first_revision"] or run["revision"] for run in self.runs)
        return min(filter(None, revisions), default=None)


def group_failures(runs: Iterable[RunJson], states: Container[str] = ("failed",)) -> list[FailureGroup]:
    """Group the runs that are in these states by error. Runs and groups are ordered newest first.

    Revisions share a group only if they have a message in common, because a line can have other code in each.
    """
    selected = [run for run in runs if run["state"] in states]
    messages: dict[tuple[tuple[str, str], int | None], set[str]] = {}
    for run in selected:
        messages.setdefault((_group_key(run), run["revision"]), set()).add(mask_ids(message_of(run)))
    groups: dict[tuple[tuple[str, str], int | None], list[RunJson]] = {}
    for run in selected:
        own = _group_key(run), run["revision"]
        related = (other for other in groups if other[0] == own[0] and messages[other] & messages[own])
        groups.setdefault(next(related, own), []).append(run)
    return [FailureGroup(group) for group in groups.values()]


def mask_ids(message: str) -> str:
    """Return a message without the words that contain digits, which vary with the data."""
    return _WORD.sub(lambda word: "#" if any(map(str.isdigit, word[0])) else word[0], message)


def _group_key(run: RunJson) -> tuple[str, str]:
    """Return an error's class and location. The text after the class varies with the data."""
    message, location = message_of(run), location_of(run)
    return (message.partition(":")[0] if location else message), location


def was_rejected(run: RunJson) -> bool:
    """Return whether an invocation never reached the handler, because its input was invalid."""
    error = run["error"]
    return error.get("code") == "VALIDATION_ERROR" and not error.get("frames")


def is_inherited(run: RunJson, description: FunctionJson) -> bool:
    """Return whether a run belongs to a deleted function that had the same name."""
    return predates_function(datetime.datetime.fromisoformat(run["ended_at"]), description)


def predates_function(at: datetime.datetime, description: FunctionJson) -> bool:
    """Return whether a time is before a function's creation. A rollback of its deletion is none."""
    if since := description["history_since"]:
        return at < datetime.datetime.fromisoformat(since)
    if not description["revisions"]:
        return description["phase"] != "deleted"
    oldest = description["revisions"][-1]
    return oldest["revision"] == 1 and at < datetime.datetime.fromisoformat(oldest["deployed_at"])


def may_recur(run: RunJson, serving: Container[int | None], now: datetime.datetime) -> bool:
    """Return whether a failure may recur: it is from the last day, on a revision that serves traffic."""
    return (
        now - datetime.datetime.fromisoformat(run["ended_at"]) < _DAY
        and (run["revision"] is None or run["revision"] in serving)
        and not was_rejected(run)
        and run["error"].get("code") not in (FILTER_FAILED, LOOP_STOPPED)
    )


def message_of(run: RunJson) -> str:
    """Return the first line of a run's error."""
    error = run["error"]
    return str(error.get("message") or error.get("code") or "Unknown error").strip().partition("\n")[0]


def frame_of(run: RunJson) -> FrameJson | None:
    """Return the innermost stack frame in the function's own code, or None."""
    frames = run["error"].get("frames") or ()
    return frames[-1] if frames else None


def location_of(run: RunJson) -> str:
    """Format the innermost frame in the function's own code, such as `prices.py, line 14`."""
    frame = frame_of(run)
    return format_location(frame) if frame else ""


def format_location(location: SourceLineJson) -> str:
    """Format a line of the function's own code."""
    return f"{location['file']}, line {location['line']}"
