"""Texts of users, functions and tools on a terminal."""

import pytest

from kn_lambda.output import pairs, shown, shown_lines, table


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("👩‍👩‍👧 🏴󠁧󠁢󠁳󠁣󠁴󠁿 🫨", id="emoji"),
        pytest.param("می‌خواهم", id="persian"),
        pytest.param("ක්‍ෂ", id="sinhala"),
        pytest.param("Ça va\N{NO-BREAK SPACE}? 東京\N{IDEOGRAPHIC SPACE}都", id="spaces"),
        pytest.param("a\tb", id="tab"),
    ],
)
def test_texts_of_all_scripts_stay_as_they_are(text):
    assert shown(text) == text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("\x1b[2J", r"\x1b[2J"),
        ("\x9b2J\r\x07\x7f", r"\x9b2J\r\x07\x7f"),
        ("ok\N{RIGHT-TO-LEFT OVERRIDE}ko", r"ok\u202eko"),
        ("a\nb\N{LINE SEPARATOR}c", r"a\nb\u2028c"),
        ("\ud800", r"\ud800"),
    ],
)
def test_control_characters_are_escaped(text, expected):
    assert shown(text) == expected


def test_a_compilers_lines_stay_lines():
    said = "# example.com/hello\n./parser.go:12:8: syntax error\x1b[0m"
    assert shown_lines(said) == "# example.com/hello\n./parser.go:12:8: syntax error\\x1b[0m"


def test_a_value_with_lines_keeps_to_its_column():
    assert pairs({"name": "hello", "why": "line 1\nname  other", "url": ""}) == (
        "name  hello\nwhy   line 1\n      name  other"
    )


@pytest.mark.parametrize(
    ("name", "is_terminal", "lines"),
    [
        ("a", False, ["a  " + "word " * 9 + "word"]),
        ("a", True, ["a  " + "word " * 6 + "word", "   word word word"]),
        ("a" * 20, True, ["a" * 20, "  " + "word " * 6 + "word", "  word word word"]),
    ],
)
def test_the_last_column_goes_on_below_itself_on_a_terminal(monkeypatch, name, is_terminal, lines):
    monkeypatch.setenv("COLUMNS", "40")
    monkeypatch.setattr("sys.stdout.isatty", lambda: is_terminal)

    assert table(("N", "WHY"), [(name, " ".join(["word"] * 10))]).splitlines()[1:] == lines
