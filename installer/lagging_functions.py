"""Waits until the functions run with the environment's settings, which the control plane applies to them."""

import itertools
import math
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from automation.api_types.status import EnvironmentStatusJson, LaggingFunctionJson
from automation.functions.texts import pluralize
from engine.cli.exit_codes import CliError
from kn_lambda.api.client import Service
from kn_lambda.config.settings import resolve_settings
from kn_lambda.errors import CommandError
from kn_lambda.terminal.output import summarize_names
from kn_lambda.views.conditions import environment_status

STALL_SECONDS: Final = 600
"""How long to wait without progress. The total time depends on the number of functions."""
FAILURE_SECONDS: Final = 120
"""The same, if every remaining function has failed. The control plane retries within that time."""
_POLL_SECONDS: Final = 2
_PROGRESS_SECONDS: Final = 10
_MAX_LISTED: Final = 10
_REMEDY: Final = (
    "the earlier instances keep serving; to find the cause, run `kn-lambda env doctor` in the project "
    "folder; after you have fixed it, run `kn-lambda restart NAME` for each function that did not start, "
    "and run this command again"
)


def wait_in_context(context: str, env: Mapping[str, str], echo: Callable[[str], None]) -> str:
    """Wait for the functions of a CLI context. Return why its status is unavailable, or "".

    Raises CliError if functions remain.
    """
    try:
        with Service(resolve_settings({"context": context}, env, Path.cwd())) as service:
            wait_for_functions(partial(environment_status, service), echo)
    except CommandError as error:
        return error.message
    return ""


def wait_for_functions(
    read_status: Callable[[], EnvironmentStatusJson],
    echo: Callable[[str], None],
    sleep: Callable[[float], None] = time.sleep,
) -> None:
    """Poll `GET /status` until no function lags. Raises CliError if some remain, and CommandError."""
    fewest, progress_at, shown = math.inf, 0, ""
    for seconds in itertools.count(0, _POLL_SECONDS):
        lagging = read_status()["lagging_functions"]
        if lagging == []:
            break
        if lagging and len(lagging) < fewest:
            fewest, progress_at = len(lagging), seconds
        have_all_failed = lagging and all(function["error"] for function in lagging)
        if seconds - progress_at >= (FAILURE_SECONDS if have_all_failed else STALL_SECONDS):
            raise CliError(_describe_remaining(lagging))
        if seconds % _PROGRESS_SECONDS == 0 and (progress := _describe_progress(lagging)) != shown:
            echo(shown := progress)
        sleep(_POLL_SECONDS)
    if shown:
        echo("All functions have the environment's settings")


def _describe_progress(lagging: Sequence[LaggingFunctionJson] | None) -> str:
    if lagging is None:
        return "Waiting for the control plane to compare the functions with the environment's settings"
    names = summarize_names([function["function"] for function in lagging])
    return f"Waiting for {pluralize(len(lagging), 'function')} to get the environment's settings: {names}"


def _describe_remaining(lagging: Sequence[LaggingFunctionJson] | None) -> str:
    if lagging is None:
        return (
            "the stack is up to date, but the control plane has not compared the functions with its "
            f"settings within {STALL_SECONDS} s; to find the cause, run `kn-lambda doctor`"
        )
    failed_first = sorted(lagging, key=lambda function: not function["error"])
    lines = [
        f"  {function['function']}: {function['error'] or 'not updated yet'}"
        for function in failed_first[:_MAX_LISTED]
    ]
    lines += [f"  and {len(lagging) - _MAX_LISTED} more"] if len(lagging) > _MAX_LISTED else []
    count = pluralize(len(lagging), "function")
    return "\n".join(
        (f"the stack is up to date, but its settings have not reached {count}:", *lines, _REMEDY)
    )
