"""Tests the CLI's HTTP client: errors, retries, proxies and port forwarding."""

import contextlib
import socket
import threading
from unittest.mock import Mock

import pytest

from kn_common.ports import reserve_port
from kn_lambda.api import responses
from kn_lambda.api.client import Service
from kn_lambda.api.proxies import Endpoint
from kn_lambda.api.transport import TIMEOUT_SECONDS, build_event
from kn_lambda.config.settings import Settings
from kn_lambda.errors import Exit
from service import VERSION
from service.http.errors import NotFound, raise_routing_error
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import (
    CALL,
    containing,
    handlers,
    json_response,
    raises_command_error,
    serving,
    stream,
    write_files,
)
from tests.support.on_the_path import PYTHON_SHEBANG

DONE, END = json_response(status="done"), stream(end={})
RETRY_NOW, HTML = {"retry-after": "0"}, {"content-type": "text/html"}
REJECTION = {"error": "no", "details": ["because", "no"], "correlation_id": "c-1"}
REQUEST_KINDS = {
    "get": (lambda service: service.get("/functions") == {"status": "done"}, DONE),
    "event": (lambda service: service.send(build_event("t", {})).json() == {"status": "done"}, DONE),
    "stream": (lambda service: [name for name, *_ in service.stream_events("/logs")] == ["end"], END),
}
"""For each kind of request: a check that it completes, and its successful response."""


@cases(
    *((json_response(status, error="no"), Exit.UNREACHABLE, "error: no") for status in (401, 403, 429, 503)),
    (json_response(412, **REJECTION), Exit.WAITS, "error: no\n  because\n  (correlation ID c-1)\n"),
    (json_response(404, **REJECTION), Exit.UNKNOWN, "error: no\n  because\n"),
    (json_response(422, error="\x1b[31mred\x1b[0m"), Exit.UNKNOWN, r"error: \x1b[31mred\x1b[0m"),
    ((302, {"location": "https://sign.in/"}, b""), Exit.UNREACHABLE, "redirects to https://sign.in/"),
    ((200, HTML, b"<form>"), Exit.UNREACHABLE, "returned an HTML page"),
    ((401, {}, b""), Exit.UNREACHABLE, "does not recognize this token"),
    ((413, HTML, b"<h1>nginx</h1>"), Exit.USAGE_ERROR, "too large"),
    (json_response(functions=3), Exit.DEFECT, "TypeError: …\n  this is a bug in kn-lambda"),
)
def test_explains_error_responses_without_retry(found, status, reported, cli, server):
    assert (cli("ls", found), len(server.seen)) == ((status, "", containing(reported)), 1)


REMOTE_COMMANDS = (
    "ls, describe f, history f, events f, why f, diff f, replay-test f, logs f, logs --correlation c, "
    "invoke f --job, send a.b, deploy, plan, deploy --image f:1, approve, approve p, reject p, promote f, "
    "rollback f, delete f --yes, build ls, build logs build-1, build cancel f, runs ls, runs show r, "
    "runs logs r, runs cancel r, runs retry r, runs check f, runs move f, dlq ls, dlq show l, "
    "dlq purge --yes, env restore, invoke f"
)


@cases(
    json=("application/json", '{"hello":\n "world"}', '{"hello": "world"}'),
    list=("application/json", "[1]", "[1]"),
    text=("text/plain", "OK" * 500, "OK" * 150 + "…"),
)
def test_explains_response_from_wrong_server(kind, body, came, cli, server):
    server.handler = lambda request: (200, {"content-type": kind}, body.encode())
    write_files(".", handlers("parser.py"))
    expected = containing(f"{server.url}/… returned 200 without …\n…address with --server")
    for line in REMOTE_COMMANDS.split(", "):
        assert cli(line) == (Exit.UNREACHABLE, "", expected), line
    assert f": {came}\n" in cli("ls").err
    assert cli("doctor")[:2] == (
        Exit.UNREACHABLE,
        containing("fail  control plane…not a Knative Lambda control plane"),
    )


def unknown_route_message():
    """Return the control plane's error message for an unknown route."""
    with pytest.raises(NotFound) as error:
        raise_routing_error(None, Exception())
    return error.value.message


@cases(
    (400, "unknown field jobs", "0.1.0", True),
    (404, unknown_route_message(), "0.1.0", True),
    (405, "not here", f"9{VERSION}", True),
    (400, "unknown field jbos", VERSION, False),
    (400, "unknown field jbos", f"{VERSION.rpartition('.')[0]}.99", False),
    (400, "unknown field jbos", "", False),
)
def test_version_mismatch_error_shows_both_versions(code, why, version, told, cli, server):
    status, _, err = cli("ls", json_response(code, error=why), json_response(version=version))
    assert status == {400: Exit.USAGE_ERROR, 404: Exit.UNKNOWN, 405: Exit.FAILED}[code]
    assert (f"the control plane is version {version} and kn-lambda is version {VERSION}" in err) is told
    assert [request.target for request in server.seen[1:]] == ["/health"]


def test_server_url_may_have_path(server):
    server.answers = [json_response(503, {"retry-after": "10"}), DONE, END]
    service = Service(Settings(server=f"{server.url}/lambda/"))
    service.get("/functions", limit=1)
    list(service.stream_events("/builds/b/logs"))
    assert [request.target for request in server.seen[1:]] == [
        "/lambda/functions?limit=1",
        "/lambda/builds/b/logs",
    ]


@cases(None, socket.gaierror(socket.EAI_NONAME, "Name or service not known"), ConnectionResetError())
def test_unreachable_server_fails_fast_except_reset(error, cli, nobody, clock, monkeypatch):
    if error:
        monkeypatch.setattr(socket, "create_connection", Mock(side_effect=error))
    expected = (Exit.UNREACHABLE, "", containing(f"{nobody} is not responding…see: kn-lambda doctor"))
    assert cli(f"ls --server {nobody}") == cli(f"logs f --server {nobody}") == expected
    assert (clock.now > 0) == isinstance(error, ConnectionResetError)


def test_reads_upload_rejection_on_broken_connection(here):
    def reject_upload():
        with proxy.accept()[0] as connection:
            connection.recv(1000)
            connection.sendall(b"HTTP/1.1 413 Too Large\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")

    write_files(here, {"code": bytes(20_000_000)})
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        (thread := threading.Thread(target=reject_upload)).start()
        service = Service(Settings(server=f"http://127.0.0.1:{proxy.getsockname()[1]}"))
        with raises_command_error("too large"):
            service.request("PUT", "/code", here / "code")
        thread.join()


def test_stream_resumes_from_last_event(server, service):
    server.answers = [(200, {}, b"id: 1\ndata: one\n\nid: 2\ndata: two\n\n"), stream(message="three", end={})]
    assert [data for _, data, _ in service.stream_events("/logs")] == ["one", "two", "three", "{}"]
    assert server.seen[1].headers["Last-Event-ID"] == "2"


@pytest.mark.parametrize(("ends", "last"), REQUEST_KINDS.values(), ids=REQUEST_KINDS)
@cases(
    (None, "{} is not responding"),
    ((502, HTML, b"<h1>Bad Gateway</h1>"), "{} is not responding"),
    (json_response(409, RETRY_NOW, error="it is locked"), "it is locked"),
    (json_response(429, RETRY_NOW, error="16 logs are being read"), "16 logs are being read"),
    (json_response(503, RETRY_NOW, error="busy"), "busy"),
)
def test_retries_request_and_reports_reason(first, why, ends, last, server, service, clock):
    clock.events[0] = lambda: clock.sleep(responses.RETRY_NOTICE_SECONDS + 1)
    server.answers = [first, first, last]
    assert ends(service)
    assert service.reported == [f"{why.format(server.url)}; retrying for 60 s"]
    assert server.seen == [server.seen[0]] * 3
    assert server.seen[0].headers["Authorization"] == "Bearer secret"


@pytest.mark.parametrize("line", ["invoke a/f", f"send {CALL}"])
@cases(
    (None, Exit.UNREACHABLE, 1),
    (json_response(503, RETRY_NOW, error="it is away"), Exit.UNREACHABLE, 1),
    (json_response(429, RETRY_NOW, error="32 calls wait"), Exit.DONE, 2),
)
def test_does_not_retry_possibly_delivered_invocation(first, status, tries, line, cli, server):
    server.handler = lambda request: json_response(functionName="f", result={"statusCode": 200, "body": "hi"})
    assert (cli(line, first).status, len(server.seen)) == (status, tries)


@pytest.mark.parametrize("away", [20, 61])
@cases(**REQUEST_KINDS)
def test_tolerates_one_minute_outage(ends, last, away, clock):
    with reserve_port() as port, contextlib.ExitStack() as later:
        with serving(port) as before:
            before.answers, messages = [DONE], []
            (service := Service(Settings(server=before.url), messages.append)).get("/whoami")
        clock.events[away] = lambda: later.enter_context(serving(port)).answers.append(last)
        with raises_command_error("is not responding" if away > 60 else ""):
            assert ends(service)
    assert min(away, 55) < clock.now <= 60
    assert messages == [f"{before.url} is not responding; retrying for 60 s"]


def test_retries_after_an_attempt_that_took_a_minute(server, service, clock):
    def time_out_once(request):
        if len(server.seen) > 1:
            return DONE
        clock.now += TIMEOUT_SECONDS
        return None

    server.handler = time_out_once
    assert service.request("GET", "/whoami").status == 200
    assert service.reported == [f"{server.url} is not responding; retrying for 60 s"]


@pytest.fixture
def proxy(server, monkeypatch):
    """The server, named as the proxy for HTTP."""
    for name in ("http_proxy", "HTTP_PROXY", "https_proxy", "HTTPS_PROXY", "no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("http_proxy", server.url.replace("//", "//ann:pass@"))
    return server


def test_uses_proxy_from_environment(proxy, monkeypatch):
    monkeypatch.setenv("https_proxy", proxy.url)
    proxy.answers = [DONE, (403, {}, b"")]
    assert Service(Settings(server="http://lambda.example/a/")).get("/functions") == {"status": "done"}
    with raises_command_error("through the proxy 127.0.0.1…403"):
        Service(Settings(server="https://lambda.example")).get("/functions")
    assert [*map(str, proxy.seen)] == ["GET http://lambda.example/a/functions", "CONNECT lambda.example:443"]
    headers = proxy.seen[0].headers
    assert (headers["Host"], headers["Proxy-Authorization"]) == ("lambda.example", "Basic YW5uOnBhc3M=")


@cases(
    ("http://127.0.0.1:1", "", True),
    ("http://10.1.2.3", "10.0.0.0/8", True),
    ("http://10.1.2.3", "*", True),
    ("http://lambda.example:8443", "lambda.example:8443", True),
    ("http://10.1.2.3", "192.168.0.0/16", False),
    ("http://lambda.corp.example", "other, .corp.example", True),
    ("https://lambda.example.com", "", True),
)
def test_no_proxy_names_hosts_and_networks(url, exempt, is_direct, proxy, monkeypatch):
    monkeypatch.setenv("no_proxy", exempt)
    assert (Endpoint.for_url(url).proxy is None) == is_direct


IN_A_CLUSTER = Settings(kube={"context": "kind"})
KUBECTL = f"""{PYTHON_SHEBANG}
import http.server, os, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        # It writes before it serves, and hangs while nobody reads.
        print("Handling connection for 80 " + "." * 5000, flush=True)
        self.wfile.write(b'HTTP/1.0 200 OK\\r\\ncontent-length: 11\\r\\n\\r\\n{{"done": 1}}')
        if self.path == "/end":
            print('E1222 14:06:08.8 988 portforward.go:424] "Unhandled Error" err="an error"')
            print("error: lost connection to pod", flush=True)
            server.server_close()
            os._exit(1)
is_first = not os.path.exists("calls")
with open("calls", "a") as calls:
    print(*sys.argv[1:], file=calls)
if is_first:
    sys.exit("error: unable to forward port because pod is not running. Current status=Pending")
server = http.server.HTTPServer(("127.0.0.1", int(sys.argv[-1].partition(":")[0] or 0)), Handler)
print(f"a warning\\nForwarding from 127.0.0.1:{{server.server_port}} -> 8080", flush=True)
server.serve_forever()
"""
"""A fake `kubectl port-forward`. Its first call fails because the pod is being replaced."""


def test_tunnel_retries_reconnects_and_closes(kubectl, here):
    kubectl(KUBECTL)
    with Service(IN_A_CLUSTER, (messages := []).append) as service:
        assert all(service.get(path) for path in [*["/x"] * 40, "/end", "/x"])
    call, port = "--context=kind port-forward service/knative-lambda-builder", service.url.rpartition(":")[2]
    assert (here / "calls").read_text() == f"{call} :8083\n" * 2 + f"{call} {port}:8083\n"
    assert messages[0] == "the control plane is starting; retrying for 60 s"
    assert messages[1].endswith("is restarting: a warning error: lost connection to pod")
    assert service._tunnel._process.poll() is not None


def test_failed_tunnel_reports_reason(kubectl):
    kubectl("#!/bin/sh\necho 'error: services \"knative-lambda-builder\" not found' >&2\nexit 1\n")
    with raises_command_error("not found") as error:
        Service(IN_A_CLUSTER)
    assert error.value.status == Exit.UNREACHABLE
