"""The starters in Java and Rust, and `dev --run`, which runs a Dockerfile's program behind the proxy."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from kn_lambda.errors import Exit
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import handlers, write_files
from tests.kn_lambda.dev_helpers import post
from tests.runtimes.go.entrypoints import FOLDER
from tests.support.on_the_path import needs

OWN_ENVIRONMENT = dict(os.environ)
"""Tests of the CLI replace HOME, where the toolchains and their caches are."""
IN_DOCKERFILE = {"Dockerfile": "FROM base\n"}


@pytest.mark.long
@pytest.mark.downloads
@needs("go", "mvn", "cargo")
@cases("java", "rust")
def test_starter_runs_with_the_printed_commands(language, cli):
    advice = cli(f"init greeter --language {language}").err.splitlines()[-1]
    script = advice.replace("kn-lambda dev", f"exec {sys.executable} -m kn_lambda dev --port 0")
    variables = {**OWN_ENVIRONMENT, "PYTHONPATH": str(Path(__file__).parents[2])}

    with subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE, text=True, env=variables) as dev:
        try:
            response = next(line for line in dev.stdout if "{" in line)
        finally:
            dev.terminate()  # A test runner in the background ignores SIGINT, and so do its children.

    assert json.loads(response[response.index("{") :]) == {"greeting": "Hello, Ada!"}


def test_starter_has_only_the_default_template(cli):
    status, _, err = cli("init greeter --language java --template cron")

    assert (status, Path("greeter").exists()) == (Exit.USAGE_ERROR, False)
    assert "template cron is not available in java; omit --template" in err


def test_run_needs_a_protocol(cli):
    write_files(".", IN_DOCKERFILE)

    status, _, err = cli("dev --run ./server")

    assert (status, "set spec.runtime.protocol to http or lambda" in err) == (Exit.USAGE_ERROR, True)


def test_run_starts_only_one_program(cli):
    write_files(
        ".", IN_DOCKERFILE, {"function.yaml": "spec: {runtime: {protocol: http}}\nfunctions: {a: {}, b: {}}"}
    )
    status, _, err = cli("dev --run ./server")
    assert (status, "a, b each have a protocol" in err) == (Exit.USAGE_ERROR, True)


@pytest.mark.long
@needs("go")
def test_run_starts_the_program_next_to_the_other_functions(start_dev, monkeypatch):
    monkeypatch.setenv("HOME", OWN_ENVIRONMENT["HOME"])
    server = {"a/Dockerfile": "FROM base", "a/function.yaml": "spec: {runtime: {protocol: http}}"}
    dev = start_dev(server | handlers("b/parser.py"), "--run", f"{sys.executable} {FOLDER}/server.py")
    assert json.loads(post(f"{dev.url('a')}/page")[1])["folder"] == str(dev.folder / "a")
    assert post(dev.url("b"), b"{}")[0] == 200
