"""Decides whether recorded invocations show that a rollback would stop a failure.

A revision without recorded failures may never have been invoked, so only its successes count as evidence.
"""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from automation.api_types.functions import FunctionJson
from automation.api_types.runs import RunJson
from automation.functions import texts
from automation.functions.failure_groups import FailureGroup, message_of

_WEB_REQUEST: Final = re.compile(r"(?P<request>[A-Z]+ /.*?)(?: (?P<status>\d{3}))?")
"""Matches the subject of a web request's run. Most records of failures have no status."""
_MIN_ERROR_STATUS: Final = 400


class Input(NamedTuple):
    """What two invocations must have in common to be comparable."""

    run_kind: str
    event_type: str
    request: str
    """The method and path of a web request, or empty."""


class Outcome(NamedTuple):
    """How a revision handled an invocation."""

    revision: int
    input: Input
    error: str
    """The error's class. Empty if the invocation succeeded."""


def count_outcomes(runs: Iterable[RunJson]) -> Counter[Outcome]:
    """Count the runs that succeeded at once or failed, on a known revision."""
    outcomes = Counter[Outcome]()
    for run in runs:
        if not run["revision"]:
            continue
        if run["state"] == "failed":
            outcomes[Outcome(run["revision"], _input_of(run), _error_class(run))] += 1
        elif _has_succeeded(run):
            outcomes[Outcome(run["revision"], _input_of(run), "")] += 1
    return outcomes


def count_evidence(description: FunctionJson, failure: FailureGroup, outcomes: Mapping[Outcome, int]) -> int:
    """Return how many comparable invocations the target of a default rollback handled successfully.

    The result is 0 if the target also had this error, or if the error began with a restart.
    """
    target = texts.rollback_revision(description)
    inputs, error = set(map(_input_of, failure.runs)), _error_class(failure.last)
    successes, failures = Counter[int](), {failure.began_with or 0}
    for outcome, count in outcomes.items():
        if outcome.input in inputs and not outcome.error:
            successes[outcome.revision] += count
        elif outcome.input in inputs and outcome.error == error:
            failures.add(outcome.revision)

    def copies_of(number: int | None, revisions: Iterable[int]) -> list[int]:
        original = texts.original_revision(description, number)
        return [other for other in revisions if texts.original_revision(description, other) == original]

    if target is None or copies_of(target, failures):
        return 0
    # If the same code and settings worked before a restart, the cause is elsewhere, such as in a secret.
    first_failure = min(copies_of(description["revision"], failures), default=0)
    if any(number < first_failure for number in copies_of(description["revision"], successes)):
        return 0
    return sum(successes[number] for number in copies_of(target, successes))


def _has_succeeded(run: RunJson) -> bool:
    # A run that succeeded on a retry has the revision on which it failed.
    if run["state"] != "succeeded" or run["first_revision"]:
        return False
    # A revision that lacks a route responds with 404, which is not recorded as a failure.
    request = _WEB_REQUEST.fullmatch(run["event"]["subject"] or "")
    return not (request and int(request["status"] or 0) >= _MIN_ERROR_STATUS)


def _input_of(run: RunJson) -> Input:
    request = _WEB_REQUEST.fullmatch(run["event"]["subject"] or "")
    event_type = texts.short_event_type(run["event"]["type"])
    return Input(run["kind"], event_type, request["request"] if request else "")


def _error_class(run: RunJson) -> str:
    """Return the start of a run's error message. The invocation history has no stack traces."""
    return message_of(run).partition(":")[0] or "Error"
