"""`runs retry`: retry one run, or all failed invocations of a function."""

from argparse import Namespace
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Any

from automation.api_types.runs import RunJson, RunListJson
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import build_path
from kn_lambda.commands.runs import _MAX_SEARCHED, _print_runs
from kn_lambda.deployments import dry_runs
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import ids_of
from kn_lambda.terminal.function_labels import label_functions
from kn_lambda.terminal.output import Output, sanitize
from kn_lambda.terminal.prompts import confirm
from kn_lambda.views.run_formatting import (
    RUN_CHARACTERS,
    first_line,
)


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


def _fetch_runs(service: Service, name: str, limit: int, **filters: str) -> Iterator[RunJson]:
    pages = service.pages(RunListJson, "/runs", limit, **ids_of(name), **filters)
    return islice((run for page in pages for run in page["runs"]), max(limit, 0))
