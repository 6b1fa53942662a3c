"""Tests the examples and the manual's handlers, and every supported language version.

`make demo` runs the examples with dependencies. Other tests use the versions in RUNTIMES; see the fixture
`runtimes`.
"""

import contextlib
import json
import os
import re

import pytest

from automation.source.languages import LANGUAGES
from local.deploy import find_mismatches
from tests.runtimes.conftest import by_language
from tests.runtimes.process import EVENT, INVALID, JSON
from tests.runtimes.toolchains import ROOT, toolchains
from tests.runtimes.versions import Missing, is_installed, parse_names


@by_language("name", python=[["hello"], ["async-fanout"]], nodejs=[["hello-nodejs"]], go=[["hello-go"]])
def test_example_returns_expected_response(run, name):
    function = run(folder := ROOT / "examples" / name)
    event, expected = (json.loads((folder / file).read_text()) for file in ("event.json", "expected.json"))
    assert find_mismatches(expected, function.send(event).data) == []
    for nothing in (None, "\ufeff".encode()) if name.startswith("hello") else ():
        reply = function.request("POST", "/", nothing, EVENT | JSON)
        assert reply.result == {"greeting": "Hello, world!", "received": {}}


@by_language("fence, ending", python=[("python", "py")], nodejs=[("js", "js")], go=[("go", "go")])
def test_documented_handlers_behave_alike(run, fence, ending):
    blocks = re.findall(rf"(?ms)^```{fence}\n(.*?)^```", (ROOT / "docs/guides/handlers.md").read_text())
    code = next(block for block in blocks if "order seen" in block)
    function = run({f"parser.{ending}": code, "go.mod": "module parser\n\ngo 1.24\n"})
    assert function.send({"order": "17"}).result == {"order": "17", "sender": "network.notifi.acme"}
    assert function.send({}).failure == INVALID
    assert function.wait_for_record(message="order seen", order="17")["cloudevent"]["id"] == "e-1"


PYTHON_VERSIONS = """
import subprocess, sys
def handler(event): return [sys.version, subprocess.getoutput("python -V").removeprefix("Python ")]
"""
NODEJS_VERSIONS = """
const { execSync } = require('node:child_process');
exports.handler = () => [process.versions.node, execSync('node -v').toString().slice(1)];
"""


@by_language("files", python=[[{"parser.py": PYTHON_VERSIONS}]], nodejs=[[{"parser.js": NODEJS_VERSIONS}]])
def test_functions_and_their_commands_use_selected_version(run, language, files):
    version = parse_names(["default", *os.environ.get("RUNTIMES", "").split()])[language]
    if not is_installed(language, version):
        pytest.skip(f"{language} {version} is not installed")
    assert [text.startswith(f"{version}.") for text in run(files).send({}).result] == [True, True]


def test_misspelled_runtime_is_rejected():
    with pytest.raises(ValueError, match="unknown runtime 'node24'"):
        parse_names(["default", "node24"])


@pytest.mark.long
@pytest.mark.parametrize(
    ("language", "version"), [(name, one) for name in LANGUAGES for one in LANGUAGES[name].versions]
)
@pytest.mark.downloads
def test_runs_on_every_supported_version(tmp_path, language, version):
    """It fetches what is missing, and compiles Go's standard library with each."""
    try:
        runtime = toolchains(tmp_path, [f"{language}{version}"])[language]
    except Missing as error:
        pytest.skip(str(error))
    with contextlib.closing(runtime.start("actions", {})) as function:
        assert function.started().send({"do": "echo", "value": [1, "ü"]}).result == {"data": [1, "ü"]}
        assert function.send({"do": "validation"}).failure == INVALID
        assert function.stop() == 0, function.lines
