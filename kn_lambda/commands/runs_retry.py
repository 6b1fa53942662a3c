"""`runs retry`: retry one run, or all failures of a function."""

from argparse import Namespace
from typing import Any

from automation.functions.texts import pluralize
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.retries import count_failures, retry_failures
from kn_lambda.api.transport import build_path
from kn_lambda.deployments import dry_runs
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.function_labels import label_functions
from kn_lambda.terminal.output import Output
from kn_lambda.terminal.prompts import confirm
from kn_lambda.views.run_formatting import RUN_CHARACTERS, first_line


def retry(args: Namespace, output: Output) -> None:
    """Retry a run, or all failures of a function, on the current revision."""
    if bool(args.all) == bool(args.run):
        raise CommandError(
            "specify either a run ID, or --all with a function name", Exit.USAGE_ERROR, "runs ls"
        )
    if args.all and (args.step or args.again):
        raise CommandError(
            "--from and --again cannot be combined with --all", Exit.USAGE_ERROR, "runs retry --help"
        )
    with connect_service(args) as service:
        if args.all:
            return _retry_all(service, args, output)
        if args.plan:
            return dry_runs.preview_run_retry(service, args.run, args.step, output, again=args.again)
        query = {"from": args.step, "again": args.again and "true"}
        path = build_path("runs", args.run, "retry")
        reply = service.request("POST", path, b"", query=query, repeatable=False).json()
    run = reply["run_id"]
    output.result(reply, label_functions(reply["message"]), [run])
    if reply["status"] == "failed":
        error = (reply["result"] or {}).get("error") or {}
        raise CommandError(
            f"the retry failed: {error.get('code', '')}: {error.get('message', '')}",
            Exit.FAILED,
            f"runs show {run[:RUN_CHARACTERS]}",
        )
    return None


def _retry_all(service: Service, args: Namespace, output: Output) -> None:
    """Retry a function's failures after the user confirms their number."""
    name = service.qualify_name(args.all)
    report = count_failures(service, name)
    counted = f"{'' if report['complete'] else 'at least '}{_describe(report, name)}"
    if args.plan:
        _print_report(report, f"{counted} would be retried", output)
        return
    if report["dead_letters"] or report["runs"] or not report["complete"]:
        confirm(f"retry {counted}", args, output)
        for report in retry_failures(service, name, report["continue"]):  # noqa: B020 - the totals so far
            if report["continue"] and not report["stopped"]:
                output.info(f"{_describe(report, name)} retried so far")
    _print_report(report, f"{_describe(report, name)} retried", output)
    if report["stopped"]:
        raise CommandError(f"stopped early: {report['stopped']}", hint=f"runs retry --all {name}")
    if problems := [
        f"{pluralize(len(report[key]), 'event')} {what}"
        for key, what in (("failures", "failed again or could not be retried"), ("skipped", "skipped"))
        if report[key]
    ]:
        raise CommandError("; ".join(problems), hint=f"runs ls {name} --state failed")
    if report["dead_letters"] or report["runs"]:
        output.info(f"  to see the results: kn-lambda runs ls {name}")


def _describe(report: dict[str, Any], name: str) -> str:
    letters, runs = pluralize(report["dead_letters"], "dead letter"), pluralize(report["runs"], "failed run")
    return f"{letters} and {runs} of {name}"


def _print_report(report: dict[str, Any], summary: str, output: Output) -> None:
    lines = [
        f"{problem['run_id'][:RUN_CHARACTERS]}  event {problem['event_id']}: {prefix}{problem['message']}"
        for key, prefix in (("skipped", "not retried: "), ("failures", ""))
        for problem in report[key]
    ]
    summary += f"; {len(report['skipped'])} skipped" if report["skipped"] else ""
    output.result(report, "\n".join([*map(first_line, lines), label_functions(summary)]))
