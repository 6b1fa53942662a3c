"""The tree of resources: events in, lines out."""

from typing import Any

from engine.cli.display import summary
from engine.cli.display.tree import DisplayOptions
from engine.state import urns
from engine.tests.cli.display.story import Story, urn


def test_a_running_operation_is_a_tree_with_times() -> None:
    story = Story().begin("stack", "same").do("group", "create").wait(3.4)
    story.begin("inner", "create", urn=urn("inner", parent=urn("group")), parent=urn("group")).wait(2.2)

    assert story.tree() == [
        "     Type                    Name      Status           Info",
        "     pulumi:pulumi:Stack     shop-dev  running",
        " +   └─ fake:index:Thing     group     created (0.00s)",
        " +      └─ fake:index:Thing  inner     creating (2s)",
    ]


def test_unchanged_resources_are_shown_on_request_or_above_shown_children() -> None:
    story = Story().do("group", "same").do("other", "same")
    story.do("inner", "update", urn=urn("inner", parent=urn("group")), parent=urn("group"))

    assert [line.split()[-2:-1] for line in story.tree()[2:]] != []
    assert not any("other" in line for line in story.tree())
    assert any("group" in line for line in story.tree())
    assert any("other" in line for line in story.tree(show_sames=True))


def test_default_providers_are_never_shown() -> None:
    provider = urns.make("dev", "shop", "", "pulumi:providers:fake", "default_1_0_0")
    story = Story().do("default", "create", urn=provider)

    assert not any("default" in line for line in story.tree(show_sames=True))


def test_a_replacement_is_one_row_that_says_why() -> None:
    story = Story(preview=True)
    why: dict[str, Any] = {
        "old": {"inputs": {"name": "a", "size": 1}},
        "new": {"inputs": {"name": "b", "size": 2}},
        "keys": ["name"],
        "diffs": ["name", "size"],
    }
    for op in ("create-replacement", "replace"):
        story.do("thing", op, **why)
    story.do("thing", "delete-replaced").finish(replace=1)

    line = story.tree()[-1]
    assert " +- " in line
    assert "replace" in line
    assert "[diff: ~name,size]; name cannot be changed in place" in line


def test_resources_are_shown_during_a_refresh_only_while_they_are_read() -> None:
    story = Story().begin("thing", "refresh").begin("other", "refresh")
    assert [line.split()[-1] for line in story.tree()[2:]] == ["(0s)", "(0s)"]

    story.end("thing", "update", old={"inputs": {"a": 1}}, new={"inputs": {"a": 2}}).finish(update=1)

    assert len(story.tree()) == 3
    assert "updated (0.00s)  [diff: ~a]" in story.tree()[-1]
    assert not any("refresh" in line.plain for line in summary.differences(story.board, DisplayOptions()))


def test_steps_without_an_end_are_shown_as_interrupted() -> None:
    story = Story().begin("thing", "create").finish()

    assert "creating (interrupted)" in story.tree()[-1]


def test_a_screen_too_small_shows_what_is_at_work() -> None:
    story = Story()
    for number in range(40):
        story.do(f"thing-{number}", "create")
    story.begin("slow", "create")

    shown = story.tree(height=10)

    assert len(shown) <= 10
    assert any("slow" in line for line in shown)
    assert shown[-1].strip() == "… and 34 more"


def test_a_step_that_was_not_previewed_is_told() -> None:
    previewed = Story(preview=True).do("thing", "create").do("other", "update").board.plan()
    story = Story(planned=previewed).begin("thing", "create").begin("other", "replace")

    assert "this step was not in the preview: replace" in story.tree()[-1]
    assert sum("not in the preview" in line for line in story.tree()) == 1
