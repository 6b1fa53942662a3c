"""CORS preflights pass without a token, and no function sets cookies for the others."""

import json
from urllib.parse import quote

import pytest

from components.manifests.function import OWN_PATHS
from tests.runtimes.conftest import LANGUAGES
from tests.runtimes.process import JSON
from tests.runtimes.test_public_requests import BEARER, GUARDS, OUTSIDE, PUBLIC
from tests.runtimes.test_web_routes import INTERFACES

APPLICATIONS = {
    **{name: (language, "web", f"web:parser.{handler}") for name, (language, handler) in INTERFACES.items()},
    **{f"own {language}": (language, "own_server", "web:Procfile") for language in LANGUAGES},
}
PREFLIGHT = OUTSIDE | {
    "origin": "https://shop.example",
    "access-control-request-method": "PUT",
    "access-control-request-headers": "authorization",
}
DROPPED = [
    "s=1; Domain=fn.example.com",
    "s=1;domain=.FN.Example.com;Secure",
    "s=1; Path=/; DOMAIN \t=  example.com. ; HttpOnly",
    "s=1; Domain=com",
    's=1; Domain="fn.example.com"',
    "s=1; Domain=fn.ex%61mple.com",
    "s=1; Domain=acme-p1.fn.example.com; Domain=fn.example.com",
    "t=2, s=1; Domain=fn.example.com",
]
KEPT = [
    "s=1; Path=/; Secure",
    "s=1; Domain=acme-p1.fn.example.com",
    "s=1; Domain=ample.com",
    "s=1; Domain=",
    "domain=fn.example.com",
    "s=Domain=fn.example.com; Path=/domain=com",
]
CORS = {
    "python": {
        "parser.py": """
def app(environ, start_response):
    start_response("200 OK", [("Access-Control-Allow-Origin", environ["HTTP_ORIGIN"]), ("X-Orders", "3")])
    return [b"orders"]
"""
    },
    "nodejs": {
        "parser.js": """
exports.app = (req, res) =>
  res.writeHead(200, { 'Access-Control-Allow-Origin': req.headers.origin, 'X-Orders': 3 }).end('orders');
"""
    },
    "go": {
        "go.mod": "module cors\n\ngo 1.24\n",
        "parser.go": """package parser

import "net/http"

func Handler(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	w.Header().Set("X-Orders", "3")
	w.Write([]byte("orders"))
}
""",
    },
}
WRITE_HEAD = """
const shared = 's=1; Domain=example.com';
const forms = {
  '/object': (res) => res.writeHead(200, { 'Set-Cookie': ['a=1', shared, 'b=2'] }),
  '/reason': (res) => res.writeHead(200, 'Fine', { 'Set-Cookie': ['a=1', 'b=2'], 'set-cookie': shared }),
  '/flat': (res) => res.writeHead(200, ['Set-Cookie', 'a=1', 'Set-Cookie', shared, 'Set-Cookie', 'b=2']),
  '/pairs': (res) =>
    res.writeHead(200, [['Set-Cookie', 'a=1'], ['Set-Cookie', shared], ['Set-Cookie', 'b=2']]),
  '/replaced': (res) =>
    res.setHeader('set-cookie', 'c=3').writeHead(200, { 'set-cookie': ['a=1', 'b=2', shared] }),
  '/prototype': (res) => {
    Object.setPrototypeOf(res, Object.create(require('node:http').ServerResponse.prototype));
    return res.setHeader('set-cookie', [shared, 'a=1', 'b=2']);
  },
};
exports.app = (req, res) => forms[req.url](res).end();
"""


@pytest.fixture(params=APPLICATIONS)
def application(shared, request):
    """A web application with a token, by one interface after the other. It ignores the method."""
    language, code, handler = APPLICATIONS[request.param]
    return shared(language, code, HANDLER=handler, **PUBLIC | GUARDS)


@pytest.fixture
def handler(common):
    """The handler of a function URL with a token."""
    return common("url", HANDLER="web:parser.handler", **PUBLIC | GUARDS)


def cookies(function, path, body=None):
    with function.http() as connection:
        connection.request("POST", path, body, OUTSIDE | BEARER | JSON)
        return connection.getresponse().headers.get_all("set-cookie")


def test_preflight_returns_only_cors_headers(run, language):
    function = run(CORS[language], HANDLER="web:parser.app", **PUBLIC | GUARDS)
    reply = function.request("OPTIONS", "/orders", None, PREFLIGHT)
    assert (reply.status, reply.body) == (200, b"")
    assert reply.headers["access-control-allow-origin"] == "https://shop.example"
    assert "x-orders" not in reply.headers
    assert function.request("OPTIONS", "/orders", None, PREFLIGHT | BEARER).body == b"orders"


@pytest.mark.parametrize("path", ["/", "/cookies", "/stream"])
def test_preflight_leaks_no_application_data(application, path):
    lines = [f"OPTIONS {path} HTTP/1.1", *(f"{name}: {value}" for name, value in PREFLIGHT.items()), "\r\n"]
    head, _, body = application.raw("\r\n".join(lines).encode(), ends=False).partition(b"\r\n\r\n")
    status, *headers = head.decode().lower().split("\r\n")
    assert (status.split()[1] in ("200", "302"), body) == (True, b"")
    assert {header.partition(":")[0] for header in headers} == {"content-length", "connection", "date"}


def test_preflight_to_endless_stream_ends(application):
    assert application.request("OPTIONS", "/endless", None, PREFLIGHT).status == 200
    application.wait_for_record(http={"method": "OPTIONS", "path": "/endless", "status": 200})


def test_only_real_preflights_skip_authentication(application):
    for method, path, body, headers, expected in [
        ("GET", "/", None, PREFLIGHT, 401),
        ("OPTIONS", "/", None, OUTSIDE, 401),
        ("OPTIONS", "/", None, PREFLIGHT | {"origin": ""}, 401),
        ("OPTIONS", "/", None, PREFLIGHT | {"access-control-request-method": ""}, 401),
        ("OPTIONS", "/", b"{}", PREFLIGHT, 401),
        ("OPTIONS", "/", iter([b"{}"]), PREFLIGHT, 401),
        ("OPTIONS", "/", None, PREFLIGHT | {"x-http-method-override": "DELETE"}, 401),
        ("OPTIONS", "/", None, PREFLIGHT | {"ce-type": "t"}, 403),
        ("OPTIONS", "/", None, PREFLIGHT | {"host": "other.example.com"}, 403),
        ("OPTIONS", f"{OWN_PATHS}/metrics", None, PREFLIGHT, 403),
    ]:
        assert application.request(method, path, body, headers).status == expected, (method, body, headers)


def test_wrapper_handles_preflight_without_invocation(handler):
    def invocations():
        return handler.final_samples(f"{OWN_PATHS}/metrics")["invocations_total status=success"]

    before, reply = invocations(), handler.request("OPTIONS", "/", None, PREFLIGHT)
    allowed = [reply.headers[f"access-control-allow-{name}"] for name in ("origin", "methods", "headers")]
    assert (reply.status, reply.body, allowed) == (200, b"", ["*", "PUT", "authorization"])
    assert invocations() == before


def test_application_cookies_for_shared_domain_are_dropped(application):
    received = {
        cookie: cookies(application, f"/cookies?{quote(cookie, safe='')}") for cookie in DROPPED + KEPT
    }
    assert received == {cookie: ["a=1"] for cookie in DROPPED} | {cookie: ["a=1", cookie] for cookie in KEPT}
    assert "Domain attribute" in application.wait_for_record(level="warning")["message"]


def test_handler_cookies_for_shared_domain_are_dropped(handler):
    result = {"statusCode": 200, "headers": {"Set-COOKIE": DROPPED[0]}, "cookies": DROPPED + KEPT}
    assert cookies(handler, "/return", json.dumps(result)) == KEPT


def test_filters_cookies_in_every_node_header_form(functions):
    function = functions.run("nodejs", {"parser.js": WRITE_HEAD}, HANDLER="web:parser.app", **PUBLIC)
    for path in ("/object", "/reason", "/flat", "/pairs", "/replaced", "/prototype"):
        assert cookies(function, path) == ["a=1", "b=2"], path
