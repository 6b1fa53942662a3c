"""Rendering of the resource tree from engine events."""

from typing import Any

from engine.cli.display import summary
from engine.cli.display.tree import DisplayOptions
from engine.state import urns
from engine.tests.cli.display.event_feed import EventFeed, urn


def test_tree_shows_status_and_duration() -> None:
    feed = EventFeed().begin("stack", "same").do("group", "create").wait(3.4)
    feed.begin("inner", "create", urn=urn("inner", parent=urn("group")), parent=urn("group")).wait(2.2)

    assert feed.tree() == [
        "     Type                    Name      Status           Info",
        "     pulumi:pulumi:Stack     shop-dev  running",
        " +   └─ fake:index:Thing     group     created (0.00s)",
        " +      └─ fake:index:Thing  inner     creating (2s)",
    ]


def test_hides_unchanged_resources_by_default() -> None:
    feed = EventFeed().do("group", "same").do("other", "same")
    feed.do("inner", "update", urn=urn("inner", parent=urn("group")), parent=urn("group"))

    assert [line.split()[-2:-1] for line in feed.tree()[2:]] != []
    assert not any("other" in line for line in feed.tree())
    assert any("group" in line for line in feed.tree())
    assert any("other" in line for line in feed.tree(show_sames=True))


def test_default_providers_are_never_shown() -> None:
    provider = urns.make("dev", "shop", "", "pulumi:providers:fake", "default_1_0_0")
    feed = EventFeed().do("default", "create", urn=provider)

    assert not any("default" in line for line in feed.tree(show_sames=True))


def test_replacement_is_one_row_with_reason() -> None:
    feed = EventFeed(preview=True)
    metadata: dict[str, Any] = {
        "old": {"inputs": {"name": "a", "size": 1}},
        "new": {"inputs": {"name": "b", "size": 2}},
        "keys": ["name"],
        "diffs": ["name", "size"],
    }
    for op in ("create-replacement", "replace"):
        feed.do("thing", op, **metadata)
    feed.do("thing", "delete-replaced").finish(replace=1)

    line = feed.tree()[-1]
    assert " +- " in line
    assert "replace" in line
    assert "[diff: ~name,size]; name cannot be changed in place" in line


def test_refresh_rows_disappear_when_unchanged() -> None:
    feed = EventFeed().begin("thing", "refresh").begin("other", "refresh")
    assert [line.split()[-1] for line in feed.tree()[2:]] == ["(0s)", "(0s)"]

    feed.end("thing", "update", old={"inputs": {"a": 1}}, new={"inputs": {"a": 2}}).finish(update=1)

    assert len(feed.tree()) == 3
    assert "updated (0.00s)  [diff: ~a]" in feed.tree()[-1]
    assert not any("refresh" in line.plain for line in summary.differences(feed.board, DisplayOptions()))


def test_unfinished_steps_show_as_interrupted() -> None:
    feed = EventFeed().begin("thing", "create").finish()

    assert "creating (interrupted)" in feed.tree()[-1]


def test_small_screen_shows_running_steps() -> None:
    feed = EventFeed()
    for number in range(40):
        feed.do(f"thing-{number}", "create")
    feed.begin("slow", "create")

    lines = feed.tree(height=10)

    assert len(lines) <= 10
    assert any("slow" in line for line in lines)
    assert lines[-1].strip() == "… and 34 more"


def test_flags_step_missing_from_preview() -> None:
    previewed = EventFeed(preview=True).do("thing", "create").do("other", "update").board.plan()
    feed = EventFeed(planned=previewed).begin("thing", "create").begin("other", "replace")

    assert "this step was not in the preview: replace" in feed.tree()[-1]
    assert sum("not in the preview" in line for line in feed.tree()) == 1
