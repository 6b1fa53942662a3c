"""Tests `runs check` and `runs move` for runs on earlier revisions."""

import asyncio
import contextlib
import os
import re
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from automation.durable.runs import DurableRuns
from kn_lambda.api.client import Service
from kn_lambda.commands.runs_check import print_waiting_runs, suggest_check
from kn_lambda.config.settings import resolve_settings
from kn_lambda.terminal.output import Output
from tests.automation.durable.sample_function import SampleFunction, newer, renamed
from tests.automation.tables import cases
from tests.service.rest_harness import TOKEN

FAILS = "fails later 1 1 a2 KeyError: 'price'"
CODE = """
from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration

@durable_execution
def handler(event, context):
    paid = context.step(lambda _: open("effect", "w"), name="charge")
    context.wait(Duration.from_seconds(60), name="cool")
    price = paid["price"]
    return context.step(lambda _: price, name="dispatch")
"""


@pytest.fixture
async def shop(serve, automation, tokens, terminal):
    """A shop behind a server, whose address commands know."""
    with contextlib.closing(SampleFunction()) as shop:
        automation.durable_runs = DurableRuns(shop.executions, shop.functions, 1)
        automation.durable_checks = shop.checks
        tokens.write_text(f"{TOKEN} rights=operate,data")
        shop.kn = await terminal(serve(api_tokens_file=tokens))
        yield shop


@pytest.fixture
def runs(shop):
    """Runs a command for acme/f. Returns its sorted, normalized table rows and its stderr."""

    async def runs(command, *flags, status=0):
        exit_status, table, stderr = await shop.kn("runs", command, "acme/f", *flags)
        assert exit_status == status
        head, *rows = re.sub(" +", " ", table).splitlines() or [None]
        assert head in (None, "VERDICT RUNS REVISION EXAMPLE DETAILS")
        return sorted(rows), stderr

    return runs


async def test_lists_and_moves_compatible_runs(shop, runs):
    assert await runs("check") == ([], "acme/f has no runs waiting on an earlier revision\n")
    shop.begin(a1={"price": 5}, a2={})
    shop.deploy(renamed)
    rows, stderr = await runs("check")
    assert (rows, "runs move" in stderr) == (['breaks 2 1 a1 step "charge" is now step "pay"'], False)
    shop.deploy(newer)

    assert await runs("check") == (
        ['continues 1 1 a1 next: step "ship"', FAILS],
        "2 runs are waiting on earlier revisions and will finish there; replayed on revision 2: 2\n"
        "  next: kn-lambda runs move acme/f\n",
    )
    await runs("move", "--dry-run")
    assert shop.on("a1") == 1
    assert await runs("move") == (
        [FAILS],
        "target: tenant acme, stage production\nmoved to revision 2: 1 of 2 runs\n",
    )
    assert (shop.on("a1"), shop.on("a2")) == (2, 1)


async def test_checks_local_code_before_deploy(shop, runs, tmp_path):
    python = tmp_path / "f" / ".venv" / "bin" / "python"
    python.parent.mkdir(parents=True)
    python.write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
    python.chmod(0o755)
    shop.begin(a1={"price": 5}, a2={})

    (tmp_path / "f" / "parser.py").write_text(CODE)
    rows, stderr = await runs("check", "--code", f"{tmp_path}/f")
    assert rows == ['continues 1 1 a1 next: step "dispatch"', FAILS]
    assert f"2 runs are waiting; replayed with the code in {tmp_path}/f: 2" in stderr
    assert (shop.calls, list(tmp_path.rglob("effect"))) == ([], [])

    (tmp_path / "f" / "parser.py").write_text("def handler(event):\n    return event\n")
    _, stderr = await runs("check", "--code", f"{tmp_path}/f", status=1)
    assert "the function in f cannot replay runs: the handler itself must be decorated" in stderr


@cases(
    ("runs", "", "are compatible with this code: kn-lambda runs check acme/f --code 'my f'\n"),
    ("runs", "registry.test/f:1", ""),
    ("code", "", ""),
)
def test_plan_with_waiting_runs_suggests_check(about, image, reported, capsys):
    arguments = SimpleNamespace(image=image, folder="my f")
    suggest_check({"summary": [{"about": about}]}, arguments, "acme/f", Output())
    assert capsys.readouterr().err.partition("which waiting runs ")[2] == reported


async def test_deploy_reports_runs_on_earlier_revisions(shop, capsys):
    shop.begin(a1={})

    service = Service(resolve_settings({}, os.environ, Path()))
    for revision in (1, 2):
        function = {"revision": revision, "revisions": [{"configuration": {"durable": {}}}] * revision}
        await asyncio.to_thread(print_waiting_runs, service, "acme/f", function, Output())

    assert capsys.readouterr().err == (
        "1 run is waiting on an earlier revision and will finish there\n"
        "  to check which are compatible with this revision: kn-lambda runs check acme/f\n"
    )
