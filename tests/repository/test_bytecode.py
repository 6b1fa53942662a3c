"""Tests that programs compile no module when they start on a Python without bytecode, as in official images.

The tests run the steps of the Dockerfiles with a temporary folder as /app. They count the modules that Python
reports as compiled, so the machine's load does not matter.
"""

import importlib.util
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
from contextlib import closing
from pathlib import Path

import pytest

from automation.builds import wrappers
from components.sources import service_sources
from tests.automation.source.projects import context
from tests.emulator.builder.conftest import make_wheel
from tests.emulator.builder.functions import GREETING
from tests.runtimes.process import FunctionProcess
from tests.support.projects import PROJECTS

ROOT = Path(__file__).parents[2]
WRAPPER = wrappers.read_wrapper(ROOT / "runtimes/python/wrapper")
PLATFORM_PROGRAMS = (
    "service.__main__",
    "service.registry_proxy.__main__",
    "monitor.__main__",
    "monitor.caller",
    "monitor.schedule",
    "automation.adapters.code_layer",
    "automation.adapters.compiler_cache",
    "automation.adapters.context_download",
)
COMPILED = re.compile(r"(?m)^# code object from (/.+\.py)$")
"""Matches what PYTHONVERBOSE prints for a module without bytecode."""


@pytest.fixture
def python(tmp_path):
    """The prefix of a copy of this Python, without bytecode and packages."""
    prefix, library = tmp_path / "python", Path(sysconfig.get_path("stdlib"))
    ignored = shutil.ignore_patterns("__pycache__", "site-packages", "test", "idlelib", "config-*")
    shutil.copytree(library, prefix / library.relative_to(sys.base_prefix), ignore=ignored)
    for shared_library in library.parent.glob("libpython*"):
        (prefix / library.parent.name / shared_library.name).symlink_to(shared_library)
    (prefix / "bin").mkdir()
    shutil.copy(Path(sys.executable).resolve(), prefix / "bin/python")
    return prefix


def build_function(files, python, app, *, is_image=True):
    """Run a function's Dockerfile in `app`, and return the image's entrypoint and variables."""
    built = context(files, wrapper=WRAPPER)
    tools = app.with_name("tools")
    tools.mkdir()
    (tools / "pip").symlink_to(Path(importlib.util.find_spec("pip").origin).parent)
    make_wheel(tools, "greeting", "1.0.0", "import decimal\nWORD = 'hello'\n")
    pip_variables = {"PYTHONPATH": str(tools), "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tools)}
    variables = {"PATH": f"{python}/bin:{os.defpath}"}
    for line in built.dockerfile.splitlines():
        instruction, _, arguments = (re.sub(r"/app\b", str(app), line) if is_image else line).partition(" ")
        if instruction == "ENV":
            variables |= dict(assignment.split("=", 1) for assignment in shlex.split(arguments))
        elif instruction == "COPY":
            source, target = arguments.split()
            for path, data in built.files.items():
                if Path(path).is_relative_to(source):
                    write(app / target / Path(path).relative_to(source), data)
        elif instruction == "RUN":
            subprocess.run(["sh", "-c", arguments], cwd=app, env=variables | pip_variables, check=True)
    return json.loads(arguments), variables


def write(file, data):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(data)


def list_compiled_modules(entrypoint, variables, app):
    """Start and invoke a function, and return the files that it compiled."""
    log = app.with_name("imports.log")
    command = ["sh", "-c", f'exec "$@" 2>{log}', "sh", *entrypoint]
    variables = variables | {"PORT": "0", "PYTHONVERBOSE": "1"}
    with closing(FunctionProcess(command, app / "code", variables)) as function:
        assert function.started().send({}).data["result"]["statusCode"] == 200
    assert "import 'json'" in log.read_text()
    return COMPILED.findall(log.read_text())


def test_function_compiles_only_its_replaceable_layer(python, tmp_path):
    app = tmp_path / "app"
    entrypoint, variables = build_function(GREETING, python, app)
    assert list_compiled_modules(entrypoint, variables, app) == [f"{app}/code/parser.py"]


def test_function_without_replaceable_layer_compiles_nothing(python, tmp_path):
    app, files = tmp_path / "app", PROJECTS["an editable package with a command"].files
    entrypoint, variables = build_function(files | {"legacy.py": "print 'unused'\n"}, python, app)
    assert list_compiled_modules(entrypoint, variables, app) == []


def test_build_outside_an_image_does_not_change_the_python_installation(python, tmp_path):
    before = set(python.rglob("*"))
    build_function({"parser.py": GREETING["parser.py"]}, python, tmp_path / "app", is_image=False)
    assert set(python.rglob("*")) == before
    assert list((tmp_path / "app/wrapper/__pycache__").glob("main.*.pyc"))


def test_platform_programs_compile_nothing(python, tmp_path):
    app, packages = tmp_path / "app", sysconfig.get_path("purelib")
    for path, data in service_sources.read_sources().items():
        write(app / path, data)
    variables = {"PATH": f"{python}/bin:{os.defpath}", "PYTHONDONTWRITEBYTECODE": "1"}
    for command in re.findall(
        r"(?m)^RUN (.*(?:compileall|precompile)[^\\\n]*)", (app / "Dockerfile").read_text()
    ):
        subprocess.run(["sh", "-c", command.replace("/app", str(app))], cwd=app, env=variables, check=True)

    command = ["python", "-v", "-c", f"import {', '.join(PLATFORM_PROGRAMS)}"]
    variables |= {"PYTHONPATH": packages}
    log = subprocess.run(command, cwd=app, env=variables, check=True, capture_output=True, text=True).stderr

    # These packages are the development environment's. The image has its own, which another step compiles.
    assert [path for path in COMPILED.findall(log) if not path.startswith(packages)] == []
