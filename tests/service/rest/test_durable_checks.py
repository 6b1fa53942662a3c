"""`runs check` and `runs move` in a terminal, for runs on earlier revisions."""

import asyncio
import os
import re
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
import uvicorn
from starlette.applications import Starlette
from starlette.routing import Route

from automation.durable.runs import DurableRuns
from kn_lambda.__main__ import main
from kn_lambda.client import Service
from kn_lambda.commands.runs_check import suggest_check, tell_waiting
from kn_lambda.output import Output
from kn_lambda.settings import find
from service.rest import durable_runs
from tests.automation.durable.test_durable_checks import Shop, newer, order, renamed


@pytest.fixture
async def shop(monkeypatch):
    """A shop behind a server, whose address commands know."""
    found = Shop()
    runs = DurableRuns(found.functions.executions, found.functions, 1)
    automation = SimpleNamespace(durable_runs=runs, durable_checks=found.checks)

    def handled(endpoint):
        async def handle(request):
            request.state.holder = SimpleNamespace(name="ada")
            return await endpoint.handle(request)

        return Route(endpoint.path, handle, methods=[endpoint.method])

    app = Starlette(routes=[handled(one) for one in durable_runs.endpoints(automation)])
    server = uvicorn.Server(uvicorn.Config(app, port=0, lifespan="off", log_config=None))
    serving = asyncio.create_task(server.serve())
    while not server.started:
        await asyncio.sleep(0.01)
    port = server.servers[0].sockets[0].getsockname()[1]
    monkeypatch.setenv("KN_LAMBDA_SERVER", f"http://127.0.0.1:{port}")
    monkeypatch.setenv("KN_LAMBDA_TOKEN", "t")
    yield found
    server.should_exit = server.force_exit = True
    await serving
    found.close()


@pytest.fixture
def kn(capsys):
    """Run a command; return its lines of output, with single spaces, and what it says."""

    async def run(*words):
        assert await asyncio.to_thread(main, list(words)) == 0
        told = capsys.readouterr()
        return re.sub(" +", " ", told.out).splitlines(), told.err

    return run


async def test_a_check_lists_runs_that_could_go_on_and_errors_of_the_others(shop, kn):
    shop.begin("a1", {"price": 5})
    shop.begin("a2", {})
    shop.deploy(newer)

    rows, said = await kn("runs", "check", "acme/f")

    assert rows[0] == "VERDICT RUNS REVISION ONE OF THEM WHY"
    assert sorted(rows[1:]) == [
        'continues 1 1 a1 next: step "ship"',
        "fails later 1 1 a2 KeyError: 'price'",
    ]
    assert said == (
        "2 runs wait on earlier revisions, and end there; replayed on revision 2: 2\n"
        "  next: kn-lambda runs move acme/f\n"
    )


async def test_runs_that_can_go_on_are_moved_and_a_plan_moves_none(shop, kn):
    shop.begin("a1", {"price": 5})
    shop.begin("a2", {})
    shop.deploy(newer)

    await kn("runs", "move", "acme/f", "--plan")
    assert shop.on("a1") == 1
    rows, said = await kn("runs", "move", "acme/f")

    assert rows[1:] == ["fails later 1 1 a2 KeyError: 'price'"]
    assert said == "moved to revision 2: 1 of 2 runs\n"
    assert (shop.on("a1"), shop.on("a2")) == (2, 1)


RENAMED = """
from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration

@durable_execution
def handler(event, context):
    paid = context.step(lambda _: open("effect", "w"), name="%s")
    context.wait(Duration.from_seconds(60), name="cool")
    price = paid["price"]
    return context.step(lambda _: price, name="dispatch")
"""


@pytest.fixture
def folder(tmp_path):
    """A folder of a function whose packages are those of the tests."""
    python = tmp_path / "f" / ".venv" / "bin" / "python"
    python.parent.mkdir(parents=True)
    python.write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
    python.chmod(0o755)
    return tmp_path / "f"


async def test_code_is_checked_before_it_is_deployed(shop, kn, folder):
    shop.begin("a1", {"price": 5})
    shop.begin("a2", {})
    (folder / "parser.py").write_text(RENAMED % "charge")
    rows, said = await kn("runs", "check", "acme/f", "--code", str(folder))
    assert sorted(rows[1:]) == [
        'continues 1 1 a1 next: step "dispatch"',
        "fails later 1 1 a2 KeyError: 'price'",
    ]
    assert f"2 runs wait; replayed with the code in {folder}: 2" in said

    (folder / "parser.py").write_text(RENAMED % "pay")
    rows, _ = await kn("runs", "check", "acme/f", "--code", str(folder))
    assert rows[1:] == ['breaks 2 1 a1 step "charge" is step "pay" now']
    assert shop.calls == [], "the function that is deployed is not asked"
    assert not list(folder.rglob("effect"))


async def test_code_that_cannot_replay_runs_is_refused_with_the_reason(shop, folder, capsys):
    shop.begin("a1", {})
    (folder / "parser.py").write_text("def handler(event):\n    return event\n")
    assert await asyncio.to_thread(main, ["runs", "check", "acme/f", "--code", str(folder)]) == 1
    assert "the function in f cannot replay runs: its handler itself has to have" in capsys.readouterr().err


async def test_a_check_without_runs_to_move_suggests_no_move(shop, kn):
    shop.deploy(order)

    assert await kn("runs", "check", "acme/f") == ([], "no run of acme/f waits on an earlier revision\n")

    shop.begin("a1", {})
    shop.deploy(renamed)
    _, said = await kn("runs", "check", "acme/f")
    assert "runs move" not in said


@pytest.mark.parametrize(
    ("about", "image", "said"),
    [
        ("runs", "", "go on with this code: kn-lambda runs check acme/f --code 'my f'\n"),
        ("runs", "registry.test/f:1", ""),
        ("code", "", ""),
    ],
)
def test_a_plan_with_runs_that_wait_suggests_a_check(about, image, said, capsys):
    given = SimpleNamespace(image=image, folder="my f")
    suggest_check({"summary": [{"about": about}]}, given, "acme/f", Output())
    assert capsys.readouterr().err.partition("which could ")[2] == said


async def test_a_deployment_says_that_runs_end_where_they_began(shop, capsys):
    shop.begin("a1", {})

    service = Service(find({}, os.environ, Path()))
    for revision in (1, 2):
        await asyncio.to_thread(tell_waiting, service, "acme/f", revision, Output())

    assert capsys.readouterr().err == (
        "1 run waits on an earlier revision, and ends there\n"
        "  to see which could go on with this one: kn-lambda runs check acme/f\n"
    )
