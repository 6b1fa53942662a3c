"""`runs ls|show|logs|cancel|retry|callback`: calls, Jobs and runs of durable functions."""

import json
from argparse import Namespace
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from shlex import quote
from typing import Any, Final

from automation.logs.lines import parse_message
from kn_lambda import dry_runs
from kn_lambda.client import Service, path_of, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.event_data import data_of
from kn_lambda.function_names import function_name, ids_of, name_of
from kn_lambda.output import Output, shown, table
from kn_lambda.prompts import confirmed
from kn_lambda.run_texts import (
    OPEN,
    RUN_CHARACTERS,
    about,
    first_line,
    lines_of,
    next_command,
    place_of,
    took,
    why,
)

_MOST: Final = 100
"""Failed calls that are sent again at one time."""
_SEARCHED: Final = 1000
"""Latest runs among which failed calls are looked for."""
_ANSWERS: Final = {"yes": "true", "y": "true", "no": "false", "n": "false"}
_CALL_ENDS: Final = "the event was "
"""What a runtime's last line for a call has."""


def list_runs(given: Namespace, output: Output) -> None:
    """List runs, the latest first: failed calls, Jobs, those of durable functions, and the last calls."""
    here = "" if given.name or given.everywhere or given.correlation else function_name()
    said = {"all": given.all and "true", "slowest": given.slow and "true", "text": given.grep}
    wanted = {name: value for name, value in said.items() if value}
    with service_of(given) as service:
        function = service.named(given.name or here) if given.name or here else ""
        most = max(given.limit, _SEARCHED) if given.state else given.limit
        runs = _runs(service, function, most, correlation_id=given.correlation, **wanted)
        found = list(islice((one for one in runs if given.state in ("", one["state"])), max(given.limit, 0)))
    (_print_calls if wanted else _print)(found, output)
    if here:
        output.say(f"  showing runs of {function}; for all functions: kn-lambda runs ls -A")
    if found:
        output.say(f"  next: kn-lambda runs show {found[0]['id'][:RUN_CHARACTERS]}")
    elif given.state:
        output.say(f"no runs found in state {given.state}")
    elif given.grep:
        output.say("no recorded invocation contains this text")
        output.say(
            "  busy functions record data for only some invocations, and searching it requires the "
            "`data` permission"
        )
    elif wanted:
        output.say("no invocations were recorded in the last few days")
    else:
        whose = f" with correlation ID {shown(given.correlation)}" if given.correlation else ""
        output.say(f"no failed invocations, Jobs or durable runs{whose} in the last few days")
        output.say(
            f"  to include successful invocations: kn-lambda runs ls {given.name and f'{given.name} '}--all"
        )
    if not found or any(one["state"] == "failed" and not one.get("has_data") for one in found):
        output.say("  to list dead letters, including events that never reached a function: kn-lambda dlq ls")


def _print_calls(found: Sequence[Mapping[str, Any]], output: Output) -> None:
    rows = [
        (
            one["id"][:RUN_CHARACTERS],
            name_of(one),
            one["revision"],
            output.age(one["ended_at"]),
            took(one),
            one["state"],
            about(one),
        )
        for one in found
    ]
    titles = ("RUN", "FUNCTION", "REVISION", "UPDATED", "DURATION", "STATE", "EVENT")
    output.result(found, table(titles, rows), [one["id"] for one in found])


def _print(found: Sequence[Mapping[str, Any]], output: Output) -> None:
    rows = [
        (
            one["id"][:RUN_CHARACTERS],
            name_of(one),
            one["kind"],
            one["revision"],
            output.age(one["ended_at"]),
            one["attempts"] + one["more"],
            one["state"],
            place_of(one),
            why(one),
        )
        for one in found
    ]
    titles = ("RUN", "FUNCTION", "KIND", "REVISION", "UPDATED", "ATTEMPTS", "STATE", "LOCATION", "MESSAGE")
    output.result(found, table(titles, rows), [one["id"] for one in found])


def show(given: Namespace, output: Output) -> None:
    """Print what became of a run: its error with the place in the code, its steps, its log lines."""
    with service_of(given) as service:
        found = service.get(path_of("runs", given.run))
    output.result(found, "\n".join(lines_of(found, output)), [found["id"]])
    if command := next_command(found):
        output.say(f"  next: kn-lambda runs {command}")


def logs(given: Namespace, output: Output) -> None:
    """Print the log of a run. With --follow wait for new lines until it has ended."""
    with service_of(given) as service:
        path = path_of("runs", given.run, "logs")
        while True:
            for kind, data, _ in service.lines(path, follow="true" if given.follow else ""):
                if kind == "message":
                    line = json.loads(data)
                    output.line(line, output.logged(parse_message(line["text"])))
                if given.follow and _may_be_over(kind, data):
                    found = service.get(path_of("runs", given.run))
                    if found["state"] not in OPEN:
                        output.say(
                            f"the run has ended ({found['state']}); next: kn-lambda runs show {given.run}"
                        )
                        return
            if not given.follow:
                return


def cancel(given: Namespace, output: Output) -> None:
    """Cancel a Job, or a run of a durable function."""
    with service_of(given) as service:
        if given.plan:
            dry_runs.preview_run_cancel(service, given.run, output)
            return
        told = service.post(path_of("runs", given.run, "cancel"))
    output.result(told, shown(told["message"]), [told["run_id"]])


def retry(given: Namespace, output: Output) -> int:
    """Send the event of a failed call again, or those of all, to the revision that runs now."""
    if bool(given.all) == bool(given.run):
        raise CommandError("specify either a run ID, or --all with a function name", Exit.MISUSED, "runs ls")
    if given.all and given.step:
        raise CommandError("--from cannot be combined with --all", Exit.MISUSED, "runs retry --help")
    with service_of(given) as service:
        if given.all:
            return _retry_all(service, given, output)
        if given.plan:
            _print([dry_runs.check_run_retry(service, given.run, given.step)], output)
            output.say("this run would be retried")
            return Exit.DONE
        answer = _sent_again(service, given.run, given.step)
    run = answer["run_id"]
    output.result(answer, shown(answer["message"]), [run])
    if answer["status"] == "failed":
        raise CommandError(
            f"the retry failed: {_error(answer)}", Exit.FAILED, f"runs show {run[:RUN_CHARACTERS]}"
        )
    return Exit.DONE


def _retry_all(service: Service, given: Namespace, output: Output) -> int:
    """Send failed calls of a function again, once the user has agreed to their number."""
    name = service.named(given.all)
    runs = (
        one for one in _runs(service, name, _SEARCHED) if (one["kind"], one["state"]) == ("call", "failed")
    )
    found = list(islice(runs, _MOST))[::-1]
    calls = f"{len(found)} failed {'invocation' if len(found) == 1 else 'invocations'} of {name}"
    if given.plan:
        _print(found, output)
        output.say(f"{calls} would be retried")
        return Exit.DONE
    if found:
        confirmed(f"retry {calls}", given, output)
    failed = 0
    for one in found:
        try:
            answer = _sent_again(service, one["id"])
            told = f"failed again: {_error(answer)}" if answer["status"] == "failed" else answer["status"]
        except CommandError as refused:
            if refused.status == Exit.UNREACHED:
                raise
            answer = {"run_id": one["id"], "status": "refused", "message": refused.message}
            told = f"not retried: {refused.message}"
        failed += answer["status"] in ("failed", "refused")
        title = one["event"]["subject"] or f"invocation at {one['ended_at'][11:19]}"
        output.line(
            answer, f"{one['id'][:RUN_CHARACTERS]}  {shown(first_line(title))}: {shown(first_line(told))}"
        )
    output.say(
        f"{len(found) - failed} of {calls} retried successfully"
        if found
        else f"{name} has no failed invocations"
    )
    return Exit.FAILED if failed else Exit.DONE


def _sent_again(service: Service, run: str, step: str = "") -> dict[str, Any]:
    """Return what came of a run's event. It is sent once: the function may have run."""
    path, query = path_of("runs", run, "retry"), {"from": step}
    return service.ask("POST", path, b"", query=query, repeatable=False).json()


def _error(answer: Mapping[str, Any]) -> str:
    error = (answer["result"] or {}).get("error") or {}
    return f"{error.get('code', '')}: {error.get('message', '')}"


def callback(given: Namespace, output: Output) -> None:
    """Answer what a run of a durable function waits for, with data or with an error."""
    step, data = (given.step, given.data) if given.data or given.fail else ("", given.step)
    if bool(data) is bool(given.fail):
        raise CommandError("specify either DATA or --fail TEXT", Exit.MISUSED, "runs callback --help")
    if meant := _ANSWERS.get(data.casefold()):
        words = filter(None, ("runs callback", given.run, step and quote(step), meant))
        raise CommandError(
            f"the callback result must be JSON: write {meant} instead of {data}",
            Exit.MISUSED,
            " ".join(words),
        )
    said = {"error": given.fail} if given.fail else {"result": data_of(data)}
    with service_of(given) as service:
        if given.plan:
            dry_runs.preview_callback(service, given.run, step, output, fails=bool(given.fail))
            return
        told = service.post(path_of("runs", given.run, "answer"), {"step": step, **said})
    output.result(told, shown(told["message"]), [told["run_id"]])
    output.say(f"  next: kn-lambda runs show {given.run}")


def _may_be_over(kind: str, data: str) -> bool:
    """Return whether a run may have ended: no pod is left, a call is over, or its log tells nothing new."""
    if kind == "state":
        return not json.loads(data)["pods"]
    return kind in ("", "end") or _CALL_ENDS in data


def _runs(service: Service, name: str, limit: int, **asked: str) -> Iterator[dict[str, Any]]:
    return islice(service.listed("runs", limit, **ids_of(name), **asked), max(limit, 0))
