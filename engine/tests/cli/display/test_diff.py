"""Rendering of resource diffs."""

from typing import Any

from engine.cli.display import diff, summary
from engine.cli.display.tree import DisplayOptions
from engine.tests.cli.display.event_feed import EventFeed, urn
from engine.values.signatures import SECRET, SIGNATURE, UNKNOWN_TEXT

MASKED_SECRET = {SIGNATURE: SECRET, "ciphertext": "[secret]"}


def differences(**metadata: Any) -> list[str]:
    feed = EventFeed().do("thing", metadata.pop("op", "update"), **metadata)
    return [line.plain for line in summary.differences(feed.board, DisplayOptions())]


def test_diff_shows_old_and_new_values() -> None:
    lines = differences(
        old={"id": "t-1", "inputs": {"a": {"b": [1, 2]}, "same": 1, "gone": "x"}},
        new={"inputs": {"a": {"b": [1, 3]}, "same": 1, "fresh": UNKNOWN_TEXT}},
    )

    assert lines == [
        "    ~ fake:index:Thing: (update)",
        "        [id=t-1]",
        f"        [urn={urn('thing')}]",
        "      ~ a.b[1]: 2 => 3",
        '      - gone: "x"',
        "      + fresh: [unknown]",
    ]


def test_uses_detailed_diff_from_provider() -> None:
    lines = differences(
        op="replace",
        old={"inputs": {"n": 1}, "outputs": {"n": 1, "status": "old"}},
        new={"inputs": {"n": 2, "status": "new"}},
        keys=["n"],
        detailedDiff={
            "n": {"diffKind": "update-replace", "inputDiff": True},
            "status": {"diffKind": "update", "inputDiff": False},
        },
    )

    assert lines[2:] == [
        "        [replaced because n cannot be changed in place]",
        "      ~ n: 1 => 2  (replaces)",
        '      ~ status: "old" => "new"',
    ]


def test_changed_secret_is_masked() -> None:
    lines = differences(
        old={"inputs": {"token": MASKED_SECRET}}, new={"inputs": {"token": MASKED_SECRET}}, diffs=["token"]
    )

    assert lines[-1] == "      ~ token: [secret] => [secret]"


def test_multiline_strings_show_line_diff() -> None:
    lines = differences(old={"inputs": {"t": "a\nb\nc\n"}}, new={"inputs": {"t": "a\nB\nc\n"}})

    assert [line.strip() for line in lines[-5:]] == ["@@ -1,3 +1,3 @@", "a", "-b", "+B", "c"]


def test_lists_properties_of_new_resource() -> None:
    lines = differences(
        op="create", new={"inputs": {"name": "x", "n": {"a": [True, None]}, "__defaults": []}}
    )

    assert lines[2:] == ['        name: "x"', "        n   : {a: [true, null]}"]


def test_assets_and_references_have_short_forms() -> None:
    asset = {SIGNATURE: "c44067f5952c0a294b673a41bacd8c17", "hash": "0123456789", "text": "<contents elided>"}

    assert diff.format_value({"a": asset}) == "{a: asset(0123456)}"
