"""`dev`: a folder's function on this machine, as its deployment would run it, again after each change."""

import fcntl
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
import venv
from pathlib import Path
from unittest import mock

import pytest

from automation.source.nodejs import COMPILER
from emulator.ports import free_port
from kn_lambda.child_processes import tied
from kn_lambda.errors import Exit
from kn_lambda.file_changes import Watched
from kn_lambda.project_files import files_of
from tests.automation.tables import cases
from tests.kn_lambda.world import CALL, PYTHON, Like, ctrl_c, handlers, saying, written
from tests.on_the_path import needs
from tests.registries import serving
from tests.runtimes.versions import Missing, packages

AS_A_SHELL = """
import os, signal, sys
for each in (signal.SIGINT, signal.SIGHUP):
    signal.signal(each, signal.SIG_DFL)
os.execv(sys.executable, [sys.executable, *sys.argv[1:]])
"""
"""Who started the tests may ignore these signals, and programs inherit that."""


class Dev:
    """A `kn-lambda dev` that calls its function after each start."""

    def __init__(self, folder, log, variables):
        self.port, self.said = free_port(0), log.read_text
        options = ["-o", "json", "--event", "{}", "--port", str(self.port)]
        command = [sys.executable, "-c", AS_A_SHELL, "-m", "kn_lambda", "dev", folder, *options]
        with log.open("w") as err:
            self.process = subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, stderr=err)

    def answer(self):
        line = self.process.stdout.readline()
        assert line, self.said()
        return json.loads(line)["result"]["body"]

    def wait_for(self, text):
        while text not in self.said():
            assert self.process.poll() is None, self.said()
            time.sleep(0.05)

    def end(self, by=signal.SIGTERM):
        self.process.send_signal(by)
        self.process.stdout.close()
        return self.process.wait()


@pytest.fixture(autouse=True)
def own_python(monkeypatch):
    """The `python3` of version managers is a script, which takes longer than a function's start."""
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")


@pytest.fixture
def folder(tmp_path):
    return tmp_path / "hello"


@pytest.fixture
def dev(folder, tmp_path_factory):
    """Run the folder with these files, or a folder inside of it, until the test has ended."""
    place, running = tmp_path_factory.mktemp("dev"), []

    def run(*files, inside=".", **variables):
        variables = os.environ | {"XDG_CACHE_HOME": str(place / "cache"), "TMPDIR": str(place)} | variables
        running.append(Dev(written(folder, *files) / inside, place / f"{len(running)}.txt", variables))
        return running[-1]

    yield run
    for each in running:
        each.end()


def once(cli, clock):
    """Run the current folder in this process, until it waits for a change."""
    clock.events[0] = ctrl_c
    with mock.patch.object(signal, "signal"):
        return cli(f"dev --event {{}} --port {free_port(0)}")


def returning(value, before=""):
    return {"parser.py": f"{before}\ndef handler(event, context):\n    return {value}\n"}


STATE = returning('[event.get("type"), os.getenv("MODE"), round(context.remaining_seconds())]', "import os")


@cases(
    (STATE, "", [None, None, 60]),
    (STATE, "env: {MODE: }", [None, "", 60]),
    (STATE, "env: {DURABLE: 'true'}", [None, None, 60]),
    (STATE, "timeoutSeconds: 7, env: {MODE: fast, HANDLER_EVENT: mixed}", [CALL, "fast", 7]),
    (returning(1, "def other(event): return 'other'"), "runtime: {handler: parser.other}", "other"),
    ({"parser.py": "def handler(event):\n    return event.type"}, "", CALL),
    (returning("tea.PRICE", "import tea") | {"lib/tea.py": "PRICE = 3"}, "env: {PYTHONPATH: lib}", 3),
)
def test_a_function_runs_as_a_new_deployment_of_it_would(files, spec, expected, cli, clock):
    written(".", files, {"function.yaml": spec and f"spec: {{{spec}}}"})
    assert json.loads(once(cli, clock).out) == expected


def test_the_saved_code_runs_each_time_with_the_paths_of_the_project(dev, folder):
    running = dev(returning(0, "print(__file__)"))
    assert running.answer() == 0
    running.wait_for("parser.py\n")
    assert f"{folder}/parser.py\n" in running.said()
    for number in (1, 2):
        (written(folder.parent, returning(number)) / "parser.py").rename(folder / "parser.py")
        assert running.answer() == number


@needs("go")
def test_go_says_what_is_wrong_line_by_line(cli, clock):
    code = 'package hello\n\nimport "example.com/none"\n\nfunc Handler(event any) any { return none.X }\n'
    written(".", {"go.mod": "module example.com/hello\n\ngo 1.24\n", "parser.go": code})
    said = "compiling hello\nerror: parser.go:3:8: …to add it:\n\tgo get example.com/none\n…"
    assert once(cli, clock).err == Like(said)


@cases(
    {"handler.py": f"from aws_durable_execution_sdk_python import durable_execution\n{PYTHON}"},
    handlers("parser.js") | {"function.yaml": "spec: {durable: {}}"},
)
def test_a_durable_function_is_led_to_a_platform(files, cli):
    said = saying("is durable, and its runs are kept by a platform…kn-lambda run")
    assert cli(f"dev {written('.', files)} --port 0") == (Exit.MISUSED, "", said)


def test_a_port_that_others_have_is_named(cli, server):
    folder, port = written(".", handlers("parser.py")), server.server_port
    assert cli(f"dev {folder} --port {port}") == (Exit.MISUSED, "", saying(f"port {port} is not available"))


@cases((signal.SIGINT, 130), (signal.SIGTERM, 143), (signal.SIGHUP, 129), (signal.SIGKILL, -9))
def test_no_process_outlives_it(by, status, dev, tmp_path):
    if by == signal.SIGKILL and sys.platform != "linux":
        pytest.skip("only Linux tells a process that its parent was killed")
    code = f"import fcntl, subprocess\nfcntl.flock(lock := open('{tmp_path}/lock', 'w'), fcntl.LOCK_EX)\n"
    child = "" if by == signal.SIGKILL else "subprocess.Popen(['sleep', '600'], pass_fds=[lock.fileno()])"
    running = dev(returning(1, code + child))
    assert (running.answer(), running.end(by)) == (1, status)
    with (tmp_path / "lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # The kernel releases it when the last process has ended.
    socket.create_server(("127.0.0.1", running.port)).close()


def test_a_child_process_imports_nothing_from_the_current_folder(here):
    written(here, {"ctypes.py": "print('theirs')"})
    assert subprocess.check_output(tied(["echo", "ours"], signal.SIGTERM)) == b"ours\n"


GREETING = {"dependencies": {"greeting": "1.0.0"}}
COMMONJS = {"parser.js": 'const it = require("greeting");\nexports.handler = () => it && "greeting";\n'}
MODULE = {"parser.js": 'import it from "greeting";\nexport const handler = () => it && "greeting";\n'}


@pytest.mark.long
@cases(
    pip=returning("greeting.__name__", "import greeting") | {"requirements.txt": "greeting==1.0.0"},
    npm=COMMONJS | {"package.json": json.dumps(GREETING)},
    module=MODULE | {"package.json": json.dumps(GREETING | {"type": "module"})},
)
def test_packages_are_installed_once_and_outside_of_the_project(files, dev, folder, tmp_path):
    with serving(tmp_path) as registries:
        mirrors = {"PIP_INDEX_URL": registries.mirror("python"), "npm_config_registry": registries.url}
        first = dev(files, **mirrors)
        assert (first.answer(), first.said()) == ("greeting", saying("installing the packages of hello\n"))
        asked, again = len(registries.asked), dev(**mirrors)
        assert asked
        assert (again.answer(), len(registries.asked)) == ("greeting", asked)
        assert "installing" not in again.said()
    assert {*os.listdir(folder)} == files.keys()


@pytest.mark.long
def test_output_of_an_installation_is_shown_unchanged(dev, folder, tmp_path):
    with serving(tmp_path) as registries:
        files = returning(1) | {"requirements.txt": "greeting==2.0.0"}
        running = dev(files, PIP_INDEX_URL=registries.mirror("python"))
        running.wait_for("\nERROR: No matching distribution found")
        written(folder, {"requirements.txt": "greeting==1.0.0"})
        assert running.answer() == 1


def test_packages_beside_the_folder_are_those_that_their_own_tool_installed(dev, folder):
    orders = written(folder / "apps/orders", returning("prices.TEA", "import prices"))
    written(orders, {"requirements.txt": "-e ../../libs/prices"})
    running = dev(".git/file", {"libs/prices/prices.py": "TEA = 3"}, inside="apps/orders")
    running.wait_for("orders needs ../../libs/prices; install its packages there first")
    venv.create(folder / ".venv")
    written(*folder.glob(".venv/lib/python*/site-packages"), {"prices.pth": f"{folder}/libs/prices\n"})
    written(orders, returning("prices.TEA + 1", "import prices"))
    assert running.answer() == 4


@pytest.mark.long
def test_a_project_is_built_beside_its_folder_after_each_change(dev, folder, tmp_path):
    package = {"main": "dist/index.js", "scripts": {"build": "node build.js"}}
    package |= {"devDependencies": {"greeting": "1.0.0"}}
    build = """require('greeting'); const fs = require('fs'); fs.mkdirSync('dist');
    fs.writeFileSync('dist/index.js', `exports.handler = () => ${fs.readFileSync('number')}`)"""
    files = {"package.json": json.dumps(package), "build.js": build}
    with serving(tmp_path) as registries:
        running = dev(files, npm_config_registry=registries.url)
        running.wait_for("no such file or directory, open 'number'")
        for number in (1, 2):
            written(folder, {"number": str(number)})
            assert running.answer() == number
    assert {*os.listdir(folder)} == {"package.json", "build.js", "number"}
    assert running.said().count("installing") == 1


@pytest.mark.long
def test_typescript_is_compiled(dev, folder):
    try:
        packages(COMPILER)
    except Missing as error:
        pytest.skip(f"the compiler comes from npm's registry: {error}")
    index = "import { tea } from './tea';\nexport const handler = () => tea("
    tea = "enum Tea { Green = 3 }\nexport const tea = () => Tea.Green;"
    running = dev({"index.ts": f"{index};", "tea.ts": tea})
    running.wait_for("index.ts:2:34: error: Unexpected")
    written(folder, {"index.ts": f"{index});"})
    assert (running.answer(), {*os.listdir(folder)}) == (3, {"index.ts", "tea.ts"})


@pytest.fixture
def watched(here, clock):
    written(here, handlers("parser.py"), {"lib/words.py": "WORDS = 1\n", ".gitignore": "*.log\n"})
    return Watched(here, lambda: files_of(here).values())


def do(commands, **variables):
    subprocess.run(commands, shell=True, env=os.environ | variables, stdin=subprocess.DEVNULL, check=True)


VIM = "vim -u NONE -i NONE -N -es -c 'set backup backupcopy=no backupdir=. directory=.' -c %d"


@cases(
    in_place="echo $TEXT > $F",
    vim=f"""{VIM} -c "0put ='$TEXT'" -c wq $F""",
    as_vim="touch .$F.swp 4913; rm 4913; mv $F $F~; echo $TEXT > $F; rm .$F.swp",
    sed='sed -i.bak "s/.*/$TEXT/" $F; rm $F.bak',
    as_jetbrains="echo $TEXT > $F.jb_tmp; mv $F $F.jb_old; mv $F.jb_tmp $F; rm $F.jb_old",
)
def test_a_saved_file_is_a_change_each_time(save, watched):
    if save.startswith("vim") and not shutil.which("vim"):
        pytest.skip("vim is not installed")
    assert not watched.has_changed()
    for text in ("WORDS = 2", "WORDS = 3"):
        do(f"cd lib; {save}", F="words.py", TEXT=text)
        assert f"{text}\n" in Path("lib/words.py").read_text()
        assert (watched.has_changed(), watched.has_changed()) == (True, False)


SITE = ".venv/lib/python3.14/site-packages"
INSTALL = f"mkdir -p node_modules/one {SITE}; touch .venv/pyvenv.cfg"
EDIT = "echo '# more' >> parser.py"
COMMIT = "git add -A; git -c user.name=Ada -c user.email=a@b commit -qm it"


@cases(
    {
        f"git init -qb main; {COMMIT}": False,
        f"git checkout -qb b; {EDIT}; {COMMIT}; git checkout -q main": True,
    },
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
def test_what_happens_to_code_and_new_packages_are_changes_and_nothing_else_is(steps, watched):
    for commands, is_change in steps.items():
        do(commands)
        assert (watched.has_changed(), watched.has_changed()) == (is_change, False), commands
