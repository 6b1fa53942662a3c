"""`runs ls|show|logs|cancel|retry|callback`: manage invocations, Jobs and durable runs."""

import json
from argparse import Namespace
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, islice
from shlex import quote
from typing import Any, Final

from automation.api_types.runs import RunDetailsJson, RunJson, RunListJson, TraceJson
from automation.functions import texts
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import build_path
from kn_lambda.deployments import dry_runs
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import current_function_name, ids_of, name_of
from kn_lambda.terminal.event_data import read_data
from kn_lambda.terminal.function_labels import add_stage_column, label_functions
from kn_lambda.terminal.output import Output, sanitize, table
from kn_lambda.terminal.prompts import confirm
from kn_lambda.views.run_formatting import (
    ACTIVE_STATES,
    RUN_CHARACTERS,
    UNCERTAIN_NOTE,
    error_location,
    first_line,
    format_cold_start,
    format_duration,
    format_log_line,
    format_run,
    format_similar_failures,
    next_command,
    status_message,
    summarize_invocation,
)

_MAX_SEARCHED: Final = 1000
"""Number of recent runs to search for failed invocations."""
_MIN_EVENT_ID_LENGTH, _MAX_SEARCH_LENGTH = 4, 200
_BOOLEAN_WORDS: Final = {"yes": "true", "y": "true", "no": "false", "n": "false"}
_INVOCATION_END_MARKER: Final = "the event was "
"""Text in the runtime's last log line for an invocation."""


def list_runs(args: Namespace, output: Output) -> None:
    """List runs, newest first: failed and recent invocations, Jobs and durable runs."""
    is_selected = args.name or args.everywhere or args.correlation
    folder_function = "" if is_selected else current_function_name(args.third_party or "")
    options = {"all": args.all and "true", "slowest": args.slow and "true", "text": args.grep}
    filters = {name: value for name, value in options.items() if value}
    with connect_service(args) as service:
        function = service.qualify_name(args.name or folder_function) if args.name or folder_function else ""
        limit = max(args.limit, _MAX_SEARCHED) if args.state else args.limit
        selection = service.select_functions(function)
        pages = service.pages(
            RunListJson, "/runs", limit, **selection, correlation_id=args.correlation, **filters
        )
        first_page = next(pages)
        listed = (run for page in chain([first_page], pages) for run in page["runs"])
        runs = islice(listed if function else filter(service.is_in_stage, listed), max(limit, 0))
        matching = list(islice((run for run in runs if args.state in ("", run["state"])), max(args.limit, 0)))
    (_print_invocations if filters else _print_runs)(matching, output)
    if dropped := first_page.get("dropped_records"):
        output.info(f"  this list is incomplete; invocation records dropped in the last 24 hours: {dropped}")
        output.info("  records are dropped under overload, and above the storage limit `tenantLogsMib`")
    if folder_function:
        output.info(f"  showing runs of {function}; for all functions: kn-lambda runs ls -A")
    if matching:
        output.info(f"  next: kn-lambda runs show {matching[0]['id'][:RUN_CHARACTERS]}")
    elif args.state:
        output.info(f"no runs found in state {texts.display_term(args.state)}")
    elif args.grep:
        output.info("no recorded invocation contains this text")
        output.info(
            "  busy functions record data for only some invocations, and searching it requires the "
            "`data` permission"
        )
    elif filters:
        output.info("no invocations were recorded in the last few days")
    else:
        suffix = f" with correlation ID {sanitize(args.correlation)}" if args.correlation else ""
        output.info(f"no failed invocations, Jobs or durable runs{suffix} in the last few days")
        output.info(
            f"  to include successful invocations: kn-lambda runs ls {args.name and f'{args.name} '}--all"
        )
    if not matching or any(run["state"] == "failed" and not run.get("has_data") for run in matching):
        output.info(
            "  to list dead letters, including events that never reached a function: kn-lambda dlq ls"
        )


def _print_invocations(runs: Sequence[RunJson], output: Output) -> None:
    rows = [
        (
            run["id"][:RUN_CHARACTERS],
            name_of(run),
            run["revision"],
            output.age(run["ended_at"]),
            format_duration(run),
            format_cold_start(run),
            texts.display_term(run["state"]),
            summarize_invocation(run),
        )
        for run in runs
    ]
    titles = ("RUN", "FUNCTION", "REVISION", "UPDATED", "DURATION", "COLD START", "STATE", "EVENT")
    output.result(runs, table(*add_stage_column(titles, rows)), [run["id"] for run in runs])


def _print_runs(runs: Sequence[RunJson], output: Output) -> None:
    rows = [
        (
            run["id"][:RUN_CHARACTERS],
            name_of(run),
            texts.display_term(run["kind"]),
            run["revision"],
            output.age(run["ended_at"]),
            run["attempts"],
            texts.display_term(run["state"]),
            error_location(run),
            status_message(run) + format_similar_failures(run),
        )
        for run in runs
    ]
    titles = ("RUN", "FUNCTION", "KIND", "REVISION", "UPDATED", "ATTEMPTS", "STATE", "LOCATION", "MESSAGE")
    output.result(runs, table(*add_stage_column(titles, rows)), [run["id"] for run in runs])


def show(args: Namespace, output: Output) -> None:
    """Print a run's result, error location, steps, trace and log lines."""
    with connect_service(args) as service:
        run = _fetch_run(service, args.run)
        trace = _fetch_trace(service, run, output)
    output.result({**run, "trace": trace}, "\n".join(format_run(run, output, trace)), [run["id"]])
    if command := next_command(run):
        output.info(f"  next: kn-lambda runs {command}")


def _fetch_run(service: Service, prefix: str) -> RunDetailsJson:
    """Return a run by its own ID, or else by its event's ID, which logs show. Raises CommandError."""
    try:
        return service.get_run(prefix)
    except CommandError as error:
        if error.status != Exit.UNKNOWN or not _MIN_EVENT_ID_LENGTH <= len(prefix) <= _MAX_SEARCH_LENGTH:
            raise
        found = service.get_as(RunListJson, "/runs", text=prefix)["runs"]
        matches = [run["id"] for run in found if run["event"]["id"].startswith(prefix)]
        if not matches:
            raise
    if len(matches) > 1:
        message = f"{len(matches)} runs have an event whose ID starts with {prefix}; specify a run ID"
        raise CommandError(message, Exit.USAGE_ERROR, f"runs ls -A --grep {quote(prefix)}")
    return service.get_run(matches[0])


def _fetch_trace(service: Service, run: RunJson, output: Output) -> TraceJson | None:
    """Return a run's trace, or None if it has none."""
    if not run.get("correlation_id"):
        return None
    try:
        return service.find_as(TraceJson, build_path("runs", run["id"], "trace")) or None
    except CommandError as error:  # The run is still worth showing.
        output.info(f"cannot show the trace: {sanitize(error.message)}")
        return None


def logs(args: Namespace, output: Output) -> None:
    """Print the log of a run. With --follow, stream new lines until the run finishes."""
    with connect_service(args) as service:
        has_explained = False
        for line in _follow_log(service, args.run, output) if args.follow else _read_log(service, args.run):
            if line.get("uncertain") and not has_explained:
                output.info(UNCERTAIN_NOTE)
                has_explained = True
            output.line(line, format_log_line(line, output))


def _read_log(service: Service, run: str) -> Iterator[Any]:
    events = service.stream_events(build_path("runs", run, "logs"))
    return (json.loads(data) for kind, data, _ in events if kind == "message")


def _follow_log(service: Service, run: str, output: Output) -> Iterator[Any]:
    """Yield a run's lines until it ends. The stream can report that end before it has sent all of them."""
    seen, state = set[int](), ""
    while not state or state in ACTIVE_STATES:
        for kind, data, _ in service.stream_events(build_path("runs", run, "logs"), follow="true"):
            if kind == "message":
                yield (line := json.loads(data))
                seen.add(_hash_line(line))
            if _may_have_ended(kind, data) and (state := service.get_run(run)["state"]) not in ACTIVE_STATES:
                break
    yield from (line for line in _read_log(service, run) if _hash_line(line) not in seen)
    output.info(f"the run has ended ({state}); next: kn-lambda runs show {run}")


def _hash_line(line: Mapping[str, Any]) -> int:
    return hash((line.get("time"), line.get("text")))


def cancel(args: Namespace, output: Output) -> None:
    """Cancel a Job or a durable run, or dismiss a failed invocation."""
    with connect_service(args) as service:
        if args.plan:
            dry_runs.preview_run_cancel(service, args.run, output)
            return
        reply = service.post(build_path("runs", args.run, "cancel"))
    output.result(reply, label_functions(sanitize(reply["message"])), [reply["run_id"]])


def retry(args: Namespace, output: Output) -> int:
    """Retry one or all failed invocations on the current revision."""
    if bool(args.all) == bool(args.run):
        raise CommandError(
            "specify either a run ID, or --all with a function name", Exit.USAGE_ERROR, "runs ls"
        )
    if args.all and args.step:
        raise CommandError("--from cannot be combined with --all", Exit.USAGE_ERROR, "runs retry --help")
    with connect_service(args) as service:
        if args.all:
            return _retry_all(service, args, output)
        if args.plan:
            _print_runs([dry_runs.check_run_retry(service, args.run, args.step)], output)
            output.info("this run would be retried")
            return Exit.DONE
        reply = _retry_run(service, args.run, args.step)
    run = reply["run_id"]
    output.result(reply, label_functions(sanitize(reply["message"])), [run])
    if reply["status"] == "failed":
        raise CommandError(
            f"the retry failed: {_format_error(reply)}", Exit.FAILED, f"runs show {run[:RUN_CHARACTERS]}"
        )
    return Exit.DONE


def _retry_all(service: Service, args: Namespace, output: Output) -> int:
    """Retry a function's failed invocations after the user confirms their number."""
    name = service.qualify_name(args.all)
    runs = list(_fetch_runs(service, name, _MAX_SEARCHED))
    failed_runs = [run for run in reversed(runs) if (run["kind"], run["state"]) == ("call", "failed")]
    if len(runs) >= _MAX_SEARCHED:
        output.warn(f"only the last {len(runs)} runs are searched; for older events, see: kn-lambda dlq ls")
    description = (
        f"{len(failed_runs)} failed {'invocation' if len(failed_runs) == 1 else 'invocations'} of {name}"
    )
    if args.plan:
        _print_runs(failed_runs, output)
        output.info(f"{description} would be retried")
        return Exit.DONE
    if failed_runs:
        confirm(f"retry {description}", args, output)
    failed = resent = 0
    for run in failed_runs:
        try:
            reply = _retry_run(service, run["id"])
            outcome = (
                f"failed again: {_format_error(reply)}" if reply["status"] == "failed" else reply["status"]
            )
        except CommandError as error:
            if error.status == Exit.UNREACHABLE:
                raise
            reply = {"run_id": run["id"], "status": "refused", "message": error.message}
            outcome = f"not retried: {error.message}"
        failed += reply["status"] in ("failed", "refused")
        resent += reply["status"] == "accepted"
        title = run["event"]["subject"] or f"invocation at {run['ended_at'][11:19]}"
        output.line(
            reply,
            f"{run['id'][:RUN_CHARACTERS]}  {sanitize(first_line(title))}: {sanitize(first_line(outcome))}",
        )
    if not failed_runs:
        output.info(f"{name} has no failed invocations")
    if resent < len(failed_runs):
        output.info(f"{len(failed_runs) - failed - resent} of {description} retried successfully")
    if resent:
        output.info(f"{resent} of {description} resent; to see the results: kn-lambda runs ls {name}")
    return Exit.FAILED if failed else Exit.DONE


def _retry_run(service: Service, run: str, step: str = "") -> dict[str, Any]:
    """Retry a run and return the reply. The request is sent once, as the function may have run."""
    path, query = build_path("runs", run, "retry"), {"from": step}
    return service.request("POST", path, b"", query=query, repeatable=False).json()


def _format_error(reply: Mapping[str, Any]) -> str:
    error = (reply["result"] or {}).get("error") or {}
    return f"{error.get('code', '')}: {error.get('message', '')}"


def callback(args: Namespace, output: Output) -> None:
    """Send a result or an error to a durable run that waits for a callback."""
    step, data = (args.step, args.data) if args.data or args.fail else ("", args.step)
    if bool(data) is bool(args.fail):
        raise CommandError("specify either DATA or --fail TEXT", Exit.USAGE_ERROR, "runs callback --help")
    if literal := _BOOLEAN_WORDS.get(data.casefold()):
        words = filter(None, ("runs callback", args.run, step and quote(step), literal))
        raise CommandError(
            f"the callback result must be JSON: write {literal} instead of {data}",
            Exit.USAGE_ERROR,
            " ".join(words),
        )
    body = {"error": args.fail} if args.fail else {"result": read_data(data)}
    with connect_service(args) as service:
        if args.plan:
            dry_runs.preview_callback(service, args.run, step, output, fails=bool(args.fail))
            return
        reply = service.post(build_path("runs", args.run, "answer"), {"step": step, **body})
    output.result(reply, label_functions(sanitize(reply["message"])), [reply["run_id"]])
    output.info(f"  next: kn-lambda runs show {args.run}")


def _may_have_ended(kind: str, data: str) -> bool:
    """Return whether a run may have ended: no pods remain, an invocation ended, or the log is idle."""
    if kind == "state":
        return not json.loads(data)["pods"]
    return kind in ("", "end") or _INVOCATION_END_MARKER in data


def _fetch_runs(service: Service, name: str, limit: int, **filters: str) -> Iterator[RunJson]:
    pages = service.pages(RunListJson, "/runs", limit, **ids_of(name), **filters)
    return islice((run for page in pages for run in page["runs"]), max(limit, 0))
