"""Tests for detecting and validating a project's language, handler and web application."""

import json
from pathlib import Path

from automation.builds import preparation
from automation.source import handler_files, handler_signatures, languages
from automation.source.languages import UnknownLanguage, detect
from runtimes.python.wrapper.handlers import FALLBACK_FUNCTIONS
from tests.automation.source.projects import JS, PY, code, context
from tests.automation.tables import cases, expect_error

CLI = "def main(argv=None): ...\n"
GO = "package orders\n\nfunc Handle(event any) (any, error) { return event, nil }\n"


@cases(
    ("main.py util.py", None),
    ("handler.py index.py", None),
    ("anything.py data.json", None),
    ("parser.py main.py build.js", None),
    ("tasks.py", None),
    ("index.mjs package.json", None),
    ("whatever.cjs data.json", None),
    ("main.go go.mod main_test.go", None),
    ("parser.go tools/gen.py index.js", None),
    ("index.js parser.py", "nodejs"),
    ("main.py Dockerfile", "python"),
)
def test_detects_handler_file(paths, language):
    assert detect(paths.split()[::-1], language).entry == paths.split()[0]


@cases(
    "test_app.py conftest.py app_test.py setup.py noxfile.py tasks.py",
    "tests.py manage.py __init__.py gunicorn.conf.py",
    "eslint.config.js .eslintrc.js jest.config.ts types.d.ts app.test.js app.spec.ts",
    "Gruntfile.js vite.config.mts app_test.go",
)
def test_ignores_test_and_tool_files(baseline_revision):
    entries = ["app.py", "app.js", "app.ts", "app.go"]
    assert [detect([entry, *baseline_revision.split()]).entry for entry in entries] == entries


@cases(
    ("", None, "no files found; add handler.py, handler.js or handler.go"),
    ("index.js main.py", None, "set `language` to one of python, nodejs"),
    ("parser.js parser.py", None, "parser.py, parser.js are in different"),
    ("a.py b.py", None, "name the handler file parser.py or parser.js"),
    ("go.mod lib/a.go", None, "go.mod indicates go, but none of parser.go, main.go"),
    ("parser.py", "go", "name the handler file parser.go"),
    ("parser.py", "ruby", "allowed: python, nodejs, go"),
)
def test_rejects_ambiguous_language(paths, language, problem):
    with expect_error(problem, UnknownLanguage):
        detect(paths.split(), language)


@cases(("parser/p1", "nodejs", "parser.js"), ("p1/", "go", "parser.go"), ("any/job.mjs", "python", "job.mjs"))
def test_names_single_object_by_language(key, language, path):
    assert preparation.name_entry_file(code({languages.object_name(key): "1"}), language) == {path: b"1"}


@cases(
    ("dist/index.js", "dist/index.js src/index.ts"),
    ("./dist/index", "dist/index.js dist/util.js index.ts"),
    ("dist/", "dist/index.js dist/util.js"),
    ("lib", "lib/index.mjs"),
    (".", "index.cjs other.js"),
    ("src/index.ts", "src/index.ts"),
    ("index.js", "parser.js"),
    ("index.js", "index.ts util.ts"),
    ("eslint.config.js", "app.js eslint.config.js"),
)
def test_resolves_package_json_main(main, files):
    assert detect(code({**code(files), "package.json": json.dumps({"main": main})})).entry == files.split()[0]


PROJECT, POETRY = ({"pyproject.toml": f'[{one}]\nname = "web-shop"\n'} for one in ("project", "tool.poetry"))
SOURCES = {"src/web_shop/app.py": PY, "src/web_shop/prices.py": "", "src/tools/app.py": PY, "setup.py": ""}
PACKAGE = {"shop/__init__.py": "", "shop/main.py": f"from shop.prices import tea\n{PY}", "tools/main.py": PY}
WORKSPACE = {"go.work": "go 1.24\nuse (\n./app\n./b\n)\n", "app/go.mod": "module a", "b/go.mod": "module b"}


@cases(
    ({"src/a/__init__.py": "", "src/a/main.py": CLI, "src/a/handler.py": PY}, "a.handler.handler"),
    (PROJECT | SOURCES, "web_shop.app.handler"),
    (POETRY | {"web_shop/main.py": PY, "web_shop/a.py": ""}, "web_shop.main.handler"),
    (PACKAGE | {"tests/test_it.py": f"from shop.main import handler\n{PY}"}, "shop.main.handler"),
    ({"src/main.py": PY, "src/prices.py": ""}, "main.handler"),
    ({"app.py": PY, "prices.py": "PRICES = {}\n"}, "app.handler"),
    ({"main.py": CLI, "handler.py": PY}, "handler.handler"),
    ({"main.py": PY, "handler.py": PY}, "main.handler"),
    ({"main.py": CLI, "index.py": "A = 1\n"}, "main.handler"),
    ({"parser.py": CLI, "handler.py": PY}, "parser.handler"),
    ({"app.js": JS, "prices.js": "exports.tea = 3"}, "app.handler"),
    ({"index.js": "", "handler.js": JS}, "handler.handler"),
    ({"src/index.ts": "export const handler = 1"}, "src/index.handler"),
    ({"orders.go": GO, "go.mod": "module a", "b.go": "package orders"}, "orders.Handle"),
    (WORKSPACE | {"app/b.go": GO, "b/money.go": "package money\n"}, "app/b.Handle"),
)
def test_detects_handler_from_project_layout(files, called):
    assert context(files).handler == called


@cases(
    ("lambda_function.lambda_handler", "lambda_function.py util.py", "lambda_function.lambda_handler"),
    ("shop.app.orders", "shop/app.py main.py", "shop.app.orders"),
    ("shop.app.orders", "src/shop/app.py setup.py", "shop.app.orders"),
    ("src/shop/app.handler", "src/shop/app.py", "shop.app.handler"),
    ("src.shop.app.handler", "src/shop/app.py", "shop.app.handler"),
    ("src.app.handler", "src/app.py src/__init__.py", "src.app.handler"),
    ("shop.orders", "shop/__init__.py main.py", "shop.orders"),
    ("orders", "app.py test_app.py", "app.orders"),
    ("test_app.handler", "app.py test_app.py", "test_app.handler"),
    ("dist/index.handler", "dist/index.js index.js", "dist/index.handler"),
    ("dist.index.handler", "dist/index.js index.js", "dist/index.handler"),
    ("dist.orders", "dist/index.mjs index.js", "dist/index.orders"),
    ("src/jobs/night-run.start", "src/jobs/night-run.ts parser.js", "src/jobs/night-run.start"),
)
def test_uses_explicit_handler(named, files, called):
    assert context(dict.fromkeys(files.split(), called.rpartition(".")[2]), named=named).handler == called


@cases(
    ("Handle", "orders.go"),
    ("orders.Handle", "orders.go"),
    ("shop/orders.Handle", "shop/orders/http.go"),
    ("stock.Count", "stock/count.go"),
)
def test_resolves_go_handler_in_file_or_package(named, entry):
    files = dict.fromkeys(["orders.go", "shop/orders/http.go"], GO)
    files |= {"go.mod": "module a", "shop/orders/a.go": "package orders"}
    counts = dict.fromkeys(["stock/a_test.go", "stock/count.go"], "package stock\n\nfunc Count(e any) {}\n")
    detected = detect(code(files | counts), "go", named)
    assert (detected.entry, detected.named) == (entry, named)


@cases(
    (
        "main.py s/b.py test_main.py",
        "app.orders",
        "the handler is set to app.orders, … source files: main.py, s/b.py; set",
    ),
    ({"app.py": PY}, "app.orders", "the handler is set to app.orders, but app.py does not define orders"),
    ({"app.py": "from shop import *\n"}, "app.orders", ""),
    ({"app.py": PY}, "Procfile", "add a Procfile with the line `web: COMMAND`"),
)
def test_rejects_missing_explicit_handler(files, named, problem):
    with expect_error(problem):
        context(files, named=named)


@cases(
    ("app.handler", "app.py", ""),
    ("jobs.handler", "parser.py jobs.py", "jobs.handler"),
    ("main.handler", "parser.py", ""),
    ("index.handler", "index.js dist/index.js", ""),
    ("orders", "app.py", "orders"),
    ("a.handler", "a.py b.py", "a.handler"),
    ("parser.Handle", "parser.go go.mod", ""),
    ("Dockerfile", "parser.py", ""),
    ("", "parser.py", ""),
)
def test_infers_explicit_handler_from_running_function(running, files, named):
    assert (
        languages.infer_configured_handler(code(dict.fromkeys(files.split(), "orders")), None, running)
        == named
    )


LISTENS = "from http.server import HTTPServer\nHTTPServer(('', 8080), None).serve_forever()\n"


@cases(
    ({"server.py": LISTENS}, "dockerfile"),
    ({"index.js": "require('http').createServer().listen(8080)"}, "dockerfile"),
    ({"main.go": "package main\n\nfunc main() {}\n", "go.mod": "module a\n"}, "dockerfile"),
    ({"src/lib.rs": "", "Cargo.toml": ""}, "dockerfile"),
    ({"index.js": "", "main.py": ""}, "dockerfile"),
    ({"parser.py": "from shop import *\n"}, "python"),
    ({"index.js": "module.exports = async (event) => event"}, "nodejs"),
    ({"index.mjs": "export default function (event) {}"}, "nodejs"),
    ({"orders.go": GO, "go.mod": "module a\n"}, "go"),
)
def test_falls_back_to_dockerfile_without_handler(files, language):
    assert detect(code({**files, "Dockerfile": "FROM scratch\n"})).language.name == language


@cases(("a.js", "exports = {,export "), ("a.py", "from a import "), ("a.go", "func "))
def test_handler_search_runs_in_linear_time(path, text):
    assert not handler_files.defines(code({path: text * 40_000}), path, "handler")


FLASK = "from flask import Flask\napp = Flask(__name__)\n"
EXPRESS = "const express = require('express')\nconst app = express()\n"
HONO = "import { Hono } from 'hono'\nconst app = new Hono()\n"
SERVER = 'package main\nfunc main() {\n\thttp.ListenAndServe(":80", nil)\n}\n'
DJANGO = {"manage.py": "def main(): ...", "shop/asgi.py": "application = get_asgi_application()"}


@cases(
    ({"main.py": "api = fastapi.FastAPI()\ndef main(): ..."}, "api"),
    ({"hello.py": f"{FLASK}handler = logging.StreamHandler()"}, "app"),
    ({"app.py": FLASK, "models.py": "", "tailwind.js": ""}, "app"),
    ({"wsgi.py": "app = create_app()", "views.py": ""}, "app"),
    ({"parser.py": "def site(environ, start_response): ..."}, "site"),
    ({"app/main.py": "async def app(scope, receive, send): ..."}, "app"),
    ({"shop/wsgi.py": "application = get_wsgi_application()", **DJANGO}, "application"),
    ({"shop.py": FLASK, "Procfile": "web: gunicorn -w 2 shop:app", "app.py": FLASK}, "app"),
    ({"app.js": f"{EXPRESS}app.listen(3000)"}, "__main__"),
    ({"app.js": f"{EXPRESS}module.exports = app;", "db.js": ""}, "default"),
    ({"a/b.js": "x.listen(1)", "package.json": '{"scripts": {"start": "node a/b.js"}}'}, "__main__"),
    ({"src/index.ts": f"{HONO}export default app"}, "default"),
    ({"index.js": "export default {\n  async fetch(request) {}\n}"}, "fetch"),
    ({"route.js": "export async function POST(request) {}"}, "POST"),
    ({"main.go": SERVER}, "main"),
    ({"cmd/shop/main.go": SERVER, "go.mod": "module a"}, "main"),
    ({"a.go": "func Handler(w http.ResponseWriter, r *http.Request) {}"}, "Handler"),
    ({"a.go": "var Handler = http.NewServeMux()"}, "Handler"),
    ({"a.go": "func Handler() http.Handler {}"}, "Handler"),
    ({"main.py": f"{FLASK}def lambda_handler(event, context): return awsgi.response(app, event)"}, ""),
    ({"main.py": f"{FLASK}if LAMBDA:\n    handler = Mangum(app)"}, ""),
    ({"parser.py": "from shop import *", "app.py": FLASK}, ""),
    ({"parser.py": "def parse(event): ...", "app.py": FLASK}, ""),
    ({"index.js": f"{EXPRESS}exports.handler = serverless(app)"}, ""),
    ({"index.js": f"{EXPRESS}module.exports = serverless(app)"}, ""),
    ({"index.js": f"{HONO}export {{ app, made as handler }}"}, ""),
    ({"a.go": "func Handler(event any) {}", "cmd/try/main.go": SERVER}, ""),
    ({"Dockerfile": "", "app.py": FLASK}, ""),
)
def test_detects_web_application_without_handler(files, name):
    detected = detect(code(dict(sorted(files.items()))))
    assert (detected.entry, detected.application) == (next(iter(files)), name)


@cases(
    ("a.py", "def handler(event, context, callback): ...", "handler with 3 parameters"),
    ("a.py", "async def handler(a: dict[str, int], b, /, c, d=(1, 2)): ...", "with 3 parameters"),
    ("a.py", "def handler(): ...", "handler with 0 parameters"),
    ("a.py", "# the handler\nprint('main')\n", "none of the functions handler, main, parse"),
    ("a.js", "exports.handler = async (event, context, callback) => {}", ""),
    ("a.js", "module.exports.handler = function (a, { b, c }, d, e) {}", "with 4 parameters"),
    ("a.mjs", "export async function handler(req, res, next) {}", "with 3 parameters"),
    ("a.ts", "export const handler = (a: A, b: B, c: C, d?: D) => 1", "with 4 parameters"),
    ("a.js", "exports.hello = (req, res) => res.send('x')", "exports only hello"),
    ("a.js", "require('express')().listen(80)", "exports nothing"),
    ("a.go", "package a\nfunc handler(a, b string, c []int) error {}", "with 3 parameters"),
    ("a.py", "def handler(event, context=None, sep=', '): ...", ""),
    ("a.py", "def handler(event, *rest, key=1, **more): ...", ""),
    ("a.py", "def handler(*_): ...", ""),
    ("a.py", "def handler(event,  # one, two, three\n    context): ...", ""),
    ("a.py", "@with_database\ndef handler(event, context, database): ...", ""),
    ("a.py", "def handler(a, b, c): ...\nhandler = partial(handler, 1)", ""),
    ("a.py", '"""\ndef handler(a, b, c): ...\n"""\ndef main(event): ...', ""),
    ("a.py", "from shop import *", ""),
    ("a.py", "def lambda_handler(event, context): ...", ""),
    ("a.js", "exports.handler = (event, context, extra = ',') => {}", ""),
    ("a.js", "exports.handler = (event, /* a, b, */ context) => {}", ""),
    ("a.js", "exports.handler = (a, b, c) => {}\nexports.handler = wrap(exports.handler)", ""),
    ("a.js", "exports.handler = (first, second, wrapped)(1)", ""),
    ("a.js", "module.exports = require('./app')", ""),
    ("a.js", "this.handler = () => 1", ""),
    ("a.ts", "export const handler = (a: Map<string, number>, b: B) => 1", ""),
    ("a.ts", "export function handler(this: void, a: A, b: B) {}", ""),
    ("a.go", "package a\n/*\nfunc handler(a, b, c int) {}\n*/\nvar handler = other", ""),
    ("a.go", "package a\nfunc handler(ctx context.Context, event map[string]any) {}", ""),
)
def test_rejects_uncallable_handler(entry, text, problem):
    with expect_error(problem and f"{entry} …{problem}… `"):
        handler_signatures.validate_signature(code({entry: text}), entry, "a.handler")


@cases(
    ("app.py", "from httpbin import app", "gunicorn app:app"),
    ("index.js", "require('some-server/start')", "node index.js"),
)
def test_missing_handler_suggests_procfile(entry, text, command):
    """An application that a dependency creates cannot be detected in the project's code."""
    with expect_error(f"{entry} …for a web application, add a Procfile"):
        handler_signatures.validate_signature(code({entry: text}), entry, "a.handler")
    assert detect(code({entry: text, "Procfile": f"web: {command}"})).web


def test_wrappers_use_same_fallback_handlers():
    """Validation would reject a handler name that only a wrapper supports."""
    script = (Path(__file__).parents[3] / "runtimes/nodejs/wrapper/handlers.js").read_text()
    assert handler_signatures.PYTHON_HANDLER_NAMES == FALLBACK_FUNCTIONS
    assert f"const FALLBACKS = {list(handler_signatures.NODEJS_HANDLER_NAMES)};" in script


NEXT = '{"scripts": {"build": "next build", "start": "next start"}}'
OWN = "import http.server\ndef main(): ...\n"


@cases(
    ({"server.py": OWN, "Procfile": "web: python server.py"}, "", ("python", "web:Procfile")),
    ({"requirements.txt": "", "Procfile": "web: voila\r\n".encode("utf-16")}, "", ("python", "web:Procfile")),
    ({"requirements.txt": "", "Procfile": "\ufeffweb: voila\r\n"}, "", ("python", "web:Procfile")),
    ({"package.json": NEXT, "app/page.js": "export default Page"}, "", ("nodejs", "web:Procfile")),
    ({"package.json": "{}", "a.py": "", "Procfile": "web: npx serve"}, "", ("nodejs", "web:Procfile")),
    ({"package.json": "{}", "a.py": "", "Procfile": "web: daphne a:b"}, "", ("python", "web:Procfile")),
    ({"app.py": FLASK, "Procfile": "web: gunicorn app:app"}, "", ("python", "web:app.app")),
    ({"app.py": FLASK, "Procfile": "web: gunicorn app:app"}, "Procfile", ("python", "web:Procfile")),
    ({"main.py": "def handler(event): ...", "Procfile": "web: python main.py"}, "", ("python", "")),
    ({"index.js": "exports.handler = () => 1", "package.json": NEXT}, "", ("nodejs", "")),
    ({"server.py": OWN, "Procfile": "worker: python server.py"}, "", ("python", "")),
    ({"parser.go": "package parser\nfunc Parse() {}", "package.json": NEXT}, "", ("go", "")),
    ({"Dockerfile": "FROM node", "package.json": NEXT}, "", ("dockerfile", "")),
)
def test_uses_start_command_as_fallback_or_when_explicit(files, named, wanted):
    detected = detect(code(files), None, named)
    assert (detected.language.name, detected.with_web_prefix(detected.name_for_wrapper(files))) == wanted


@cases((NEXT, True), ('{"scripts": {"start": "serve"}}', False))
def test_runs_build_script_before_start_command(package, is_built):
    dockerfile = context({"package.json": package}, named="Procfile").dockerfile
    assert (" run build " in dockerfile, "AS build" in dockerfile) == (is_built, is_built)
