"""Plans as text, and what is said of changes that wait."""

import json

import pytest

from kn_lambda.errors import Exit
from kn_lambda.output import Output
from kn_lambda.plans import change, show_plan, told

PLAN = {
    "plan_id": "plan-1",
    "message": "planned",
    "summary": [
        {"about": "code", "text": "2 lines differ", "attention": False},
        {"about": "cost", "text": "$3 more a month", "attention": True},
        {"about": "cost", "text": "of 5 instances", "attention": False},
    ],
}


def test_lines_about_the_same_stand_below_each_other(capsys):
    show_plan(PLAN, Output())
    assert capsys.readouterr().out == ("code  2 lines differ\ncost  $3 more a month\n      of 5 instances\n")


@pytest.mark.parametrize(
    ("answer", "status", "said"),
    [
        ({"status": "planned", "changes": [1]}, Exit.DONE, "to make just this change: --plan-id plan-1"),
        ({"status": "parked", "gates": ["cost"]}, Exit.WAITS, "somebody else: kn-lambda approve plan-1\n"),
    ],
)
def test_a_change_that_was_not_made_says_how_to_make_it(answer, status, said, capsys):
    assert told({**PLAN, **answer}, Output(), ["demo/hello"]) == status
    assert said in capsys.readouterr().err


def test_a_change_is_a_command_with_its_reason(server, service):
    class Given:
        reason, id, plan, plan_id = "too slow", "e-1", False, "plan-1"

    server.answers = [(200, {}, b'{"status": "done"}')]

    assert change(service, "function.promote", {"percent": 5}, Given, "demo/hello") == {"status": "done"}

    sent = json.loads(server.seen[0][3])
    assert (sent["type"], sent["id"]) == ("io.knative.lambda.command.function.promote", "e-1")
    assert (sent["planid"], sent["data"]) == ("plan-1", {"percent": 5, "reason": "too slow"})
