"""Tests the output of `make run` and `make demo`, including escaping of control characters."""

import io
import re
import shlex
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from rich.console import Console
from rich.text import Text

from kn_lambda.terminal.flags import build_parser
from local import commands
from local.deploy import find_mismatches
from local.progress import Phase, Timeline, literal_text, phase_table, renderer
from local.start_message import labeled_addresses, next_steps

HOSTILE = "\x1b[31mred\x1b[0m [bold]x[/bold] \x1b]0;title\x07 \r\u202e [red]"
SHOWN = r"\x1b[31mred\x1b[0m [bold]x[/bold] \x1b]0;title\x07 \r\u202e [red]"


def screen(is_terminal=True):
    return Console(file=io.StringIO(), force_terminal=is_terminal, color_system="standard", width=10_000)


def screen_text(console):
    """Return the text on the terminal, decoded by rich."""
    return Text.from_ansi(console.file.getvalue()).plain


def lines(console):
    return [" ".join(line.split()) for line in screen_text(console).splitlines()]


def timeline(name, *seconds, failure=None):
    """Return a timeline whose first phases took these seconds. On failure, the next one has begun."""
    result, now = Timeline(name, lambda: now, failure=failure), 1
    for phase, took in zip(Phase, seconds, strict=False):
        result.begin(phase)
        now += took
        assert result.elapsed == pytest.approx(took)
        result.end("2 files" if phase is Phase.UPLOAD else "")
    if failure:
        result.begin(list(Phase)[len(seconds)])
    return result


@pytest.mark.parametrize(
    ("is_terminal", "expected"),
    [
        (False, ["a upload 250 ms 2 files", "a start 1.00 s", "b failed: [oom] no", "room"]),
        (True, ["function upload start", "a 250 ms 1.00 s ok", "b failed [oom] no"]),
    ],
)
def test_progress_output_for_pipe_and_terminal(is_terminal, expected):
    with renderer(console := screen(is_terminal)) as show:
        for update in [timeline("a", 0.25, 1), timeline("b", failure="[oom] no\nroom")] * 2:
            show(update)
    assert lines(console)[-len(expected) if is_terminal else 0 :] == expected


def test_table_has_column_per_reached_phase():
    (console := screen(False)).print(phase_table([timeline("a", 0.0004, 75.5), timeline("b", 1)]))
    rows = ["function upload start", "a 0 ms 75.50 s", "b 1.00 s -"]
    assert lines(console)[1:] == [
        *rows,
        "upload: upload of the code to the bucket",
        "start: service.update to Job",
    ]


@given(st.text(st.characters(exclude_characters="\t\n\\")))
@example("\x1b[2J\x9b31m")
def test_escaped_text_round_trips(text):
    (console := screen()).print(literal_text(text), soft_wrap=True, end="")
    escapes = re.compile(r"\\(x..|u....|U.{8}|r)")
    assert escapes.sub(lambda code: code[0].encode().decode("unicode_escape"), screen_text(console)) == text


@pytest.mark.parametrize("is_terminal", [False, True])
def test_escapes_hostile_text_in_progress_and_report(is_terminal):
    both = [timeline(HOSTILE, failure=HOSTILE), timeline(HOSTILE)]
    during, report = screen(is_terminal), screen()
    with renderer(during) as show:
        show(both[0])
    named = SimpleNamespace(parser_id=HOSTILE)
    commands._report([SimpleNamespace(example=named, timeline=item, result=HOSTILE) for item in both], report)
    assert screen_text(during).count(SHOWN) >= 2, "the name and the error"
    assert screen_text(report).count(SHOWN) == 5, "two rows, a failure with its error, and who answered"


@pytest.mark.parametrize(
    ("expected", "answer", "texts"),
    [
        ({"a": {"b": 1}}, {"a": {"b": 1, "c": 2}, "d": 3}, []),
        ({"a": {"b": 1}}, {}, ["answer.a is None, expected an object"]),
        ({"a": 1, "b": 2}, {"a": 2}, ["answer.a is 2, expected 1", "answer.b is None, expected 2"]),
    ],
)
def test_reports_every_response_mismatch(expected, answer, texts):
    assert find_mismatches(expected, answer) == texts


@pytest.mark.parametrize("is_made", [False, True])
def test_shows_addresses_and_valid_commands(here, monkeypatch, is_made):
    monkeypatch.chdir(here.data)
    Path("mine" if is_made else "other").mkdir()
    (_, link), *steps = next_steps(here)
    shown = {here.broker, here.service, here.gateway, here.storage, here.api, here.data, link.split("?")[0]}
    assert set(labeled_addresses(here).values()) == shown | {"local", Path("storage-key").read_text().strip()}
    assert "/console?third_party_id=demo#ticket=" in link
    assert Path("api-token").read_text().strip() not in link
    assert any("init mine" in command for _, command in steps) != is_made
    for program, word, *rest in (shlex.split(part) for _, line in steps for part in line.split(" && ")):
        if (program, word) != ("cat", f"{here.data}/api-token"):
            assert program.endswith("kn-lambda")
            assert word == "--help" or build_parser(word).parse_args(rest)
