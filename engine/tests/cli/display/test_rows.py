"""Rows: a resource's step with its messages."""

from engine.cli.display import summary
from engine.cli.display.tree import DisplayOptions
from engine.tests.cli.display.event_feed import EventFeed


def test_running_step_shows_ephemeral_message() -> None:
    feed = EventFeed().begin("thing", "create").log("waiting for pods", name="thing", ephemeral=True)

    assert feed.tree()[-1].endswith("waiting for pods")
    feed.end("thing", "create").finish(create=1)
    assert "waiting" not in feed.tree()[-1]
    assert summary.diagnostics(feed.board, DisplayOptions()) == []


def test_finished_step_hides_progress() -> None:
    feed = EventFeed().begin("a", "update").log("not equal yet", name="a", ephemeral=True)
    assert "not equal yet" in feed.tree()[-1]

    assert "not equal yet" not in "".join(feed.end("a", "update").tree())


def test_strips_escape_sequences_from_program_output() -> None:
    feed = EventFeed().log("\x1b[2J\x1b[31mred\x1b[0m\x07 alert\x1b]0;title\x07\r")

    assert [line.plain for line in summary.diagnostics(feed.board, DisplayOptions())][2] == "    red alert"
