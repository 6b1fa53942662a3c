"""Differences as text."""

from typing import Any

from engine.cli.display import diff, summary
from engine.cli.display.tree import DisplayOptions
from engine.tests.cli.display.story import Story, urn
from engine.values.signatures import SECRET, SIGNATURE, UNKNOWN_TEXT

SECRETED = {SIGNATURE: SECRET, "ciphertext": "[secret]"}


def differences(**metadata: Any) -> list[str]:
    story = Story().do("thing", metadata.pop("op", "update"), **metadata)
    return [line.plain for line in summary.differences(story.board, DisplayOptions())]


def test_the_diff_shows_paths_with_old_and_new_values() -> None:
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


def test_the_diff_of_a_provider_is_taken_at_its_word() -> None:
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


def test_a_changed_secret_is_named_and_never_shown() -> None:
    lines = differences(
        old={"inputs": {"token": SECRETED}}, new={"inputs": {"token": SECRETED}}, diffs=["token"]
    )

    assert lines[-1] == "      ~ token: [secret] => [secret]"


def test_long_texts_show_the_lines_that_differ() -> None:
    lines = differences(old={"inputs": {"t": "a\nb\nc\n"}}, new={"inputs": {"t": "a\nB\nc\n"}})

    assert [line.strip() for line in lines[-5:]] == ["@@ -1,3 +1,3 @@", "a", "-b", "+B", "c"]


def test_properties_of_a_new_resource_are_listed() -> None:
    lines = differences(
        op="create", new={"inputs": {"name": "x", "n": {"a": [True, None]}, "__defaults": []}}
    )

    assert lines[2:] == ['        name: "x"', "        n   : {a: [true, null]}"]


def test_assets_and_references_have_short_forms() -> None:
    asset = {SIGNATURE: "c44067f5952c0a294b673a41bacd8c17", "hash": "0123456789", "text": "<contents elided>"}

    assert diff.format_value({"a": asset}) == "{a: asset(0123456)}"
