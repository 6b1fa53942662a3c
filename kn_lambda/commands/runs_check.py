"""`runs check|move`: what other code makes of a function's durable runs that wait."""

import shlex
import socket
import tempfile
from argparse import Namespace
from collections.abc import Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Any, Final

from kn_lambda.client import Service, function_path, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import folder_of
from kn_lambda.output import Output, table
from kn_lambda.run_texts import RUN_CHARACTERS

_CHECKS: Final = "DurableExecutionChecks"
"""Key of a call's data by which functions' wrappers know that they are asked for replays."""
_VARIABLES: Final = {"DURABLE": "replays", "AWS_REGION": "local", "AWS_DEFAULT_REGION": "local"}
"""Without a region AWS's client does not start."""
_CONTINUES: Final = "continues"
_NONE: Final = "{} has no runs waiting on an earlier revision"


def check(given: Namespace, output: Output) -> None:
    """Print which of them could go on with the newest revision, or with a folder's code, and why not."""
    if getattr(given, "code", ""):
        _check_code(given, output)
        return
    with service_of(given) as service:
        name = service.named(given.name)
        found = service.post(_path(name, "check"))
    output.result(found, _listed(found))
    if not found["count"]:
        output.say(_NONE.format(name))
        return
    replayed = f"replayed on revision {found['revision']}: {found['replayed']}"
    output.say(f"{_waiting(found['count'])}; {replayed}")
    _warn_of_mixed_up(found, output)
    if any(one["verdict"] == _CONTINUES for one in found["verdicts"]):
        output.say(f"  next: kn-lambda runs move {name}")


def _check_code(given: Namespace, output: Output) -> None:
    """Replay runs with code on this machine, before it is deployed."""
    folder = Path(given.code).resolve()
    if not folder.is_dir():
        hint = f"runs check {given.name} --code {folder_of(given.name)}"
        raise CommandError(f"{given.code} is not a folder", Exit.MISUSED, hint)
    with service_of(given) as service:
        name = service.named(given.name)
        questions = service.get(_path(name, "questions"))["questions"]
        if not questions:
            output.result({"count": 0, "verdicts": []}, "")
            output.say(f"{name} has no waiting runs")
            return
        made = iter(_replays(folder, [call for one in questions for call in one["calls"]], output))
        answers = [
            {"run": one["run"], "entries": one["entries"], "replays": list(islice(made, len(one["calls"])))}
            for one in questions
        ]
        found = service.post(_path(name, "answers"), {"answers": answers})
    output.result(found, _listed(found))
    runs = "1 run is waiting" if found["count"] == 1 else f"{found['count']} runs are waiting"
    output.say(f"{runs}; replayed with the code in {given.code}: {found['replayed']}")
    _warn_of_mixed_up(found, output)
    output.say("deploying does not affect these runs: they finish on the revision on which they started")


def _replays(folder: Path, calls: Sequence[Any], output: Output) -> list[Any]:
    """Return what a folder's function answers to calls for replays. Raises CommandError."""
    from kn_lambda.dev_process import LOCAL, call, is_ready, serving

    with socket.create_server((LOCAL, 0)) as free:
        port = free.getsockname()[1]
    with (
        tempfile.TemporaryDirectory(prefix="kn-lambda-") as place,
        serving(folder, Path(place).resolve(), port, "", output, _VARIABLES) as served,
    ):
        if not is_ready(served, port):
            raise CommandError(f"the function in {folder.name} failed to start")
        answer = call(port, {_CHECKS: calls})
    found = answer["result"]["body"] if "result" in answer else {"unfit": answer["error"]["message"]}
    if "replays" not in found:
        raise CommandError(f"the function in {folder.name} cannot replay runs: {found['unfit']}")
    return list(found["replays"])


def _warn_of_mixed_up(found: Mapping[str, Any], output: Output) -> None:
    if any(one["mixed_up"] for one in found["verdicts"] if one["verdict"] == _CONTINUES):
        output.say(
            "some consecutive steps are unnamed; if their order has changed, they will get each other's "
            "results"
        )


def move(given: Namespace, output: Output) -> None:
    """Let those that continue go on with it."""
    if given.plan:
        check(given, output)
        return
    with service_of(given) as service:
        name = service.named(given.name)
        found = service.post(_path(name, "move"))
    left = [one for one in found["verdicts"] if one["verdict"] != _CONTINUES]
    output.result(found, _listed({**found, "verdicts": left}))
    if not found["count"]:
        output.say(_NONE.format(name))
        return
    output.say(f"moved to revision {found['revision']}: {found['moved']} of {found['count']} runs")
    if late := found["count"] - sum(one["count"] for one in left) - found["moved"]:
        output.say(f"  {late} advanced in the meantime; next: kn-lambda runs move {name}")


def suggest_check(plan: Mapping[str, Any], given: Namespace, name: str, output: Output) -> None:
    """Say how to find out what durable runs that wait would make of new code, if the plan names some."""
    if not given.image and any(line["about"] == "runs" for line in plan.get("summary") or ()):
        command = f"kn-lambda runs check {name} --code {shlex.quote(given.folder)}"
        output.say(f"  to check which waiting runs are compatible with this code: {command}")


def tell_waiting(service: Service, name: str, revision: int, output: Output) -> None:
    """Say how many runs wait on revisions before this one, if any do."""
    revisions = service.find(_path(name), 503).get("revisions", {})
    if count := sum(runs for number, runs in revisions.items() if int(number) < revision):
        output.say(_waiting(count))
        output.say(f"  to check which are compatible with this revision: kn-lambda runs check {name}")


def _path(name: str, *what: str) -> str:
    return function_path(name, "waiting-runs", *what)


def _waiting(count: int) -> str:
    if count == 1:
        return "1 run is waiting on an earlier revision and will finish there"
    return f"{count} runs are waiting on earlier revisions and will finish there"


def _listed(found: Mapping[str, Any]) -> str:
    rows = [
        (
            one["verdict"],
            one["count"],
            ", ".join(map(str, one["revisions"])),
            next((run[:RUN_CHARACTERS] for run in one["runs"]), ""),
            f"next: {one['why']}" if one["verdict"] == _CONTINUES and one["why"] else one["why"],
        )
        for one in found["verdicts"]
    ]
    return table(("VERDICT", "RUNS", "REVISION", "EXAMPLE", "DETAILS"), rows)
