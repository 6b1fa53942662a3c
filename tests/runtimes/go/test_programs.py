"""Go programs with their own `func main`, which run behind the wrapper's proxy."""

import pytest

from automation.runs.stack_frames import user_frames
from runtimes.python.wrapper.own_server import assign_port
from tests.runtimes.conftest import go_module
from tests.runtimes.process import TRACEPARENT
from tests.runtimes.record_server import record_server
from tests.runtimes.toolchains import PARSERS
from tests.support.waiting import eventually

WEB = {"HANDLER": "web:main.main"}
GIN = """package main

import ("io"; "github.com/gin-gonic/gin")

func main() {
    router := gin.New()
    router.GET("/client", func(c *gin.Context) { c.String(200, c.ClientIP()) })
    router.GET("/news", func(c *gin.Context) {
        c.Stream(func(io.Writer) bool { c.SSEvent("news", "one"); return false })
    })
    router.Run()
}
"""
LAMBDA_URL = """package main

import ("io"; "net/http"; "github.com/aws/aws-lambda-go/lambdaurl")

func main() {
    lambdaurl.Start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
        w.Header().Set("Set-Cookie", "a=1")
        w.WriteHeader(201)
        io.WriteString(w, r.Method + " " + r.URL.RequestURI())
    }))
}
"""


@pytest.mark.parametrize("has_fixed_port", [False, True])
def test_main_server_gets_requests_in_two_instances(functions, has_fixed_port):
    env = {"SERVERS": "localhost:0", "ADDRESS": f":{assign_port({})}" if has_fixed_port else ""}
    for function in [functions.launch("go", "own_server", **WEB, **env) for _ in range(2)]:
        function.started()
        assert function.request("GET", "/orders").data[:2] == ["GET", "/orders"]


def test_program_may_ask_for_the_wrappers_port(functions):
    port = assign_port({})
    function = functions.run("go", "own_server", **WEB, PORT=str(port), ADDRESS=f":{port}")
    assert function.request("GET", "/").status == 200
    assert function.request("GET", "/", None, {"host": "other.example.com"}).status == 403


def test_two_servers_without_port_variable_are_rejected(functions):
    first, second = (f":{assign_port({})}" for _ in range(2))
    status, message = functions.launch("go", "own_server", **WEB, SERVERS=first, ADDRESS=second).fatal_error()
    assert status == 1
    assert f"has servers on {first} and {second}" in message


def test_request_keeps_client_and_context(shared):
    headers = {"host": "f.svc", "x-forwarded-for": "192.0.2.7", "x-forwarded-proto": "https"}
    reply = shared("go", "own_server", **WEB).request(
        "GET", "/facts", None, headers | {"x-correlation-id": "c"}
    )
    assert reply.data[:4] == ["192.0.2.7:0", True, "north", "c"]


def test_client_cannot_set_the_proxys_headers(shared):
    forged = {"knative-lambda-client": "192.0.2.7:1", "knative-lambda-deadline-ms": "1"}
    assert shared("go", "own_server", **WEB).request("GET", "/facts", None, forged).data[0].startswith("127.")


def test_log_lines_have_ids_of_invocation(shared):
    function = shared("go", "own_server", **WEB)
    function.request("GET", "/log", None, {"x-correlation-id": "logged", "traceparent": TRACEPARENT})
    own = function.wait_for_record(message="out of tea")
    wrappers = function.wait_for_record(logger="wrapper", correlation_id="logged")
    same = ("service", "third_party_id", "parser_id", "correlation_id", "cloudevent", "trace_id")
    assert [own[name] for name in same] == [wrappers[name] for name in same]
    assert own["invocation"]["id"] == wrappers["invocation"]["id"]
    assert (own["level"], own["order.id"], own["order.cause"]) == ("warning", 7, "EOF")
    assert function.wait_for_record(message="plain")["level"] == "info"


def test_context_ends_when_client_disconnects(shared):
    function = shared("go", "own_server", **WEB)
    with function.http() as connection:
        connection.request("GET", "/wait")
        function.wait_for_line("waiting")
    function.wait_for_line("the client has gone")


def test_panic_fails_only_its_request(shared):
    function = shared("go", "own_server", **WEB)
    assert [function.request("GET", path).status for path in ("/", "/panic", "/")] == [200, 500, 200]


def test_panic_is_recorded_with_its_text_and_location(functions):
    with record_server() as control_plane:
        function = functions.run("go", "own_server", **WEB, **control_plane.variables)
        assert b"a secret" not in function.request("GET", "/panic").body
        error = eventually(lambda: control_plane.records("failed"))[0]["error"]
    source = (PARSERS / "go/own_server/main.go").read_text().splitlines()
    (frame,) = user_frames(error["stack"])
    assert (error["code"], error["message"]) == ("RUNTIME_ERROR", "panic: a secret")
    assert (frame.file, source[frame.line - 1].strip()) == ("main.go", 'panic("a secret")')


def test_context_has_deadline_metadata_and_extensions(shared):
    function = shared("go", "own_server", **WEB)
    seconds, metadata = function.request("GET", "/deadline").data
    assert (0 < seconds < 61, metadata) == (True, None)
    data = {"payload": 1, "metadata": {"retryCount": 2}}
    reply = function.send(data, ce_type="io.knative.lambda.invoke.sync", ce_ext="tea")
    assert reply.result == ["tea", {"retryCount": 2}]


def test_response_to_the_deadline_is_a_timeout(functions):
    function = functions.run("go", "own_server", **WEB, TIMEOUT_SECONDS="0.05")
    assert {function.request("GET", "/expire").status for _ in range(10)} == {504}


@pytest.mark.long
@pytest.mark.downloads
def test_gin_streams_and_sees_client(functions, tmp_path):
    folder = go_module(tmp_path, GIN, "github.com/gin-gonic/gin v1.12.0")
    gateway = {"FUNCTION_CLIENT_ADDRESS_HEADER": "X-Gateway", "FUNCTION_EXTRA_HOSTS": "shop.example.com"}
    function = functions.run("go", folder, **WEB, **gateway)
    assert b"data:one" in function.request("GET", "/news").body
    forged = {"host": "shop.example.com", "x-forwarded-for": "127.0.0.1, 10.0.0.4", "x-real-ip": "127.0.0.1"}
    assert function.request("GET", "/client", None, forged | {"x-gateway": "192.0.2.7"}).body == b"192.0.2.7"


@pytest.mark.long
@pytest.mark.downloads
def test_lambdaurl_serves_requests(functions, tmp_path):
    folder = go_module(tmp_path, LAMBDA_URL, "github.com/aws/aws-lambda-go v1.49.0")
    page = functions.run("go", folder, HANDLER="main.main").request("GET", "/orders?n=1")
    assert (page.status, page.headers["set-cookie"], page.body) == (201, "a=1", b"GET /orders?n=1")
