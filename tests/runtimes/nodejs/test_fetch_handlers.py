"""Tests that the wrapper's Request and Response behave like the native ones.

The handler evaluates its query string.
"""

import json
from urllib.parse import quote

import pytest

from tests.runtimes.conftest import npm

PARSER = """
const [kept, Kept] = [fetch, Request];
class Mine extends Response { get mine() { return true; } }
const thrown = async (work) => { try { await work(); } catch (error) { return error.name; } };
const viaProxy = (it) => thrown(() => new Proxy(it, {}).text());
const changed = (it) => (it.body, it.headers.set('x-a', 'new'), it.headers.delete('x-b'), it);
const typed = (type) => ({ headers: { 'content-type': type } });
exports.fetch = async (request) => {
  const { pathname, search, origin } = new URL(request.url);
  const { headers, method } = request;
  if (pathname === '/echo') return Response.json([method, headers.get('x-a'), await request.text()]);
  const value = await eval(`(async () => (${decodeURIComponent(search.slice(1))}))()`);
  return value instanceof Response ? value : Response.json(value);
};
"""
WEB = {"HANDLER": "web:parser.handler"}
BODY = '{"tea": "grün"}'
HEAD = {"content-type": "application/json", "x-a": "1", "x-b": "2"}
TEXT, JSON = {"content-type": "text/plain;charset=UTF-8"}, {"content-type": "application/json"}
NO_TYPE, USED = {"content-type": None}, [BODY, "TypeError"]
COOKIES = "{ status: 201, headers: [['set-cookie', 'a=1'], ['Connection', 'close']] }"


@pytest.fixture
def do(shared):
    function = shared("nodejs", {"parser.js": PARSER}, **WEB)
    return lambda text: function.request("PUT", f"/a/../b?{quote(text)}", f"\ufeff{BODY}".encode(), HEAD)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("[request instanceof Request, request.constructor === Kept]", [True, True]),
        ("[method, pathname, request.redirect, request.signal.aborted]", ["PUT", "/b", "follow", False]),
        ("request.json()", {"tea": "grün"}),
        # Since Node.js 24, the native class rejects a proxy.
        ("await viaProxy(request) === await viaProxy(new Kept(origin, { method, body: 'a' }))", True),
        ("await request.text(), [request.bodyUsed, await thrown(() => request.text())]", [True, "TypeError"]),
        ("[await request.clone().text(), request.bodyUsed, await request.text()]", [BODY, False, BODY]),
        ("[await new Response(request.body).text(), await thrown(() => request.json())]", USED),
        ("(await request.blob()).type", "application/json"),
        ("[...new Kept(changed(request)).headers].filter(([it]) => it[0] === 'x')", [["x-a", "new"]]),
        ("new (class extends Kept {})(request, { method: 'POST' }).text()", BODY),
        ("(await kept(new Request(`${origin}/echo`, request))).json()", ["PUT", "1", BODY]),
        ("(await kept(request, { signal: AbortSignal.abort() }).catch(String)).slice(0, 10)", "AbortError"),
        ("[new Response('') instanceof Mine, new Mine('').mine, new Response().ok]", [False, True, True]),
        ("[await Response.json([1]).json(), await new Response('ü').clone().text()]", [[1], "ü"]),
        ("[...changed(new Response(null, { headers })).clone().headers.keys()].at(-1)", "x-a"),
        ("thrown(() => new Response('', { status: 204 }))", "TypeError"),
        ("thrown(() => new Response('', { status: 199 }))", "RangeError"),
        ("thrown(() => new Response('', { headers: { 'a b': '1' } }))", "TypeError"),
        ("thrown(() => Response.json(undefined))", "TypeError"),
        ("new Response('', { statusText: 'Tea' }).statusText", "Tea"),
        ("Kept.prototype.text.call(request)", BODY),
        ("Response.prototype.clone.call(new Response('a')).text()", "a"),
        ("['url', 'body'].map((name) => { for (const key in request) if (key === name) return 1; })", [1, 1]),
    ],
)
def test_request_and_response_match_native_api(do, text, value):
    assert do(text).data == value


@pytest.mark.parametrize(
    ("text", "status", "headers", "body"),
    [
        ("new Response('ü')", 200, TEXT | {"content-length": "2"}, "ü"),
        ("new Response()", 200, NO_TYPE, ""),
        ("new Response('<p>', typed('text/html'))", 200, {"content-type": "text/html"}, "<p>"),
        (f"Response.json(1, {COOKIES})", 201, JSON | {"set-cookie": "a=1", "connection": "keep-alive"}, "1"),
        ("new Response('ü', { headers: { 'x-a': 'grün' } })", 200, {"x-a": "grün"}, "ü"),
        ("Object.defineProperty(new Response('a'), 'headers', { value: new Headers() })", 200, NO_TYPE, "a"),
        ("changed(new Response('a'))", 200, TEXT | {"x-a": "new"}, "a"),
        ("((it) => new Response(it.body, it))(Response.json(1, { status: 404 }))", 404, JSON, "1"),
        ("new Response(Buffer.from('a'))", 200, NO_TYPE, "a"),
        ("new Mine('a')", 200, TEXT, "a"),
        ("Response.redirect('http://a/')", 302, {"location": "http://a/"}, ""),
        ("fetch(`${origin}/echo`)", 200, JSON, '["GET",null,""]'),
    ],
)
def test_response_is_sent_unchanged(do, text, status, headers, body):
    reply = do(text)
    assert (reply.status, {name: reply.headers.get(name) for name in headers}) == (status, headers)
    assert reply.body.decode() == body


def test_request_signal_aborts_on_disconnect(shared):
    function = shared("nodejs", {"parser.js": PARSER}, **WEB)
    text = "new Promise(() => (request.signal.onabort = () => console.log('gone'), console.log('on')))"
    with function.connect() as caller:
        caller.sendall(f"GET /?{quote(text)} HTTP/1.1\r\nHost: f\r\n\r\n".encode())
        function.wait_for_line("on")
    function.wait_for_line("gone")


ANSWERS_FIRST = """
const read = (req) => require('stream/consumers').text(req).then((it) => console.log(`${req.url} ${it}`));
exports.handler = (req, res) => {
  res.end();
  (req.url === '/soon' ? process.nextTick : setImmediate)(read, req);
};
"""


@pytest.mark.parametrize(("path", "read"), [("/soon", "tea"), ("/later", "")])
def test_late_body_read_matches_node_server(shared, path, read):
    """Node.js discards a body that is still unread when the response has been sent."""
    function = shared("nodejs", {"parser.js": ANSWERS_FIRST}, **WEB)
    assert function.request("POST", path, b"tea").status == 200
    function.wait_for_line(f"{path} {read}")


HONO = """
const { getCookie, setCookie } = require('hono/cookie');
const app = new (require('hono').Hono)().use(require('hono/cors').cors());
app.post('/', async (c) => (setCookie(c, 'b', getCookie(c, 'a')), c.json(await c.req.json())));
"""
EXPRESS = """
const express = require('express');
const app = express().use(express.json());
app.post('/', (req, res) => res.cookie('b', req.headers.cookie?.slice(2)).json(req.body)).listen(3000);
"""
FRAMEWORKS = [HONO + "module.exports = app", HONO + "require('@hono/node-server').serve(app)", EXPRESS]


@pytest.mark.long
@pytest.mark.parametrize("code", FRAMEWORKS, ids=["Hono", "Hono's own server", "Express"])
@pytest.mark.downloads
def test_frameworks_serve_requests_and_events(functions, code):
    packages = npm("hono@5.0.5", "@hono/node-server@2.2.0", "express@5.3.0") / "node_modules"
    function = functions.run("nodejs", {"parser.js": code}, **WEB, NODE_PATH=str(packages))
    reply = function.request("POST", "/", BODY.encode(), JSON | {"cookie": "a=1"})
    assert (reply.data, reply.headers["set-cookie"]) == (json.loads(BODY), "b=1; Path=/")
    assert function.send({"a": 1}).result == {"a": 1}
