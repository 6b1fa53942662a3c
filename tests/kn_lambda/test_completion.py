"""Tests completion in real shells, and the candidates that it offers."""

import os
import pty
import subprocess
import sys
from unittest.mock import Mock

import pytest

from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import ROOT, json_response, write_files
from tests.support.on_the_path import needs

PROGRAM = f"""#!/bin/sh
[ "$1" = __complete ] || {{ echo "<$*>"; exit; }}
PYTHONPATH={ROOT} exec {sys.executable} -m kn_lambda "$@"
"""
"""A stub that completes like the real CLI and echoes any other command."""
BY_NAME = "fpath=($PWD/functions $fpath); autoload -U compinit; compinit -u"
TYPED = {
    "dep": "deploy",
    "build lo": "build logs",
    "deploy --can": "deploy --canary",
    "context use lo": "context use local",
    "invoke f @ev": "invoke f @event.json",
    "deploy pl": "deploy place",
}


@pytest.fixture
def scripts(cli, here, monkeypatch):
    """Writes the completion scripts and the stub to the current folder, and puts it on the PATH."""
    completions = {f"script.{shell}": cli(f"completion {shell}").out for shell in ("bash", "zsh", "fish")}
    write_files(here, completions, {"functions/_kn-lambda": completions["script.zsh"], "kn-lambda": PROGRAM})
    write_files(here, "event.json place/file")
    (here / "kn-lambda").chmod(0o755)
    monkeypatch.setenv("PATH", str(here), prepend=":")
    monkeypatch.setenv("TERM", "dumb")


@pytest.mark.parametrize(
    ("shell", "start", "typed"),
    [
        pytest.param("bash --norc -i", "source ./script.bash", TYPED, marks=needs("bash")),
        pytest.param("zsh -f -i", "source ./script.zsh", TYPED, marks=needs("zsh")),
        # The same script is only loaded in another way.
        pytest.param(
            "zsh -f -i", BY_NAME, {"dep": "deploy", "deploy pl": "deploy place"}, marks=needs("zsh")
        ),
    ],
)
def test_shell_completes_input(shell, start, typed, scripts):
    def seen_after(keys, until):
        os.write(controller, keys.encode())
        seen = ""
        while until not in seen:
            seen += os.read(controller, 4096).decode(errors="replace")
        return seen

    controller, terminal = pty.openpty()
    with subprocess.Popen(shell.split(), stdin=terminal, stdout=terminal, stderr=terminal) as process:
        os.close(terminal)
        try:
            seen_after(f"{start}; echo rea''dy\n", "ready")
            for prefix, completed in typed.items():
                assert f"<{completed}" in seen_after(f"kn-lambda {prefix}\t\n", ">")
        finally:
            process.kill()
            os.close(controller)


@needs("fish")
@cases(("dep", "deploy"), ("context use ", "local"), ("invoke f @ev", "@event.json"), ("deploy pl", "place/"))
def test_fish_completes_input(begun, offered, scripts):
    command = f"source script.fish; complete -C 'kn-lambda {begun}'"
    output = subprocess.check_output(["fish", "-c", command], text=True)
    assert [line.partition("\t")[0] for line in output.splitlines()] == [offered]


@cases(
    ("describe ''", "acme/hello hello other"),
    ("describe he", "hello"),
    ("describe shop/h", "shop/hello"),
    ("describe hello ''", ""),
    ("delete hello ot", "other"),
    ("rollback --reason text he", "hello"),
    ("send a.type --subject he", "hello"),
    ("dlq show ''", "abc123"),
    ("runs retry ''", "f00"),
    ("runs callback f00f00 ''", "asks"),
    ("runs retry f00f00 --from ''", "asks done"),
    ("ls -o j", "json"),
    ("status --wa", "--watch"),
    ("build l", "list logs ls"),
    ("env pre", "preview"),
    ("nothing ''", ""),
)
def test_completes_resource_names(words, offered, cli, server, monkeypatch):
    # The command's alarm would end this process, and replace that of pytest-timeout.
    monkeypatch.setattr("kn_lambda.commands.completion.signal", Mock())
    names = [("shop", "hello"), ("shop", "other"), ("acme", "hello")]
    asks, done = ({"name": name, "state": name} for name in ("asks", "done"))
    run = json_response(waits_for=[asks], steps=[done, asks, {"name": None}])
    lists = json_response(
        functions=[
            {"third_party_id": tenant, "parser_id": function, "phase": "ready"} for tenant, function in names
        ],
        letters=[{"id": "abc123", "subject": "hello", "cause": "timeout"}],
        runs=[{"id": "f00", "kind": "call", "state": "failed", "error": {"message": "two\nlines"}}],
        **{"continue": ""},
    )
    server.handler = lambda request: run if request.target == "/runs/f00f00" else lists
    status, out, _ = cli(f"__complete {words}")
    assert (status, [line.partition("\t")[0] for line in out.splitlines()]) == (0, offered.split())
