"""Web applications answer alike by every interface: WSGI, ASGI, `fetch`, node:http and Go's http.Handler."""

import contextlib
import http.client
import json

import pytest

from components.manifests.function import OWN_PATHS
from tests.runtimes.process import PATIENCE_SECONDS

INTERFACES = {
    "wsgi": ("python", "app"),
    "asgi": ("python", "other"),
    "fetch": ("nodejs", "app"),
    "node": ("nodejs", "other"),
    "go": ("go", "main"),
}
FORM = {"content-type": "application/x-www-form-urlencoded"}
JSON = {"content-type": "application/json"}
LONG = "x" * 300_000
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
    ("HEAD", "/", "", {}, 200, b""),
    ("GET", "/status?204", "", {}, 204, b""),
    ("GET", "/status?404", "", {}, 404, b"so"),
    ("GET", "/status?503", "", {}, 503, b"so"),
    ("GET", "/stream", "", {}, 200, b"onetwo"),
]


@pytest.fixture(scope="module", params=INTERFACES)
def start(request, runtimes):
    """Start the application by one interface after the other."""
    language, name = INTERFACES[request.param]
    if missing := runtimes[language].missing():
        pytest.skip(missing)
    with contextlib.ExitStack() as functions:

        def started(**env):
            function = runtimes[language].start("web", {"HANDLER": f"web:parser.{name}", **env})
            functions.callback(function.close)
            return function.started()

        yield started


@pytest.fixture(scope="module")
def web(start):
    return start()


def connected(function):
    return contextlib.closing(
        http.client.HTTPConnection("127.0.0.1", function.port, timeout=PATIENCE_SECONDS)
    )


def logged(function, path, status, method="GET"):
    return function.wait_for_record(http={"method": method, "path": path, "status": status})


def test_requests_are_answered_over_one_connection(web):
    with connected(web) as connection:
        for method, target, body, headers, status, wanted in REQUESTS:
            connection.request(method, target, body or None, headers)
            answer = connection.getresponse()
            found = answer.read() if isinstance(wanted, bytes) else json.load(answer)

            assert (answer.status, found, answer.will_close) == (status, wanted, False), target


def test_headers_arrive_as_the_application_has_set_them(web):
    with connected(web) as connection:
        connection.request("GET", "/cookies")
        answer = connection.getresponse()

    assert (answer.status, answer.headers["location"]) == (302, "/there")
    assert answer.headers.get_all("set-cookie") == ["a=1", "b=2"]


def test_requests_are_counted_and_logged_and_only_errors_of_the_server_are_failures(start):
    web = start()

    raised = [web.request("GET", target) for target in ("/status?404", "/status?502", "/raise")][-1]

    lines = [logged(web, *each) for each in (("/status", 404), ("/status", 502), ("/raise", 500))]
    assert [line["level"] for line in lines] == ["info", "error", "error"]
    assert "a secret" in lines[2]["error"]
    assert raised.data == {
        "error": f"RUNTIME_ERROR; the function's log has the reason under {lines[2]['correlation_id']}"
    }
    counts = [
        line
        for line in web.request("GET", f"{OWN_PATHS}/metrics").body.split(b"\n")
        if b"invocations_total{" in line
    ]
    assert [line.partition(b"status=")[2] for line in counts] == [b'"success"} 1', b'"error"} 2']


def test_a_stream_arrives_as_it_is_made_and_ends_with_its_caller(web):
    with connected(web) as connection:
        connection.request("GET", "/endless")
        assert connection.getresponse().readline() == b"tick\n"

    assert logged(web, "/endless", 200)["level"] == "info"


@pytest.mark.parametrize(("path", "code"), [("/broken", "RUNTIME_ERROR"), ("/endless", "TIMEOUT_ERROR")])
def test_a_stream_that_fails_is_broken_off_and_the_function_goes_on(start, path, code):
    web = start(TIMEOUT_SECONDS="0.5" if code == "TIMEOUT_ERROR" else "")

    with pytest.raises(http.client.IncompleteRead):
        web.request("GET", path)

    assert logged(web, path, 200)["error_code"] == code
    web.terminate()
    assert web.exit_status() == 0


@pytest.mark.parametrize(
    ("data", "status", "part", "wanted"),
    [
        (
            {"a": 1},
            200,
            "result",
            {"statusCode": 200, "body": ["POST", "/", "", '{"a":1}', "t.parser.start"]},
        ),
        (None, 200, "result", {"statusCode": 200, "body": ["POST", "/", "", "{}", "t.parser.start"]}),
        (201, 200, "result", {"statusCode": 201, "body": "so"}),
        (405, 422, "error", {"code": "RUNTIME_ERROR", "retryable": False}),
        (503, 500, "error", {"code": "TRANSIENT_ERROR", "retryable": True}),
    ],
)
def test_an_event_is_a_post_whose_status_decides_on_another_try(web, data, status, part, wanted):
    reply = web.send(data)

    found = reply.data[part]
    assert part == "result" or found.pop("message").endswith(f"as POST /, which answered {data}: so")
    assert (reply.status, found) == (status, wanted)


@pytest.mark.parametrize("start", ["asgi"], indirect=True)
def test_an_application_has_its_lifespan_and_ends_its_background_tasks(start):
    web = start()

    web.request("GET", "/background")
    web.terminate()

    assert web.exit_status() == 0
    printed = [line for line in web.lines if not line.startswith("{")]
    assert printed == ["lifespan.startup", "the background task has ended", "lifespan.shutdown"]
