"""Rows: a resource's step with its messages."""

from engine.cli.display import summary
from engine.cli.display.tree import DisplayOptions
from engine.tests.cli.display.story import Story


def test_messages_of_a_step_stand_beside_it_while_it_runs() -> None:
    story = Story().begin("thing", "create").say("waiting for pods", name="thing", ephemeral=True)

    assert story.tree()[-1].endswith("waiting for pods")
    story.end("thing", "create").finish(create=1)
    assert "waiting" not in story.tree()[-1]
    assert summary.diagnostics(story.board, DisplayOptions()) == []


def test_progress_of_a_step_is_gone_once_it_has_ended() -> None:
    story = Story().begin("a", "update").say("not equal yet", name="a", ephemeral=True)
    assert "not equal yet" in story.tree()[-1]

    assert "not equal yet" not in "".join(story.end("a", "update").tree())


def test_a_program_cannot_draw_over_the_display() -> None:
    story = Story().say("\x1b[2J\x1b[31mred\x1b[0m\x07 alert\x1b]0;title\x07\r")

    assert [line.plain for line in summary.diagnostics(story.board, DisplayOptions())][2] == "    red alert"
