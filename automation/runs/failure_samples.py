"""Selects which failed invocations are recorded as runs, and limits what is stored with them."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from automation.runs.record import FAILED, Entry
from automation.runs.stack_frames import user_frames

MAX_SIMILAR_FAILURES: Final = 3
"""Failures with the same error type and location that are recorded at a time."""
MAX_RECORDED_FAILURES: Final = 20
"""Failures of one function that are recorded at a time."""
MAX_CHARACTERS: Final = 2000
"""Maximum length of a recorded line."""
MAX_EVENT_BYTES: Final = 256 * 1024
"""Maximum size of an event that is stored with a failed invocation so that it can be resent."""

PROCESS_ENDED: Final = "the function's process ended during this call"
"""The error that a runtime reports on redelivery, because the crashed process could not."""


def sample_failures(candidates: Iterable[Entry]) -> list[Entry]:
    """Return the failures of one function to record. Their `more` field counts the others."""
    entries, similar = sorted(candidates, key=lambda entry: entry.at), defaultdict[object, list[Entry]](list)
    handled = [entry for entry in entries if entry.kind != FAILED][-MAX_RECORDED_FAILURES:]
    for entry in (entry for entry in entries if entry.kind == FAILED):
        similar[failure_signature(entry)].append(entry)
    last = [group[-1] for group in similar.values()]
    groups = [
        replace(entry, more=_count_first_attempts(group[:-MAX_SIMILAR_FAILURES]))
        if entry is group[-1]
        else entry
        for group in similar.values()
        for entry in group[-MAX_SIMILAR_FAILURES:]
    ]
    if len(groups) <= MAX_RECORDED_FAILURES:
        return [*groups, *handled]
    newest = sorted(last, key=lambda entry: entry.at)[-MAX_RECORDED_FAILURES:]
    others = sum(map(_count_first_attempts, similar.values())) - _count_first_attempts(newest)
    return [*newest[:-1], replace(newest[-1], more=others), *handled]


def failure_signature(entry: Entry) -> object:
    """Return a value that is equal for similar failures: those with the same error type and location."""
    return entry.code, entry.message.partition(":")[0], user_frames(entry.stack)[-1:]


def _count_first_attempts(entries: Iterable[Entry]) -> int:
    return sum(not entry.is_repetition for entry in entries)
