"""The environment variables that select what a command acts on, and the mistakes in their names."""

import re
from collections.abc import Mapping
from difflib import get_close_matches
from typing import Final

from kn_lambda.errors import CommandError, Exit

PREFIX: Final = "KN_LAMBDA_"
NAMES: Final = ("SERVER", "TOKEN", "TENANT", "CONTEXT", "STAGE")
SYNONYMS: Final = {
    "URL": "SERVER",
    "API_TOKEN": "TOKEN",
    "ENV": "STAGE",
    "ENVIRONMENT": "STAGE",
    "THIRD_PARTY": "TENANT",
    "THIRD_PARTY_ID": "TENANT",
}
"""What the API and other tools call these settings."""
_TYPO_RATIO: Final = 0.75
_MISSPELLED_PREFIX: Final = re.compile(r"KN(?:ATIVE)?_?(?:LAMBDA_?|(?=(?:TENANT|STAGE|CONTEXT|ENV)$))(\w+)")
"""Other names without LAMBDA, such as KN_TOKEN, may belong to another program."""


def reject_misnamed_variables(env: Mapping[str, str]) -> None:
    """Raise CommandError for a variable that looks like a setting, because a default would apply instead.

    Other names with the prefix are allowed: Kubernetes derives them from the names of Services.
    """
    values = {name.removeprefix(PREFIX): value for name, value in env.items() if name.startswith(PREFIX)}
    for name, value in sorted(values.items()):
        if name in NAMES or not value:
            continue
        if meant := SYNONYMS.get(name):
            is_harmless = values.get(meant) == value
        else:  # A script may choose its token from several variables, such as TOKEN_EU.
            meant = "".join(get_close_matches(name.upper(), NAMES, 1, _TYPO_RATIO))
            is_harmless = not meant or bool(values.get(meant))
        if not is_harmless:
            raise _misnamed_error(PREFIX + name, meant)
    for name in sorted(env):
        if (
            env[name]
            and not name.startswith(PREFIX)
            and (match := _MISSPELLED_PREFIX.fullmatch(name.upper()))
        ):
            meant = SYNONYMS.get(match[1], match[1])
            if meant in NAMES and meant not in values:
                raise _misnamed_error(name, meant)


def _misnamed_error(name: str, meant: str) -> CommandError:
    return CommandError(
        f"unknown variable {name}; did you mean {PREFIX}{meant}?",
        Exit.USAGE_ERROR,
        "rename or unset the variable",
    )
