"""Where neither a handler nor an application is found, a project's own command starts its server."""

import pytest

from automation.source import nodejs
from automation.source.base_images import Toolchain
from automation.source.code import held
from automation.source.languages import UnknownLanguage, detect

NEXT = '{"scripts": {"build": "next build", "start": "next start"}}'
SERVER = "import http.server\ndef main(): ...\n"
FLASK = "app = Flask(__name__)"


def code(files):
    return held({path: text.encode() for path, text in files.items()})


@pytest.mark.parametrize(
    ("files", "named", "wanted"),
    [
        ({"server.py": SERVER, "Procfile": "web: python server.py"}, "", ("python", "web:Procfile")),
        ({"requirements.txt": "", "Procfile": "\ufeffweb: voila\r\n"}, "", ("python", "web:Procfile")),
        ({"package.json": NEXT, "app/page.js": "export default Page"}, "", ("nodejs", "web:Procfile")),
        ({"package.json": "{}", "a.py": "", "Procfile": "web: npx serve"}, "", ("nodejs", "web:Procfile")),
        ({"package.json": "{}", "a.py": "", "Procfile": "web: daphne a:b"}, "", ("python", "web:Procfile")),
        ({"app.py": FLASK, "Procfile": "web: gunicorn app:app"}, "", ("python", "web:app.app")),
        ({"app.py": FLASK, "Procfile": "web: gunicorn app:app"}, "Procfile", ("python", "web:Procfile")),
        ({"main.py": "def handler(event): ...", "Procfile": "web: python main.py"}, "", ("python", "")),
        ({"index.js": "exports.handler = () => 1", "package.json": NEXT}, "", ("nodejs", "")),
        ({"server.py": SERVER, "Procfile": "worker: python server.py"}, "", ("python", "")),
        ({"parser.go": "package parser\nfunc Parse() {}", "package.json": NEXT}, "", ("go", "")),
        ({"Dockerfile": "FROM node", "package.json": NEXT}, "", ("dockerfile", "")),
    ],
)
def test_a_command_is_run_only_where_nothing_else_is_found_or_it_is_named(files, named, wanted):
    found = detect(code(files), None, named)

    assert (found.language.name, found.marked(found.called(files))) == wanted


def test_a_command_that_is_named_has_to_be_there():
    with pytest.raises(UnknownLanguage, match="add a Procfile with a line `web: COMMAND`"):
        detect(code({"app.py": FLASK}), None, "Procfile")


@pytest.mark.parametrize(("package", "is_built"), [(NEXT, True), ('{"scripts": {"start": "serve"}}', False)])
def test_the_script_build_runs_before_if_there_is_one(package, is_built):
    _, files = nodejs.files(
        code({"package.json": package}), Toolchain(base_image="node:22"), "package.json", "Procfile"
    )

    assert (b" run build " in files["Dockerfile"], b"AS build" in files["Dockerfile"]) == (is_built, is_built)
