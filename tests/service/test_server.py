"""The service as a process: its start, real sockets, real signals, and its end."""

import asyncio
import contextlib
import gc
import http.client
import json
import os
import signal
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from service import __main__ as program
from service import server
from tests.service.clients import OLDER, binary, eventually
from tests.service.served import LEAST, Process
from tests.waiting import wait_for

CALL = binary(f"{OLDER}parser.start")["headers"]


@pytest.fixture
def start():
    with contextlib.ExitStack() as started:
        yield lambda **options: started.enter_context(contextlib.closing(Process(**options)))


def connect(address, timeout=20):
    return contextlib.closing(http.client.HTTPConnection(address.removeprefix("http://"), timeout=timeout))


def request(address, method="POST", path="/", body=b"", seconds=0):
    """Return status, headers and body of the answer; an event keeps the service at work for some seconds."""
    with connect(address) as connection:
        connection.request(method, path, body, {"ce-subject": seconds, **CALL})
        answer = connection.getresponse()
        return answer.status, answer.headers, json.loads(answer.read())


def test_the_process_logs_its_address_and_ends_with_status_0(start):
    process = start(drain_delay=0.2)
    status, headers, _ = request(process.address())
    assert (status, "server" in headers) == (200, False)

    process.signal(signal.SIGTERM)

    status, out, err = process.end()
    assert (status, err) == (0, "working\nclosed True\n")
    assert [json.loads(line)["msg"] for line in out.splitlines()] == ["request answered", "draining"]


@pytest.mark.parametrize(
    ("seconds", "grace", "status", "error"),
    [(0.4, 20, 200, None), (60, 1, 503, "the service is ending; send the event again")],
)
def test_requests_under_way_are_answered_before_the_end(start, seconds, grace, status, error):
    process = start(grace=grace)
    with ThreadPoolExecutor() as pool:
        answer = pool.submit(request, process.address(), seconds=str(seconds))
        process.wait_for_work()
        process.signal(signal.SIGTERM)

    found, headers, body = answer.result()
    assert (found, body.get("error"), headers["retry-after"]) == (status, error, error and "5")
    assert process.end()[::2] == (0, "closed True\n")


def test_a_draining_process_is_unready_and_takes_events_until_a_second_signal(start):
    process = start(drain_delay=60)
    address = process.address()
    with connect(address) as busy:
        busy.request("POST", "/", headers={**CALL, "ce-subject": "60"})
        process.wait_for_work()

        process.signal(signal.SIGTERM)

        wait_for(lambda: request(address, "GET", "/ready")[0] == 503)
        assert request(address, "GET", "/readyz")[2]["status"] == "draining"
        assert request(address, "GET", "/healthz")[0] == 200
        status, headers, _ = request(address)
        assert (status, headers["connection"]) == (200, "close")
        process.signal(signal.SIGINT)
        process.end(seconds=10)


def test_clients_that_send_a_whole_body_before_reading_get_their_refusal(start):
    """As most clients do; more bytes than the system's buffers of both ends hold."""
    address, body = start().address(), b" " * 20_000_000
    for path, status in {"/": 413, "/nowhere": 404, "/metrics": 405}.items():
        assert [request(address, path=path, body=body)[0] for _ in range(2)] == [status] * 2


def test_connections_end_after_a_refusal_or_when_they_were_idle_for_their_time(start):
    assert server._KEPT_SECONDS > 90, "longer than load balancers use them"
    address = start(linger=0.1, kept=0.2).address()
    post, chunk = b"POST / HTTP/1.1\r\nHost: s\r\n", b"ffff\r\n" + b" " * 0xFFFF + b"\r\n"
    for sent, status, said in [
        (post + b"Transfer-Encoding: chunked\r\n\r\n" + chunk * 2, b"413", b"longer than 100000 bytes"),
        (post + b"Content-Length: 100001\r\n\r\n", b"413", b"longer than 100000 bytes"),
        (b"\x16\x03\x01 this is not HTTP\r\n\r\n", b"400", b"Invalid HTTP request"),
        (b"GET /health HTTP/1.1\r\nHost: s\r\n\r\n", b"200", b"healthy"),
    ]:
        with connect(address, timeout=4) as connection:  # uvicorn's own limit is 5 seconds
            connection.send(sent)
            answer = b"".join(iter(lambda: connection.sock.recv(65536), b""))
        assert (answer.split()[1], said in answer) == (status, True)


def test_a_taken_port_is_a_clear_failure(start):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        status, out, err = start(port=taken.getsockname()[1]).end()

    assert (status, "address already in use" in out, "Traceback" in err) == (3, True, False)


@pytest.mark.parametrize(("grace", "ends"), [(5, True), (0.01, False)])
async def test_the_end_waits_for_late_work_within_its_grace_then_closes_automation(
    serve, automation, grace, ends
):
    client = serve(request_timeout_seconds=0.01, shutdown_grace_seconds=grace)
    automation.gate.clear()

    async with client.lifespan():
        await client.tell(binary())
        if ends:
            asyncio.get_running_loop().call_later(0.02, automation.gate.set)

    assert automation.finished == ends
    assert [1 <= seconds <= max(1, grace) for seconds in automation.closed_with] == [True]
    automation.gate.set()
    await eventually(lambda: automation.finished)


@pytest.fixture
def environ(monkeypatch, logged):
    """The variables of `main`; logging and garbage collections stay as they were."""
    thresholds = gc.get_threshold()
    monkeypatch.setattr(os, "environ", {**LEAST, "PATH": ""})
    yield os.environ
    gc.set_threshold(*thresholds)


@pytest.mark.parametrize(
    ("variables", "said"),
    [
        ({"PORT": "http", "LOG_LEVEL": "loud"}, 'LOG_LEVEL: "loud" is not allowed'),
        ({"PULUMI_ENGINE": "automation-api"}, "no `pulumi` on the PATH"),
        ({"PULUMI_BACKEND_URL": "s3://bucket?regoin=eu"}, "'regoin'"),
    ],
)
def test_settings_that_cannot_work_end_the_start_with_a_text_and_status_2(environ, capsys, variables, said):
    environ.update(variables)

    assert program.main() == 2
    assert said in capsys.readouterr().err


def test_a_start_freezes_its_objects_and_ends_at_an_unusable_certificate(environ, empty, capsys, monkeypatch):
    monkeypatch.setattr(program, "create", lambda settings, tracer: empty.automation)
    environ.update(TLS_CERT_FILE="/none.crt", TLS_KEY_FILE="/none.key")
    frozen = gc.get_freeze_count()

    assert program.main() == 2
    assert capsys.readouterr().err == "/none.crt: No such file or directory\n"
    assert gc.get_freeze_count() > frozen
