"""A durable function in a process that can be killed.

  python -m tests.automation.durable.function PORT LOG LONG_SECONDS

Its SDK finds the control plane through environment variables. The log has one line per executed step and per
callback that awaits a result. An invocation counts as long after LONG_SECONDS. Runs whose names start with
`old` do not report long invocations, like functions from older builds.
"""

import json
import os
import sys
import threading
import time
import types
import uuid
from collections import deque

from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration

from runtimes.python.wrapper import durable_calls
from runtimes.python.wrapper.durable_checks import DurableHandler
from tests.support.tinyserver import Response, TinyServer

log_lock = threading.Lock()


def log(*fields):
    with log_lock, open(sys.argv[2], "a") as file:
        file.write(json.dumps([time.time(), *fields]) + "\n")


@durable_execution
def handler(event, context):
    """Returns the result of each step. Every third step follows a wait, every fifth a callback.

    With `waits: false` there are only steps. `until` is a time that the run waits for first. Finally,
    `people` callbacks run in parallel, each followed by a step.
    """

    def step(number):
        def work(_):
            value = uuid.uuid4().hex
            log("step", event["run"], number, value)
            time.sleep(event.get("seconds", 0))
            return value

        return work

    def await_callback(context):
        callback = context.create_callback()
        context.step(lambda _, id=callback.callback_id: log("callback", id))
        return callback.result()

    def callback_branch(number):
        return lambda context: [await_callback(context), context.step(step(number))]

    results = []
    if "until" in event:
        context.wait(Duration.from_seconds(max(1, round(event["until"] - time.time()))))
    for number in range(event["steps"]):
        if event.get("waits", True) and number % 3 == 2:
            context.wait(Duration.from_seconds(1))
        if event.get("waits", True) and number % 5 == 4:
            results.append(await_callback(context))
        results.append(context.step(step(number)))
    if people := event.get("people"):
        numbers = range(event["steps"], event["steps"] + people)
        for both in context.parallel([callback_branch(number) for number in numbers]).get_results():
            results += both
    return results


def respond(request):
    """Responds to an invocation as a runtime does."""
    context = types.SimpleNamespace(aws_request_id=uuid.uuid4().hex, tenant_id=None)
    try:
        # a paused replica can send an invocation that was already replaced
        if not platform.is_genuine(request.body):
            return Response(400, {})
        called = handler if "/old" in request.body["DurableExecutionArn"] else reporting_handler
        return Response(200, called(request.body, context))
    except OSError:
        return Response(503)
    except Exception as error:
        return Response(500, {"ErrorType": type(error).__name__, "ErrorMessage": str(error)})


if __name__ == "__main__":
    platform = durable_calls.InvocationVerifier(os.environ["AWS_ENDPOINT_URL_LAMBDA"], "f")
    durable_calls.LONG_INVOCATION_SECONDS = float(sys.argv[3])
    reporting_handler = DurableHandler("f.handler", handler, takes_context=True)
    server = TinyServer(port=int(sys.argv[1]))
    server.handler, server.requests = respond, deque(maxlen=0)  # those of a benchmark would fill the memory
    with server:
        sys.stdout.write(f"{server.port}\n")
        sys.stdout.flush()
        threading.Event().wait()
