"""`logs`: prints the logs of a function or a stage, or the lines of an event or a correlation ID."""

import json
from argparse import Namespace
from collections.abc import Mapping
from typing import Any

from automation.functions.texts import describe_unreadable
from automation.logs.lines import parse_printed
from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import build_path, function_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import ids_of, name_of, require_tenant
from kn_lambda.terminal.flags import parse_duration
from kn_lambda.terminal.function_labels import describe_target
from kn_lambda.terminal.output import Output
from kn_lambda.views.run_formatting import UNCERTAIN_NOTE, format_log_line


def logs(args: Namespace, output: Output) -> None:
    """Print the logs of current and past instances. With --follow, wait for new lines."""
    since = int(parse_duration(args.since)) if args.since else None
    if args.everywhere and (args.name or args.revision):
        raise CommandError(
            "-A selects all functions, so it cannot be combined with a function name or --revision",
            Exit.USAGE_ERROR,
            "logs --help",
        )
    with connect_service(args) as service:
        if args.correlation or args.event_id:
            _print_search(service, args, since, output)
            return
        if args.everywhere:
            tenant_id = require_tenant(service.settings)
            name, path = describe_target(tenant_id), build_path("stages", tenant_id, "logs")
            width = _measure_names(service, tenant_id, output)
        else:
            name, width = service.qualify_name(args.name), 0
            path = function_path(name, "logs")
        query = {"follow": "true" if args.follow else "", "tail": args.tail, "since": since}
        printed = False
        for kind, data, _ in service.stream_events(path, revision=args.revision, **query):
            if kind == "message":
                line = json.loads(data)
                if _contains(line, args.grep):
                    function = f"{line['parser_id']:<{width}} " if args.everywhere else ""
                    _print_line(line, f"{function}[pod {line['pod'][-5:]}]", output)
                    printed = True
            elif kind == "unread" or (kind == "state" and args.follow and not json.loads(data)["pods"]):
                output.info(json.loads(data)["message"])
                printed |= kind == "unread"
    if not printed and not args.follow:
        with_text = f" containing {args.grep}" if args.grep else ""
        output.info(f"{name} has no log lines{with_text}; logs are retained for a few days")


def _measure_names(service: Service, tenant_id: str, output: Output) -> int:
    """Return the length of the longest function name in a stage, and warn if it has no functions."""
    functions = service.list_functions(
        on_unreadable=lambda name: output.warn(describe_unreadable([name])), third_party_id=tenant_id
    )
    names = [function["parser_id"] for function in functions if function["third_party_id"] == tenant_id]
    if not names:
        output.warn(f"there are no functions in {describe_target(tenant_id)}")
    return max(map(len, names), default=0)


def _print_search(service: Service, args: Namespace, since: int | None, output: Output) -> None:
    """Print the lines of an event or a correlation ID, from all selected functions."""
    if args.follow or args.tail or args.revision:
        raise CommandError(
            f"{'--event' if args.event_id else '--correlation'} cannot be combined with --follow, --tail or "
            "--revision; use --since or --grep",
            Exit.USAGE_ERROR,
            "logs --help",
        )
    query: dict[str, object] = {"correlation_id": args.correlation, "event_id": args.event_id, "since": since}
    query |= (
        ids_of(service.qualify_name(args.name))
        if args.name
        else service.select_scope(service.settings.tenant_flag)
    )
    pages = [service.get("/logs", **query)]
    while cursor := pages[-1].get("continue"):
        pages.append(service.get("/logs", **query, **{"continue": cursor}))
    lines = [
        (stages.format_name(name_of(line)), line)
        for page in reversed(pages)
        for line in page["lines"]
        if _contains(line, args.grep)
    ]
    width = max((len(name) for name, _ in lines), default=0)
    for name, line in lines:
        _print_line(line, name.ljust(width), output)
    if any(line.get("uncertain") for _, line in lines):
        output.info(UNCERTAIN_NOTE)
    if not lines:
        wanted = f"event ID {args.event_id}" if args.event_id else f"correlation ID {args.correlation}"
        with_text = f" containing {args.grep}" if args.grep else ""
        output.info(f"no logs with {wanted}{with_text} in the last {args.since or 'hour'}")
        output.info("  to search further back, use --since 12h")
    for note in dict.fromkeys(note for page in pages for note in page.get("notes", ())):
        output.info(f"the search was incomplete: {note}")


def _contains(line: Mapping[str, Any], text: str) -> bool:
    """Return whether a line contains a string, in its raw or its printed form."""
    message = parse_printed(line["text"])
    return any(text in variant for variant in (line["text"], message.text, message.stack))


def _print_line(line: Mapping[str, Any], origin: str, output: Output) -> None:
    """Print a log line with its time and origin."""
    zone = " UTC" if output.out.isatty() else ""
    origin = output.colorize("dim", f"{line['time'][11:19]}{zone} {origin}", output.out)
    output.line(line, f"{origin}  {format_log_line(line, output)}")
