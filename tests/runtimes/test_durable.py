"""Tests durable functions: platform invocations, forwarded events and replay checks.

The handlers in `parsers/*/durable` replace AWS's SDKs, which do not exist for Go.
"""

import contextlib
import hashlib
import json
import signal
import sysconfig
import tempfile
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, unquote, urlsplit

import pytest

from automation.durable.run_steps import describe_steps
from automation.events.field_readers import header_attributes
from automation.events.json_text import to_json_text
from automation.events.model import EventMeta, FunctionId, Invocation
from automation.events.parser import parse
from automation.invocations import messages
from local.emulator.eventing.messages import decode
from tests.automation.durable.entries import running_journal
from tests.automation.durable.processes import Processes
from tests.automation.storage import CONTEXTS
from tests.runtimes.conftest import deliver, npm, only, side_by_side
from tests.runtimes.parity_cases import CALL, START
from tests.runtimes.process import EVENT, JSON, TRACEPARENT
from tests.service.otlp import Collector
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually

PYTHON_SDK = sysconfig.get_path("purelib")
"""The folder with the pinned SDK. An interpreter that RUNTIMES selects does not have it."""
BOTH = ["python", "nodejs"]
ARN = "arn:aws:lambda:eu-west-1:000000000000:function:lambda-acme-p1:1/durable-execution/r-1/r-1"
RUN = {"DurableExecutionArn": ARN, "CheckpointToken": "t"}
PAID = {"ce_type": "order.paid", "ce_id": "e%201", "ce_source": "shop/n%C3%A4h", "ce_subject": "17"}


class TokenCheckHandler(BaseHTTPRequestHandler):
    """A fake control plane that functions ask to verify a run's checkpoint token."""

    def do_GET(self):
        url = urlsplit(self.path)
        run = url.path.removeprefix("/2025-12-01/durable-executions/").removesuffix("/state")
        self.server.asked.append(unquote(run))
        self.send_response(self.server.status if parse_qs(url.query)["CheckpointToken"] == ["t"] else 400)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_): ...


class CheckpointHandler(TokenCheckHandler):
    """Also collects the updates of checkpoints."""

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.updates += request.get("Updates", [])
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"CheckpointToken": "t", "NewExecutionState": {"Operations": []}}')


@pytest.fixture(scope="module")
def service():
    with serve_in_thread(ThreadingHTTPServer(("127.0.0.1", 0), CheckpointHandler)) as server:
        server.updates = []
        server.env = {"DURABLE": "true", "AWS_ENDPOINT_URL_LAMBDA": f"http://127.0.0.1:{server.server_port}"}
        yield server


@pytest.fixture(params=BOTH)
def function(request, shared, service):
    """A durable function whose control plane accepts the token `t` and has had no requests yet."""
    service.status, service.asked = 200, []
    return shared(request.param, "durable", TIMEOUT_SECONDS="20", **service.env)


def forwarded_event(reply):
    """Parse a response as the control plane does when the Broker delivers it."""
    assert reply.status == 200, reply.body
    (event,) = decode(reply.headers, reply.body)
    meta = header_attributes(reply.headers)
    ids = {"correlation_id": meta["correlationid"], "traceparent": meta.get("traceparent")}
    return parse(meta, json.loads(event.data), **ids)


def call_for_run(function, kind="order.paid", subject=None):
    """Call the handler for a run that an event has begun, as the service does."""
    meta = EventMeta(id="e 1", source="shop/näh", type=kind, subject=subject, correlation_id="c-1")
    ids = {"function": FunctionId("acme", "p1"), "invocation_id": "i-1", "correlation_id": "c-1"}
    call = Invocation(meta=meta, waits=True, payload=to_json_text(RUN), **ids)
    return deliver(function, messages.start_event(call, subject=subject))


def test_rejects_web_and_direct_requests(function):
    for method, path, status in (("GET", "/", 405), ("GET", "/a", 404), ("POST", "/", 400)):
        reply = function.request(method, path, b"a=1", {"content-type": "application/x-www-form-urlencoded"})
        assert (reply.status, b"http: {}" in reply.body) == (status, False)
    assert (direct := function.request("POST", "/", b"{}", JSON)).failure == (400, "VALIDATION_ERROR", False)
    assert "use `kn-lambda invoke` or send an event" in direct.message


def test_forwards_events_as_async_invocations(function):
    paid = forwarded_event(
        function.send({"order": "grün"}, **PAID, x_correlation_id="c-1", traceparent=TRACEPARENT)
    )
    null, empty = forwarded_event(function.send(None, **PAID)), forwarded_event(function.send_structured())
    image = forwarded_event(
        function.request("POST", "/", b"\x00\xff", {**EVENT, "content-type": "image/png"})
    )
    assert (paid.meta.type, paid.waits) == ("io.knative.lambda.invoke.async", False)
    assert (paid.meta.id, paid.meta.source) == ("e 1", "shop/näh"), "a repetition finds the run that exists"
    assert (paid.function, paid.correlation_id) == (FunctionId("acme", "p1"), "c-1")
    assert (json.loads(paid.payload), paid.meta.traceparent) == ({"order": "grün"}, TRACEPARENT)
    assert paid.metadata == {"event": {"type": "order.paid", "subject": "17"}}
    assert (null.payload, empty.payload) == (b"null", b"{}")
    assert (image.payload, image.is_bytes) == (b'"AP8="', True)


def test_run_invocation_has_sdk_context(function):
    for kind, subject in ((CALL["ce-type"], "acme/p1"), (START["ce-type"], "p1"), ("a.b", None)):
        result = call_for_run(function, kind, subject).result
        assert 10_000 < result.pop("milliseconds") <= 20_000
        assert result == {"run": ARN, "event": [kind, subject], "request": "i-1", "tenant": None}


@pytest.mark.parametrize(
    ("data", "asked"),
    [
        ({"CheckpointToken": "guessed"}, [ARN]),
        ({"CheckpointToken": "\ud800"}, [ARN]),
        ({"CheckpointToken": "t" * 5000}, []),
        ({"CheckpointToken": None}, []),
        ({"CheckpointToken": ["t"]}, []),
        ({"DurableExecutionArn": 1}, []),
        ({"DurableExecutionArn": ARN.replace("acme", "rival")}, []),  # a run of its sender's own function
        ({"DurableExecutionArn": None, "DurableExecutionChecks": [{}]}, []),
    ],
)
def test_event_cannot_forge_run_invocation(function, service, data, asked):
    forged = {**RUN, "InitialExecutionState": {}, **data}
    assert (json.loads(forwarded_event(function.send(forged, **PAID)).payload), service.asked) == (
        forged,
        asked,
    )


def test_unverified_invocation_is_retryable(function, service):
    for service.status in (429, 503):
        assert call_for_run(function).failure[::2] == (503, True)
    service.status = 200
    assert call_for_run(function).status == 200


WITH_SDKS = {
    "parser.py": """
from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration
from kn_lambda import emit

@durable_execution
def handler(event, context):
    emit("order.seen")  # It would fail without a control plane, unless it publishes nothing.
    context.step(lambda _: print("it ran", flush=True), name="charge")
    context.wait(Duration.from_seconds(60), name="pause")
    return context.step(lambda _: print("it ran", flush=True), name="ship")
""",
    "parser.js": """
const { withDurableExecution } = require('@aws/durable-execution-sdk-js');

exports.handler = withDurableExecution(async (event, context) => {
  await knLambda.emit('order.seen');
  await context.step('charge', async () => console.log('it ran'));
  await context.wait('pause', { seconds: 60 });
  return context.step('ship', async () => console.log('it ran'));
});
""",
}


def history(language, first, pause):
    """Return an invocation for a run that has finished its first step and then started a wait."""

    def operation(position, kind, name, status, **details):
        digest, length = (hashlib.blake2b, 64) if language == "python" else (hashlib.md5, 16)
        id = digest(position).hexdigest()[:length]
        return {"Id": id, "Type": kind, "SubType": kind.title(), "Name": name, "Status": status, **details}

    operations = [
        {"Id": "r-1", "Type": "EXECUTION", "Status": "STARTED", "ExecutionDetails": {"InputPayload": "{}"}},
        operation(b"1", "STEP", first, "SUCCEEDED", StepDetails={"Attempt": 1, "Result": "null"}),
        operation(b"2", "WAIT", "pause", pause, WaitDetails={"ScheduledEndTimestamp": 4_102_444_800_000}),
    ]
    state = {"Operations": [each | {"StartTimestamp": 1000} for each in operations], "NextMarker": ""}
    return {**RUN, "InitialExecutionState": state}


def start_with_sdk(run, language, files, **variables):
    """Start a function that supports replay checks."""
    env = {"AWS_REGION": "eu-west-1", "AWS_ACCESS_KEY_ID": "durable", "AWS_SECRET_ACCESS_KEY": "durable"}
    if language == "nodejs":
        env["NODE_PATH"] = str(npm("@aws/durable-execution-sdk-js@2.6.0") / "node_modules")
    else:
        env["PYTHONPATH"] = PYTHON_SDK
    return run(files, **{"DURABLE": "replays", **env, **variables})


@only(*BOTH)
def test_replay_check_reports_without_running_steps(language, run):
    function = start_with_sdk(run, language, WITH_SDKS)
    pauses = ("STARTED", "SUCCEEDED")
    runs = [history(language, first, pause) for first in ("charge", "pay") for pause in pauses]
    waits, resumes, *others = function.send({"DurableExecutionChecks": runs}).result["replays"]
    assert waits == {"status": "PENDING", "error": None, "next": []}
    assert resumes == {"status": "PENDING", "error": None, "next": [{"type": "STEP", "name": "ship"}]}
    assert [entry["status"] for entry in others if "charge" in entry["error"]["ErrorMessage"]] == [
        "FAILED"
    ] * 2
    assert function.stop() == 0
    assert "it ran" not in function.lines
    assert {entry["level"] for entry in function.records()} == {"info"}


PARSES_HTTP = r"""
if (!require('node:worker_threads').isMainThread) {
  const server = require('node:http').createServer((request) => request.resume());
  server.listen(0, '127.0.0.1', () => {
    const socket = require('node:net').connect(server.address().port, '127.0.0.1');
    socket.write('POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n');
    const send = () => socket.write('1\r\na\r\n'.repeat(1000), () => setImmediate(send));
    send();
  });
}
"""
"""Keeps the HTTP parser of the replay thread busy."""


@only("nodejs")
def test_replay_check_with_requests_in_flight_keeps_instance(run):
    function = start_with_sdk(run, "nodejs", {"parser.js": WITH_SDKS["parser.js"] + PARSES_HTTP})
    runs = [history("nodejs", "charge", "STARTED")]
    for _ in range(5):
        (replay,) = function.send({"DurableExecutionChecks": runs}).result["replays"]
        assert replay["status"] == "PENDING"
    assert function.stop() == 0


@only("nodejs")
def test_stuck_replay_check_keeps_instance(run):
    code = """const never = new Int32Array(new SharedArrayBuffer(4));
    if (!require('node:worker_threads').isMainThread) for (;;) Atomics.wait(never, 0, 0, 50);
    exports.handler = async () => 1;"""
    function = run({"parser.js": code}, DURABLE="replays", TIMEOUT_SECONDS="1")
    assert function.send({"DurableExecutionChecks": []}).status == 504
    time.sleep(1)  # twice the grace period, after which a stuck handler ends the instance
    assert function.request("GET", "/readyz").status == 200
    assert function.stop() == 0


@pytest.mark.long
@side_by_side(languages=BOTH)
def test_invocation_survives_replica_and_instance_shutdown(run):
    class Served(Processes):
        def start_function(self):
            env = {"DURABLE": "true", "AWS_ENDPOINT_URL_LAMBDA": self.balancer.url, "FUNCTION_NAME": "f"}
            self.function = run("durable_long", **env)
            self._port = self.function.port

    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (folder / "objects" / CONTEXTS).mkdir(parents=True)
        # Seconds of silence, by which time the wrapper has reported the invocation.
        running = stack.enter_context(contextlib.closing(Served(folder, 8, function_port=0)))
        running.start("replica-0")
        running.begin("r1", seconds=20)
        running.function.wait_for_line("it ran")
        running.start("replica-1")
        time.sleep(6.5)
        running.kill("replica-0", signal.SIGKILL)
        running.function.terminate()
        eventually(lambda: running.describe("r1")["Status"], until=lambda status: status != "RUNNING")
        assert (running.describe("r1")["Result"], running.function.lines.count("it ran")) == ('"done"', 1)


@only(*BOTH)
def test_failed_run_is_an_error_in_the_metrics_and_the_span(run, service):
    code = {
        "parser.py": "def handler(event, context):\n    return event['output']",
        "parser.js": "exports.handler = (event) => event.output;",
    }
    failed = {"Status": "FAILED", "Error": {"ErrorType": "KeyError", "ErrorMessage": "amount"}}
    service.status, service.asked = 200, []
    with contextlib.closing(Collector()) as collector:
        function = run(code, OTEL_EXPORTER_OTLP_ENDPOINT=collector.endpoint, **service.env)
        for output in (failed, {"Status": "SUCCEEDED", "Result": "FAILED"}):
            assert function.send({**RUN, "output": output}).result == output
        collector.wait_for(8)
    samples = function.final_samples()
    assert [samples[f"invocations_total status={status}"] for status in ("success", "error")] == [1, 1]
    messages = [span.status.message for span in collector.spans.values() if span.name == "receive_cloudevent"]
    assert sorted(messages) == ["", "KeyError: amount"]


@only(*BOTH)
def test_error_of_a_failed_run_has_no_secret(run, language, service):
    output = json.dumps(
        {"Status": "FAILED", "Error": {"ErrorMessage": "12345678", "StackTrace": ["12345678"]}}
    )
    code = {
        "python": {"parser.py": f"def handler(event, context): return {output}"},
        "nodejs": {"parser.js": f"exports.handler = async () => ({output});"},
    }
    service.status, service.asked = 200, []
    function = run(code[language], KEY="12345678", KNATIVE_LAMBDA_SECRETS="KEY", **service.env)

    assert call_for_run(function).result["Error"] == {
        "ErrorMessage": "[redacted]",
        "StackTrace": ["[redacted]"],
    }


FAILING_STEP = """
from types import SimpleNamespace
from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import StepConfig
from aws_durable_execution_sdk_python.retries import RetryPresets

updates = []

def checkpoint(**request):
    updates.extend(request["Updates"])
    return {"CheckpointToken": "t", "NewExecutionState": {"Operations": []}}

@durable_execution(boto3_client=SimpleNamespace(checkpoint_durable_execution=checkpoint))
def handler(event, context):
    try:
        context.step(lambda _: {}[12345678], config=StepConfig(retry_strategy=RetryPresets.none()))
    except Exception:
        return updates[-1]["Error"]["ErrorMessage"]
"""


@only("python")
def test_checkpoint_of_a_failed_step_has_no_secret(run, service):
    service.status, service.asked = 200, []
    variables = {"KEY": "12345678", "KNATIVE_LAMBDA_SECRETS": "KEY", "PYTHONPATH": PYTHON_SDK}
    function = run({"parser.py": FAILING_STEP}, **variables, **service.env)
    state = {"Operations": [{"Id": "r-1", "Type": "EXECUTION", "Status": "STARTED"}]}

    assert function.send({**RUN, "InitialExecutionState": state}).result["Result"] == '"[redacted]"'


FAILING_STEP_JS = """
const { withDurableExecution } = require('@aws/durable-execution-sdk-js');

const fail = async () => { throw new Error('clé hidden-key'); };
const child = (context) => context.step('call', fail, { retryStrategy: () => ({ shouldRetry: false }) });
exports.handler = withDurableExecution((event, context) =>
  context.runInChildContext('child', child).catch((error) => error.message));
"""


@only("nodejs")
def test_failed_step_shows_no_secret_and_replays_unchanged(run, service):
    service.status, service.asked, service.updates = 200, [], []
    env = {"KEY": "hidden-key", "KNATIVE_LAMBDA_SECRETS": "KEY", **service.env}
    function = start_with_sdk(run, "nodejs", {"parser.js": FAILING_STEP_JS}, **env)

    for _ in ("first invocation", "replay"):
        journal = running_journal(*service.updates)
        state = {"Operations": [operation.to_wire(1000) for operation in journal.run.operations.values()]}
        assert function.send({**RUN, "InitialExecutionState": state}).result["Result"] == '"clé hidden-key"'

    for shown in (describe_steps(journal.run), journal.events):
        assert "clé [redacted]" in str(shown)
        assert "hidden-key" not in str(shown)


VALUES_JS = """
const { withDurableExecution } = require('@aws/durable-execution-sdk-js');

exports.handler = withDurableExecution(async (event, context) => {
  JSON.stringify(new Map([[1, 2]])); // the function's own conversions are its own business
  const stored = await context.step('read', async () => eval(event.step));
  return eval(event.result);
});
"""
WEI = 1234567890123456789


@only("nodejs")
@pytest.mark.parametrize(
    ("step", "result", "expected"),
    [
        ("({ wei: event.wei + 1n })", "[stored.wei + 1n]", f"[{WEI + 2}]"),
        ("new Response()", "({})", "{}"),
        ("5n", "[stored * 2n, JSON.stringify(stored), typeof JSON.parse('5')]", '[10,"5","number"]'),
        (
            "[0n, -5n, 5, 1.5e18, 15n * 10n ** 17n, -1e21, '5']",
            "stored.map((item) => typeof item).join()",
            '"bigint,bigint,number,number,bigint,number,string"',
        ),
        ("2 ** 60", "stored === 2 ** 60", "true"),
        (
            "1",
            "context.map('m', [1n], (child, n) => child.step('s', async () => n))"
            ".then((all) => all.getResults()[0] + 1n)",
            "2",
        ),
        ("let n = 0; [null, { get a() { return ++n; } }, 1n]", "stored", '[null,{"a":1},1]'),
        (
            "1",
            "context.step('own', async () => [5n], { serdes: "
            "{ serialize: (v) => (() => JSON.stringify(v))(), deserialize: (text) => JSON.parse(text) } })",
            "the value of own is not JSON-serializable: [0] is a bigint that would change its type; "
            "convert it with String()",
        ),
        (
            "1",
            "({ totals: new Map([[1, 2]]) })",
            "the handler's result is not JSON-serializable: totals is a Map",
        ),
        ("1", "[NaN]", "the handler's result is not JSON-serializable: [0] is NaN"),
        ("[new Set([1])]", "stored", "the value of read is not JSON-serializable: [0] is a Set"),
    ],
)
def test_javascript_run_keeps_its_values_or_fails(run, service, step, result, expected):
    service.status, service.asked, service.updates = 200, [], []
    function = start_with_sdk(run, "nodejs", {"parser.js": VALUES_JS}, **service.env)
    details = {"InputPayload": json.dumps({"wei": WEI, "step": step, "result": result})}

    for _ in ("first invocation", "replay"):
        first, *steps = running_journal(*service.updates).run.operations.values()
        operations = [first.to_wire(1000) | {"ExecutionDetails": details}, *(s.to_wire(1000) for s in steps)]
        output = function.send({**RUN, "InitialExecutionState": {"Operations": operations}}).result
        assert (output.get("Result") or output["Error"]["ErrorMessage"]) == expected
