"""Which code is taken for a web application, and which stays a handler for events."""

import pytest

from automation.source import go
from automation.source.code import held
from automation.source.languages import detect

FLASK = "from flask import Flask\napp = Flask(__name__)\n"
EXPRESS = "const express = require('express')\nconst app = express()\n"
HONO = "import { Hono } from 'hono'\nconst app = new Hono()\n"
SERVER = (
    'package main\nfunc main() {\n\tlog.Print("http.ListenAndServe(")\n\thttp.ListenAndServe(":80", nil)\n}\n'
)
DJANGO = {"manage.py": "def main(): ...", "shop/asgi.py": "application = get_asgi_application()"}


def found(files, named=""):
    detected = detect(held({path: text.encode() for path, text in files.items()}), None, named)
    return detected.entry, detected.application


@pytest.mark.parametrize(
    ("files", "entry", "name"),
    [
        ({"main.py": "api = fastapi.FastAPI()\ndef main(): ..."}, "main.py", "api"),
        ({"hello.py": f"{FLASK}handler = logging.StreamHandler()"}, "hello.py", "app"),
        ({"app.py": FLASK, "models.py": "", "tailwind.js": ""}, "app.py", "app"),
        ({"wsgi.py": "app = create_app()", "views.py": ""}, "wsgi.py", "app"),
        ({"parser.py": "def site(environ, start_response): ..."}, "parser.py", "site"),
        ({"app/main.py": "async def app(scope, receive, send): ..."}, "app/main.py", "app"),
        ({**DJANGO, "shop/wsgi.py": "application = get_wsgi_application()"}, "shop/wsgi.py", "application"),
        ({"Procfile": "web: gunicorn -w 2 shop:app", "shop.py": FLASK, "app.py": FLASK}, "shop.py", "app"),
        ({"app.js": f"{EXPRESS}app.listen(3000)"}, "app.js", "app"),
        ({"app.js": f"{EXPRESS}module.exports = app;", "db.js": ""}, "app.js", "default"),
        ({"package.json": '{"scripts": {"start": "node a/b.js"}}', "a/b.js": "x.listen(1)"}, "a/b.js", "app"),
        ({"src/index.ts": f"{HONO}export default app"}, "src/index.ts", "default"),
        ({"index.js": "export default {\n  async fetch(request) {}\n}"}, "index.js", "fetch"),
        ({"route.js": "export async function POST(request) {}"}, "route.js", "POST"),
        ({"main.go": SERVER}, "main.go", "main"),
        ({"cmd/shop/main.go": SERVER, "go.mod": "module a"}, "cmd/shop/main.go", "main"),
        ({"a.go": "func Handler(w http.ResponseWriter, r *http.Request) {}"}, "a.go", "Handler"),
        ({"a.go": "var Handler = http.NewServeMux()"}, "a.go", "Handler"),
        ({"a.go": "func Handler() http.Handler {}"}, "a.go", "Handler"),
        ({"main.py": f"{FLASK}def lambda_handler(event, context): ..."}, "main.py", ""),
        ({"main.py": f"{FLASK}if LAMBDA:\n    handler = Mangum(app)"}, "main.py", ""),
        ({"main.py": f"{FLASK}from shop import (\n    a,\n    handler,\n)"}, "main.py", ""),
        ({"parser.py": "from shop import *", "app.py": FLASK}, "parser.py", ""),
        ({"parser.py": "def parse(event): ...", "app.py": FLASK}, "parser.py", ""),
        ({"index.js": f"{EXPRESS}exports.handler = serverless(app)"}, "index.js", ""),
        ({"index.js": f"{EXPRESS}module.exports = serverless(app)"}, "index.js", ""),
        ({"index.js": f"{HONO}export {{ app, made as handler }}"}, "index.js", ""),
        ({"index.js": "module.exports = require('./a')", "server.js": "app.listen(1)"}, "index.js", ""),
        ({"a.go": "func Handler(event any) {}", "cmd/try/main.go": SERVER}, "a.go", ""),
        ({"app.py": FLASK, "Dockerfile": ""}, "Dockerfile", ""),
    ],
)
def test_an_application_is_found_where_no_handler_may_be(files, entry, name):
    assert found(files) == (entry, name)


@pytest.mark.parametrize(("named", "name"), [("main.app", "app"), ("main.work", "")])
def test_a_named_handler_is_what_its_code_says(named, name):
    assert found({"main.py": f"{FLASK}def work(event): ..."}, named) == ("main.py", name)


@pytest.mark.parametrize(
    ("listening", "serving"),
    [
        ('http.ListenAndServe(":80", nil)', 'knative_lambda_serve(http.ListenAndServe)(":80", nil)'),
        ("a.server.ListenAndServe()", 'knative_lambda_serve(nil)("", a.server.Handler)'),
    ],
)
def test_a_program_in_go_hands_its_handler_over_where_it_would_listen(listening, serving):
    before, after = (SERVER.replace('http.ListenAndServe(":80", nil)', each) for each in (listening, serving))

    program = go.program({"main.go": before.encode(), "go.mod": b"module a"}, "main.go")

    assert program.changed == {"main.go": after}
