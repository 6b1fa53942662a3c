"""The summary at the end: outputs, messages and counts."""

from engine.cli.display import summary
from engine.cli.display.tree import DisplayOptions
from engine.tests.cli.display.event_feed import EventFeed
from engine.values.signatures import SECRET, SIGNATURE

MASKED_SECRET = {SIGNATURE: SECRET, "ciphertext": "[secret]"}


def test_failure_is_highlighted_and_explained() -> None:
    feed = (
        EventFeed()
        .begin("thing", "create")
        .log("no room\nat all", "error", name="thing")
        .fail("thing", "create")
    )
    feed.finish()

    assert "**creating failed**" in feed.tree()[-1]
    assert [line.plain for line in summary.final_report(feed.board, DisplayOptions(), outputs=True)][:4] == [
        "Diagnostics:",
        "  fake:index:Thing (thing):",
        "    error: no room",
        "    at all",
    ]
    assert "    1 errored" in [line.plain for line in summary.summary(feed.board)]


def test_preview_lists_only_changed_outputs() -> None:
    old = {"outputs": {"same": 1, "other": 1}}
    changing = EventFeed(preview=True).do("stack", "same", old=old, new={"outputs": {"same": 1, "other": 2}})
    unchanged = EventFeed(preview=True).do("stack", "same", old=old, new=old)

    assert [line.plain for line in summary.output_lines(changing.board)] == [
        "Outputs:",
        "  ~ other: 1 => 2",
        "",
    ]
    assert summary.output_lines(unchanged.board) == []


def test_summary_matches_pulumi_format() -> None:
    lines = [
        line.plain for line in summary.summary(EventFeed().finish(create=2, update=1, same=3, read=4).board)
    ]

    assert lines == [
        "Resources:",
        "    + 2 created",
        "    ~ 1 updated",
        "    3 changes. 3 unchanged",
        "",
        "Duration: 1m1s",
        "",
    ]


def test_preview_summary_lists_planned_changes() -> None:
    lines = [line.plain for line in summary.summary(EventFeed(preview=True).finish(delete=1).board)]

    assert lines == ["Resources:", "    - 1 to delete", ""]


def test_outputs_show_changes_and_mask_secrets() -> None:
    feed = EventFeed().begin("stack", "same")
    old = {"outputs": {"a": 1, "gone": "x", "password": MASKED_SECRET, "kept": True}}
    new = {"outputs": {"a": 2, "fresh": [1], "password": MASKED_SECRET, "kept": True}}
    feed.end("stack", "same", old=old, new=new)

    assert [line.plain for line in summary.output_lines(feed.board)] == [
        "Outputs:",
        "  ~ a       : 1 => 2",
        "  + fresh   : [1]",
        '  - gone    : "x"',
        "    kept    : true",
        "    password: [secret]",
        "",
    ]
