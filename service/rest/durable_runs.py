"""What only durable runs have: steps, answers that they wait for, a new run from a step on, other code."""

import json
from collections import Counter
from collections.abc import Awaitable, Mapping
from typing import Any, Final, TypeVar

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation.app import Automation
from automation.durable.checks import MAX_BYTES, REPLAYS, Replays
from automation.durable.operations import Refused
from automation.errors import InvalidEvent
from automation.runs.record import DURABLE, RUNNING, Run
from service.errors import StateConflict
from service.request_body import read_object
from service.rest.authorization import Endpoint
from service.rest.parameters import function_of

WAITING_PATH: Final = "/functions/{third_party_id}/{parser_id}/waiting-runs"
CHECK_PATH: Final = f"{WAITING_PATH}/check"
MOVE_PATH: Final = f"{WAITING_PATH}/move"
QUESTIONS_PATH: Final = f"{WAITING_PATH}/questions"
ANSWERS_PATH: Final = f"{WAITING_PATH}/answers"
"""For code that is not deployed: whoever has it is asked what it would do."""

_ANSWERS: Final = '{"answers": [{"run": "...", "entries": 3, "replays": [...]}]}'

ANSWER_PATH: Final = "/runs/{run_id}/answer"
FROM: Final = "from"
"""Parameter of a repetition: the step that it begins with."""

_EXAMPLE: Final = '{"step": "approval", "result": true}'
_ENDS: Final = ("state", "ended_at", "duration_ms", "result", "error")
"""What the record of a run's end has, too, and more of it: the place in the code."""

_T = TypeVar("_T")


def endpoints(automation: Automation) -> list[Endpoint]:
    """Return the endpoints that tell what other code makes of a function's runs that wait."""

    async def waiting(request: Request) -> Response:
        runs = await automation.durable_runs.open(function_of(request))
        return JSONResponse({"count": len(runs), "revisions": Counter(one.revision for one in runs)})

    async def check(request: Request) -> Response:
        return JSONResponse(await automation.durable_checks.check(function_of(request)))

    async def move(request: Request) -> Response:
        by = request.state.holder.name
        return JSONResponse(await automation.durable_checks.move(function_of(request), by))

    async def questions(request: Request) -> Response:
        return JSONResponse({"questions": await automation.durable_checks.questions(function_of(request))})

    async def answers(request: Request) -> Response:
        replays = _replays(await read_object(request, _ANSWERS, MAX_BYTES))
        return JSONResponse(await automation.durable_checks.judge(function_of(request), replays))

    return [
        Endpoint("GET", WAITING_PATH, waiting),
        Endpoint("GET", QUESTIONS_PATH, questions),
        Endpoint("POST", ANSWERS_PATH, answers),
        Endpoint("POST", CHECK_PATH, check),
        Endpoint("POST", MOVE_PATH, move),
    ]


def _replays(said: Mapping[str, Any]) -> dict[str, Replays]:
    """Read the answers to questions. Raises InvalidEvent."""
    answers = said.get("answers")
    if not isinstance(answers, list) or not all(map(_is_answer, answers)):
        raise InvalidEvent(f"body: send {_ANSWERS}, with the replays that the function's wrapper returns")
    return {one["run"]: Replays(one["entries"], one["replays"]) for one in answers}


def _is_answer(said: Any) -> bool:
    return (
        isinstance(said, dict)
        and isinstance(said.get("run"), str)
        and isinstance(said.get("replays"), list)
        and len(said["replays"]) == REPLAYS
        and all(map(_is_replay, said["replays"]))
    )


def _is_replay(said: Any) -> bool:
    return (
        isinstance(said, dict)
        and isinstance(said.get("status"), str)
        and isinstance(said.get("error") or {}, dict)
        and isinstance(said.get("next"), list)
        and all(isinstance(one, dict) and {"type", "name"} <= one.keys() for one in said["next"])
    )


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
