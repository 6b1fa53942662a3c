"""Tests the control plane process: startup, real sockets, certificates, signals and shutdown."""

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
from unittest import mock

import httpx
import pytest
import uvloop

from components.manifests.server_variables import TlsSettings
from kn_common.ports import reserve_port
from service import __main__ as program
from service.config.http_settings import read_http
from service.config.variables import Variables
from service.servers.server import (
    _KEEP_ALIVE_SECONDS,
    ACCEPTS_PER_TURN,
    Certificate,
    CertificateUnusable,
    Server,
)
from tests.automation.tables import cases
from tests.service.messages import CALL, binary
from tests.service.server_process import REQUIRED_VARIABLES, Process
from tests.support.certificate_authority import issue
from tests.support.fake_s3 import FakeS3
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually, eventually_async

HEADERS = binary(CALL)["headers"]
CONNECTIONS = 64


@pytest.fixture
def start():
    with contextlib.ExitStack() as started:
        yield lambda **options: started.enter_context(contextlib.closing(Process(**options)))


def connect(address, timeout=20):
    return contextlib.closing(http.client.HTTPConnection(address.removeprefix("http://"), timeout=timeout))


def request(address, method="POST", path="/", body=b"", seconds=0):
    """Return the response's status, headers and body. An event takes `seconds` to process."""
    with connect(address) as connection:
        connection.request(method, path, body, {"ce-subject": seconds, **HEADERS})
        response = connection.getresponse()
        return response.status, response.headers, json.loads(response.read())


def test_client_receives_rejection_after_sending_large_body(start):
    """Most clients send the whole body before reading. This body exceeds both socket buffers."""
    address, body = start(linger=60).address(), b" " * 20_000_000
    for path, status in {"/": 413, "/nowhere": 404, "/metrics": 405}.items():
        assert [request(address, path=path, body=body)[0] for _ in range(2)] == [status] * 2


@cases((0.4, 20, 200, None), (60, 1, 503, "the server is shutting down; resend the event"))
def test_shutdown_completes_in_flight_requests(seconds, grace, status, error, start):
    process = start(grace=grace, drain_delay=0.1)
    with ThreadPoolExecutor() as pool:
        pending_response = pool.submit(request, process.address(), seconds=str(seconds))
        process.wait_for_work()
        process.signal(signal.SIGTERM)

    actual_status, headers, body = pending_response.result()
    assert (actual_status, body.get("error"), headers["retry-after"]) == (status, error, error and "5")
    assert "server" not in headers
    exit_status, out, err = process.end()
    assert (exit_status, err, json.loads(out.splitlines()[0])["msg"]) == (0, "closed True\n", "draining")


def test_draining_process_accepts_events_until_second_signal(start):
    process = start(drain_delay=60)
    address = process.address()
    with connect(address) as busy:
        busy.request("POST", "/", headers={**HEADERS, "ce-subject": "60"})
        process.wait_for_work()

        process.signal(signal.SIGTERM)

        eventually(lambda: request(address, "GET", "/ready")[0] == 503)
        assert request(address, "GET", "/readyz")[2]["status"] == "draining"
        assert request(address, "GET", "/healthz")[0] == 200
        status, headers, _ = request(address)
        assert (status, headers["connection"]) == (200, "close")
        process.signal(signal.SIGINT)
        process.end(seconds=10)


@cases((200_000, 200), (300_000, 431))
def test_brokers_port_has_room_for_percent_encoded_attributes(size, status, start):
    with connect(start().address()) as connection:
        connection.request("GET", "/healthz", headers={"ce-note": "x" * size})

        assert connection.getresponse().status == status


def test_closes_rejected_and_idle_connections(start):
    assert _KEEP_ALIVE_SECONDS > 90, "exceeds the limit of load balancers use them"
    address = start(linger=0.1, keep_alive=0.2).address()
    post, chunk = b"POST / HTTP/1.1\r\nHost: s\r\n", b"ffff\r\n" + b" " * 0xFFFF + b"\r\n"
    for sent, status, expected in [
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
            response = b"".join(iter(lambda: connection.sock.recv(65536), b""))
        assert (response.split()[1], expected in response) == (status, True)


def test_port_in_use_fails_with_clear_error(start):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        status, out, err = start(port=listener.getsockname()[1]).end()

    assert (status, "address already in use" in out, "Traceback" in err) == (3, True, False)


@cases((5, True), (0.01, False))
async def test_shutdown_waits_for_work_within_grace_period(grace, ends, serve, automation):
    client = serve(request_timeout_seconds=0.01, shutdown_grace_seconds=grace)
    automation.gate.clear()

    async with client.lifespan():
        await client.post_event(binary())
        if ends:
            asyncio.get_running_loop().call_later(0.02, automation.gate.set)

    assert automation.finished == ends
    assert [1 <= seconds <= max(1, grace) for seconds in automation.closed_with] == [True]
    automation.gate.set()
    await eventually_async(lambda: automation.finished)


@pytest.fixture
def environ(monkeypatch, logged):
    """The environment of `main`. Logging and garbage collection settings are restored afterwards."""
    thresholds = gc.get_threshold()
    monkeypatch.setattr(os, "environ", {**REQUIRED_VARIABLES, "PATH": ""})
    yield os.environ
    gc.set_threshold(*thresholds)


@cases(
    ({"PORT": "http", "LOG_LEVEL": "loud"}, 'LOG_LEVEL: "loud" is not allowed'),
    ({"PULUMI_ENGINE": "automation-api"}, "but `pulumi` was not found on the PATH."),
    ({"PULUMI_BACKEND_URL": "s3://bucket?regoin=eu"}, "'regoin'"),
)
def test_invalid_settings_exit_with_status_2(variables, reported, environ, capsys):
    environ.update(variables)

    assert program.main() == 2
    assert reported in capsys.readouterr().err


def test_storage_without_conditional_writes_exits_with_status_2(environ, capsys, monkeypatch):
    monkeypatch.setattr(program, "_STORAGE_TEST_SECONDS", 600)  # real time: a slow machine must not matter
    with serve_in_thread(FakeS3("501")) as storage:
        environ.update(REQUIRED_VARIABLES, S3_ENDPOINT=storage.url, AWS_EC2_METADATA_DISABLED="true")
        environ.update(AWS_ACCESS_KEY_ID="key", AWS_SECRET_ACCESS_KEY="secret")

        assert program.main() == 2

    assert f"the storage at {storage.url} does not support conditional writes" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("problem", "state"),
    [("", "ok"), ("unsuitable", "unsuitable"), (None, "the test of conditional writes has not finished")],
)
async def test_readiness_waits_for_the_test_of_the_storage(problem, state, empty):
    with mock.patch.dict(vars(empty.automation.deps), find_storage_problem=lambda seconds: problem):
        assert (await empty.automation.readiness.states())["storage"] == state


def test_startup_freezes_gc_and_rejects_unusable_certificate(environ, empty, capsys, monkeypatch):
    monkeypatch.setattr(program, "create", lambda *_: empty.automation)
    environ.update(TLS_CERT_FILE="/none.crt", TLS_KEY_FILE="/none.key")
    frozen = gc.get_freeze_count()

    assert program.main() == 2
    assert capsys.readouterr().err == "/none.crt: No such file or directory\n"
    assert gc.get_freeze_count() > frozen


@contextlib.asynccontextmanager
async def run_server(app, folder, **ports):
    """Run a server on two free ports and on `ports`, which are keyed by variable name."""
    files = {"TLS_CERT_FILE": str(folder / "tls.crt"), "TLS_KEY_FILE": str(folder / "tls.key")}
    variables = Variables({"PORT": "0", "TLS_PORT": "0", **files, **ports})
    server = Server(app, read_http(variables, "local"))
    assert not variables.problems
    running = asyncio.create_task(server.serve())
    try:
        await eventually_async(
            lambda: (
                running.done() or len(getattr(server, "servers", ())) == (2 + len(ports)) * ACCEPTS_PER_TURN
            )
        )
        assert not running.done()
        yield server
    finally:
        server.should_exit = True
        await running


async def status_of(method, url, folder):
    """Return the response status for a client that trusts only the CA in `folder`."""
    trust = ssl.create_default_context(cafile=folder / "ca.crt")
    async with httpx.AsyncClient(verify=trust, trust_env=False) as client:
        return (await client.request(method, url)).status_code


@pytest.fixture
def restricted_ports():
    """Values for DURABLE_PORT, BROKER_PORT and API_PORT, where 0 does not select a free port."""
    with reserve_port() as functions, reserve_port() as broker, reserve_port() as api:
        yield {"durable_port": functions, "broker_port": broker, "api_port": api}


async def test_serves_logs_and_distinguishes_all_ports(serve, automation, logged, restricted_ports, tmp_path):
    issue(tmp_path)
    variables = {name.upper(): str(port) for name, port in restricted_ports.items()}
    automation.custom_events = None
    app = serve(**restricted_ports).app
    async with run_server(app, tmp_path, **variables) as server:
        (line,) = logged("listening")
        assert [line["address"], line["secure_address"]] == server.addresses
        assert [address.partition(":")[0] for address in server.addresses] == ["http", "https"]
        addresses = [*server.addresses, *(f"http://127.0.0.1:{port}" for port in restricted_ports.values())]
        for path, statuses in [
            ("foreign-events", [404, 404, 403, 400, 404]),
            ("events", [401, 401, 403, 404, 401]),
        ]:
            actual = [await status_of("POST", f"{address}/{path}", tmp_path) for address in addresses]
            assert actual == statuses, "400 is said of an empty event"

    assert automation.closed_with


def test_accepts_several_connections_in_one_turn_of_the_loop(client, tmp_path):
    async def count_turns():
        async with run_server(client.app, tmp_path) as server:
            address, turns = server.servers[0].sockets[0].getsockname(), 0
            with contextlib.ExitStack() as connections:
                for _ in range(CONNECTIONS):
                    connections.enter_context(socket.create_connection(("127.0.0.1", address[1])))
                while len(server.server_state.connections) < CONNECTIONS:
                    turns += 1
                    await asyncio.sleep(0)
            return turns

    issue(tmp_path)
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        assert runner.run(count_turns()) < CONNECTIONS / 2


async def test_serves_renewed_certificate_once_complete(client, tmp_path_factory):
    issue(old := tmp_path_factory.mktemp("old"))
    issue(new := tmp_path_factory.mktemp("new"))
    async with run_server(client.app, old) as server:
        health = f"{server.addresses[1]}/health"
        for change, trusted, untrusted in [
            (lambda: None, old, new),
            (lambda: shutil.copy(new / "tls.key", old), old, new),
            ((old / "tls.crt").unlink, old, new),
            (lambda: shutil.copy(new / "tls.crt", old), new, old),
        ]:
            change()
            assert await status_of("GET", health, trusted) == 200
            with pytest.raises(httpx.ConnectError, match="CERTIFICATE_VERIFY_FAILED"):
                await status_of("GET", health, untrusted)


def test_rejects_old_tls_versions_and_mismatched_key(tmp_path):
    issue(tmp_path)
    files = TlsSettings(port=0, certificate=tmp_path / "tls.crt", key=tmp_path / "tls.key")
    assert Certificate(files).context.minimum_version is ssl.TLSVersion.TLSv1_2

    files.key.write_text("x")
    with pytest.raises(CertificateUnusable, match="two matching PEM files"):
        Certificate(files)
