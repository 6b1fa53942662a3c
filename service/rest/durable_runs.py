"""What only runs of durable functions have: steps, answers that they wait for, a new run from a step on."""

import json
from collections.abc import Awaitable, Mapping
from typing import Any, Final, TypeVar

from starlette.requests import Request

from automation.app import Automation
from automation.durable.operations import Refused
from automation.errors import InvalidEvent
from automation.runs.record import DURABLE, RUNNING, Run
from service.errors import StateConflict
from service.request_body import read_object

ANSWER_PATH: Final = "/runs/{run_id}/answer"
FROM: Final = "from"
"""Parameter of a repetition: the step that it begins with."""

_EXAMPLE: Final = '{"step": "approval", "result": true}'
_ENDS: Final = ("state", "ended_at", "duration_ms", "result", "error")
"""What the record of a run's end has, too, and more of it: the place in the code."""

_T = TypeVar("_T")


async def details(automation: Automation, run: Run) -> Mapping[str, Any]:
    """Return the data and steps of a durable run, and its end if that is not recorded yet."""
    try:
        found = await automation.durable_runs.describe_steps(run.id)
    except Refused:  # its steps were deleted, some days after its end
        return {"data": None, "steps": []}
    return {name: value for name, value in found.items() if run.state == RUNNING or name not in _ENDS}


async def answer(automation: Automation, request: Request, run: Run) -> dict[str, Any]:
    """Answer a callback that a run waits for, as the body says. Raises InvalidEvent and StateConflict."""
    said = await read_object(request, _EXAMPLE)
    if not said.keys() <= {"step", "result", "error"} or ("result" in said) is ("error" in said):
        raise InvalidEvent(f"body: `result` or `error` is required, `step` is allowed; send {_EXAMPLE}")
    step, error = said.get("step") or "", said.get("error")
    if not (isinstance(step, str) and isinstance(error or "", str)):
        raise InvalidEvent("body: `step` and `error` are texts")
    await answer_step(automation, run, step, said.get("result"), error, request.state.holder.name)
    return {"run_id": run.id, "status": "answered", "message": "the run goes on"}


async def answer_step(
    automation: Automation, run: Run, step: str, result: Any, error: str | None, by: str
) -> None:
    """Answer a callback with a result, or with an error unless that is None. Raises StateConflict."""
    if run.kind != DURABLE:
        raise StateConflict("this run waits for no answer: its function is not durable")
    payload = json.dumps(result, ensure_ascii=False) if error is None else None
    told = None if error is None else {"ErrorMessage": error}
    await _allowed(automation.durable_runs.answer_step(run.id, step, payload, told, by))


async def stop(automation: Automation, run: Run, by: str) -> None:
    """Cancel a run. Raises PlatformError."""
    why = f"cancelled by {by}" if by else "cancelled"
    await _allowed(automation.durable_runs.stop(run.id, {"ErrorMessage": why}))


async def repeat(automation: Automation, request: Request, run: Run) -> dict[str, Any]:
    """Begin a run with the data of one that has ended. Raises StateConflict."""
    step, by = request.query_params.get(FROM, ""), request.state.holder.name
    again = await _allowed(automation.durable_runs.repeat(run.id, step, by))
    return {"run_id": again, "status": "accepted", "message": f"it runs again as {again}", "result": None}


async def _allowed(doing: Awaitable[_T]) -> _T:
    try:
        return await doing
    except Refused as error:
        raise StateConflict(str(error)) from error
