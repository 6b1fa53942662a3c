"""`logs`: prints a function's logs, or all logs with a correlation ID."""

import json
from argparse import Namespace
from collections.abc import Mapping
from typing import Any

from automation.logs.lines import parse_message
from components import stages
from kn_lambda.client import Service, connect_service, function_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.flags import parse_duration
from kn_lambda.function_names import name_of
from kn_lambda.output import Output, sanitize


def logs(args: Namespace, output: Output) -> None:
    """Print the logs of current and past instances. With --follow, wait for new lines."""
    since = int(parse_duration(args.since)) if args.since else None
    with connect_service(args) as service:
        if args.correlation:
            _print_correlated(service, args, since, output)
            return
        name = service.qualify_name(args.name)
        query = {"follow": "true" if args.follow else "", "tail": args.tail, "since": since}
        path, printed = function_path(name, "logs"), False
        for kind, data, _ in service.stream_events(path, revision=args.revision, **query):
            if kind == "message":
                line = json.loads(data)
                if _contains(line, args.grep):
                    _print_line(line, f"[pod {line['pod'][-5:]}]", output)
                    printed = True
            elif kind == "unread" or (kind == "state" and args.follow and not json.loads(data)["pods"]):
                output.info(sanitize(json.loads(data)["message"]))
                printed |= kind == "unread"
    if not printed and not args.follow:
        with_text = f" containing {sanitize(args.grep)}" if args.grep else ""
        output.info(f"{name} has no log lines{with_text}; logs are retained for a few days")


def _print_correlated(service: Service, args: Namespace, since: int | None, output: Output) -> None:
    """Print the lines with a correlation ID, from all functions or from one."""
    if args.follow or args.tail or args.revision:
        raise CommandError(
            "--correlation cannot be combined with --follow, --tail or --revision; use --since or --grep",
            Exit.USAGE_ERROR,
            "logs --help",
        )
    function_filter = service.qualify_name(args.name) if args.name else None
    result = service.get("/logs", correlation_id=args.correlation, since=since)
    lines = [
        (stages.format_name(name_of(line)), line)
        for line in (result["lines"] if function_filter else service.restrict_to_stage(result["lines"]))
        if _contains(line, args.grep) and function_filter in (None, name_of(line))
    ]
    width = max((len(name) for name, _ in lines), default=0)
    for name, line in lines:
        _print_line(line, name.ljust(width), output)
    if not lines:
        output.info(
            f"no logs with correlation ID {sanitize(args.correlation)} in the last {args.since or 'hour'}"
        )
        output.info("  to search further back, use --since 12h")
    if not result["complete"]:
        output.info("the search was incomplete; try a shorter period with --since")


def _contains(line: Mapping[str, Any], text: str) -> bool:
    """Return whether a line contains a string, in its raw or its printed form."""
    message = parse_message(line["text"])
    return any(text in variant for variant in (line["text"], message.text, message.stack))


def _print_line(line: Mapping[str, Any], origin: str, output: Output) -> None:
    """Print a log line with its time and origin."""
    zone = " UTC" if output.out.isatty() else ""
    origin = output.colorize("dim", f"{line['time'][11:19]}{zone} {origin}", output.out)
    output.line(line, f"{origin}  {output.format_log_message(parse_message(line['text']))}")
