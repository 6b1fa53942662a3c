"""`runs check|move`: test waiting durable runs against newer code, and move them to it."""

import shlex
import tempfile
from argparse import Namespace
from collections.abc import Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Any, Final

from automation.api_types.functions import FunctionJson
from automation.api_types.plans import PlanJson
from kn_common.ports import reserve_port
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.transport import function_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import folder_of
from kn_lambda.terminal.output import Output, table
from kn_lambda.views.run_formatting import RUN_CHARACTERS

_REPLAY_REQUEST_KEY: Final = "DurableExecutionChecks"
"""Key in an invocation's data that asks the runtime wrapper to replay runs."""
_VARIABLES: Final = {"DURABLE": "replays", "AWS_REGION": "local", "AWS_DEFAULT_REGION": "local"}
"""Environment for local replays. The AWS client requires a region."""
_CONTINUES: Final = "continues"
_NO_RUNS_MESSAGE: Final = "{} has no runs waiting on an earlier revision"


def check(args: Namespace, output: Output) -> None:
    """Print which waiting runs are compatible with the latest revision or a folder's code."""
    if getattr(args, "code", ""):
        _check_code(args, output)
        return
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        report = service.post(_path(name, "check"))
    output.result(report, _format_verdicts(report))
    if not report["count"]:
        output.info(_NO_RUNS_MESSAGE.format(name))
        return
    replayed = f"replayed on revision {report['revision']}: {report['replayed']}"
    output.info(f"{_format_waiting(report['count'])}; {replayed}")
    _warn_about_unnamed_steps(report, output)
    if any(verdict["verdict"] == _CONTINUES for verdict in report["verdicts"]):
        output.info(f"  next: kn-lambda runs move {name}")
    _require_compatible(report, args)


def _check_code(args: Namespace, output: Output) -> None:
    """Replay runs with code on this machine, before it is deployed."""
    folder = Path(args.code).resolve()
    if not folder.is_dir():
        hint = f"runs check {args.name} --code {folder_of(args.name)}"
        raise CommandError(f"{args.code} is not a folder", Exit.USAGE_ERROR, hint)
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        questions = service.get(_path(name, "questions"))["questions"]
        if not questions:
            output.result({"count": 0, "verdicts": []}, "")
            output.info(f"{name} has no waiting runs")
            return
        replays = iter(
            _replay_locally(folder, [call for question in questions for call in question["calls"]], output)
        )
        answers = [
            {
                "run": question["run"],
                "entries": question["entries"],
                "replays": list(islice(replays, len(question["calls"]))),
            }
            for question in questions
        ]
        report = service.post(_path(name, "answers"), {"answers": answers})
    output.result(report, _format_verdicts(report))
    runs = "1 run is waiting" if report["count"] == 1 else f"{report['count']} runs are waiting"
    output.info(f"{runs}; replayed with the code in {args.code}: {report['replayed']}")
    _warn_about_unnamed_steps(report, output)
    output.info("deploying does not affect these runs: they finish on the revision on which they started")
    _require_compatible(report, args)


def _require_compatible(report: Mapping[str, Any], args: Namespace) -> None:
    """With `--strict`, raise CommandError unless every run continues."""
    if getattr(args, "strict", False) and any(each["verdict"] != _CONTINUES for each in report["verdicts"]):
        raise CommandError("not every waiting run is known to continue on this code")


def _replay_locally(folder: Path, calls: Sequence[Any], output: Output) -> list[Any]:
    """Run a folder's function and return its results for replay requests. Raises CommandError."""
    from kn_lambda.dev.client import Target, build_invocation
    from kn_lambda.dev.process import serve, wait_until_ready

    with (
        reserve_port() as port,
        tempfile.TemporaryDirectory(prefix="kn-lambda-") as work_dir,
        serve(folder, Path(work_dir).resolve(), port, "", output, _VARIABLES) as process,
    ):
        if not wait_until_ready(process, target := Target(port)):
            raise CommandError(f"the function in {folder.name} failed to start")
        response = target.post(build_invocation({_REPLAY_REQUEST_KEY: calls})).body
    body = response["result"]["body"] if "result" in response else {"unfit": response["error"]["message"]}
    if "replays" not in body:
        raise CommandError(f"the function in {folder.name} cannot replay runs: {body['unfit']}")
    return list(body["replays"])


def _warn_about_unnamed_steps(report: Mapping[str, Any], output: Output) -> None:
    if any(verdict["mixed_up"] for verdict in report["verdicts"] if verdict["verdict"] == _CONTINUES):
        output.info(
            "some consecutive steps are unnamed; if their order has changed, they will get each other's "
            "results"
        )


def move(args: Namespace, output: Output) -> None:
    """Move the compatible waiting runs to the latest revision."""
    if args.plan:
        check(args, output)
        return
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        report = service.post(_path(name, "move"))
    incompatible = [verdict for verdict in report["verdicts"] if verdict["verdict"] != _CONTINUES]
    output.result(report, _format_verdicts({**report, "verdicts": incompatible}))
    if not report["count"]:
        output.info(_NO_RUNS_MESSAGE.format(name))
        return
    output.info(f"moved to revision {report['revision']}: {report['moved']} of {report['count']} runs")
    if advanced := report["count"] - sum(verdict["count"] for verdict in incompatible) - report["moved"]:
        output.info(f"  {advanced} advanced in the meantime; next: kn-lambda runs move {name}")


def suggest_check(plan: PlanJson, args: Namespace, name: str, output: Output) -> None:
    """Suggest `runs check --code` if the plan mentions waiting durable runs."""
    if not args.image and any(line["about"] == "runs" for line in plan.get("summary") or ()):
        command = f"kn-lambda runs check {name} --code {shlex.quote(args.folder)}"
        output.info(f"  to check which waiting runs are compatible with this code: {command}")


def print_waiting_runs(service: Service, name: str, function: FunctionJson, output: Output) -> None:
    """Print the number of runs that are waiting on earlier revisions, if any."""
    if not any("durable" in earlier["configuration"] for earlier in function["revisions"][1:]):
        return  # A revision is retained for as long as runs wait on it.
    revision = function["revision"] or 0
    revisions = service.find(_path(name), 503).get("revisions", {})
    if count := sum(runs for number, runs in revisions.items() if int(number) < revision):
        output.info(_format_waiting(count))
        output.info(f"  to check which are compatible with this revision: kn-lambda runs check {name}")


def _path(name: str, *segments: str) -> str:
    return function_path(name, "waiting-runs", *segments)


def _format_waiting(count: int) -> str:
    if count == 1:
        return "1 run is waiting on an earlier revision and will finish there"
    return f"{count} runs are waiting on earlier revisions and will finish there"


def _format_verdicts(report: Mapping[str, Any]) -> str:
    rows = [
        (
            verdict["verdict"],
            verdict["count"],
            ", ".join(map(str, verdict["revisions"])),
            next((run[:RUN_CHARACTERS] for run in verdict["runs"]), ""),
            f"next: {verdict['why']}"
            if verdict["verdict"] == _CONTINUES and verdict["why"]
            else verdict["why"],
        )
        for verdict in report["verdicts"]
    ]
    return table(("VERDICT", "RUNS", "REVISION", "EXAMPLE", "DETAILS"), rows)
