"""`emit` in handlers, in web applications and in a project's own server."""

import gzip
import json

import pytest

from automation.events.http_event import parse_http_event
from automation.invocations.custom_events import returned_events
from automation.invocations.start_events import TraceContext
from service.console.starter_code import FOLDER as STARTERS
from tests.runtimes.conftest import by_language, pypi
from tests.runtimes.process import JSON, PERMANENT, TRACEPARENT, TRANSIENT
from tests.runtimes.record_server import record_server
from tests.runtimes.test_own_servers import SERVERS
from tests.support.waiting import eventually

PAID = {"type": "order.paid", "data": {"order": "né"}}
CAUSE = {"ce_hops": "3", "ce_correlationid": "c-1", "traceparent": TRACEPARENT, "tracestate": "a=1"}
CAUSE |= {"ce_lambdachain": "a.b.c"}
INHERITED = {"hops": "3", "correlationid": "c-1", "causationid": "e-1", "traceparent": TRACEPARENT}
INHERITED |= {"lambdachain": "a.b.c"}
PYTHON = """
import os, wsgiref.simple_server
from kn_lambda import emit, emit_async

def wsgi(environ, start_response):
    emit("order.paid", {"order": 17}, subject="17")
    start_response("200 OK", [])
    return []

async def asgi(scope, receive, send):
    if scope["type"] == "http":
        await emit_async("order.paid", {"order": 17}, subject="17")
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body"})

if __name__ == "__main__":
    wsgiref.simple_server.make_server("127.0.0.1", int(os.environ["PORT"]), wsgi).serve_forever()
"""
NODEJS = """
import { createServer } from 'node:http';
import { emit } from './kn-lambda.cjs';
createServer((request, response) => request.resume().on('end', async () => {
  await emit('order.paid', { order: 17 }, { subject: '17' });
  response.end();
})).listen(process.env.PORT, '127.0.0.1');
"""
GO = """
func Handler(w http.ResponseWriter, r *http.Request) {
    err := knlambda.Emit(r.Context(), "order.paid", map[string]int{"order": 17}, "subject", "17")
    if err != nil {
        retryable := err.(interface{ Retryable() bool }).Retryable()
        http.Error(w, fmt.Sprint(retryable, " ", err), 500)
    }
}
"""
NODEJS_MODULE, GO_PACKAGE = (
    {name: (STARTERS / "project" / name).read_text()} for name in ("kn-lambda.cjs", "knlambda/knlambda.go")
)
GO_MOD = GO_PACKAGE | {"go.mod": "module shop\n\ngo 1.24\n"}
GO_PROGRAM = GO_MOD | {
    "main.go": f'package main\n\nimport ("fmt"; "net/http"; "os"; "shop/knlambda")\n{GO}\n'
    'func main() { http.ListenAndServe(":"+os.Getenv("PORT"), http.HandlerFunc(Handler)) }\n'
}


@pytest.fixture(scope="module")
def running_server():
    with record_server() as server:
        yield server


@pytest.fixture
def server(running_server):
    running_server.events.clear()
    running_server.rejections.clear()
    return running_server


@pytest.fixture
def function(common, server):
    return common("emits", **server.variables)


def test_emitted_event_equals_returned_event(function, server):
    attributes = {"subject": "17", "vip": "yes", "hops": "0", "lambdachain": "x", "causationid": "forged"}
    assert function.send(PAID | {"attributes": attributes}, **CAUSE).result == "emitted"
    reply = function.send({"returns": {"specversion": "1.0", **PAID, **attributes}}, **CAUSE)
    trace = TraceContext(correlation_id="c-1", traceparent=TRACEPARENT, tracestate="a=1")
    (message,) = returned_events(parse_http_event(reply.headers.items(), reply.body), trace)
    (emitted,), returned = server.events, json.loads(message.body)
    assert emitted["id"] != returned["id"]
    assert emitted.items() >= INHERITED.items()
    assert len(emitted["time"]) == len(returned["time"])
    set_by_control_plane = {"thirdpartyid": "acme"}
    assert emitted | set_by_control_plane | {"id": "", "time": ""} == returned | {"id": "", "time": ""}


def test_data_can_be_binary_or_absent_and_id_can_be_chosen(function, server):
    function.send({"type": "scan.made", "special": "bytes"})
    function.send({"type": "tick", "attributes": {"id": "mine"}})
    binary, empty = server.events
    assert (binary["data_base64"], binary["datacontenttype"]) == ("AP8=", "application/octet-stream")
    assert (empty["id"], {"data", "datacontenttype", "hops"} & empty.keys()) == ("mine", set())


@pytest.mark.parametrize(
    ("data", "message"),
    [
        ({"type": ""}, "it must be a string such as"),
        ({"type": "a", "special": "large"}, "but at most 10551296 are allowed"),
        ({"type": "a", "special": "infinite"}, "total"),
    ],
)
def test_invalid_event_is_not_sent(function, server, data, message):
    reply = function.send(data)
    assert (reply.failure, message in reply.message, server.events) == (PERMANENT, True, [])


@pytest.mark.parametrize(
    ("rejection", "failure"),
    [((400, {}), PERMANENT), ((403, {}), PERMANENT), ((429, {"retry-after": "60"}), TRANSIENT)],
)
def test_rejection_fails_invocation_with_its_reason(function, server, rejection, failure):
    server.rejections.append(rejection)
    reply = function.send(PAID)
    assert (reply.failure, len(server.events)) == (failure, 1)
    assert "cannot publish order.paid: rejected; for a reason" in reply.message


def test_retry_sends_the_same_event(function, server):
    server.rejections.append((503, {}))
    assert function.send(PAID).result == "emitted"
    first, second = server.events
    assert first == second


def test_emit_fails_without_control_plane(run):
    reply = run("emits").send(PAID)
    assert (reply.failure, "no control plane is configured" in reply.message) == (PERMANENT, True)


def test_replay_test_publishes_nothing(run, server, tmp_path):
    (calls := tmp_path / "calls").write_bytes(gzip.compress(b"[{}]"))
    reply = run("emits", KNATIVE_LAMBDA_TRIAL=str(calls), **server.variables).send(PAID, x_trial_call="0")
    assert (reply.result, reply.data["requests"], server.events) == ("emitted", [], [])


def test_emit_is_not_recorded_as_outgoing_request(run):
    with record_server() as server:
        run("emits", KNATIVE_LAMBDA_CALLS='{"requests": true}', **server.variables).send(PAID)
        eventually(lambda: server.records("samples"))
    (sample,) = server.records("samples")
    assert (len(server.events), sample.get("requests") or []) == (1, [])


def test_event_in_http_response_is_reported_once(run):
    function, data = run("emits"), {"returns": {"specversion": "1.0", **PAID}}
    function.send({"payload": data}, ce_type="io.knative.lambda.invoke.sync")
    function.request("POST", "/", b'{"returns": "text"}', JSON)
    for _ in range(2):
        function.request("POST", "/", json.dumps(data).encode(), JSON)
    function.stop()
    messages = [
        record["message"]
        for record in function.records()
        if "invocation" in record or record["level"] == "warning"
    ]
    assert ["is not published; use `emit`" in message for message in messages] == [
        False,
        False,
        True,
        False,
        False,
    ]


def assert_links_events_to_invocations(function, server):
    assert function.send({}, **CAUSE).status == 200
    forged = {"knative-lambda-attributes": '{"hops": "9"}', "knative_lambda_attributes": "{}"}
    assert function.request("POST", "/pay", b"body", {"x-correlation-id": "c-2", **forged}).status == 200
    for_event, for_request = server.events
    assert (
        for_event.items()
        >= {**INHERITED, "subject": "17", "source": "io.knative.lambda/lambda-acme-p1"}.items()
    )
    assert (for_request["correlationid"], for_request.get("hops")) == ("c-2", None)
    assert for_request["data"] == {"order": 17}


@by_language(
    "files, handler",
    python=[
        ({"shop.py": PYTHON}, "shop:wsgi"),
        ({"shop.py": PYTHON}, "shop:asgi"),
        ({"shop.py": PYTHON, "Procfile": "web: python shop.py"}, "Procfile"),
    ],
    nodejs=[
        (NODEJS_MODULE | {"shop.mjs": NODEJS}, "shop.__main__"),
        (NODEJS_MODULE | {"shop.mjs": NODEJS, "Procfile": "web: node shop.mjs"}, "Procfile"),
    ],
    go=[
        (
            GO_MOD | {"parser.go": f'package parser\n\nimport ("fmt"; "net/http"; "shop/knlambda")\n{GO}'},
            "parser.Handler",
        ),
        (GO_PROGRAM, "main.main"),
    ],
)
def test_web_application_emits(run, server, files, handler):
    assert_links_events_to_invocations(run(files, HANDLER=f"web:{handler}", **server.variables), server)


@pytest.mark.long
@pytest.mark.downloads
@pytest.mark.parametrize(
    "command",
    [
        "gunicorn --threads 2 shop:wsgi",
        "gunicorn -k gevent shop:wsgi",
        "uvicorn shop:asgi",
        "hypercorn --bind 127.0.0.1:$PORT shop:asgi",
        "daphne --port $PORT shop:asgi",
        "waitress --listen 127.0.0.1:$PORT shop:wsgi",
    ],
)
def test_python_servers_link_events_to_invocations(functions, server, command):
    files = {"shop.py": PYTHON, "Procfile": f"web: python -m {command}"}
    variables = {"HANDLER": "web:Procfile", "PYTHONPATH": pypi(functions, *SERVERS), **server.variables}
    assert_links_events_to_invocations(functions.run("python", files, **variables), server)


def test_go_program_gets_reason_and_kind_of_failure(functions, server):
    function = functions.run("go", GO_PROGRAM, HANDLER="web:main.main", **server.variables)
    server.rejections += [(403, {}), (429, {"retry-after": "60"})]
    assert [function.request("GET", "/").body.decode() for _ in range(2)] == [
        f"{is_retryable} cannot publish order.paid: rejected; for a reason\n"
        for is_retryable in ("false", "true")
    ]
