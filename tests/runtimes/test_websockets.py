"""WebSockets of Python and Node.js web functions."""

import concurrent.futures
import json

import pytest

from tests.runtimes.conftest import by_language, npm, only, pypi
from tests.runtimes.toolchains import write
from tests.support.waiting import eventually
from tests.support.websocket_client import Rejected, open_websocket, wait_until_closed

METRICS = "/_knative-lambda/metrics"
TOKEN = "a-token-of-the-tests"
PUBLIC = {"FUNCTION_PUBLIC_URL": "https://shop.example.com", "FUNCTION_TOKEN_FROM": "TOKEN", "TOKEN": TOKEN}
FORWARDED = {"x-forwarded-for": "192.0.2.7", "x-forwarded-proto": "https"}
servers = by_language(
    "handler", python=[["web:Procfile"]], nodejs=[["web:Procfile"], ["web:server.__main__"]]
)
FASTAPI = """
from fastapi import FastAPI, WebSocket
app = FastAPI()

@app.websocket("/")
async def echo(socket: WebSocket):
    await socket.accept()
    await socket.send_json([socket.client.host, socket.url.is_secure, await socket.receive_text()])
    await socket.close()
"""
WS = """
const server = require('node:http').createServer();
new (require('ws').WebSocketServer)({ server }).on('connection', (client, { socket }) => {
  const facts = [socket.remoteAddress, socket.encrypted];
  client.on('message', (text) => client.send(JSON.stringify([...facts, String(text)])));
  client.on('close', (code) => console.log(`closed with ${code}`));
});
server.listen(process.env.PORT);
"""


def connect(function, *arguments, **options):
    return open_websocket(("127.0.0.1", function.port), *arguments, **options)


def rejection(function, *arguments, **options):
    with pytest.raises(Rejected) as raised, connect(function, *arguments, **options):
        pass
    return raised.value


def assert_echoes(client, text="tea"):
    client.send(text)
    assert client.recv() == text


@servers
def test_connection_is_one_invocation(run, handler):
    function = run("websocket", HANDLER=handler)
    with connect(function, "/chat?room=1") as client:
        assert client.recv() == "/chat?room=1"
        for text in ("tea", "x" * 1_000_000, "cake"):
            assert_echoes(client, text)
        assert function.samples(METRICS)["in_flight"] == 1
    assert function.wait_for_record(http={"method": "GET", "path": "/chat", "status": 101})["level"] == "info"
    assert function.final_samples(METRICS)["invocations_total status=success"] == 1


@servers
def test_either_side_ends_the_invocation(common, handler):
    function = common("websocket", HANDLER=handler, **PUBLIC)
    with connect(function, "/bye") as client:
        assert client.recv() == "/bye"
        wait_until_closed(client)
    with connect(function) as client:
        client.recv()
        client.shutdown()  # without a close frame
    assert function.final_samples(METRICS)["in_flight"] == 0


@servers
def test_public_connection_needs_token_and_sets_no_shared_cookie(common, handler):
    function = common("websocket", HANDLER=handler, **PUBLIC)
    assert rejection(function, host="shop.example.com").status_code == 401
    assert rejection(function, host="other.example.com").status_code == 403
    with connect(function, host="shop.example.com", headers={"Authorization": f"Bearer {TOKEN}"}) as client:
        assert (client.recv(), client.headers["set-cookie"]) == ("/", "own=1")


@servers
def test_server_may_reject_but_not_switch_to_another_protocol(common, handler):
    function = common("websocket", HANDLER=handler, **PUBLIC)
    assert [rejection(function, path).status_code for path in ("/forbidden", "/h2c")] == [403, 500]
    assert function.request("GET", "/", None, {"Connection": "Upgrade", "Upgrade": "h2c"}).status == 403


@servers
def test_connection_takes_a_slot(run, handler):
    function = run("websocket", HANDLER=handler, MAX_CONCURRENCY="1")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        with connect(function) as client:
            client.recv()
            queued = pool.submit(function.request, "GET", "/")
            eventually(lambda: function.samples(METRICS)["in_flight"] == 2)
            assert_echoes(client)
            assert not queued.done()
        assert queued.result().status == 403


@servers
def test_timeout_closes_idle_and_blocked_connections(run, handler):
    function = run("websocket", HANDLER=handler, TIMEOUT_SECONDS="2")
    with connect(function, "/flood") as unread, connect(function, "/idle") as idle:
        wait_until_closed(idle)
        for path in ("/flood", "/idle"):
            record = function.wait_for_record(http={"method": "GET", "path": path, "status": 101})
            assert record["level"] == "info"
        assert function.stop() == 0
        unread.shutdown()


@servers
def test_shutdown_waits_for_open_connection(run, handler):
    function = run("websocket", HANDLER=handler)

    def is_listening():
        try:
            function.connect().close()
        except ConnectionError:
            return False
        return True

    with connect(function) as client:
        client.recv()
        function.terminate()
        eventually(lambda: not is_listening())
        assert_echoes(client)
    assert function.exit_status() == 0


def test_exported_nodejs_server_gets_upgrades(functions):
    with connect(functions.run("nodejs", "websocket", HANDLER="web:server.default")) as client:
        assert client.recv() == "/"


@pytest.mark.parametrize(
    "source", ["async def app(scope, receive, send): ...", "def app(environ, start_response): ..."]
)
def test_python_application_without_own_server_names_the_remedy(functions, source):
    function = functions.run("python", {"shop.py": source}, HANDLER="web:shop:app")
    rejected = rejection(function)
    assert (rejected.status_code, b"spec.runtime.handler to Procfile" in rejected.resp_body) == (501, True)
    assert "uvicorn" in function.wait_for_record(level="warning")["message"]


@only("python", "nodejs")
def test_handler_gets_upgrade_as_ordinary_request(common):
    reply = common("url").request("GET", "/a", None, {"Connection": "Upgrade", "Upgrade": "websocket"})
    assert reply.data["rawPath"] == "/a"


@pytest.mark.long
@pytest.mark.downloads
def test_fastapi_behind_uvicorn(functions):
    packages = pypi(functions, "fastapi==0.120.0", "uvicorn==0.38.0", "websockets==15.0.1")
    files = {"shop.py": FASTAPI, "Procfile": "web: python -m uvicorn --no-proxy-headers shop:app"}
    function = functions.run("python", files, HANDLER="web:Procfile", PYTHONPATH=packages)
    with connect(function, host="f.svc", headers=FORWARDED) as client:
        client.send("tea")
        assert json.loads(client.recv()) == ["192.0.2.7", True, "tea"]


@pytest.mark.long
@pytest.mark.downloads
@pytest.mark.parametrize("handler", ["web:Procfile", "web:shop.__main__"])
def test_ws_library(functions, tmp_path, handler):
    folder = write(tmp_path, {"shop.js": WS, "Procfile": "web: node shop.js"})
    function = functions.run("nodejs", folder, HANDLER=handler, NODE_PATH=f"{npm('ws@8.18.3')}/node_modules")
    with connect(function, host="f.svc", headers=FORWARDED) as client:
        client.send("tea")
        assert json.loads(client.recv()) == ["192.0.2.7", True, "tea"]
    function.wait_for_line("closed with 1000")
