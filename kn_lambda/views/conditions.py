"""Presents the status conditions that `automation.functions.status` computes."""

import re
from collections.abc import Iterable
from typing import Final

from automation.api_types.functions import FunctionJson, FunctionSummaryJson
from automation.api_types.status import ConditionJson, EnvironmentStatusJson, StatusJson
from kn_lambda.api.client import Service
from kn_lambda.command_list import ALIASES, FORMER_COMMANDS
from kn_lambda.project.function_names import folder_of
from kn_lambda.terminal.output import Output, sanitize

_UNKNOWN_FOLDER: Final = re.compile(r"FOLDER(?= --name (\S+))")
"""A placeholder in remedies, because the control plane cannot know where the code is."""


def status_of(function: FunctionJson) -> StatusJson:
    """Return a function's status. It is computed here if an older control plane sends none."""
    from automation.functions import status

    return function.get("status") or status.status_of(function).as_json()


def environment_status(service: Service) -> EnvironmentStatusJson | None:
    """Return the environment's status, or None for older control planes."""
    return service.find_as(EnvironmentStatusJson, "/status", 405)


def environment_conditions(service: Service) -> list[ConditionJson]:
    """Return the environment's conditions. Older control planes report none."""
    status = environment_status(service)
    return list(status.get("conditions", ())) if status else []


def conditions_of(function: FunctionSummaryJson) -> list[ConditionJson]:
    """Return the conditions of a listed function. Older control planes report none."""
    status = function.get("status")
    return list(status.get("conditions", ())) if status else []


def remedy_commands(conditions: Iterable[ConditionJson]) -> list[str]:
    """Return the commands that the conditions suggest, most likely first."""
    suggested = (
        use_documented_name(remedy["command"]) for condition in conditions for remedy in condition["remedies"]
    )
    return [
        _UNKNOWN_FOLDER.sub(lambda match: folder_of(match[1]), command)
        for command in dict.fromkeys(suggested)
        if command
    ]


def use_documented_name(command: str | None) -> str:
    """Replace the former names in a command that the control plane suggests."""
    from automation.functions.texts import modernize_command

    name, space, arguments = modernize_command(command or "").partition(" ")
    return (ALIASES[name] if name in FORMER_COMMANDS else name) + space + arguments


def print_next_commands(suggestions: Iterable[str], output: Output) -> None:
    """Print suggested next commands."""
    for command in suggestions:
        output.info(f"  next: kn-lambda {sanitize(command)}")


def needing_attention(conditions: Iterable[ConditionJson]) -> list[ConditionJson]:
    """Return the conditions that will not resolve without user action."""
    return [condition for condition in conditions if condition["level"] != "waits"]


def format_lines(condition: ConditionJson) -> list[str]:
    """Return a condition's summary line, followed by the remaining lines of its cause."""
    cause = condition["cause"].strip().splitlines()
    return [condition["line"], *(cause if condition["place"] and cause[1:] else cause[1:])]
