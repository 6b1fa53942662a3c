"""`build ls|logs|cancel|retry`."""

import json
import time
from argparse import Namespace

from kn_lambda import dry_runs
from kn_lambda.client import Service, function_path, path_of, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import folder_of, ids_of, name_of
from kn_lambda.output import Output, shown, shown_lines, table


def list_builds(given: Namespace, output: Output) -> None:
    """List builds, newest first."""
    with service_of(given) as service:
        name = given.name and service.named(given.name)
        wanted = {**ids_of(name), "correlation_id": given.correlation}
        found = service.get("/builds", **wanted, limit=given.limit)["builds"]
    rows = [
        (
            one["build_id"],
            name_of(one),
            one["status"],
            f"{one['duration']:.0f}s" if one["duration"] else "",
            output.age(one["requested_at"]),
            one["message"] or "",
        )
        for one in found
    ]
    text = table(("BUILD", "FUNCTION", "STATUS", "DURATION", "REQUESTED", "MESSAGE"), rows)
    output.result(found, text, [one["build_id"] for one in found])
    if not rows:
        begin = f"deploy {folder_of(name)}" if name else "init hello && kn-lambda deploy hello"
        first = f"no builds found; to start one: kn-lambda {begin}"
        output.say(
            f"no builds found with correlation ID {shown(given.correlation)}" if given.correlation else first
        )


def logs(given: Namespace, output: Output) -> int:
    """Print a build's log until the build ends. The exit status is its result."""
    with service_of(given) as service:
        build = _build(service, given.build)
        for name, data, id_ in service.lines(path_of("builds", build, "logs")):
            if name == "message":
                output.line({"number": int(id_), "line": data}, shown(data))
            elif name == "waits":
                say_wait(data, output)
            elif name == "end":
                return _outcome(json.loads(data), output)
    return Exit.DONE


def follow_build(
    service: Service, build: str, deadline: float, output: Output, *, verbose: bool = False
) -> None:
    """Print a build's log until the build ends, the timeout passes or the log is unavailable.

    What the builder says of its own steps is printed with `verbose` only.
    """
    try:
        for name, data, _ in service.lines(path_of("builds", build, "logs")):
            if name == "waits":
                say_wait(data, output)
            elif name == "message" and (verbose or not data.startswith("INFO[")):
                output.say(f"  {output.paint('dim', shown(data))}")
            if time.monotonic() >= deadline:
                return
    except CommandError as error:
        output.say(f"  the build continues, but its log is unavailable: {shown_lines(error.message)}")


def say_wait(data: str, output: Output) -> None:
    """Say why a build does not start yet."""
    output.say(f"  {shown(json.loads(data)['why'])}")


def cancel(given: Namespace, output: Output) -> None:
    """Cancel a build."""
    _posted(given, output, "cancel")


def retry(given: Namespace, output: Output) -> None:
    """Retry a build."""
    _posted(given, output, "retry")


def _posted(given: Namespace, output: Output, what: str) -> None:
    with service_of(given) as service:
        build = _build(service, given.build)
        if given.plan:
            preview = dry_runs.preview_build_cancel if what == "cancel" else dry_runs.preview_build_retry
            preview(service, build, output)
            return
        answer = service.post(path_of("builds", build, what))
    output.result(answer, shown(answer["message"]), [answer.get("build_id", build)])


def _build(service: Service, text: str) -> str:
    """Return a build's id. A function's name selects its latest build."""
    if text.startswith("build-") and "/" not in text:
        return text
    name = service.named(text)
    build = service.get(function_path(name))["build"]
    if not build:
        raise CommandError(f"{name} has no builds", Exit.UNKNOWN)
    return str(build["build_id"])


def _outcome(build: dict[str, object], output: Output) -> int:
    if build["status"] == "succeeded":
        return Exit.DONE
    why = shown_lines(build["message"] or build["reason"] or "")
    output.say(f"{output.paint('red', str(build['status']))}: {why}")
    return Exit.FAILED
