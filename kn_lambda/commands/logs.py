"""`logs`: the logs of a function's instances, or of an event's way through all functions."""

import json
from argparse import Namespace
from collections.abc import Mapping
from typing import Any

from automation.logs.lines import parse_message
from kn_lambda.client import Service, function_path, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.flags import seconds
from kn_lambda.function_names import name_of
from kn_lambda.output import Output, shown


def logs(given: Namespace, output: Output) -> None:
    """Print the log lines of all instances, also of earlier ones. With --follow wait for new ones."""
    since = int(seconds(given.since)) if given.since else None
    with service_of(given) as service:
        if given.correlation:
            _print_way(service, given, since, output)
            return
        name = service.named(given.name)
        wanted = {"follow": "true" if given.follow else "", "tail": given.tail, "since": since}
        path, printed = function_path(name, "logs"), False
        for kind, data, _ in service.lines(path, revision=given.revision, **wanted):
            if kind == "message":
                line = json.loads(data)
                if _has(line, given.grep):
                    _print_line(line, f"[pod {line['pod'][-5:]}]", output)
                    printed = True
            elif kind == "unread" or (kind == "state" and given.follow and not json.loads(data)["pods"]):
                output.say(shown(json.loads(data)["message"]))
                printed |= kind == "unread"
    if not printed and not given.follow:
        with_text = f" containing {shown(given.grep)}" if given.grep else ""
        output.say(f"{name} has no log lines{with_text}; logs are retained for a few days")


def _print_way(service: Service, given: Namespace, since: int | None, output: Output) -> None:
    """Print the lines of all functions that an event with a correlation id came to, or of one of them."""
    if given.follow or given.tail or given.revision:
        raise CommandError(
            "--correlation cannot be combined with --follow, --tail or --revision; use --since or --grep",
            Exit.MISUSED,
            "logs --help",
        )
    only = service.named(given.name) if given.name else None
    found = service.get("/logs", correlation_id=given.correlation, since=since)
    lines = [
        (name_of(line), line)
        for line in found["lines"]
        if _has(line, given.grep) and only in (None, name_of(line))
    ]
    width = max((len(name) for name, _ in lines), default=0)
    for name, line in lines:
        _print_line(line, name.ljust(width), output)
    if not lines:
        output.say(
            f"no logs with correlation ID {shown(given.correlation)} in the last {given.since or 'hour'}"
        )
        output.say("  to search further back, use --since 12h")
    if not found["complete"]:
        output.say("the search was incomplete; try a shorter period with --since")


def _has(line: Mapping[str, Any], text: str) -> bool:
    """Return whether a line has a text, as it was written or as it is printed."""
    message = parse_message(line["text"])
    return any(text in each for each in (line["text"], message.text, message.stack))


def _print_line(line: Mapping[str, Any], place: str, output: Output) -> None:
    """Print a line as the service tells it, after its time and the place that it is from."""
    zone = " UTC" if output.out.isatty() else ""
    place = output.paint("dim", f"{line['time'][11:19]}{zone} {place}", output.out)
    output.line(line, f"{place}  {output.logged(parse_message(line['text']))}")
