"""A durable function in a process that can be killed.

    python -m tests.automation.durable.function PORT LOG LONG_SECONDS

Its SDK finds the service by the environment. The log has a line for each step that was carried out, and for
each callback that somebody has to answer. A call takes long after so many seconds; of runs whose names begin
with `old` nothing is told, as by functions that were built before.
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
from tests.tinyserver import Answer, TinyServer

writing = threading.Lock()


def log(*told):
    with writing, open(sys.argv[2], "a") as file:
        file.write(json.dumps([time.time(), *told]) + "\n")


@durable_execution
def handler(event, context):
    """Return what each step has returned; every third one follows a wait, every fifth one a callback.

    With `waits: false` in the event there are only steps. `until` is a time for which all wait at first.
    At last so many `people` are asked at once, and a step follows each answer.
    """

    def step(number):
        def work(_):
            value = uuid.uuid4().hex
            log("step", event["run"], number, value)
            time.sleep(event.get("seconds", 0))
            return value

        return work

    def answered(context):
        callback = context.create_callback()
        context.step(lambda _, id=callback.callback_id: log("callback", id))
        return callback.result()

    def asked(number):
        return lambda context: [answered(context), context.step(step(number))]

    found = []
    if "until" in event:
        context.wait(Duration.from_seconds(max(1, round(event["until"] - time.time()))))
    for number in range(event["steps"]):
        if event.get("waits", True) and number % 3 == 2:
            context.wait(Duration.from_seconds(1))
        if event.get("waits", True) and number % 5 == 4:
            found.append(answered(context))
        found.append(context.step(step(number)))
    if people := event.get("people"):
        numbers = range(event["steps"], event["steps"] + people)
        for both in context.parallel([asked(number) for number in numbers]).get_results():
            found += both
    return found


def answer(request):
    """Answer a call as a runtime does."""
    context = types.SimpleNamespace(aws_request_id=uuid.uuid4().hex, tenant_id=None)
    try:
        if not platform.is_genuine(
            request.body
        ):  # a replica that stood still makes a call that others replaced
            return Answer(400, {})
        called = handler if "/old" in request.body["DurableExecutionArn"] else telling
        return Answer(200, called(request.body, context))
    except OSError:
        return Answer(503)
    except Exception as error:
        return Answer(500, {"ErrorType": type(error).__name__, "ErrorMessage": str(error)})


if __name__ == "__main__":
    platform = durable_calls.InvocationVerifier(os.environ["AWS_ENDPOINT_URL_LAMBDA"], "f")
    durable_calls.LONG_INVOCATION_SECONDS = float(sys.argv[3])
    telling = DurableHandler("f.handler", handler, takes_context=True)
    server = TinyServer(port=int(sys.argv[1]))
    server.handler, server.requests = answer, deque(maxlen=0)  # those of a benchmark would fill the memory
    with server:
        sys.stdout.write(f"{server.port}\n")
        sys.stdout.flush()
        threading.Event().wait()
