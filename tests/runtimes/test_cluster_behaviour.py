"""What a wrapper needs in a real pod: the client's address, IPv6, and bounded log lines."""

import base64
import contextlib
import json
import socket
from http.client import HTTPConnection

import pytest

from tests.runtimes.conftest import side_by_side
from tests.runtimes.process import PATIENCE_SECONDS

WEB = {"HANDLER": "web:parser.handler"}
GATEWAY = "X-Envoy-External-Address"
FORWARDED = {"host": "f.svc", "x-forwarded-for": "127.0.0.1, 10.0.0.4"}
APPLICATIONS = {
    "wsgi": """def app(environ, start_response):
    start_response("200 OK", [])
    return [environ["REMOTE_ADDR"].encode()]
""",
    "asgi": """async def app(scope, receive, send):
    await send({"type": "http.response.start", "status": 200})
    values = [value for name, value in scope["headers"] if name == b"x-twice"]
    await send({"type": "http.response.body", "body": b"|".join(values) or scope["client"][0].encode()})
""",
    "node": "exports.app = require('node:http').createServer((q, r) => r.end(q.socket.remoteAddress));",
}


def source_ip(connection, headers):
    connection.request("GET", "/", headers=headers)
    return json.load(connection.getresponse())["requestContext"]["http"]["sourceIp"]


@side_by_side(["", "10.0.0.4"], [GATEWAY, "2001:db8::7"])
def test_client_address_uses_only_trusted_headers(run, header, expected):
    function = run("url", **WEB, FUNCTION_CLIENT_ADDRESS_HEADER=header, FUNCTION_EXTRA_HOSTS="f.example.com")
    external = FORWARDED | {"host": "f.example.com"}
    with function.http() as connection:
        assert source_ip(connection, external | {GATEWAY: "2001:db8::7"}) == expected
        assert source_ip(connection, external | {GATEWAY: "<script>"}) == "10.0.0.4"
        assert source_ip(connection, FORWARDED | {GATEWAY: "127.0.0.1"}) == "10.0.0.4", (
            "one pass is forgeable"
        )
        local = FORWARDED | dict.fromkeys((GATEWAY, "x-forwarded-for"), "127.0.0.7")
        assert source_ip(connection, local) == ("127.0.0.7" if header else "0.0.0.0")
        assert source_ip(connection, FORWARDED | {"x-forwarded-for": "unknown"}) == "0.0.0.0"
        assert source_ip(connection, {GATEWAY: "2001:db8::7"}) == "127.0.0.1", "a direct request has its peer"


def start_application(shared, interface):
    language, file = ("nodejs", "parser.js") if interface == "node" else ("python", "parser.py")
    return shared(language, {file: APPLICATIONS[interface]}, HANDLER="web:parser.app")


@pytest.mark.parametrize("interface", APPLICATIONS)
def test_frameworks_get_the_same_client_address(shared, interface):
    function = start_application(shared, interface)
    assert function.request("GET", "/", headers=FORWARDED).body == b"10.0.0.4"
    assert function.send({}).result in ("0.0.0.0", base64.b64encode(b"0.0.0.0").decode())


def send_twice(function, name, *values):
    with function.http() as connection:
        connection.putrequest("GET", "/")
        for value in values:
            connection.putheader(name, value)
        connection.endheaders()
        return connection.getresponse().read()


def test_asgi_gets_repeated_headers_separately(shared):
    assert send_twice(start_application(shared, "asgi"), "X-Twice", "a, b", "c") == b"a, b|c"


@pytest.fixture
def public(common):
    """A function URL behind a gateway that reports the client's address."""
    return common(
        "url", **WEB, FUNCTION_PUBLIC_URL="https://f.example.com", FUNCTION_CLIENT_ADDRESS_HEADER=GATEWAY
    )


def test_two_cookie_headers_are_two_cookies(public):
    assert json.loads(send_twice(public, "Cookie", "a=1", "b=2"))["cookies"] == ["a=1", "b=2"]


@pytest.mark.skipif(not socket.has_dualstack_ipv6(), reason="this machine has no IPv6")
@side_by_side()
def test_a_wrapper_listens_on_ipv4_and_ipv6(run):
    port = run("url", **WEB, HOST="").port
    for address in ("127.0.0.1", "::1"):
        with contextlib.closing(HTTPConnection(address, port, timeout=PATIENCE_SECONDS)) as connection:
            assert source_ip(connection, {}) == address


@pytest.mark.parametrize(
    ("language", "file", "code"),
    [
        ("python", "parser.py", "def handler(event):\n    raise KeyError('x' * 10**6)\n"),
        ("python", "parser.py", "def handler(_):\n    raise ExceptionGroup('', [OSError('x' * 1900)] * 15)"),
        ("nodejs", "parser.js", "exports.handler = () => { throw new Error('x'.repeat(1e6)); };"),
    ],
)
def test_failure_stack_is_bounded_with_frames(functions, language, file, code):
    function = functions.run(language, {file: code})
    function.send({})
    stack = function.wait_for_record(message="the event was not handled")["stack"]
    assert (len(stack) < 16 * 1024, file in stack) == (True, True)


def test_client_cannot_forge_forwarding_headers(public):
    forged = FORWARDED | {"host": "f.example.com", "x-forwarded-proto": "http", "x-real-ip": "127.0.0.1"}
    headers = public.request("GET", "/", None, forged | {GATEWAY: "192.0.2.7"}).data["headers"]
    seen = [headers.get(name) for name in ("x-forwarded-for", "x-forwarded-proto", "x-real-ip")]
    assert seen == ["192.0.2.7", "https", None]
    with public.http() as connection:
        assert source_ip(connection, forged | {"x-forwarded-for": "127.0.0.1"}) == "0.0.0.0"
