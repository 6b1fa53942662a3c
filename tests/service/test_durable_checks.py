"""`runs check` and `runs move` in a terminal, for runs on earlier revisions."""

import asyncio
import contextlib
import os
import re
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from automation.durable.runs import DurableRuns
from kn_lambda.client import Service
from kn_lambda.commands.runs_check import print_waiting_runs, suggest_check
from kn_lambda.output import Output
from kn_lambda.settings import resolve_settings
from tests.automation.durable.shop import Shop, newer, renamed
from tests.automation.tables import cases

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
    with contextlib.closing(Shop()) as shop:
        automation.durable_runs = DurableRuns(shop.executions, shop.functions, 1)
        automation.durable_checks = shop.checks
        shop.kn = await terminal(serve(api_tokens_file=tokens))
        yield shop


@pytest.fixture
def runs(shop):
    """Run a command for acme/f; return the sorted rows of its table, with single spaces, and what it says."""

    async def runs(command, *flags, status=0):
        ended, table, said = await shop.kn("runs", command, "acme/f", *flags)
        assert ended == status
        head, *rows = re.sub(" +", " ", table).splitlines() or [None]
        assert head in (None, "VERDICT RUNS REVISION EXAMPLE DETAILS")
        return sorted(rows), said

    return runs


async def test_runs_that_could_go_on_are_listed_and_moved(shop, runs):
    assert await runs("check") == ([], "acme/f has no runs waiting on an earlier revision\n")
    shop.begin(a1={"price": 5}, a2={})
    shop.deploy(renamed)
    rows, said = await runs("check")
    assert (rows, "runs move" in said) == (['breaks 2 1 a1 step "charge" is now step "pay"'], False)
    shop.deploy(newer)

    assert await runs("check") == (
        ['continues 1 1 a1 next: step "ship"', FAILS],
        "2 runs are waiting on earlier revisions and will finish there; replayed on revision 2: 2\n"
        "  next: kn-lambda runs move acme/f\n",
    )
    await runs("move", "--plan")
    assert shop.on("a1") == 1
    assert await runs("move") == ([FAILS], "moved to revision 2: 1 of 2 runs\n")
    assert (shop.on("a1"), shop.on("a2")) == (2, 1)


async def test_code_is_checked_before_it_is_deployed(shop, runs, tmp_path):
    python = tmp_path / "f" / ".venv" / "bin" / "python"
    python.parent.mkdir(parents=True)
    python.write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
    python.chmod(0o755)
    shop.begin(a1={"price": 5}, a2={})

    (tmp_path / "f" / "parser.py").write_text(CODE)
    rows, said = await runs("check", "--code", f"{tmp_path}/f")
    assert rows == ['continues 1 1 a1 next: step "dispatch"', FAILS]
    assert f"2 runs are waiting; replayed with the code in {tmp_path}/f: 2" in said
    assert (shop.calls, list(tmp_path.rglob("effect"))) == ([], [])

    (tmp_path / "f" / "parser.py").write_text("def handler(event):\n    return event\n")
    _, said = await runs("check", "--code", f"{tmp_path}/f", status=1)
    assert "the function in f cannot replay runs: the handler itself must be decorated" in said


@cases(
    ("runs", "", "are compatible with this code: kn-lambda runs check acme/f --code 'my f'\n"),
    ("runs", "registry.test/f:1", ""),
    ("code", "", ""),
)
def test_a_plan_with_runs_that_wait_suggests_a_check(about, image, said, capsys):
    given = SimpleNamespace(image=image, folder="my f")
    suggest_check({"summary": [{"about": about}]}, given, "acme/f", Output())
    assert capsys.readouterr().err.partition("which waiting runs ")[2] == said


async def test_a_deployment_says_that_runs_end_where_they_began(shop, capsys):
    shop.begin(a1={})

    service = Service(resolve_settings({}, os.environ, Path()))
    for revision in (1, 2):
        await asyncio.to_thread(print_waiting_runs, service, "acme/f", revision, Output())

    assert capsys.readouterr().err == (
        "1 run is waiting on an earlier revision and will finish there\n"
        "  to check which are compatible with this revision: kn-lambda runs check acme/f\n"
    )
