"""Which object or server of a project gets the requests."""

from urllib.parse import quote

import pytest

from runtimes.python.wrapper.own_server import assign_port

PYTHON_APPLICATIONS = """
def inner(environ, start_response):
    start_response("200 OK", [])
    return [b"inner"]

def guarded(env, respond):
    respond("200 OK", [])
    return [b"guarded"]

def create_app(settings=None):
    return inner

def handler(event):
    return event
"""
SERVE = "const serve = (text) => require('node:http').createServer((req, res) => res.end(text));\n"
SHOP_AFTER_METRICS = (
    "serve('metrics').listen(9090); setTimeout(() => serve('shop').listen(process.env.PORT), 700)"
)
OWN_SERVERS = {
    "python": (
        "python server.py",
        "server.py",
        """
import http.server, sys, threading
class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\nshop")
for _ in range(int(sys.argv[1])):
    threading.Thread(target=http.server.HTTPServer(("127.0.0.1", 0), Shop).serve_forever).start()
""",
    ),
    "nodejs": (
        "node server.js",
        "server.js",
        f"{SERVE}for (let i = 0; i < process.argv[2]; i++) serve('shop').listen(0, '127.0.0.1');",
    ),
}


@pytest.mark.parametrize(("name", "body"), [("guarded", b"guarded"), ("create_app()", b"inner")])
def test_serves_named_python_object(functions, name, body):
    function = functions.run("python", {"shop.py": PYTHON_APPLICATIONS}, HANDLER=f"web:shop:{name}")
    assert function.request("GET", "/").body == body


@pytest.mark.parametrize(
    ("name", "problem"), [("missing", "does not define missing"), ("handler", "is not a WSGI or ASGI")]
)
def test_named_python_object_has_no_fallback(functions, name, problem):
    function = functions.launch("python", {"shop.py": PYTHON_APPLICATIONS}, HANDLER=f"web:shop:{name}")
    status, message = function.fatal_error()
    assert (status, problem in message) == (78, True)


@pytest.mark.parametrize(
    ("file", "name", "code"),
    [
        ("server.js", "__main__", SHOP_AFTER_METRICS),
        ("server.js", "app", SHOP_AFTER_METRICS),
        ("server.js", "app", "serve('shop').listen(3000); serve('metrics').listen(9090)"),
        ("server.js", "__main__", "serve('debug').listen(6060, 'localhost'); serve('shop').listen(3000)"),
        ("server.js", "__main__", "module.exports = serve('shop')"),
        ("www", "__main__", "if (require.main === module) serve('shop').listen(3000)"),
        ("server.js", "fetch", "module.exports = (request) => new Response(request.method && 'shop')"),
    ],
)
def test_serves_nodejs_server_on_assigned_port_or_only_one(functions, file, name, code):
    handler = f"web:{file.removesuffix('.js')}.{name}"
    assert functions.run("nodejs", {file: SERVE + code}, HANDLER=handler).request("GET", "/").body == b"shop"


def test_exported_application_is_served_only_once_it_listens(functions):
    code = f"""{SERVE}let text = 'not connected';
    const server = require('node:http').createServer((req, res) => res.end(text));
    setTimeout(() => server.listen(process.env.PORT, void (text = 'shop')), 300);
    module.exports = server;"""
    assert (
        functions.run("nodejs", {"a.js": code}, HANDLER="web:a.__main__").request("GET", "/").body == b"shop"
    )


def test_rejects_several_nodejs_servers(functions):
    code = f"{SERVE}serve('metrics').listen(9090); serve('shop').listen(3000)"
    status, message = functions.launch("nodejs", {"a.js": code}, HANDLER="web:a.__main__").fatal_error()
    assert (status, "several ports (9090, 3000)" in message) == (78, True)


@pytest.mark.parametrize("language", OWN_SERVERS)
def test_start_command_may_use_only_one_other_port(functions, language):
    command, file, code = OWN_SERVERS[language]
    one, two = (
        functions.launch(
            language, {file: code}, HANDLER="web:Procfile", KNATIVE_LAMBDA_START=quote(f"{command} {count}")
        )
        for count in (1, 2)
    )
    assert one.started().request("GET", "/").body == b"shop"
    assert "listens on several ports" in two.fatal_error()[1]


@pytest.mark.parametrize("language", OWN_SERVERS)
def test_start_command_may_name_port_of_wrapper(functions, language):
    port = str(assign_port({}))
    command = {"python": "python -m http.server -b 127.0.0.1 $PORT", "nodejs": "node a.js"}[language]
    files = {
        "a.js": f"{SERVE}serve('shop').listen(process.env.PORT)",
        "Procfile": f"web: PORT={port}; {command}",
    }
    assert functions.run(language, files, HANDLER="web:Procfile", PORT=port).request("GET", "/").status == 200
