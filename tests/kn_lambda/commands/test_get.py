"""What `get` says of a function."""

from dataclasses import replace

import pytest

from automation.functions.description import describe
from automation.functions.state import BuildStatus
from kn_lambda.commands.get import _summary
from kn_lambda.conditions import status_of
from kn_lambda.errors import Exit
from kn_lambda.main import main
from kn_lambda.output import Output
from tests.automation import worlds
from tests.kn_lambda.scripted_service import answer


def test_the_build_of_a_function_is_that_of_the_revision_that_runs_again():
    state = worlds.grown()
    newest, older = state.deployment, replace(state.deployment, number=1, build_id="build-older")
    state = replace(state, build=worlds.build("v3", BuildStatus.SUCCEEDED), previous=(older,))

    def shown(state):
        found = describe(state)
        lines = _summary("a/f", found, status_of(found), Output()).splitlines()
        return next(line for line in lines if line.startswith("build "))

    assert newest.build_id in shown(state)
    assert "build-older succeeded" in shown(
        replace(state, deployment=replace(newest, build_id="build-older", restored=1))
    )
    assert "running" in shown(replace(state, build=worlds.build("v4")))


@pytest.mark.parametrize(
    ("said", "meant"), [("invoice-mailr", " (did you mean demo/invoice-mailer?)"), ("x", "")]
)
def test_a_mistyped_name_leads_to_the_function_like_it(server, capsys, said, meant):
    listed = [{"third_party_id": "demo", "parser_id": "invoice-mailer"}]
    missing = answer(404, error=f"there is no function demo/{said}; GET /functions lists all")
    server.answers = [missing, answer(functions=listed)]

    assert main(["get", f"demo/{said}", "--server", server.url]) == Exit.UNKNOWN

    assert f"there is no function demo/{said}{meant}" in capsys.readouterr().err


@pytest.mark.parametrize("words", ["get", "promote", "rollback", "delete --yes"])
def test_a_function_that_is_not_there_leads_to_the_list(server, capsys, words):
    server.answers = [answer(404, error="there is none")]

    assert main([*words.split(), "demo/nope", "--server", server.url]) == Exit.UNKNOWN

    assert "see: kn-lambda ls" in capsys.readouterr().err
    assert [method for method, *_ in server.seen] == ["GET"]
