"""Reads the choices of the filter forms for runs and logs."""

import datetime
from collections.abc import Collection, Mapping

from automation.errors import InvalidEvent
from automation.events.string_formats import Syntax
from service.console.times import PERIODS
from service.console_pages.responses import Console
from service.rest.parameters import parameter_errors


def parse_choice(parameters: Mapping[str, str], name: str, choices: Collection[str]) -> str:
    """Return a parameter's value, or an empty string if there is none. Raises InvalidEvent."""
    value, syntax = parameters.get(name, ""), Syntax(", ".join(choices), choices.__contains__)
    if value and (problems := parameter_errors(name, value, {name: syntax})):
        raise InvalidEvent(problems[0])
    return value


async def list_function_names(console: Console, tenant_id: str) -> set[str]:
    """Return the functions that a stage's filter offers. Raises PlatformError."""
    stages = await console.plan_api.stages.list_stages(tenant_id, skip_unreadable=True) if tenant_id else {}
    return {function.parser_id for function in stages[tenant_id].functions} if tenant_id in stages else set()


def parse_since(parameters: Mapping[str, str]) -> datetime.datetime | None:
    """Return the start of the period in `since`, or None for any time. Raises InvalidEvent."""
    period = parse_choice(parameters, "since", PERIODS)
    now = datetime.datetime.now(datetime.UTC)
    return now - datetime.timedelta(seconds=PERIODS[period][1]) if period else None
