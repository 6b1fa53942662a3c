"""Start commands that run as written, behind the proxies of the Python and Node.js wrappers."""

import os
import signal

import pytest

from tests.runtimes.conftest import only, pypi

OWN = {"HANDLER": "web:Procfile"}
FORWARDED = {"host": "f.svc", "x-forwarded-for": "127.0.0.1, 192.0.2.7", "x-forwarded-proto": "https"}
FILES = {
    "shop.py": """
import json, os, wsgiref.simple_server

def wsgi(environ, start_response):
    path, body = environ["PATH_INFO"], environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
    start_response("200 OK", [("Content-Type", "application/json"), ("Set-Cookie", "a"), ("Set-Cookie", "b")])
    details = {"/pid": os.getpid(), "/echo": [environ["QUERY_STRING"], body.decode()]}
    return [json.dumps(details.get(path, [environ["REMOTE_ADDR"], environ["wsgi.url_scheme"]])).encode()]

async def asgi(scope, receive, send):
    assert scope["type"] == "http"
    headers = [(b"content-type", b"application/json")]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    body = json.dumps([scope["client"][0], scope["scheme"]]).encode()
    await send({"type": "http.response.body", "body": body})

if __name__ == "__main__":
    wsgiref.simple_server.make_server("127.0.0.1", int(os.environ["PORT"]), wsgi).serve_forever()
""",
    "shop.js": """
require('node:http').createServer(async (request, response) => {
  const [path, query] = request.url.split('?');
  const body = await require('node:stream/consumers').text(request);
  const details = { '/pid': process.pid, '/echo': [query, body] };
  const client = [request.socket.remoteAddress, request.socket.encrypted ? 'https' : 'http'];
  response.writeHead(200, { 'content-type': 'application/json', 'set-cookie': ['a', 'b'] });
  response.end(JSON.stringify(details[path] ?? client));
}).listen(process.env.PORT, '127.0.0.1');
""",
}
COMMANDS = {"python": "python shop.py", "nodejs": "node shop.js"}
SERVERS = (
    "daphne==4.2.1",
    "flask==3.1.2",
    "gevent==25.9.1",
    "gunicorn==23.0.0",
    "hypercorn==0.17.3",
    "httptools==0.7.1",
    "uvicorn==0.38.0",
    "waitress==3.0.2",
)
UNKNOWN_SERVER = """
import http.server, os, socketserver
class Shop(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + self.client_address[0].encode())
socketserver.TCPServer(("127.0.0.1", int(os.environ["PORT"])), Shop).serve_forever()
"""
"""A server that the wrapper does not patch, and that does not set SO_REUSEADDR."""


def project(command, **files):
    return FILES | {"Procfile": f"web: {command}"} | {f"{name}.py": text for name, text in files.items()}


def assert_reports_client(function):
    assert function.request("GET", "/", None, FORWARDED).data == ["192.0.2.7", "https"]
    assert function.request("GET", "/", None, {"x-forwarded-ssl": "on"}).data == ["127.0.0.1", "http"]
    assert function.send({}).result == ["0.0.0.0", "http"]


@only(*COMMANDS)
def test_server_sees_address_and_scheme_of_client(common, language):
    assert_reports_client(common(project(COMMANDS[language]), **OWN))


@pytest.mark.long
@pytest.mark.downloads
@pytest.mark.parametrize(
    "command",
    [
        "python -m gunicorn shop:wsgi",
        "PYTHONPATH=$PYTHONPATH:src python -m gunicorn --threads 2 --forwarded-allow-ips=10.0.0.1 shop:wsgi",
        "python -m gunicorn -k uvicorn.workers.UvicornWorker shop:asgi",
        "python -m uvicorn shop:asgi",
        "python -m uvicorn --http h11 --no-proxy-headers shop:asgi",
        "python -m hypercorn --bind 127.0.0.1:$PORT shop:asgi",
        "python -m daphne --port $PORT shop:asgi",
        "python -m waitress --listen 127.0.0.1:$PORT shop:wsgi",
        # With colorama installed, the banner is written in parts, between which the ready record can fall.
        'python -c "import logging, shop, werkzeug; logging.disable(logging.INFO); '
        "werkzeug.run_simple('127.0.0.1', $PORT, shop.wsgi)\"",
        'python -c "import shop, gevent.pywsgi as g; '
        "g.WSGIServer('127.0.0.1:$PORT', shop.wsgi).serve_forever()\"",
    ],
)
def test_python_servers_see_address_and_scheme_of_client(functions, command):
    assert_reports_client(
        functions.run("python", project(command), **OWN, PYTHONPATH=pypi(functions, *SERVERS))
    )


def test_other_python_server_does_not_see_localhost(functions):
    function = functions.run("python", project("python other.py", other=UNKNOWN_SERVER), **OWN)
    assert function.request("GET", "/", None, FORWARDED).body == b"127.0.0.2"


def test_project_keeps_its_python_path_and_sitecustomize(functions):
    files = project("PYTHONPATH=. python shop.py", sitecustomize="print('customized')")
    function = functions.run("python", files, **OWN)
    function.wait_for_line("customized")
    assert_reports_client(function)


@only(*COMMANDS)
def test_proxy_keeps_query_body_and_repeated_headers(common, language):
    with common(project(COMMANDS[language]), **OWN).http() as connection:
        connection.request("PUT", "/echo?a=%2F", iter([b"one", b"two"]))
        response = connection.getresponse()
        assert response.headers.get_all("set-cookie") == ["a", "b"]
        assert response.read().replace(b" ", b"") == b'["a=%2F","onetwo"]'


@only(*COMMANDS)
def test_wrapper_exits_with_its_server(run, language):
    function = run(project(COMMANDS[language]), **OWN)
    os.kill(function.request("GET", "/pid").data, signal.SIGKILL)
    assert function.exit_status() == 1
    assert "server exited with status" in function.wait_for_record(level="critical")["message"]


@only(*COMMANDS)
def test_failed_command_is_reported(launch):
    assert "`exit 3` exited with status 3" in launch(project("exit 3"), **OWN).fatal_error()[1]


@pytest.mark.parametrize("handler", ["web:Procfile", "web:shop:wsgi"])
def test_python_function_in_monorepo_imports_from_parent_folders(functions, handler):
    shop = (
        "from common.rates import RATE\nimport json\nprint(RATE, hasattr(json, 'loads'))\n" + FILES["shop.py"]
    )
    files = {f"apps/shop/{name}": text for name, text in project("python shop.py", shop=shop).items()}
    files |= {".funcfolder": "apps/shop", "common/rates.py": "RATE = 42", "apps/json.py": ""}
    functions.run("python", files, HANDLER=handler).wait_for_line("42 True")
