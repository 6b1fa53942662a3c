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
from engine.tests.cli.conftest import SampleProject

TEXT = (Path(__file__).parents[3] / "docs" / "reference" / "engine-cli.md").read_text()
SUPPORTED_TEXT = TEXT.partition("\n## Unsupported features\n")[0]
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


def documented_commands() -> list[str]:
    """Return the command lines of the page, without the program's name."""
    examples = re.findall(r"^\$ python -m engine (.+)$", SUPPORTED_TEXT, re.MULTILINE)
    spans = [span.removeprefix("python -m engine ") for span in re.findall(r"`([^`\n]+)`", SUPPORTED_TEXT)]
    names = {name for name, _ in PARSERS}
    return examples + [span for span in spans if " " in span and span.split()[0] in names]


@pytest.mark.parametrize("line", documented_commands())
def test_documented_commands_parse(line: str) -> None:
    assert arguments.parser("engine").parse_args(shlex.split(line)).command in COMMANDS


def test_documented_flags_exist() -> None:
    documented = {span.split()[0] for span in re.findall(r"`(--[^`\n]+)`", SUPPORTED_TEXT)}

    assert documented
    assert documented - OTHER_PROGRAMS <= FLAGS


def test_every_command_has_a_handler() -> None:
    names = {parser.get_default("command") for _, parser in PARSERS}

    assert names - {""} == set(COMMANDS)


def test_every_command_accepts_global_flags() -> None:
    for name, parser in PARSERS:
        accepted = {tuple(action.option_strings) for action in parser._actions}
        assert accepted >= {flag.words for flag in flags.GLOBAL}, name


@pytest.mark.parametrize("words", [["token", "--secret", "abc"], ["--secret", "token", "abc"]])
def test_flags_are_accepted_in_any_position(dev: SampleProject, words: list[str]) -> None:
    dev.ok("config", "set", *words)

    assert dev.ok("config", "get", "token") == "abc\n"
    assert "[secret]" in dev.ok("config")


def test_usage_error_exits_2_with_help_hint(shop: SampleProject) -> None:
    for argv in (("fly",), ("up", "--bogus"), ("config", "set"), ("up", "--parallel", "0")):
        result = shop.run(*argv)

        assert result.code == 2
        assert "--help" in result.err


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
def test_invalid_flag_error_shows_valid_usage(
    dev: SampleProject, argv: tuple[str, ...], message: str
) -> None:
    result = dev.run(*argv)

    assert result.code == 2
    assert result.err.startswith(f"error: {message}")


def test_accepts_no_op_pulumi_flags(shop: SampleProject) -> None:
    shop.ok("stack", "init", "dev", "--secrets-provider", "passphrase")
    shop.ok("stack", "select", "dev", "--create", "--secrets-provider=default")
    shop.ok("up", "--yes", "--skip-preview", "--suppress-progress", "--suppress-permalink")
    shop.ok("up", "--suppress-permalink=false", "--yes", "--skip-preview")

    result = shop.run("stack", "init", "stg", "--secrets-provider", "awskms://alias/key")

    assert result.code == 2
    assert "invalid choice: 'awskms://alias/key'" in result.err
