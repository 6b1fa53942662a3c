"""Controls which event data a request's sender may see. Every route that shows data uses it.

Readers with the `data` permission see everything. For all others, event data is removed
before it is searched, grouped or displayed. See `automation/runs/redaction.py`.

Add each new route with event data to tests/service/test_data_permission.py.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from starlette.requests import Request

from automation.api_types.functions import FunctionJson, FunctionSummaryJson
from automation.api_types.runs import RunJson
from automation.api_types.status import ConditionJson
from automation.dead_letters.redaction import has_event_data, redact_dead_letter, redact_group
from automation.functions.backlog import Backlog
from automation.functions.conditions import Condition, Reason
from automation.functions.failure_groups import format_location
from automation.functions.status import Status
from automation.logs.event_logs import CorrelatedLines, CorrelatedLogs, LogSearch
from automation.logs.lines import PodLine
from automation.runs.record import Run
from automation.runs.redaction import redact_error, redact_lines, redact_run, redact_steps
from automation.status.live_status import LiveStatus

Json = Mapping[str, Any]

_REASONS_WITH_DATA: Final = (Reason.BLOCKED, Reason.CALLS_FAILED, Reason.QUESTION)
"""Conditions whose cause quotes an error text or a step's result."""


class DataAccess:
    """Filters event data for one reader. Methods may raise Saturated."""

    def __init__(self, request: Request, *, live_status: LiveStatus, logs: CorrelatedLogs) -> None:
        """The reader is the sender of `request`, which must be authenticated."""
        self.sees_data: bool = request.state.holder.sees_data
        self._live_status = live_status
        self._logs = logs

    def runs(self, runs: Sequence[Run]) -> list[Run]:
        """Return runs, redacted as needed for the reader."""
        return list(runs if self.sees_data else map(redact_run, runs))

    async def describe_runs(self, runs: Sequence[Run], limit: int | None = None) -> list[RunJson]:
        """Return runs as JSON. The first `limit` that have started include what they wait for."""
        visible = self.runs(runs)
        described = await self._live_status.runs(visible, limit or len(visible))
        return [
            {**document, "waits_for": redact_steps(document["waits_for"])} if run.is_redacted else document
            for run, document in zip(visible, described, strict=True)
        ]

    def lines(self, lines: Sequence[PodLine]) -> Sequence[PodLine]:
        """Return lines of a function's log, redacted as needed for the reader."""
        return lines if self.sees_data else list(redact_lines(lines))

    async def search_logs(self, search: LogSearch) -> CorrelatedLines:
        """Search logs that the reader may access. Any string is a valid ID, so hidden text must not match."""
        return await self._logs.find(search, self.lines)

    def description(self, description: FunctionJson) -> FunctionJson:
        """Return a function's description, redacting the error text of its last process exit."""
        if "ended" not in description or self.sees_data:
            return description
        return {
            **description,
            "ended": {**description["ended"], "why": description["ended"]["why"].partition(": ")[0]},
        }

    async def status(self, description: FunctionJson) -> Status:
        """Return a function's status, redacted as needed for the reader."""
        status = await self._live_status.status(description)
        if self.sees_data:
            return status
        conditions = tuple(map(_redact_condition, status.conditions))
        return replace(
            status, conditions=conditions, backlog=status.backlog and _redact_backlog(status.backlog)
        )

    def summaries(self, summaries: Sequence[FunctionSummaryJson]) -> list[FunctionSummaryJson]:
        """Return entries of the function list, redacted as needed for the reader."""
        return list(summaries if self.sees_data else map(_redact_summary, summaries))

    def dead_letters(self, body: Json) -> Json:
        """Redact a GET response of the dead-letter service: a dead letter, a list or the status."""
        if self.sees_data:
            return body
        if "causes" in body:
            return {**body, "causes": list(map(redact_group, body["causes"]))}
        if "letters" in body:
            return {**body, "letters": list(map(_redact_letter, body["letters"]))}
        return _redact_letter(body) if "attributes" in body else body


def _redact_letter(letter: Json) -> Json:
    return redact_dead_letter(letter) if letter.get("call") or has_event_data(letter["type"]) else letter


def _redact_backlog(backlog: Backlog) -> Backlog:
    return replace(backlog, blocker=backlog.blocker and replace(backlog.blocker, error=""))


def _redact_condition(condition: Condition) -> Condition:
    if condition.reason != Reason.CALLS_FAILED:
        return replace(condition, cause="") if condition.reason in _REASONS_WITH_DATA else condition
    location = format_location(condition.place) if condition.place else ""
    message = condition.cause.removesuffix(f" in {location}")
    error = redact_error(message, condition.place["file"] if condition.place else "")
    return replace(condition, cause=" in ".join(filter(None, (error, location))))


def _redact_summary(summary: FunctionSummaryJson) -> FunctionSummaryJson:
    def redact(document: ConditionJson) -> ConditionJson:
        if document["reason"] not in _REASONS_WITH_DATA:
            return document
        original = Condition(
            reason=Reason(document["reason"]),
            title=document["title"],
            cause=document["cause"],
            place=document["place"],
        )
        condition = _redact_condition(original)
        return {**document, "cause": condition.cause, "headline": condition.headline, "line": condition.line}

    status = summary["status"].copy()
    status["conditions"] = list(map(redact, status["conditions"]))
    if "backlog" in status:
        status["backlog"] = _redact_backlog(Backlog.from_json(status["backlog"])).as_json()
    return {**summary, "status": status}
