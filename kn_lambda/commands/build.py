"""`build ls|logs|cancel|retry`."""

import json
import time
from argparse import Namespace
from typing import Final

from automation.api_types.builds import BuildListJson, BuildOutcomeJson
from components.naming import stages
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import build_path
from kn_lambda.deployments import dry_runs
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import folder_of, listed_stage, name_of
from kn_lambda.terminal.function_labels import add_stage_column, label_functions
from kn_lambda.terminal.output import Output, table

_ABORT_REASONS: Final = ("cancelled", "superseded", "deleted")
"""The API reports these builds as failed, although nothing is wrong with their code."""


def list_builds(args: Namespace, output: Output) -> None:
    """List builds, newest first."""
    with connect_service(args) as service:
        name = args.name and service.qualify_name(args.name)
        filters = {**service.select_functions(name), "correlation_id": args.correlation}
        page = service.get_as(BuildListJson, "/builds", **filters, limit=args.limit)
        if not name and not all(map(service.is_in_stage, page["builds"])):
            # A control plane without stages rejects the parameter, so it is sent only if it matters.
            filters["stage"] = listed_stage(service.settings) or stages.PRODUCTION
            page = service.get_as(BuildListJson, "/builds", **filters, limit=args.limit)
    builds = page["builds"]
    rows = [
        (
            build["build_id"],
            name_of(build),
            build["reason"] if build.get("reason") in _ABORT_REASONS else build["status"],
            f"{build['duration']:.0f}s" if build["duration"] else "",
            output.age(build["requested_at"]),
            build["message"] or "",
        )
        for build in builds
    ]
    text = table(*add_stage_column(("BUILD", "FUNCTION", "STATUS", "DURATION", "REQUESTED", "MESSAGE"), rows))
    output.result(builds, text, [build["build_id"] for build in builds])
    if page.get("complete") is False:
        output.info("the search stopped after about 10,000 builds; older builds are not listed")
    elif not rows:
        command = f"deploy {folder_of(name)}" if name else "init hello && kn-lambda deploy hello"
        hint = f"no builds found; to start one: kn-lambda {command}"
        output.info(f"no builds found with correlation ID {args.correlation}" if args.correlation else hint)


def logs(args: Namespace, output: Output) -> int:
    """Follow a build's log until the build finishes. The exit status reflects the build result."""
    with connect_service(args) as service:
        build = _resolve_build_id(service, args.build)
        for name, data, id_ in service.stream_events(build_path("builds", build, "logs")):
            if name == "message":
                output.line({"number": int(id_), "line": data}, data)
            elif name == "waits":
                print_wait_reason(data, output)
            elif name == "end":
                return _report_result(json.loads(data), output)
    return Exit.DONE


def follow_build(
    service: Service, build: str, deadline: float, output: Output, *, verbose: bool = False
) -> None:
    """Print a build's log until the build ends, the timeout passes or the log is unavailable.

    The builder's own progress lines are printed only with `verbose`.
    """
    try:
        for name, data, _ in service.stream_events(build_path("builds", build, "logs")):
            if name == "waits":
                print_wait_reason(data, output)
            elif name == "message" and (verbose or not data.startswith("INFO[")):
                output.info(f"  {output.colorize('dim', data)}")
            if time.monotonic() >= deadline:
                return
    except CommandError as error:
        output.info(f"  the build continues, but its log is unavailable: {error.message}")


def print_wait_reason(data: str, output: Output) -> None:
    """Print why a build has not started yet."""
    output.info(f"  {json.loads(data)['why']}")


def cancel(args: Namespace, output: Output) -> None:
    """Cancel a build."""
    _post_action(args, output, "cancel")


def retry(args: Namespace, output: Output) -> None:
    """Retry a build."""
    _post_action(args, output, "retry")


def _post_action(args: Namespace, output: Output, action: str) -> None:
    with connect_service(args) as service:
        build = _resolve_build_id(service, args.build)
        if args.plan:
            preview = dry_runs.preview_build_cancel if action == "cancel" else dry_runs.preview_build_retry
            preview(service, build, output)
            return
        response = service.post(build_path("builds", build, action))
    output.result(response, label_functions(response["message"]), [response.get("build_id", build)])


def _resolve_build_id(service: Service, text: str) -> str:
    """Return a build ID. A function name resolves to the function's latest build."""
    if text.startswith("build-") and "/" not in text:
        return text
    name = service.qualify_name(text)
    build = service.get_function(name)["build"]
    if not build:
        raise CommandError(f"{name} has no builds", Exit.UNKNOWN)
    return build["build_id"]


def _report_result(build: BuildOutcomeJson, output: Output) -> int:
    if build["status"] == "succeeded":
        return Exit.DONE
    reason = build["message"] or build["reason"] or ""
    output.info(f"{output.colorize('red', build['status'])}: {reason}")
    return Exit.FAILED
