"""The service as a process: its start, real sockets and certificates, real signals, and its end."""

import asyncio
import contextlib
import gc
import http.client
import json
import os
import shutil
import signal
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest

from service import __main__ as program
from service.http_settings import TlsSettings, read_http
from service.server import _KEEP_ALIVE_SECONDS, Certificate, CertificateUnusable, Server
from service.variables import Variables
from tests.authority import issue
from tests.automation.tables import cases
from tests.service.clients import eventually
from tests.service.messages import CALL, binary
from tests.service.served import LEAST, Process
from tests.waiting import wait_for

HEADERS = binary(CALL)["headers"]


@pytest.fixture
def start():
    with contextlib.ExitStack() as started:
        yield lambda **options: started.enter_context(contextlib.closing(Process(**options)))


def connect(address, timeout=20):
    return contextlib.closing(http.client.HTTPConnection(address.removeprefix("http://"), timeout=timeout))


def request(address, method="POST", path="/", body=b"", seconds=0):
    """Return status, headers and body of the answer; an event keeps the service at work for some seconds."""
    with connect(address) as connection:
        connection.request(method, path, body, {"ce-subject": seconds, **HEADERS})
        answer = connection.getresponse()
        return answer.status, answer.headers, json.loads(answer.read())


def test_clients_that_send_a_whole_body_before_reading_get_their_refusal(start):
    """As most clients do; more bytes than the system's buffers of both ends hold."""
    address, body = start().address(), b" " * 20_000_000
    for path, status in {"/": 413, "/nowhere": 404, "/metrics": 405}.items():
        assert [request(address, path=path, body=body)[0] for _ in range(2)] == [status] * 2


@cases((0.4, 20, 200, None), (60, 1, 503, "the server is shutting down; resend the event"))
def test_requests_under_way_are_answered_before_the_end_with_status_0(seconds, grace, status, error, start):
    process = start(grace=grace, drain_delay=0.1)
    with ThreadPoolExecutor() as pool:
        answer = pool.submit(request, process.address(), seconds=str(seconds))
        process.wait_for_work()
        process.signal(signal.SIGTERM)

    found, headers, body = answer.result()
    assert (found, body.get("error"), headers["retry-after"]) == (status, error, error and "5")
    assert "server" not in headers
    ended, out, err = process.end()
    assert (ended, err, json.loads(out.splitlines()[0])["msg"]) == (0, "closed True\n", "draining")


def test_a_draining_process_is_unready_and_takes_events_until_a_second_signal(start):
    process = start(drain_delay=60)
    address = process.address()
    with connect(address) as busy:
        busy.request("POST", "/", headers={**HEADERS, "ce-subject": "60"})
        process.wait_for_work()

        process.signal(signal.SIGTERM)

        wait_for(lambda: request(address, "GET", "/ready")[0] == 503)
        assert request(address, "GET", "/readyz")[2]["status"] == "draining"
        assert request(address, "GET", "/healthz")[0] == 200
        status, headers, _ = request(address)
        assert (status, headers["connection"]) == (200, "close")
        process.signal(signal.SIGINT)
        process.end(seconds=10)


def test_connections_end_after_a_refusal_or_when_they_were_idle_for_their_time(start):
    assert _KEEP_ALIVE_SECONDS > 90, "exceeds the limit of load balancers use them"
    address = start(linger=0.1, kept=0.2).address()
    post, chunk = b"POST / HTTP/1.1\r\nHost: s\r\n", b"ffff\r\n" + b" " * 0xFFFF + b"\r\n"
    for sent, status, said in [
        (
            post + b"Transfer-Encoding: chunked\r\n\r\n" + chunk * 2,
            b"413",
            b"exceeds the limit of 100000 bytes",
        ),
        (post + b"Content-Length: 100001\r\n\r\n", b"413", b"exceeds the limit of 100000 bytes"),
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


@cases((5, True), (0.01, False))
async def test_the_end_waits_for_late_work_within_its_grace_then_closes(grace, ends, serve, automation):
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


@cases(
    ({"PORT": "http", "LOG_LEVEL": "loud"}, 'LOG_LEVEL: "loud" is not allowed'),
    ({"PULUMI_ENGINE": "automation-api"}, "but `pulumi` was not found on the PATH."),
    ({"PULUMI_BACKEND_URL": "s3://bucket?regoin=eu"}, "'regoin'"),
)
def test_settings_that_cannot_work_end_the_start_with_a_text_and_status_2(variables, said, environ, capsys):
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


@contextlib.asynccontextmanager
async def serving(app, folder, **ports):
    """Run a server on two free ports and on `ports`, by their variables."""
    files = {"TLS_CERT_FILE": str(folder / "tls.crt"), "TLS_KEY_FILE": str(folder / "tls.key")}
    variables = Variables({"PORT": "0", "TLS_PORT": "0", **files, **ports})
    server = Server(app, read_http(variables, "local"))
    assert not variables.problems
    running = asyncio.create_task(server.serve())
    try:
        while len(getattr(server, "servers", ())) != 2 + len(ports):
            assert not running.done()
            await asyncio.sleep(0.01)
        yield server
    finally:
        server.should_exit = True
        await running


async def status_of(method, url, folder):
    """Return the status of an answer as a client sees it that trusts this authority only."""
    trust = ssl.create_default_context(cafile=folder / "ca.crt")
    async with httpx.AsyncClient(verify=trust, trust_env=False) as client:
        return (await client.request(method, url)).status_code


async def test_all_ports_are_served_logged_and_told_apart(serve, automation, logged, tmp_path):
    issue(tmp_path)
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        functions, broker = one.getsockname()[1], other.getsockname()[1]
    automation.foreign_events = None
    app = serve(durable_port=functions, broker_port=broker).app
    async with serving(app, tmp_path, DURABLE_PORT=str(functions), BROKER_PORT=str(broker)) as server:
        (line,) = logged("listening")
        assert [line["address"], line["secure_address"]] == server.addresses
        assert [address.partition(":")[0] for address in server.addresses] == ["http", "https"]
        addresses = [*server.addresses, *(f"http://127.0.0.1:{port}" for port in (functions, broker))]
        for path, statuses in [("foreign-events", [404, 404, 403, 400]), ("events", [400, 400, 403, 404])]:
            found = [await status_of("POST", f"{address}/{path}", tmp_path) for address in addresses]
            assert found == statuses, "400 is said of an empty event"

    assert automation.closed_with


async def test_a_renewed_certificate_is_served_once_it_is_whole(client, tmp_path_factory):
    issue(old := tmp_path_factory.mktemp("old"))
    issue(new := tmp_path_factory.mktemp("new"))
    async with serving(client.app, old) as server:
        health = f"{server.addresses[1]}/health"
        for change, believed, other in [
            (lambda: None, old, new),
            (lambda: shutil.copy(new / "tls.key", old), old, new),
            ((old / "tls.crt").unlink, old, new),
            (lambda: shutil.copy(new / "tls.crt", old), new, old),
        ]:
            change()
            assert await status_of("GET", health, believed) == 200
            with pytest.raises(httpx.ConnectError, match="CERTIFICATE_VERIFY_FAILED"):
                await status_of("GET", health, other)


def test_old_protocols_and_a_key_of_another_certificate_are_refused(tmp_path):
    issue(tmp_path)
    files = TlsSettings(port=0, certificate=tmp_path / "tls.crt", key=tmp_path / "tls.key")
    assert Certificate(files).context.minimum_version is ssl.TLSVersion.TLSv1_2

    files.key.write_text("x")
    with pytest.raises(CertificateUnusable, match="two matching PEM files"):
        Certificate(files)
