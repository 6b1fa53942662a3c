"""Tests the line numbers and titles on plan pages."""

import pytest

from automation.functions.texts import describe_intent
from service.console.diff_lines import number_lines


def test_diff_lines_have_file_line_numbers():
    hunks = ["@@ -1,2 +1,2 @@", " a", "-b", "+c", "@@ -9 +9,2 @@", " x", "+y"]

    assert [tuple(line) for line in number_lines(hunks)] == [
        ("span", 1, "a"),
        ("del", 2, "b"),
        ("ins", 2, "c"),
        ("span", None, ""),
        ("span", 9, "x"),
        ("ins", 10, "y"),
    ]


@pytest.mark.parametrize(
    ("kind", "plan", "wish"),
    [
        ("network.notifi.lambda.service.delete", None, "delete a/b"),
        (
            "io.knative.lambda.command.function.rollback",
            {"reply": {"restored": 2}},
            "roll back to revision 2 of a/b",
        ),
        ("io.knative.lambda.command.service.update", {"revision_after": 3}, "deploy revision 3 of a/b"),
        (
            "io.knative.lambda.command.service.update",
            {"configuration": {}},
            "send command.service.update for a/b",
        ),
        (
            "io.knative.lambda.command.service.update",
            {"configuration": {"after": 1}},
            "change the settings of a/b",
        ),
    ],
)
def test_plan_title_states_intended_result(kind, plan, wish):
    assert describe_intent(kind, plan, "a/b") == wish
    assert f"{describe_intent(kind, plan)} " in wish
