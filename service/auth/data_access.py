"""Controls which event data a request's sender may see. Every route that shows data uses it.

Readers with the `data` permission see everything. For all others, the data of functions with a mask is
removed before it is searched, grouped or displayed. See `automation/runs/redaction.py`.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from starlette.requests import Request

from automation.api_types.common import OwnedJson
from automation.api_types.functions import FunctionJson, FunctionSummaryJson
from automation.api_types.runs import RunJson
from automation.api_types.status import ConditionJson
from automation.dead_letters.redaction import find_function, has_event_data, redact_dead_letter, redact_group
from automation.events.model import FunctionId
from automation.functions.conditions import Condition, Reason
from automation.functions.failure_groups import format_location
from automation.functions.status import Status
from automation.invocations.function_lookups import FunctionLookups
from automation.logs.event_logs import CorrelatedLine, CorrelatedLines, CorrelatedLogs
from automation.logs.invocation_lines import correlated
from automation.logs.lines import PodLine
from automation.runs.record import Run
from automation.runs.redaction import redact_error, redact_lines, redact_run, redact_steps
from automation.status.live_status import LiveStatus
from service.http.errors import AccessDenied

Json = Mapping[str, Any]

_REASONS_WITH_DATA: Final = (Reason.CALLS_FAILED, Reason.QUESTION)
"""Conditions whose cause quotes an error text or a step's result."""


class DataAccess:
    """Filters event data for one reader. Methods may raise Saturated."""

    def __init__(
        self, request: Request, *, lookups: FunctionLookups, live_status: LiveStatus, logs: CorrelatedLogs
    ) -> None:
        """The reader is the sender of `request`, which must be authenticated."""
        self.sees_data: bool = request.state.holder.sees_data
        self._tenant: str = request.state.holder.tenant
        self._lookups = lookups
        self._live_status = live_status
        self._logs = logs

    async def is_restricted(self, function: FunctionId) -> bool:
        """Return whether the reader may not see a function's data."""
        return function in await self._find_restricted([function])

    async def require(self, function: FunctionId) -> None:
        """Raise AccessDenied if the reader may not see a function's data."""
        if await self.is_restricted(function):
            raise AccessDenied(
                f"{function} has masked fields, so reading the data of its runs requires the `data` "
                "permission; request a token with rights=data"
            )

    async def runs(self, runs: Sequence[Run]) -> list[Run]:
        """Return runs, redacted as needed for the reader."""
        restricted = await self._find_restricted(run.function for run in runs)
        return [redact_run(run) if run.function in restricted else run for run in runs]

    async def describe_runs(self, runs: Sequence[Run], limit: int | None = None) -> list[RunJson]:
        """Return runs as JSON. The first `limit` that have started include what they wait for."""
        visible = await self.runs(runs)
        described = await self._live_status.runs(visible, limit or len(visible))
        return [
            {**document, "waits_for": redact_steps(document["waits_for"])} if run.is_redacted else document
            for run, document in zip(visible, described, strict=True)
        ]

    async def lines(self, function: FunctionId, lines: Sequence[PodLine]) -> Sequence[PodLine]:
        """Return lines of a function's log, redacted as needed for the reader."""
        if self.sees_data:
            return lines
        redacted = list(redact_lines(lines))
        return redacted if redacted != list(lines) and await self.is_restricted(function) else lines

    async def correlated_lines(self, correlation_id: str, since: int, until: int) -> CorrelatedLines:
        """Search the logs of the reader's tenants for a correlation ID.

        Any string is a valid ID, so the search must not match redacted text.
        """
        result = await self._logs.find(correlation_id, since, until, self._tenant)
        restricted = await self._find_restricted(step.function for step in result.steps)
        steps = [step for step in result.steps if step.function not in restricted]
        for function in restricted:
            lines = redact_lines(step.line for step in result.steps if step.function == function)
            steps += (CorrelatedLine(function, line) for line in correlated(lines, correlation_id))
        return replace(result, steps=sorted(steps, key=lambda step: step.line.at))

    async def description(self, description: FunctionJson) -> FunctionJson:
        """Return a function's description, redacting the error text of its last process exit."""
        if "ended" not in description or not await self.is_restricted(_function_of(description)):
            return description
        return {
            **description,
            "ended": {**description["ended"], "why": description["ended"]["why"].partition(": ")[0]},
        }

    async def status(self, description: FunctionJson) -> Status:
        """Return a function's status, redacted as needed for the reader."""
        status = await self._live_status.status(description)
        if status.first(*_REASONS_WITH_DATA) and await self.is_restricted(_function_of(description)):
            return replace(status, conditions=tuple(map(_redact_condition, status.conditions)))
        return status

    async def summaries(self, summaries: Sequence[FunctionSummaryJson]) -> list[FunctionSummaryJson]:
        """Return entries of the function list, redacted as needed for the reader."""
        restricted = await self._find_restricted(
            _function_of(summary)
            for summary in summaries
            if any(condition["reason"] in _REASONS_WITH_DATA for condition in summary["status"]["conditions"])
        )
        return [
            _redact_summary(summary) if _function_of(summary) in restricted else summary
            for summary in summaries
        ]

    async def dead_letters(self, body: Json) -> Json:
        """Redact a GET response of the dead-letter service: a dead letter, a list or the status."""
        if "causes" in body:
            return body if self.sees_data else {**body, "causes": list(map(redact_group, body["causes"]))}
        if "letters" in body:
            return {**body, "letters": await self._redact_dead_letters(body["letters"])}
        return (await self._redact_dead_letters([body]))[0] if "attributes" in body else body

    async def _redact_dead_letters(self, letters: Sequence[Json]) -> Sequence[Json]:
        if self.sees_data:
            return letters
        functions = (find_function(letter) for letter in letters if has_event_data(letter["type"]))
        # An event that names no function may be meant for any of them.
        restricted = {None, *await self._find_restricted(filter(None, functions))}
        return [
            redact_dead_letter(dead_letter)
            if has_event_data(dead_letter["type"]) and find_function(dead_letter) in restricted
            else dead_letter
            for dead_letter in letters
        ]

    async def _find_restricted(self, functions: Iterable[FunctionId]) -> frozenset[FunctionId]:
        candidates = frozenset[FunctionId]() if self.sees_data else frozenset(functions)
        return await self._lookups.find_masked(candidates) if candidates else candidates


def _function_of(record: OwnedJson) -> FunctionId:
    return FunctionId(record["third_party_id"], record["parser_id"])


def _redact_condition(condition: Condition) -> Condition:
    if condition.reason != Reason.CALLS_FAILED:
        return replace(condition, cause="") if condition.reason in _REASONS_WITH_DATA else condition
    location = format_location(condition.place) if condition.place else ""
    message = condition.cause.removesuffix(f" in {location}")
    error = redact_error(message, condition.place["file"] if condition.place else "")
    return replace(condition, cause=" in ".join(filter(None, (error, location))))


def _redact_summary(summary: FunctionSummaryJson) -> FunctionSummaryJson:
    def redact(document: ConditionJson) -> ConditionJson:
        original = Condition(
            reason=Reason(document["reason"]),
            title=document["title"],
            cause=document["cause"],
            place=document["place"],
        )
        condition = _redact_condition(original)
        return {**document, "cause": condition.cause, "headline": condition.headline, "line": condition.line}

    status = summary["status"]
    return {**summary, "status": {**status, "conditions": list(map(redact, status["conditions"]))}}
