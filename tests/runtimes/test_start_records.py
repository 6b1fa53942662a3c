"""Tests what the three runtimes report about their start: its duration and the slowest imports."""

import time

import pytest

from components.manifests.function import OWN_SERVER, WEB
from tests.runtimes.conftest import by_language, only
from tests.runtimes.record_server import record_server
from tests.support.waiting import eventually

SLOW_MS = 60
PYTHON_SLEEP = f"import time\ntime.sleep({SLOW_MS / 1000})\n"
NODE_SLEEP = f"Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, {SLOW_MS});\n"
PYTHON_PACKAGES = {"heavy/__init__.py": "import dependency", "dependency.py": PYTHON_SLEEP}
PYTHON_PROJECT = {"helpers.py": f"import heavy\n{PYTHON_SLEEP}"}
NODE_PROJECT = {
    "helpers.js": f"require('@acme/heavy');\n{NODE_SLEEP}",
    "node_modules/@acme/heavy/index.js": "require('dependency');",
    "node_modules/dependency/index.js": NODE_SLEEP,
}
PYTHON_SERVER = """import helpers, os
from wsgiref.simple_server import demo_app, make_server
make_server("127.0.0.1", int(os.environ["PORT"]), demo_app).serve_forever()
"""
NODE_SERVER = """require('./helpers');
require('node:http').createServer((request, response) => response.end()).listen(process.env.PORT);
"""


@pytest.fixture
def server():
    with record_server() as instance:
        yield instance


@pytest.fixture
def packages(tmp_path):
    """Return a folder with Python packages that is outside of the project."""
    for name, text in PYTHON_PACKAGES.items():
        (tmp_path / "packages" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "packages" / name).write_text(text)
    return str(tmp_path / "packages")


@pytest.mark.parametrize(
    ("code", "handler"),
    [("actions", "parser.handler"), ("web", f"{WEB}parser.app"), ("own_server", WEB + OWN_SERVER)],
)
def test_only_the_first_record_describes_the_start(code, handler, run, server):
    launched_at = time.time() * 1000
    function = run(code, HANDLER=handler, **server.variables)
    for _ in range(2):
        function.send({"do": "nothing"}) if code == "actions" else function.request("GET", "/orders")
        # A web request is recorded after its response, so the next request could overtake it.
        eventually(lambda: server.records("succeeded"))
    function.stop()

    first, second = server.records("succeeded")
    start = first["start"]
    assert start["init_ms"] == pytest.approx(function.wait_for_record(message="ready")["start_ms"], abs=50)
    assert launched_at < start["ready_at"] <= first["at"]
    assert "start" not in second
    assert all(batch.reports_start for batch in server.batches)


@by_language(
    "handler, files",
    python=[
        ("parser.handler", {"parser.py": "import helpers\ndef handler(event): return {}"}),
        (WEB + OWN_SERVER, {"Procfile": "web: python shop.py", "shop.py": PYTHON_SERVER}),
    ],
    nodejs=[
        ("parser.handler", {"parser.js": "require('./helpers'); exports.handler = () => ({});"}),
        ("parser.handler", {"parser.mjs": "import './helpers.js'; export const handler = () => ({});"}),
        (WEB + OWN_SERVER, {"Procfile": "web: node shop.js", "shop.js": NODE_SERVER}),
    ],
)
def test_package_includes_its_dependencies_but_not_the_project(
    language, handler, files, functions, server, packages, tmp_path
):
    project, package = (PYTHON_PROJECT, "heavy") if language == "python" else (NODE_PROJECT, "@acme/heavy")
    variables = {"HANDLER": handler, "PYTHONPATH": packages, "TMPDIR": str(tmp_path), **server.variables}
    function = functions.run(language, project | files, **variables)
    function.request("GET", "/")
    function.stop()

    start = server.records("succeeded")[0]["start"]
    assert SLOW_MS - 1 <= start["imports"][package] <= start["imports_ms"] < start["init_ms"]
    assert start["imports"].keys().isdisjoint({"dependency", "helpers", "parser", "shop"})
    assert list(tmp_path.glob(".knative-lambda-imports-*")) == []


@only("python", "nodejs")
def test_own_server_starts_without_a_writable_folder(language, functions, server, tmp_path):
    variables = {"HANDLER": WEB + OWN_SERVER, "TMPDIR": str(tmp_path / "missing"), **server.variables}
    function = functions.run(language, "own_server", **variables)
    function.request("GET", "/orders")
    function.stop()

    assert server.records("succeeded")[0]["start"]["imports"] == {}


def test_measuring_adds_no_stack_frame_and_ends_with_the_start(functions):
    code = """import sys, frames
def handler(event):
    manager = sys.modules["_frozen_importlib"]._ModuleLockManager
    return [manager.__name__, [line for line in frames.STACK if "import_times" in line]]
"""
    files = {"parser.py": code, "frames.py": "import traceback; STACK = traceback.format_stack()"}

    assert functions.run("python", files).send({}).result == ["_ModuleLockManager", []]
