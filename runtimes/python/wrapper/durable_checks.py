"""Replays durable runs without side effects, to check whether this code can continue them.

The handler is invoked as for a run, with an AWS SDK plugin that stops it before any new operation. The SDK's
checkpoints are discarded. Code outside of steps runs, as in every invocation.
"""

import dataclasses
import functools
import json
import os
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from importlib import import_module
from types import SimpleNamespace
from typing import Any

from . import own_loggers
from .call_failures import ResultNotJson
from .context import Context
from .durable_calls import InvocationReporter
from .handlers import Handler
from .results import to_json
from .secret_values import redact_secrets

CHECKS = "DurableExecutionChecks"
"""The key in an invocation's data that the control plane uses to request replays."""
_THREADS = 8
"""Number of concurrent replays. Each waits 100 ms for the SDK's own threads."""
_NOT_DECORATED_ERROR = "the handler itself must be decorated with durable_execution"
_UNSUPPORTED_SDK_ERROR = (
    "this SDK version cannot replay without running steps; use aws-durable-execution-sdk-python 3"
)
_replays: ContextVar[bool] = ContextVar("replays", default=False)


class DurableHandler(Handler):
    """A durable handler that supports replay checks and reports its long-running invocations."""

    def __call__(self, data: Any, context: Context) -> Any:
        """Invoke the function, or return replay results. `unfit` explains why replays are impossible."""
        _redact_step_errors()
        if CHECKS not in data:
            return self._run(data, context)
        context.is_replay_check = True
        decorated = _find_sdk_wrapper(self.function)
        if decorated is None:
            return {"unfit": _NOT_DECORATED_ERROR}
        _silence_replay_logs()
        if not _plugin_blocks_steps(decorated):
            return {"unfit": _UNSUPPORTED_SDK_ERROR}
        with ThreadPoolExecutor(_THREADS, thread_name_prefix="replay") as threads:
            replay = functools.partial(_replay, decorated, decorated.__wrapped__, context)
            return {"replays": list(threads.map(replay, data[CHECKS]))}

    def _run(self, data: Any, context: Context) -> Any:
        reporter, output = InvocationReporter(os.environ["AWS_ENDPOINT_URL_LAMBDA"], data), None
        try:
            output = _redact_error(_reject_non_finite(super().__call__(data, context)))
        finally:
            reporter.end(output if isinstance(output, dict) else None)
        return output


@functools.cache
def _redact_step_errors() -> None:
    """Make the SDK redact errors as it converts them, because it sends its checkpoints itself.

    The handler gets the converted error too, so it sees the same text in a replay.
    """
    module = sys.modules.get("aws_durable_execution_sdk_python.lambda_service")
    error_class: Any = getattr(module, "ErrorObject", None)
    if not (convert := getattr(error_class, "from_exception", None)):
        return

    def convert_and_redact(exception: BaseException) -> Any:
        error = convert(exception)
        return dataclasses.replace(error, message=error.message and redact_secrets(error.message))

    error_class.from_exception = staticmethod(convert_and_redact)


def _reject_non_finite(output: Any) -> Any:
    """Fail a run whose result has NaN or infinity, which the SDK writes although JSON has neither."""
    text = output.get("Result") if isinstance(output, dict) else None
    try:
        if isinstance(text, str) and ("NaN" in text or "Infinity" in text):
            to_json(json.loads(text))
    except ResultNotJson as error:
        return {"Status": "FAILED", "Error": {"ErrorType": "ValueError", "ErrorMessage": str(error)}}
    return output


def _redact_error(output: Any) -> Any:
    """Return the SDK's output without secrets in its error. The SDK returns a failed run as a value."""
    if isinstance(output, dict) and isinstance(error := output.get("Error"), dict):
        if message := error.get("ErrorMessage"):
            error["ErrorMessage"] = redact_secrets(str(message))
        if stack := error.get("StackTrace"):
            error["StackTrace"] = [redact_secrets(str(line)) for line in stack]
    return output


def _find_sdk_wrapper(function: Any) -> Any:
    """Find the SDK decorator's wrapper, even below other decorators. Return None if it is absent."""
    while function is not None:
        namespace = getattr(function, "__globals__", {})
        if getattr(namespace.get("durable_execution"), "__globals__", None) is namespace:
            return function
        function = getattr(function, "__wrapped__", None)
    return None


@functools.cache
def _silence_replay_logs() -> None:
    """Suppress the logs of replays, which would be mistaken for the run's."""
    for handler in own_loggers.list_handlers():
        handler.addFilter(lambda _: not _replays.get())


@functools.cache
def _plugin_blocks_steps(decorated: Any) -> bool:
    """Return whether the plugin stops a probe step, which depends on the SDK version."""
    ran = list[bool]()

    def handler(_event: Any, context: Any) -> None:
        context.step(lambda _: ran.append(True), name="probe")

    invocation = {
        "DurableExecutionArn": "arn:aws:lambda:x:0:function:probe:1/durable-execution/probe/probe",
        "CheckpointToken": "probe",
        "InitialExecutionState": {"Operations": [{"Id": "probe", "Type": "EXECUTION", "Status": "STARTED"}]},
    }
    context = SimpleNamespace(aws_request_id="probe", tenant_id=None)
    return (
        hasattr(decorated, "__wrapped__")
        and bool(_replay(decorated, handler, context, invocation)["next"])
        and not ran
    )


def _replay(decorated: Any, function: Any, context: Any, invocation: Mapping[str, Any]) -> dict[str, Any]:
    """Invoke a function through the SDK, up to its first new operation."""
    sdk, token = decorated.__globals__, _replays.set(True)
    guard = _create_guard_plugin(sdk["__name__"].rpartition(".")[0])
    try:
        output = sdk["durable_execution"](function, boto3_client=_NullClient(), plugins=[guard])(
            invocation, context
        )
    except Exception as error:
        problem = {"ErrorType": type(error).__name__, "ErrorMessage": str(error)}
        output = {"Status": "FAILED", "Error": problem}
    finally:
        _replays.reset(token)
    return {"status": output["Status"], "error": _redact_error(output).get("Error"), "next": guard.next}


def _create_guard_plugin(sdk: str) -> Any:
    """Return a plugin for one replay, which records the next operation."""
    plugin, exceptions = import_module(f"{sdk}.plugin"), import_module(f"{sdk}.exceptions")

    class Halt(exceptions.SuspendExecution, SystemExit):  # type: ignore[misc, name-defined]
        """The SDK treats this as the start of a wait, and lets plugins raise it."""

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


class _NullClient:
    """Replaces the boto3 client, and discards the SDK's checkpoints."""

    def checkpoint_durable_execution(self, **request: Any) -> dict[str, Any]:
        return {"CheckpointToken": request["CheckpointToken"], "NewExecutionState": {"Operations": []}}
