"""Tests web applications on WSGI, ASGI, `fetch`, node:http, Go's net/http and custom servers."""

import contextlib
import http.client
import json

import psutil
import pytest

from components.manifests.function import OWN_PATHS, OWN_SERVER, WEB
from runtimes.python.wrapper.own_server import assign_port
from tests.runtimes.conftest import only, side_by_side
from tests.runtimes.process import EVENT, JSON
from tests.support.waiting import eventually

INTERFACES = {
    "wsgi": ("python", "app"),
    "asgi": ("python", "other"),
    "fetch": ("nodejs", "app"),
    "node": ("nodejs", "other"),
    "go": ("go", "app"),
}
FORM = {"content-type": "application/x-www-form-urlencoded"}
FORWARDED = {"x-forwarded-for": "10.0.0.1", "host": "lambda-acme-p1.knative-lambda-local"}
LONG = "x" * 300_000
NOT_BY_GATEWAY = f"paths under {OWN_PATHS}/ are reserved for the platform and not served through the gateway"
REQUESTS = [
    ("GET", "/", "", {}, 200, ["GET", "/", "", "", ""]),
    ("GET", "/a%20b/%C3%BC?x=1&x=%26", "", {}, 200, ["GET", "/a b/ü", "x=1&x=%26", "", ""]),
    ("POST", "/", '{"a": 1}', JSON, 200, ["POST", "/", "", '{"a": 1}', ""]),
    ("POST", "/form", "a=1&b=2", FORM, 200, ["POST", "/form", "", "a=1&b=2", ""]),
    ("POST", "/hook", "{}", {"ce-specversion": "1.0", "ce-type": "t"}, 200, ["POST", "/hook", "", "{}", "t"]),
    ("PUT", "/long", LONG, {}, 200, ["PUT", "/long", "", LONG, ""]),
    ("DELETE", "/orders/17", "", {}, 200, ["DELETE", "/orders/17", "", "", ""]),
    ("GET", "/health", "", {}, 200, ["GET", "/health", "", "", ""]),
    ("GET", "/metrics", "", {}, 200, ["GET", "/metrics", "", "", ""]),
    ("GET", f"{OWN_PATHS}/health", "", {}, 200, {"status": "healthy"}),
    ("GET", f"{OWN_PATHS}/metrics", "", FORWARDED, 403, {"error": NOT_BY_GATEWAY}),
    ("HEAD", "/", "", {}, 200, b""),
    ("GET", "/status?204", "", {}, 204, b""),
    ("GET", "/status?404", "", {}, 404, b"so"),
    ("GET", "/status?503", "", {}, 503, b"so"),
    ("GET", "/stream", "", {}, 200, b"onetwo"),
]


@pytest.fixture(params=INTERFACES)
def web(shared, request):
    """The application by one interface after the other."""
    language, name = INTERFACES[request.param]
    return shared(language, "web", HANDLER=f"web:parser.{name}")


def logged(function, path, status):
    return function.wait_for_record(http={"method": "GET", "path": path, "status": status})


def test_serves_application_over_one_connection(web):
    with web.http() as connection:
        for method, target, body, headers, status, wanted in REQUESTS:
            connection.request(method, target, body or None, headers)
            response = connection.getresponse()
            content = response.read() if isinstance(wanted, bytes) else json.load(response)
            assert (response.status, content, response.will_close) == (status, wanted, False), target
        connection.request("GET", "/cookies")
        headers = connection.getresponse().headers
    assert (headers["location"], headers.get_all("set-cookie")) == ("/there", ["a=1", "b=2"])


def count_invocations(function):
    metrics = function.final_samples(f"{OWN_PATHS}/metrics")
    return [metrics[f"invocations_total status={status}"] for status in ("success", "error")]


def test_requests_are_counted_and_logged(web):
    successes, errors = count_invocations(web)
    raised = [web.request("GET", target) for target in ("/status?404", "/status?502", "/raise")][-1]
    lines = [logged(web, *request) for request in (("/status", 404), ("/status", 502), ("/raise", 500))]
    expected_error = f"RUNTIME_ERROR; for details, search the function's log for {lines[2]['correlation_id']}"
    assert [line["level"] for line in lines] == ["info", "error", "error"]
    assert "a secret" in lines[2]["error"]
    assert raised.data == {"error": expected_error}
    assert count_invocations(web) == [successes + 1, errors + 2]


@pytest.mark.real_time
@side_by_side(["web", "parser.app"], ["web", "parser.other"], ["own_server", OWN_SERVER])
def test_timeout_ends_stream_and_keeps_instance(run, code, handler):
    # The response must begin within the timeout, while the other cases' processes are still starting.
    function = run(code, HANDLER=WEB + handler, TIMEOUT_SECONDS="5")
    with function.http() as connection:
        connection.request("GET", "/endless")
        response = connection.getresponse()
        assert response.status == 200
        with pytest.raises(http.client.IncompleteRead):
            response.read()
    assert logged(function, "/endless", 200)["error_code"] == "TIMEOUT_ERROR"
    assert count_invocations(function) == [0, 1]
    assert function.stop() == 0


def test_streams_end_on_disconnect_or_error(web):
    with web.http() as connection:
        connection.request("GET", "/endless")
        assert connection.getresponse().readline() == b"tick\n"
    assert logged(web, "/endless", 200)["level"] == "info"
    with pytest.raises(http.client.IncompleteRead):
        web.request("GET", "/broken")
    assert logged(web, "/broken", 200)["error_code"] == "RUNTIME_ERROR"
    assert web.request("GET", "/").status == 200


@pytest.mark.parametrize(
    ("data", "status", "part", "wanted"),
    [
        ([1, 2], 200, "result", {"statusCode": 200, "body": ["POST", "/", "", "[1, 2]", "t.parser.start"]}),
        (None, 200, "result", {"statusCode": 200, "body": ["POST", "/", "", "null", "t.parser.start"]}),
        (201, 200, "result", {"statusCode": 201, "body": "so"}),
        (405, 422, "error", {"code": "RUNTIME_ERROR", "retryable": False}),
        (503, 500, "error", {"code": "TRANSIENT_ERROR", "retryable": True}),
    ],
)
def test_event_status_decides_retry(web, data, status, part, wanted):
    reply = web.send(data)
    section = reply.data[part]
    assert part == "result" or section.pop("message").endswith(f"as POST /, which returned {data}: so")
    assert (reply.status, section) == (status, wanted)


def test_only_missing_data_becomes_an_empty_object(web):
    def invoke(**data):
        return web.send_structured(type="io.knative.lambda.invoke.sync", data=data)

    missing = [web.send_structured(), invoke(payload=None)]
    explicit = [web.send_structured(data=None), invoke(payload=None, isNull=True)]

    assert [reply.result[3] for reply in missing + explicit] == ["{}", "{}", "null", "null"]


UNTYPED = {
    "python": {
        "parser.py": """
def handler(environ, start_response):
    start_response("200 OK", [])
    return [b"BMW" + environ["wsgi.input"].read()]
"""
    },
    "nodejs": {
        "parser.js": """
const { buffer } = require('node:stream/consumers');
exports.handler = async (req, res) => res.end(Buffer.concat([Buffer.from('BMW'), await buffer(req)]));
"""
    },
    "go": {
        "go.mod": "module parser\n\ngo 1.24\n",
        "parser.go": """package parser

import (
	"io"
	"net/http"
)

func Handler(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Write(append([]byte("BMW"), body...))
}
""",
    },
}


@pytest.mark.parametrize("language", UNTYPED)
def test_response_without_a_content_type_is_text_if_it_is_utf8(shared, language):
    web = shared(language, UNTYPED[language], HANDLER="web:parser.handler")
    binary = {"datacontenttype": "application/octet-stream"}

    text, data = (web.send_structured(data_base64=each, **binary).data["result"] for each in ("w6k=", "/w=="))

    assert text == {"statusCode": 200, "body": "BMWé"}
    assert data == {"statusCode": 200, "body": "Qk1X/w==", "isBase64Encoded": True}


def test_exception_that_a_framework_logs_is_the_invocations_error(shared):
    web = shared("python", "web", HANDLER="web:parser.app")

    response, reply = web.request("PUT", "/", b"logged"), web.send("logged")

    line = web.wait_for_record(http={"method": "PUT", "path": "/", "status": 500})
    assert (response.status, line["error"]) == (500, "KeyError: 'price'")
    assert 'parser.py", line' in line["stack"]
    assert reply.data["error"]["message"].startswith("EventRefused: KeyError: 'price'; ")
    assert reply.data["error"]["retryable"] is True


def test_runs_lifespan_and_background_tasks(functions):
    web = functions.run("python", "web", HANDLER="web:parser.other")
    web.request("GET", "/background")
    assert web.stop() == 0
    assert web.printed() == ["lifespan.startup", "the background task has ended", "lifespan.shutdown"]


BOTH = ["python", "nodejs"]
CUSTOM_SERVER = {"HANDLER": WEB + OWN_SERVER}
"""Starts a project's custom server by its command. Its requests count as invocations."""


@side_by_side()
def test_custom_server_gets_requests_and_events(run):
    function = run("own_server", **CUSTOM_SERVER)
    with function.http() as connection:
        connection.request("POST", "/a%20b?x=1", iter([b"a=", b"1"]), {"host": "shop"})
        response = connection.getresponse()
        assert json.load(response) == ["POST", "/a%20b?x=1", "a=1", "shop"]
        assert response.headers.get_all("set-cookie") == ["a=1", "b=2"]
    event = function.request("POST", "/", b'{"a":1}', EVENT | JSON)
    assert event.result[:3] == ["POST", "/", '{"a":1}']
    assert function.request("GET", "/fail").status == 502
    assert logged(function, "/fail", 502)["level"] == "error"
    assert count_invocations(function) == [2, 1]
    with contextlib.suppress(OSError):
        function.request("GET", "/exit")
    assert function.exit_status() == 1
    assert any("server exited with status 3" in line for line in function.lines)


@side_by_side()
def test_custom_server_stream_ends_on_disconnect_and_server_cleans_up(run):
    function = run("own_server", **CUSTOM_SERVER)
    with function.http() as connection:
        connection.request("GET", "/endless")
        assert connection.getresponse().readline() == b"tick\n"
    assert logged(function, "/endless", 200)["level"] == "info"
    assert function.stop() == 0
    assert "the server has cleaned up" in function.lines


def has_ended(process):
    try:
        return process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


@side_by_side()
def test_custom_server_dies_with_killed_function(run):
    function = run("own_server", **CUSTOM_SERVER)
    server = psutil.Process(int(eventually(function.printed)[0].removeprefix("pid ")))
    function.wrapper.kill()
    eventually(lambda: has_ended(server))


@only(*BOTH)
def test_custom_server_must_use_assigned_port(launch):
    port = str(assign_port({}))
    status, message = launch("own_server", **CUSTOM_SERVER, PORT=port, FIXED=port).fatal_error()
    assert status == 1
    assert message.endswith("status 1; it must listen on the port in $PORT")
