"""Completion in real shells, at their prompts, and what they are offered."""

import os
import pty
import subprocess
import sys

import pytest

from tests.automation.tables import cases
from tests.kn_lambda.world import ROOT, answer, written
from tests.on_the_path import needs

PROGRAM = f"""#!/bin/sh
[ "$1" = __complete ] || {{ echo "<$*>"; exit; }}
PYTHONPATH={ROOT} exec {sys.executable} -m kn_lambda "$@"
"""
"""Completes as the real one does, and repeats all else."""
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
    """Write the completions into the current folder, in which shells find the program too."""
    found = {f"script.{shell}": cli(f"completion {shell}").out for shell in ("bash", "zsh", "fish")}
    written(here, found, {"functions/_kn-lambda": found["script.zsh"], "kn-lambda": PROGRAM})
    written(here, "event.json place/file")
    (here / "kn-lambda").chmod(0o755)
    monkeypatch.setenv("PATH", str(here), prepend=":")
    monkeypatch.setenv("TERM", "dumb")


@pytest.mark.parametrize(
    ("shell", "start"),
    [
        pytest.param("bash --norc -i", "source ./script.bash", marks=needs("bash")),
        pytest.param("zsh -f -i", "source ./script.zsh", marks=needs("zsh")),
        pytest.param("zsh -f -i", BY_NAME, marks=needs("zsh")),
    ],
)
def test_a_shell_completes_what_is_typed(shell, start, scripts):
    def seen_after(keys, until):
        os.write(ours, keys.encode())
        seen = ""
        while until not in seen:
            seen += os.read(ours, 4096).decode(errors="replace")
        return seen

    ours, terminal = pty.openpty()
    with subprocess.Popen(shell.split(), stdin=terminal, stdout=terminal, stderr=terminal) as process:
        os.close(terminal)
        try:
            seen_after(f"{start}; echo rea''dy\n", "ready")
            for begun, whole in TYPED.items():
                assert f"<{whole}" in seen_after(f"kn-lambda {begun}\t\n", ">")
        finally:
            process.kill()
            os.close(ours)


@needs("fish")
@cases(("dep", "deploy"), ("context use ", "local"), ("invoke f @ev", "@event.json"), ("deploy pl", "place/"))
def test_fish_offers_the_same(begun, offered, scripts):
    command = f"source script.fish; complete -C 'kn-lambda {begun}'"
    told = subprocess.check_output(["fish", "-c", command], text=True)
    assert [line.partition("\t")[0] for line in told.splitlines()] == [offered]


@cases(
    ("get ''", "acme/hello hello other"),
    ("get he", "hello"),
    ("get shop/h", "shop/hello"),
    ("get hello ''", ""),
    ("delete hello ot", "other"),
    ("rollback --reason text he", "hello"),
    ("send a.type --subject he", "hello"),
    ("dead show ''", "abc123"),
    ("runs retry ''", "f00"),
    ("runs callback f00f00 ''", "asks"),
    ("runs retry f00f00 --from ''", "asks done"),
    ("ls -o j", "json"),
    ("status --wa", "--watch"),
    ("build l", "list logs ls"),
    ("env pre", "preview"),
    ("nothing ''", ""),
)
def test_names_are_offered_where_they_are_wanted(words, offered, cli, server):
    names = [("shop", "hello"), ("shop", "other"), ("acme", "hello")]
    asks, done = ({"name": name, "state": name} for name in ("asks", "done"))
    run = answer(waits_for=[asks], steps=[done, asks, {"name": None}])
    lists = answer(
        functions=[{"third_party_id": one, "parser_id": two, "phase": "ready"} for one, two in names],
        letters=[{"id": "abc123", "subject": "hello", "cause": "timeout"}],
        runs=[{"id": "f00", "error": {"message": "two\nlines"}}],
        **{"continue": ""},
    )
    server.handler = lambda request: run if request.target == "/runs/f00f00" else lists
    status, out, _ = cli(f"__complete {words}")
    assert (status, [line.partition("\t")[0] for line in out.splitlines()]) == (0, offered.split())
