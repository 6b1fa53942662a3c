"""Shows how a function or an environment is, as `automation.functions.status` has judged it."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from kn_lambda.client import Service
from kn_lambda.command_list import ALIASES, FORMER_COMMANDS
from kn_lambda.function_names import folder_of
from kn_lambda.output import Output, shown

Json = Mapping[str, Any]

_UNKNOWN_FOLDER: Final = re.compile(r"FOLDER(?= --name (\S+))")
"""The service cannot know where a function's code is."""


def status_of(found: Json) -> Json:
    """Return the status of a function; an earlier service sends none, so it is judged here by its record."""
    from automation.functions import status

    told: Json = found.get("status") or status.status_of(found).as_json()
    return told


def of_environment(service: Service) -> list[Json]:
    """Return what is wrong with the environment; an earlier service does not tell."""
    return list(service.find("/status", 405).get("conditions", ()))


def commands(conditions: Iterable[Json]) -> list[str]:
    """Return the commands that may come next, the likely one first."""
    found = (use_documented_name(remedy["command"]) for one in conditions for remedy in one["remedies"])
    return [_UNKNOWN_FOLDER.sub(lambda said: folder_of(said[1]), one) for one in dict.fromkeys(found) if one]


def use_documented_name(command: str | None) -> str:
    """Return a command from the control plane's advice with a former command name replaced."""
    name, space, arguments = (command or "").partition(" ")
    return (ALIASES[name] if name in FORMER_COMMANDS else name) + space + arguments


def advise(found: Iterable[str], output: Output) -> None:
    """Say commands that may come next."""
    for command in found:
        output.say(f"  next: kn-lambda {shown(command)}")


def for_people(conditions: Iterable[Json]) -> list[Json]:
    """Return the conditions that do not end by themselves."""
    return [one for one in conditions if one["level"] != "waits"]


def lines(one: Json) -> list[str]:
    """Return a condition's line, and below it a cause that has several."""
    cause = one["cause"].strip().splitlines()
    return [one["line"], *(cause if one["place"] and cause[1:] else cause[1:])]
