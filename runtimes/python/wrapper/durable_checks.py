"""Replays of durable runs without effects: they tell what this code makes of runs that other code began.

The handler is called as for a run, with a plugin of AWS's SDK that ends the call where something new would
begin. What the SDK records meanwhile is dropped. Code outside of steps runs, as in every call.
"""

import functools
import logging
import os
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from importlib import import_module
from types import SimpleNamespace
from typing import Any

from .context import Context
from .durable_calls import LongCall
from .handlers import Handler

CHECKS = "DurableExecutionChecks"
"""Key of a call's data by which the platform asks what the handler would make of runs."""
_THREADS = 8
"""Replays at one time: each waits a tenth of a second for the SDK's own threads."""
_OWN = "the handler itself must be decorated with durable_execution"
_OTHER_SDK = "this SDK version cannot replay without running steps; use aws-durable-execution-sdk-python 3"
_replays: ContextVar[bool] = ContextVar("replays", default=False)


class DurableHandler(Handler):
    """A handler that can also be asked what it would do, and whose long calls outlast their callers."""

    def __call__(self, data: Any, context: Context) -> Any:
        """Call the function, or return how each call would end; `unfit` says why that cannot be told."""
        if CHECKS not in data:
            return self._run(data, context)
        made = _made_by_sdk(self.function)
        if made is None:
            return {"unfit": _OWN}
        _silence()
        if not _holds(made):
            return {"unfit": _OTHER_SDK}
        with ThreadPoolExecutor(_THREADS, thread_name_prefix="replay") as threads:
            replay = functools.partial(_replay, made, made.__wrapped__, context)
            return {"replays": list(threads.map(replay, data[CHECKS]))}

    def _run(self, data: Any, context: Context) -> Any:
        call, output = LongCall(os.environ["AWS_ENDPOINT_URL_LAMBDA"], data), None
        try:
            output = super().__call__(data, context)
        finally:
            call.end(output if isinstance(output, dict) else None)
        return output


def _made_by_sdk(function: Any) -> Any:
    """Return what the SDK's decorator has made, be it below others; None: nothing."""
    while function is not None:
        known = getattr(function, "__globals__", {})
        if getattr(known.get("durable_execution"), "__globals__", None) is known:
            return function
        function = getattr(function, "__wrapped__", None)
    return None


@functools.cache
def _silence() -> None:
    """Leave out what replays log: it would be taken for the run's."""
    own = logging.getLogger("wrapper").parent  # stays when the parser configures `logging`
    for handler in {*logging.root.handlers, *(own.handlers if own else ())}:
        handler.addFilter(lambda _: not _replays.get())


@functools.cache
def _holds(made: Any) -> bool:
    """Return whether the plugin holds up a step, tried on one of our own: that is up to the SDK's version."""
    ran = list[bool]()

    def handler(_event: Any, context: Any) -> None:
        context.step(lambda _: ran.append(True), name="probe")

    call = {
        "DurableExecutionArn": "arn:aws:lambda:x:0:function:probe:1/durable-execution/probe/probe",
        "CheckpointToken": "probe",
        "InitialExecutionState": {"Operations": [{"Id": "probe", "Type": "EXECUTION", "Status": "STARTED"}]},
    }
    context = SimpleNamespace(aws_request_id="probe", tenant_id=None)
    return hasattr(made, "__wrapped__") and bool(_replay(made, handler, context, call)["next"]) and not ran


def _replay(made: Any, function: Any, context: Any, call: Mapping[str, Any]) -> dict[str, Any]:
    """Call a function as the SDK does, up to where something new would begin."""
    sdk, token = made.__globals__, _replays.set(True)
    guard = _guard(sdk["__name__"].rpartition(".")[0])
    try:
        output = sdk["durable_execution"](function, boto3_client=_Nobody(), plugins=[guard])(call, context)
    except Exception as error:
        problem = {"ErrorType": type(error).__name__, "ErrorMessage": str(error)}
        output = {"Status": "FAILED", "Error": problem}
    finally:
        _replays.reset(token)
    return {"status": output["Status"], "error": output.get("Error"), "next": guard.next}


def _guard(sdk: str) -> Any:
    """Return a plugin for one replay: it knows afterwards what would be next."""
    plugin, exceptions = import_module(f"{sdk}.plugin"), import_module(f"{sdk}.exceptions")

    class Halt(exceptions.SuspendExecution, SystemExit):  # type: ignore[misc, name-defined]
        """To the SDK the beginning of a wait, and of a kind that it lets plugins raise."""

    class Guard(plugin.DurableInstrumentationPlugin):  # type: ignore[misc, name-defined]
        def __init__(self) -> None:
            self.next = list[dict[str, str]]()

        def create_plugin(self, _info: Any) -> Any:
            return self

        def on_operation_start(self, info: Any) -> None:
            if not info.is_replayed:
                self._halt(info)

        def on_user_function_start(self, info: Any) -> None:
            if info.operation_type.value == "STEP":
                self._halt(info)

        def _halt(self, info: Any) -> None:
            self.next.append({"type": info.operation_type.value, "name": info.name or ""})
            raise Halt("a replay must not start new operations")

    return Guard()


class _Nobody:
    """Stands in for boto3's client: it takes what the SDK records, and forgets it."""

    def checkpoint_durable_execution(self, **request: Any) -> dict[str, Any]:
        return {"CheckpointToken": request["CheckpointToken"], "NewExecutionState": {"Operations": []}}
