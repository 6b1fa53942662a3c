"""Finds arguments and variables that have no effect, and so let a command fall back to a default."""

import re
from argparse import ArgumentParser
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Any, Final

from kn_lambda.terminal.flags import list_options

_PREFIX: Final = "KN_LAMBDA_"
_VARIABLES: Final = ("SERVER", "TOKEN", "TENANT", "THIRD_PARTY", "CONTEXT", "STAGE")
_SYNONYMS: Final = {"URL": "SERVER", "API_TOKEN": "TOKEN", "ENV": "STAGE", "ENVIRONMENT": "STAGE"}
_MISSPELLED_PREFIX: Final = re.compile(r"KN(?:ATIVE)?_?(?:LAMBDA_?)?(\w+)")
_TYPO_RATIO: Final = 0.75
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
    """Yield a warning for each variable that is empty, misspelled or contradicted by another one."""
    values = {name.removeprefix(_PREFIX): value for name, value in env.items() if name.startswith(_PREFIX)}
    for name, value in sorted(values.items()):
        if name not in _VARIABLES:
            meant = _SYNONYMS.get(name) or "".join(
                get_close_matches(name.upper(), _VARIABLES, 1, _TYPO_RATIO)
            )
            if meant and meant not in values:
                yield f"{_PREFIX}{name} is ignored; did you mean {_PREFIX}{meant}?"
        elif not value.strip() and name != "STAGE":  # An empty stage is an error.
            yield f"{_PREFIX}{name} is empty and is ignored"
    for name in sorted(env):
        if not name.startswith(_PREFIX) and (match := _MISSPELLED_PREFIX.fullmatch(name.upper())):
            meant = _SYNONYMS.get(match[1], match[1])
            if meant in _VARIABLES and meant not in values:
                yield f"{name} is ignored; did you mean {_PREFIX}{meant}?"
    if values.get("TENANT") and values.get("THIRD_PARTY") not in (None, "", values["TENANT"]):
        yield f"{_PREFIX}TENANT is ignored, because {_PREFIX}THIRD_PARTY names another tenant"


def find_overridden_context(
    name: str, context: Mapping[str, Any], env: Mapping[str, str], flags: Mapping[str, Any]
) -> Iterator[str]:
    """Yield a warning for each variable that takes a command away from the context in `--context`."""
    tenant_variable = "THIRD_PARTY" if env.get(f"{_PREFIX}THIRD_PARTY") else "TENANT"
    for key, variable in (("server", "SERVER"), ("third_party", tenant_variable), ("stage", "STAGE")):
        value = env.get(_PREFIX + variable, "").strip().rstrip("/")
        # Every context has a control plane, even if it has no URL.
        if value and not flags.get(key) and (key in context or key == "server") and value != context.get(key):
            yield f"{_PREFIX}{variable} takes precedence over --context {name}"
