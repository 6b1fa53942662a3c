"""Tests `dev`, which runs a function locally and reloads it after each change."""

import contextlib
import fcntl
import functools
import json
import os
import signal
import subprocess
import sys
import time
import venv
from pathlib import Path

import pytest

from automation.source.nodejs import COMPILER
from kn_common.ports import reserve_port
from kn_lambda import child_processes
from kn_lambda.dev.file_changes import FolderWatcher
from kn_lambda.dev.ports import Ports
from kn_lambda.dev.process import wait_until_ready
from kn_lambda.errors import Exit
from kn_lambda.project.project_files import list_files
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import CALL, Like, containing, ctrl_c, handlers, write_files
from tests.runtimes.versions import Missing, packages
from tests.support.on_the_path import needs
from tests.support.registries import serving

REAL_HOME = str(Path.home())


@pytest.fixture(autouse=True)
def own_python(monkeypatch):
    """Uses this Python directly. A version manager's `python3` shim is slower than a function's start."""
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")


@pytest.fixture
def dev(cli, clock, monkeypatch):
    """Runs `dev` on these files, invokes the function after each change, then sends Ctrl-C."""
    monkeypatch.setattr(child_processes, "exit_on_signals", lambda: None)

    def edit(files):
        write_files(".", files)
        for name in files:  # A file that changes within milliseconds of an invocation counts as its output.
            os.utime(name, (time.time() + 1,) * 2)

    def run(files, *changes):
        write_files(".", files)
        steps = [*(functools.partial(edit, change) for change in changes), ctrl_c]
        clock.events = {clock.now + second: step for second, step in enumerate(steps)}
        _, out, err = cli("dev --event {} --port 0")
        return [json.loads(line) for line in out.splitlines()], err

    return run


def returning(value, before=""):
    return {"parser.py": f"{before}\ndef handler(event, context):\n    return {value}\n"}


STATE = returning('[event.get("type"), os.getenv("MODE"), round(context.remaining_seconds())]', "import os")
OTHER = returning(1, "import os, tea\ndef other(event): return [tea.PRICE, os.getenv('MODE')]")
OTHER |= {"lib/tea.py": "PRICE = 3"}


@cases(
    (STATE, "", [None, None, 60]),
    (STATE, "timeoutSeconds: 7, env: {MODE: fast, HANDLER_EVENT: mixed}", [CALL, "fast", 7]),
    (OTHER, "runtime: {handler: parser.other}, env: {PYTHONPATH: lib, MODE: , DURABLE: 'true'}", [3, ""]),
    ({"parser.py": "def handler(event):\n    return event.get('source')"}, "", None),
)
def test_runs_function_as_deployed(files, spec, expected, dev):
    assert dev(files | {"function.yaml": spec and f"spec: {{{spec}}}"})[0] == [expected]


TUNNEL = """
import os, urllib.request

def handler(event):
    if "rawPath" in event:
        return event["headers"]["host"]
    headers = {"Host": "tunnel.example", "X-Forwarded-For": "192.0.2.1"}
    request = urllib.request.Request(f"http://127.0.0.1:{os.environ['PORT']}/hook", headers=headers)
    return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).read().decode()
"""


def test_requests_through_a_tunnel_are_served(dev):
    assert dev({"parser.py": TUNNEL})[0] == ["tunnel.example"]


def test_reloads_on_save_and_survives_errors(dev, here):
    mistake, fixed = {"function.yaml": "["}, {"function.yaml": ""} | returning(2)
    expected = containing(f"{here}/parser.py\n…function.yaml is not valid YAML")
    assert dev(returning(0, "print(__file__)"), returning(1), mistake, fixed) == ([0, 1, 2], expected)


@needs("go")
def test_shows_go_compile_errors(dev):
    code = 'package hello\n\nimport "example.com/none"\n\nfunc Handler(event any) any { return none.X }\n'
    expected = "compiling hello\nerror: parser.go:3:8: …to add it:\n\tgo get example.com/none\n…"
    assert dev({"go.mod": "module example.com/hello\n\ngo 1.24\n", "parser.go": code}) == ([], Like(expected))


def test_rejects_used_port(cli, server):
    result = cli(f"dev {write_files('.', handlers('parser.py'))} --port {server.server_port}")
    assert result == (Exit.USAGE_ERROR, "", containing("port … is not available"))


@pytest.mark.long
@cases((signal.SIGINT, 130), (signal.SIGTERM, 143), (signal.SIGHUP, 129), (signal.SIGKILL, -9))
def test_no_process_outlives_dev(by, status, tmp_path):
    if by == signal.SIGKILL and sys.platform != "linux":
        pytest.skip("only Linux tells a process that its parent was killed")
    code = f"import fcntl, subprocess\nfcntl.flock(lock := open('{tmp_path}/lock', 'w'), fcntl.LOCK_EX)\n"
    child = "" if by == signal.SIGKILL else "subprocess.Popen(['sleep', '600'], pass_fds=[lock.fileno()])"
    folder = write_files(tmp_path / "hello", returning(1, code + child))
    command = [sys.executable, "-m", "kn_lambda", "dev", folder, "-o", "json", "--event={}", "--port=0"]
    with subprocess.Popen(command, env=os.environ | {"TMPDIR": tmp_path}, stdout=subprocess.PIPE) as running:
        try:
            assert json.loads(running.stdout.readline())["result"]["body"] == 1
        finally:
            running.send_signal(by)
    assert running.returncode == status
    with (tmp_path / "lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # The kernel releases it when the last process has ended.


def test_child_ignores_modules_in_current_folder(here):
    write_files(here, {"ctypes.py": "print('theirs')"})
    assert (
        subprocess.check_output(child_processes.with_parent_death_signal(["echo", "ours"], signal.SIGTERM))
        == b"ours\n"
    )


GREETING = {"dependencies": {"greeting": "1.0.0"}}
COMMONJS = {"parser.js": 'const it = require("greeting");\nexports.handler = () => it && "greeting";\n'}
MODULE = {"parser.js": 'import it from "greeting";\nexport const handler = () => it && "greeting";\n'}


@pytest.fixture
def registries(tmp_path, monkeypatch):
    with serving(tmp_path) as registries:
        monkeypatch.setenv("PIP_INDEX_URL", registries.mirror("python"))
        monkeypatch.setenv("npm_config_registry", registries.url)
        yield registries


@pytest.mark.long
@cases(
    pip=returning("greeting.__name__", "import greeting") | {"requirements.txt": "greeting==1.0.0"},
    npm=COMMONJS | {"package.json": json.dumps(GREETING)},
    module=MODULE | {"package.json": json.dumps(GREETING | {"type": "module"})},
    own_server={
        "package.json": json.dumps(GREETING | {"scripts": {"start": "MODE=live node server.js"}}),
        "server.js": "require('greeting'); require('http').createServer((q, r) => "
        "r.setHeader('content-type', 'text/plain').end('greeting')).listen(process.env.PORT)",
    },
)
def test_installs_packages_once_outside_project(files, dev, registries):
    assert dev(files) == (["greeting"], containing("installing the packages of hello\n"))
    assert registries.asked
    registries.asked.clear()
    responses, stderr = dev({})
    assert (responses, registries.asked, "installing" in stderr) == (["greeting"], [], False)
    assert {*os.listdir()} == files.keys()


@pytest.mark.long
def test_shows_installer_output_unchanged(dev, registries):
    wrong, right = ({"requirements.txt": f"greeting=={version}"} for version in ("2.0.0", "1.0.0"))
    assert dev(returning(1) | wrong, right) == ([1], containing("\nERROR: No matching distribution found"))


def test_sibling_packages_come_from_project_venv(dev, here, monkeypatch):
    write_files(here, ".git/file", {"libs/prices/prices.py": "TEA = 3"})
    monkeypatch.chdir(write_files("apps/orders", {"requirements.txt": "-e ../../libs/prices"}))
    expected = containing("orders depends on ../../libs/prices; first install its packages")
    assert dev(returning("prices.TEA", "import prices")) == ([], expected)
    venv.create(here / ".venv", symlinks=True)
    write_files(*here.glob(".venv/lib/python*/site-packages"), {"prices.pth": f"{here}/libs/prices\n"})
    assert dev({})[0] == [3]


@pytest.mark.long
def test_rebuilds_outside_project_on_change(dev, registries):
    package = {"main": "dist/index.js", "scripts": {"build": "node build.js"}}
    package |= {"devDependencies": {"greeting": "1.0.0"}}
    build = """require('greeting'); const fs = require('fs'); fs.mkdirSync('dist');
    fs.writeFileSync('dist/index.js', `exports.handler = () => ${fs.readFileSync('number')}`)"""
    files = {"package.json": json.dumps(package), "build.js": build}
    responses, stderr = dev(files, {"number": "1"}, {"number": "2"})
    assert (responses, stderr.count("installing")) == ([1, 2], 1)
    assert "no such file or directory, open 'number'" in stderr
    assert {*os.listdir()} == {"package.json", "build.js", "number"}


@pytest.fixture
def compiler(home, monkeypatch):
    monkeypatch.setenv("HOME", REAL_HOME)  # npm's registry may be configured there
    try:
        packages(COMPILER)
    except Missing as error:
        pytest.skip(f"the compiler comes from npm's registry: {error}")
    monkeypatch.setenv("XDG_CACHE_HOME", str(home / "cache"))


@pytest.mark.long
@pytest.mark.downloads
def test_typescript_is_compiled(dev, compiler):
    index = "import { tea } from './tea';\nexport const handler = () => tea("
    tea = "enum Tea { Green = 3 }\nexport const tea = () => Tea.Green;"
    expected = containing("index.ts:2:34: error: Unexpected")
    assert dev({"index.ts": f"{index};", "tea.ts": tea}, {"index.ts": f"{index});"}) == ([3], expected)
    assert {*os.listdir()} == {"index.ts", "tea.ts"}


@pytest.mark.long
@pytest.mark.downloads
def test_typescript_follows_an_inherited_tsconfig(dev, here, compiler):
    subprocess.run(["git", "init", "-q", here.parent], check=True)
    files = {
        "index.ts": "class Order { total?: number }\nexport const handler = () => Object.keys(new Order());",
        "tsconfig.json": '{"extends": "../base.json"}',
        "../base.json": '{"compilerOptions": {"target": "es2020"}}',
    }
    newer_target = {"../base.json": '{"compilerOptions": {"target": "es2022"}}'}
    assert dev(files, newer_target)[0] == [[], ["total"]]


@pytest.mark.long
@pytest.mark.downloads
def test_shared_typescript_is_compiled_and_finds_its_packages(dev, here, compiler):
    subprocess.run(["git", "init", "-q", here.parent], check=True)
    tea = "import rate from 'rate';\nenum Tea { Green = 3 }\nexport const tea = () => Tea.Green * rate;"
    files = {
        "index.ts": "import { tea } from '../common/tea';\nexport const handler = () => tea();",
        "../common/tea.ts": tea,
        "../common/package.json": '{"dependencies": {"rate": "1"}}',
        "../common/node_modules/rate/index.js": "module.exports = 2;",
        "../node_modules/.package-lock.json": "{}",
    }
    change = {"../common/tea.ts": f"{tea.replace('3', '4')}\nconsole.log(__dirname);"}
    assert dev(files, change) == ([6, 8], containing(f"{here.parent}/common"))
    assert os.listdir() == ["index.ts"]


SITE = ".venv/lib/python3.14/site-packages"
INSTALL = f"mkdir -p node_modules/one {SITE}; touch .venv/pyvenv.cfg"
EDIT = "echo '# more' >> parser.py"
COMMIT = "git add -A; git -c user.name=Ada -c user.email=a@b commit -qm it"
BY_RENAMING = "cp -p parser.py new; mv parser.py parser.py~; mv new parser.py"
"""How Vim, sed and JetBrains' editors save. Here size and time stay, too."""


@cases(
    {
        f"git init -qb main; {COMMIT}": False,
        f"git checkout -qb b; {EDIT}; {COMMIT}; git checkout -q main": True,
    },
    {BY_RENAMING: True, EDIT: True},
    {"touch more.py": True},
    {"rm lib/words.py": True},
    {"mv lib library": True},
    {"mv ../hello ../other": True},
    {"touch -t 200001010000 parser.py": True},
    {"mkdir new": False, "touch new/module.py": True},
    {"rm -r parser.py lib .gitignore": True, EDIT: True},
    {"mkdir .git; touch .parser.py.swp parser.py~ calls.log .git/x 4913; rm 4913": False, EDIT: True},
    {"ln -s ada@host.1234 .#parser.py": False, EDIT: True},  # a lock of Emacs
    {INSTALL: True, "touch node_modules/one/index.js; mkdir .venv/bin": False},
    {INSTALL: True, "mkdir node_modules/two": True, f"mkdir {SITE}/two": True},
)
def test_watcher_detects_only_relevant_changes(steps, here, clock):
    write_files(here, handlers("parser.py"), {"lib/words.py": "WORDS = 1\n", ".gitignore": "*.log\n"})
    watched = FolderWatcher(here, lambda: list_files(here).values())
    for commands, is_change in steps.items():
        subprocess.run(commands, shell=True, check=True)
        assert (watched.has_changed(), watched.has_changed()) == (is_change, is_change), commands
        watched.reset()
        assert not watched.has_changed(), commands


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux also locks a port that it has selected")
def test_skips_port_that_another_process_will_use():
    with reserve_port() as port, contextlib.closing(Ports()) as ports:
        assert ports.take(port) > port


def test_skips_port_of_a_running_server(server):
    with contextlib.closing(Ports()) as ports:
        assert ports.take(server.server_port) > server.server_port


def test_rejects_port_that_does_not_exist(cli):
    write_files(".", handlers("parser.py"))
    assert cli("dev --port 65536") == (Exit.USAGE_ERROR, "", containing("port 65536 is not available"))


def test_restarts_after_a_change_during_a_failing_start(dev, here, monkeypatch):
    has_changed = FolderWatcher.has_changed
    failing = returning(1, "import time\ntime.sleep(60)")

    def fix_while_the_process_exits(watcher):
        if (here / "parser.py").read_text() == failing["parser.py"]:
            write_files(here, returning(2))
            processes[0].kill()
            processes[0].wait()
        return has_changed(watcher)

    def record_process(function, *arguments):
        processes.append(function.process)
        return wait_until_ready(function, *arguments)

    processes = []
    monkeypatch.setattr(FolderWatcher, "has_changed", fix_while_the_process_exits)
    monkeypatch.setattr("kn_lambda.dev.runner.wait_until_ready", record_process)
    assert dev(failing, {})[0] == [2]


SHOP = """
import os, pathlib

def application(environ, start_response):
    start_response("200 OK", [("Content-Type", "text/plain")])
    collected = pathlib.Path(__file__).resolve().with_name("collected")
    return [collected.read_bytes() if collected.exists() else os.getenv("MODE", "shop").encode()]

if __name__ == "__main__":
    from wsgiref.simple_server import make_server
    make_server("127.0.0.1", int(os.environ["PORT"]), application).serve_forever()
"""


def test_runs_command_in_function_yaml(dev):
    spec = "spec: {runtime: {command: MODE=live python shop.py}}"
    assert dev(returning(1) | {"shop.py": SHOP, "function.yaml": spec})[0] == ["live"]


def test_serves_only_web_member_of_workspace(dev):
    files = {"api/requirements.txt": "", "api/wsgi.py": SHOP, "api/Procfile": "web: gunicorn wsgi"}
    assert dev(files | {"function.yaml": "spec: {env: {MODE: top}}"}) == (["top"], containing("serving api"))


def test_collects_static_files_outside_of_project(dev, here):
    manage = (
        "import pathlib, sys\npathlib.Path(__file__).resolve().with_name('collected').write_text(sys.argv[1])"
    )
    files = {"wsgi.py": SHOP, "manage.py": manage, "settings.py": "STATIC_ROOT = 'a'"}
    assert dev(files | {"Procfile": "web: gunicorn wsgi"}, {"a.txt": ""})[0] == ["collectstatic"] * 2
    assert not (here / "collected").exists()


def test_imports_shared_package_and_restarts_after_its_change(dev, here):
    write_files("..", {"common/__init__.py": "", "common/rates.py": "RATE = 1"})
    subprocess.run(["git", "init", "-q", here.parent], check=True)
    files = returning("RATE", "from common.rates import RATE")
    assert dev(files, {"../common/rates.py": "RATE = 22"})[0] == [1, 22]


def test_undeclared_packages_are_not_importable(dev):
    assert dev(returning(1, "import yaml") | {"requirements.txt": ""}) == (
        [],
        containing("No module named 'yaml'"),
    )


@pytest.mark.long
def test_packages_on_this_machine_stay_hidden_beside_declared_ones(dev, registries):
    files = returning(1, "import greeting, yaml") | {"requirements.txt": "greeting==1.0.0"}
    files |= {".python-version": "{}.{}".format(*sys.version_info)}
    assert dev(files) == ([], containing("No module named 'yaml'"))


def test_warns_about_a_start_command_that_only_this_machine_has(dev, tmp_path, monkeypatch):
    tools = write_files(tmp_path / "tools", {"serve": '#!/bin/sh\nexec python "$@"\n'})
    (tools / "serve").chmod(0o755)
    monkeypatch.setenv("PATH", str(tools), prepend=":")
    files = {"shop.py": SHOP, "requirements.txt": "", "Procfile": "web: MODE=live serve shop.py"}
    responses, stderr = dev(files, {"Procfile": "web: MODE=own python shop.py"})
    assert (responses, stderr.count("the image will not have")) == (["live", "own"], 1)


@needs("python3.14", "python3.15")
def test_follows_a_change_of_the_python_version(dev):
    assert dev(returning("sys.version_info.minor", "import sys"), {".python-version": "3.15"})[0] == [14, 15]


def test_reads_the_version_of_a_monorepo(dev, here, monkeypatch):
    other = "3.12" if sys.version_info.minor == 13 else "3.13"
    write_files(here, ".git/file", {"requirements.txt": "six", ".python-version": other})
    venv.create(here / ".venv", symlinks=True)
    write_files(*here.glob(".venv/lib/python*/site-packages"), {"six.py": ""})
    monkeypatch.chdir(write_files("orders", returning(1, "import six")))
    assert dev({}) == ([1], containing(f"a cluster would use python{other}; to match it, recreate"))


@needs("node22", "node24")
def test_child_processes_follow_the_nodejs_version(dev):
    child = "require('child_process').execSync('node -p process.versions.node')"
    files = {
        "parser.js": f"exports.handler = () => [process.versions.node, {child}].map((it) => parseInt(it))"
    }
    spec = {"function.yaml": "spec: {runtime: {language: nodejs, version: 24}}"}
    assert dev(files | {".nvmrc": "22"}, spec)[0] == [[22, 22], [24, 24]]


@cases(
    ("handler", "", None),
    ("lambda_handler", "", "1"),
    ("lambda_handler", "scaling: {containerConcurrency: 0}", None),
    ("lambda_handler", "env: {MAX_CONCURRENCY: 3}", "3"),
    ("handler", "scaling: {containerConcurrency: 4}", "4"),
    ("handler", "scaling: {containerConcurrency: 500}", None),
)
def test_limits_concurrency_as_deployed(name, spec, expected, dev):
    code = f"import os\ndef {name}(event, context):\n    return [os.getenv('MAX_CONCURRENCY')]"
    assert dev({"parser.py": code, "function.yaml": f"spec: {{{spec}}}"})[0] == [[expected]]
