"""`runs ls|show|logs|cancel|callback`: manage invocations, Jobs and durable runs."""

import json
import re
from argparse import Namespace
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, islice
from shlex import quote
from typing import Any, Final

from automation.api_types.runs import EventStatusJson, RunDetailsJson, RunJson, RunListJson, TraceJson
from automation.functions import texts
from automation.runs import run_texts
from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import build_path
from kn_lambda.deployments import dry_runs
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import current_function_name, listed_stage, name_of
from kn_lambda.terminal.event_data import read_data
from kn_lambda.terminal.flags import parse_duration
from kn_lambda.terminal.function_labels import add_stage_column, label_functions
from kn_lambda.terminal.output import Output, table
from kn_lambda.views.event_status import print_event, print_notes
from kn_lambda.views.run_formatting import (
    ACTIVE_STATES,
    RUN_CHARACTERS,
    UNCERTAIN_NOTE,
    error_location,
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
_RUN_ID: Final = re.compile("[0-9a-f]{6,16}")
_UUID_PREFIX: Final = re.compile("[0-9a-f]{8}")
_BOOLEAN_WORDS: Final = {"yes": "true", "y": "true", "no": "false", "n": "false"}
_INVOCATION_END_MARKER: Final = "the event was "
"""Text in the runtime's last log line for an invocation."""


def list_runs(args: Namespace, output: Output) -> None:
    """List runs, newest first: failed and recent invocations, Jobs and durable runs."""
    is_selected = args.name or args.everywhere or args.correlation or args.event
    folder_function = "" if is_selected else current_function_name(args.third_party or "")
    options = {"all": args.all and "true", "slowest": args.slow and "true", "text": args.grep.strip()}
    options["event_id"] = args.event
    filters = {name: value for name, value in options.items() if value}
    with connect_service(args) as service:
        function = service.qualify_name(args.name or folder_function) if args.name or folder_function else ""
        limit = max(args.limit, _MAX_SEARCHED) if args.state else args.limit
        selection = service.select_functions(function)
        if not function:
            selection["stage"] = listed_stage(service.settings) or stages.PRODUCTION
        pages = service.pages(
            RunListJson, "/runs", limit, **selection, correlation_id=args.correlation, **filters
        )
        first_page = next(pages)
        runs = (run for page in chain([first_page], pages) for run in page["runs"])
        selected = (run for run in islice(runs, max(limit, 0)) if args.state in ("", run["state"]))
        matching = list(islice(selected, max(args.limit, 0)))
        has_unsearched = 0 < len(matching) < args.limit and next(runs, None)
    (_print_invocations if filters else _print_runs)(matching, output)
    if dropped := first_page.get("dropped_records"):
        output.info(f"  this list is incomplete; invocation records dropped in the last 24 hours: {dropped}")
        output.info("  records are dropped under overload, and above the storage limit `tenantLogsMib`")
    if has_unsearched:
        output.info(f"  this list is incomplete: only the last {limit} runs were searched; raise --limit")
    for note in first_page.get("notes", ()):
        output.info(f"  this list is incomplete: {note}")
    suffix = f" with correlation ID {args.correlation}" if args.correlation else ""
    if folder_function:
        output.info(f"  showing runs of {function}; for all functions: kn-lambda runs ls -A")
    if matching:
        output.info(f"  next: kn-lambda runs show {matching[0]['id'][:RUN_CHARACTERS]}")
    elif args.state:
        output.info(f"no runs found in state {texts.display_term(args.state)}{suffix} among the last {limit}")
    elif args.event:
        output.info(f"no run of this event is recorded; see: kn-lambda runs show {quote(args.event)}")
    elif "text" in filters:
        output.info(f"no recorded invocation{suffix} contains this text")
        output.info(
            "  busy functions record data for only some invocations, and searching it requires the "
            "`data` permission"
        )
    elif filters:
        output.info(f"no invocations{suffix} were recorded in the last few days")
    else:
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
            output.age(run_texts.time_of(run)),
            format_duration(run),
            format_cold_start(run),
            run_texts.state_of(run),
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
            output.age(run_texts.time_of(run)),
            run["attempts"],
            run_texts.state_of(run),
            error_location(run),
            status_message(run) + format_similar_failures(run),
        )
        for run in runs
    ]
    titles = ("RUN", "FUNCTION", "KIND", "REVISION", "UPDATED", "ATTEMPTS", "STATE", "LOCATION", "MESSAGE")
    output.result(runs, table(*add_stage_column(titles, rows)), [run["id"] for run in runs])


def show(args: Namespace, output: Output) -> None:
    """Print a run's result, error location, steps, trace and log lines, or what happened to an event."""
    since = int(parse_duration(args.since)) if args.since else None
    with connect_service(args) as service:
        may_be_run = _RUN_ID.fullmatch(args.run)
        run = service.find_as(RunDetailsJson, build_path("runs", args.run)) if may_be_run else None
        if run is None:
            event = _fetch_event(service, args.run, since)
            if _is_known(event) or not may_be_run:
                print_event(event, output)
                return
            if not (run := _find_by_event_prefix(service, args.run)):
                print_notes(event, output)
                message = f"no run has this ID or unique prefix; if it is an event's ID, {event['message']}"
                raise CommandError(message, Exit.UNKNOWN, "runs ls")
        trace = _fetch_trace(service, run, output)
    output.result({**run, "trace": trace}, "\n".join(format_run(run, output, trace)), [run["id"]])
    if command := next_command(run):
        output.info(f"  next: kn-lambda runs {command}")


def _fetch_event(service: Service, event_id: str, since: int | None) -> EventStatusJson:
    """Return an event's status in the selected tenant. Without `--tenant`, other tenants are tried too."""
    for tenant in dict.fromkeys((service.settings.third_party, service.settings.tenant_flag)):
        query = {"event_id": event_id, "since": since, **service.select_scope(tenant)}
        is_last = tenant == service.settings.tenant_flag
        # The context's tenant may be outside the token's scope.
        response = service.request("GET", "/event-status", query=query, accept=() if is_last else (404,))
        if response.status == 200 and _is_known(response.parse(EventStatusJson)):
            break
    return response.parse(EventStatusJson)


def _is_known(event: EventStatusJson) -> bool:
    return bool(event["functions"] or event["dead_letters"])


def _find_by_event_prefix(service: Service, prefix: str) -> RunDetailsJson | None:
    """Return a run by the start of its event's ID, which is all that logs show of a UUID."""
    if not _UUID_PREFIX.fullmatch(prefix):
        return None
    scope = service.select_scope(service.settings.tenant_flag)
    found = service.get_as(RunListJson, "/runs", text=prefix, **scope)["runs"]
    matches = [run["id"] for run in found if run["event"]["id"].startswith(f"{prefix}-")]
    if len(matches) > 1:
        message = f"{len(matches)} runs have an event whose ID starts with {prefix}; specify a run ID"
        raise CommandError(message, Exit.USAGE_ERROR, f"runs ls -A --grep {quote(prefix)}")
    return service.get_run(matches[0]) if matches else None


def _fetch_trace(service: Service, run: RunJson, output: Output) -> TraceJson | None:
    """Return a run's trace, or None if it has none."""
    if not run.get("correlation_id"):
        return None
    try:
        return service.find_as(TraceJson, build_path("runs", run["id"], "trace")) or None
    except CommandError as error:  # The run is still worth showing.
        output.info(f"cannot show the trace: {error.message}")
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
    output.result(reply, label_functions(reply["message"]), [reply["run_id"]])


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
    body = {"error": args.fail} if args.fail else {"result": read_data(data or "null")}
    with connect_service(args) as service:
        if args.plan:
            dry_runs.preview_callback(service, args.run, step, output, fails=bool(args.fail))
            return
        reply = service.post(build_path("runs", args.run, "answer"), {"step": step, **body})
    output.result(reply, label_functions(reply["message"]), [reply["run_id"]])
    output.info(f"  next: kn-lambda runs show {args.run}")


def _may_have_ended(kind: str, data: str) -> bool:
    """Return whether a run may have ended: no pods remain, an invocation ended, or the log is idle."""
    if kind == "state":
        return not json.loads(data)["pods"]
    return kind in ("", "end") or _INVOCATION_END_MARKER in data
