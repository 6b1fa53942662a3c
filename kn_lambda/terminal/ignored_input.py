"""Finds arguments and variables that have no effect, and so let a command fall back to a default."""

import re
from argparse import ArgumentParser
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from kn_lambda.terminal.flags import list_options
from kn_lambda.variables import NAMES, PREFIX, SYNONYMS

_MISSPELLED_PREFIX: Final = re.compile(r"KN(?:ATIVE)?_?(?:LAMBDA_?)?(\w+)")
_TARGET_FLAGS: Final = (
    "--stage",
    "--tenant",
    "--name",
    "--context",
    "--server",
    "--kube-context",
    "--namespace",
)
_UNREPORTED_FLAGS: Final = ("--stage", "--ttl", "--reason")
"""An empty value of these is either an error or harmless."""


def find_empty_arguments(command: str, arguments: Sequence[str]) -> Iterator[str]:
    """Yield a warning for each empty argument, which is usually an unset shell variable."""
    options = list_options(command).values()
    flags = {name for option in options if option.default is not False for name in option.names}
    for previous, word in zip(["", *arguments], arguments, strict=False):
        if not word:
            name = previous if previous in flags else "an argument"
        elif word.endswith("=") and word[:-1] in flags:
            name = word[:-1]
        else:
            continue
        if name not in _UNREPORTED_FLAGS:
            yield f"{name} is empty; check for an unset shell variable"


def find_repeated_flags(command: str, arguments: Sequence[str]) -> Iterator[str]:
    """Yield a warning for each flag that selects several targets, of which only the last one applies."""
    parser = ArgumentParser(add_help=False, allow_abbrev=False)
    for option in list_options(command).values():
        if flag := next((name for name in option.names if name in _TARGET_FLAGS), ""):
            parser.add_argument(*option.names, dest=flag, action="append", default=[])
    for flag, values in vars(parser.parse_known_args(arguments)[0]).items():
        if ignored := [value for value in values if value != values[-1]]:
            yield f"{flag} is repeated: {values[-1]} applies, and {', '.join(ignored)} is ignored"


def find_ignored_variables(env: Mapping[str, str]) -> Iterator[str]:
    """Yield a warning for each variable that is empty, or whose prefix may be misspelled."""
    for name, value in sorted(env.items()):
        if name.startswith(PREFIX):
            setting = name.removeprefix(PREFIX)
            if setting in NAMES and not value.strip() and setting != "STAGE":  # An empty stage is an error.
                yield f"{name} is empty and is ignored"
        elif match := _MISSPELLED_PREFIX.fullmatch(name.upper()):  # It may belong to another program.
            meant = SYNONYMS.get(match[1], match[1])
            if meant in NAMES and PREFIX + meant not in env:
                yield f"{name} is ignored; did you mean {PREFIX}{meant}?"


def find_overridden_context(
    name: str, context: Mapping[str, Any], env: Mapping[str, str], flags: Mapping[str, Any]
) -> Iterator[str]:
    """Yield a warning for each variable that takes a command away from the context in `--context`."""
    for key, variable in (("server", "SERVER"), ("third_party", "TENANT"), ("stage", "STAGE")):
        value = env.get(PREFIX + variable, "").strip().rstrip("/")
        # Every context has a control plane, even if it has no URL.
        if value and not flags.get(key) and (key in context or key == "server") and value != context.get(key):
            yield f"{PREFIX}{variable} takes precedence over --context {name}"
