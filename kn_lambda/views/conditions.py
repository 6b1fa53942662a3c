"""Presents the status conditions that `automation.functions.status` computes."""

import re
from collections.abc import Iterable
from typing import Final

from automation.api_types.status import ConditionJson, EnvironmentStatusJson
from kn_common.terminal_text import to_one_line
from kn_lambda.api.client import Service
from kn_lambda.project.function_names import folder_of
from kn_lambda.terminal.output import Output

_UNKNOWN_FOLDER: Final = re.compile(r"FOLDER(?= --name (\S+))")
"""A placeholder in remedies, because the control plane cannot know where the code is."""


def environment_status(service: Service) -> EnvironmentStatusJson:
    """Return the environment's status. Raises CommandError."""
    return service.get_as(EnvironmentStatusJson, "/status")


def remedy_commands(conditions: Iterable[ConditionJson]) -> list[str]:
    """Return the commands that the conditions suggest, most likely first."""
    suggested = (remedy["command"] for condition in conditions for remedy in condition["remedies"])
    return [
        to_one_line(_UNKNOWN_FOLDER.sub(lambda match: folder_of(match[1]), command))
        for command in dict.fromkeys(suggested)
        if command
    ]


def print_next_commands(suggestions: Iterable[str], output: Output) -> None:
    """Print suggested next commands."""
    for command in suggestions:
        output.info(f"  next: kn-lambda {command}")


def needing_attention(conditions: Iterable[ConditionJson]) -> list[ConditionJson]:
    """Return the conditions that will not resolve without user action."""
    return [condition for condition in conditions if condition["level"] != "waits"]


def format_lines(condition: ConditionJson) -> list[str]:
    """Return a condition's summary line, followed by the remaining lines of its cause."""
    cause = condition["cause"].strip().splitlines()
    return [condition["line"], *(cause if condition["place"] and cause[1:] else cause[1:])]
