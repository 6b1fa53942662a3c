"""Commands and flags match docs/reference/engine-cli.md, and usage errors list the allowed values."""

import argparse
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.cli import arguments, flags
from engine.cli.arguments import Parser
from engine.cli.main import COMMANDS
from engine.tests.cli.conftest import Shop

TEXT = (Path(__file__).parents[3] / "docs" / "reference" / "engine-cli.md").read_text()
THERE = TEXT.partition("\n## Unsupported features\n")[0]
OTHER_PROGRAMS = {"--force-conflicts"}


def commands(parser: argparse.ArgumentParser) -> Iterator[tuple[str, Parser]]:
    """Yield each command's parser by its name and by each alias, those of groups too."""
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for name, sub in action.choices.items():
                yield name, sub
                yield from commands(sub)


PARSERS = tuple(commands(arguments.parser("engine")))
FLAGS = {word for _, parser in PARSERS for action in parser._actions for word in action.option_strings}


def shown() -> list[str]:
    """Return the command lines of the page, without the program's name."""
    examples = re.findall(r"^\$ python -m engine (.+)$", THERE, re.MULTILINE)
    spans = [span.removeprefix("python -m engine ") for span in re.findall(r"`([^`\n]+)`", THERE)]
    names = {name for name, _ in PARSERS}
    return examples + [span for span in spans if " " in span and span.split()[0] in names]


@pytest.mark.parametrize("line", shown())
def test_every_command_line_of_the_page_is_understood(line: str) -> None:
    assert arguments.parser("engine").parse_args(shlex.split(line)).command in COMMANDS


def test_every_flag_of_the_page_is_there() -> None:
    named = {span.split()[0] for span in re.findall(r"`(--[^`\n]+)`", THERE)}

    assert len(named) >= 8
    assert named - OTHER_PROGRAMS <= FLAGS


def test_every_command_is_carried_out_by_something() -> None:
    named = {parser.get_default("command") for _, parser in PARSERS}

    assert named - {""} == set(COMMANDS)


def test_every_command_takes_the_global_flags() -> None:
    for name, parser in PARSERS:
        taken = {tuple(action.option_strings) for action in parser._actions}
        assert taken >= {flag.words for flag in flags.GLOBAL}, name


@pytest.mark.parametrize("words", [["token", "--secret", "abc"], ["--secret", "token", "abc"]])
def test_flags_may_stand_anywhere(dev: Shop, words: list[str]) -> None:
    dev.ok("config", "set", *words)

    assert dev.ok("config", "get", "token") == "abc\n"
    assert "[secret]" in dev.ok("config")


def test_wrong_words_are_code_2_with_the_way_to_help(shop: Shop) -> None:
    for argv in (("fly",), ("up", "--bogus"), ("config", "set"), ("up", "--parallel", "0")):
        ended = shop.run(*argv)

        assert ended.code == 2
        assert "--help" in ended.err


@pytest.mark.parametrize(
    ("argv", "message"),
    [
        (("up", "--yess"), "unrecognized arguments: --yess; did you mean --yes?\nusage: python -m engine up"),
        (("stack", "ls", "extra"), "unrecognized arguments: extra\nusage: python -m engine stack ls"),
        (("up", "--parallel", "0"), "argument -p/--parallel: '0' is not a positive integer"),
        (
            ("up", "--lock-timeout", "soon"),
            "argument --lock-timeout: 'soon' is not a duration such as 90, 1.5s, 2m30s or 1h",
        ),
    ],
)
def test_a_mistyped_flag_is_told_with_what_is_allowed(dev: Shop, argv: tuple[str, ...], message: str) -> None:
    ended = dev.run(*argv)

    assert ended.code == 2
    assert ended.err.startswith(f"error: {message}")


def test_scripts_for_pulumis_cli_may_name_what_is_so_anyway(shop: Shop) -> None:
    shop.ok("stack", "init", "dev", "--secrets-provider", "passphrase")
    shop.ok("stack", "select", "dev", "--create", "--secrets-provider=default")
    shop.ok("up", "--yes", "--skip-preview", "--suppress-progress", "--suppress-permalink")
    shop.ok("up", "--suppress-permalink=false", "--yes", "--skip-preview")

    refused = shop.run("stack", "init", "stg", "--secrets-provider", "awskms://alias/key")

    assert refused.code == 2
    assert "invalid choice: 'awskms://alias/key'" in refused.err
