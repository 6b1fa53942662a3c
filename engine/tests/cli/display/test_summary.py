"""The summary at the end: outputs, messages and counts."""

from engine.cli.display import summary
from engine.cli.display.tree import DisplayOptions
from engine.tests.cli.display.story import Story
from engine.values.signatures import SECRET, SIGNATURE

SECRETED = {SIGNATURE: SECRET, "ciphertext": "[secret]"}


def test_a_failure_stands_out_and_is_explained_at_the_end() -> None:
    story = (
        Story().begin("thing", "create").say("no room\nat all", "error", name="thing").fail("thing", "create")
    )
    story.finish()

    assert "**creating failed**" in story.tree()[-1]
    assert [line.plain for line in summary.final_report(story.board, DisplayOptions(), outputs=True)][:4] == [
        "Diagnostics:",
        "  fake:index:Thing (thing):",
        "    error: no room",
        "    at all",
    ]
    assert "    1 errored" in [line.plain for line in summary.summary(story.board)]


def test_a_preview_tells_of_outputs_that_change_alone() -> None:
    old = {"outputs": {"same": 1, "other": 1}}
    changing = Story(preview=True).do("stack", "same", old=old, new={"outputs": {"same": 1, "other": 2}})
    unchanged = Story(preview=True).do("stack", "same", old=old, new=old)

    assert [line.plain for line in summary.output_lines(changing.board)] == [
        "Outputs:",
        "  ~ other: 1 => 2",
        "",
    ]
    assert summary.output_lines(unchanged.board) == []


def test_the_summary_counts_in_pulumis_words() -> None:
    lines = [line.plain for line in summary.summary(Story().finish(create=2, update=1, same=3, read=4).board)]

    assert lines == [
        "Resources:",
        "    + 2 created",
        "    ~ 1 updated",
        "    3 changes. 3 unchanged",
        "",
        "Duration: 1m1s",
        "",
    ]


def test_a_preview_says_what_it_would_do() -> None:
    lines = [line.plain for line in summary.summary(Story(preview=True).finish(delete=1).board)]

    assert lines == ["Resources:", "    - 1 to delete", ""]


def test_outputs_show_what_changes_and_hide_secrets() -> None:
    story = Story().begin("stack", "same")
    old = {"outputs": {"a": 1, "gone": "x", "password": SECRETED, "kept": True}}
    new = {"outputs": {"a": 2, "fresh": [1], "password": SECRETED, "kept": True}}
    story.end("stack", "same", old=old, new=new)

    assert [line.plain for line in summary.output_lines(story.board)] == [
        "Outputs:",
        "  ~ a       : 1 => 2",
        "  + fresh   : [1]",
        '  - gone    : "x"',
        "    kept    : true",
        "    password: [secret]",
        "",
    ]
