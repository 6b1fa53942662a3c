"""A durable function in a process that can be killed.

    python -m tests.automation.durable.function PORT LOG LONG_SECONDS

Its SDK finds the service by the environment. The log has a line for each step that was carried out, and for
each callback that somebody has to answer. A call takes long after so many seconds; of runs whose names begin
with `old` nothing is told, as by functions that were built before.
"""

import contextlib
import json
import os
import sys
import threading
import time
import types
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration

from runtimes.python.wrapper import durable_calls
from runtimes.python.wrapper.durable_checks import DurableHandler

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


class Handler(BaseHTTPRequestHandler):
    """Answers calls as a runtime does."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        context = types.SimpleNamespace(aws_request_id=uuid.uuid4().hex, tenant_id=None)
        try:
            # As runtimes do: a replica that stood still may make a call that others have replaced.
            is_called = platform.calls(event)
            called = handler if "/old" in event["DurableExecutionArn"] else telling
            status, answer = (200, called(event, context)) if is_called else (400, {})
        except OSError:
            status, answer = 503, {}
        except Exception as error:
            status, answer = 500, {"ErrorType": type(error).__name__, "ErrorMessage": str(error)}
        body = json.dumps(answer).encode()
        with contextlib.suppress(ConnectionError):  # its replica was killed
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, format, *args):
        del format, args


class Server(ThreadingHTTPServer):
    """A server for many calls at once."""

    request_queue_size = 128
    daemon_threads = True


if __name__ == "__main__":
    platform = durable_calls.Platform(os.environ["AWS_ENDPOINT_URL_LAMBDA"], "f")
    durable_calls.LONG_SECONDS = float(sys.argv[3])
    telling = DurableHandler("f.handler", handler, takes_context=True)
    server = Server(("127.0.0.1", int(sys.argv[1])), Handler)
    sys.stdout.write(f"{server.server_port}\n")
    sys.stdout.flush()
    server.serve_forever()
