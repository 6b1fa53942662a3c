"""`deploy` for several folders, or for those that have changed.

All deployments are submitted before any is awaited, so that they build in parallel. One failure does not
block the others.
"""

import contextlib
import time
from argparse import Namespace
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from automation.api_types.plans import ReplyJson
from kn_lambda import rollout
from kn_lambda.client import Service, connect_service
from kn_lambda.commands.deploy import build_event_data, deploy, print_ready
from kn_lambda.errors import CommandError, Exit, UnreachableError
from kn_lambda.function_labels import add_stage_column
from kn_lambda.function_names import find_function_folders
from kn_lambda.output import Output, sanitize, summarize_names, table
from kn_lambda.targets import announce_targets

_SINGLE_FUNCTION_FLAGS: Final = ("name", "image", "id", "plan_id")
"""Flags that apply to a single function only."""
_UNCHANGED: Final = "unchanged"
_READY: Final = "ready"
_FAILED: Final = "failed"
_UNFINISHED: Final = {Exit.LATE: "not ready yet", Exit.WAITS: "waits"}


@dataclass
class _CapturingOutput(Output):
    """Captures the reply that `deploy` prints as its result, and prints its text as a message."""

    data: ReplyJson = field(init=False)

    def result(self, data: Any, text: str = "", names: Iterable[str] = ()) -> None:
        self.data = data
        self.info(text)


@dataclass
class _Deployment:
    """A folder and the state of its deployment."""

    folder: Path
    name: str
    result: str = ""
    """The reply's status, until the final result is known."""
    exit: int = Exit.DONE
    reply: ReplyJson | None = None
    url: str = ""
    public_url: str = ""


def deploy_folders(args: Namespace, output: Output) -> int:
    """Deploy the folders in the arguments. Return the exit status of the first failure."""
    if not args.more and not args.changed:
        return deploy(args, output)
    for flag in (name for name in _SINGLE_FUNCTION_FLAGS if vars(args)[name]):
        raise CommandError(
            f"--{flag.replace('_', '-')} cannot be used with several folders or with --changed",
            Exit.USAGE_ERROR,
        )
    rollout.deadline(args.timeout)  # Reject an invalid timeout before anything is sent.
    started_at = time.monotonic()
    with connect_service(args) as service:
        deployments = _create_deployments(_find_folders(args, output), args, service)
        announce_targets(service, args, [deployment.name for deployment in deployments])
        try:
            for deployment in deployments:
                with _isolate_errors(deployment, output):
                    _submit(deployment, service, args, output)
            for deployment in deployments:
                if not deployment.exit and not (args.plan or args.no_wait):
                    with _isolate_errors(deployment, output):
                        _wait(deployment, service, args, output, started_at)
        except KeyboardInterrupt:
            raise KeyboardInterrupt(
                "the deployments that were already submitted continue\n  to follow them: kn-lambda ls"
            ) from None
    _report(deployments, output)
    return next((deployment.exit for deployment in deployments if deployment.exit), Exit.DONE)


def _find_folders(args: Namespace, output: Output) -> list[Path]:
    """Return the function folders without duplicates. Raises CommandError."""
    folders: dict[Path, Path] = {}
    unrecognized: list[Path] = []
    for folder in map(Path, (args.folder, *args.more)):
        if not folder.exists():
            raise CommandError(f"{folder} does not exist; nothing was deployed", Exit.USAGE_ERROR)
        function_folders = (
            find_function_folders(folder, unrecognized) if args.changed and folder.is_dir() else []
        )
        folders |= {path.resolve(): path for path in function_folders or [folder]}
    if names := [sanitize(path) for path in unrecognized if path.resolve() not in folders]:
        output.info(
            f"no function found in {summarize_names(names)}; add a function.yaml to mark a folder as a "
            f"function"
        )
    return list(folders.values())


def _create_deployments(folders: Iterable[Path], args: Namespace, service: Service) -> list[_Deployment]:
    """Return a deployment for each folder. Raises CommandError if two have the same name."""
    by_name: dict[str, _Deployment] = {}
    for folder in folders:
        name, _ = build_event_data(_args_for_folder(folder, args), service, Output(quiet=True))
        if name in by_name:
            raise CommandError(
                f"{by_name[name].folder} and {folder} both define the function {name}; nothing was deployed",
                Exit.USAGE_ERROR,
                "set a different `metadata.name` in the function.yaml of one of them",
            )
        by_name[name] = _Deployment(folder, name)
    return list(by_name.values())


def _args_for_folder(folder: Path, args: Namespace, **flags: bool) -> Namespace:
    return Namespace(**{**vars(args), "folder": str(folder), **flags})


@contextlib.contextmanager
def _isolate_errors(deployment: _Deployment, output: Output) -> Iterator[None]:
    """Keep an error from affecting other deployments, unless the control plane is unreachable."""
    try:
        yield
    except UnreachableError:
        raise
    except CommandError as error:
        deployment.result, deployment.exit = _UNFINISHED.get(error.status, _FAILED), error.status
        output.error(error, str(deployment.folder))


def _submit(deployment: _Deployment, service: Service, args: Namespace, output: Output) -> None:
    if args.changed:
        # Use the control plane's plan. Git does not show changes to shared code, settings or rollbacks.
        plan = _CapturingOutput(quiet=True)
        deploy(_args_for_folder(deployment.folder, args, plan=True), plan, service)
        routing = plan.data.get("events", ())  # These lines describe other functions, not changes.
        summary = [line for line in plan.data.get("summary", ()) if line["text"] not in routing]
        if not (summary or plan.data.get("changes") or plan.data.get("configuration")):
            deployment.reply, deployment.result = plan.data["reply"], _UNCHANGED
            if args.ttl and not args.plan:  # The event changes nothing but the stage's expiry.
                unchanged = _args_for_folder(deployment.folder, args, no_wait=True)
                deploy(unchanged, _CapturingOutput(quiet=True), service)
            return
    output.info(output.colorize("bold", deployment.name))
    captured = _CapturingOutput(quiet=output.quiet, colour=output.colour)
    deployment.exit = deploy(_args_for_folder(deployment.folder, args, no_wait=True), captured, service)
    deployment.reply, deployment.result = captured.data, captured.data["status"]


def _wait(
    deployment: _Deployment, service: Service, args: Namespace, output: Output, started_at: float
) -> None:
    """Wait until a function is ready.

    A broken function is reported as failed even if it is unchanged, so that CI fails.
    """
    assert deployment.reply is not None
    build = deployment.reply.get("build_id", "") if deployment.reply["status"] != "skipped" else ""
    revision = None if build else deployment.reply.get("revision")
    deadline, replay_test_id = rollout.deadline(args.timeout), deployment.reply.get("trial_id", "")
    function = rollout.wait(service, deployment.name, revision, deadline, output, build, replay_test_id)
    deployment.url, deployment.public_url = function.get("url") or "", function.get("public_url") or ""
    if deployment.result == _UNCHANGED:
        return
    deployment.result = _READY
    print_ready(service, deployment.name, function, deployment.folder, started_at, output)


def _report(deployments: list[_Deployment], output: Output) -> None:
    changed = [deployment for deployment in deployments if deployment.result != _UNCHANGED]
    if unchanged_count := len(deployments) - len(changed):
        output.info(f"unchanged: {unchanged_count} of {len(deployments)}")
    rows = [
        (deployment.name, deployment.result, deployment.public_url or deployment.url)
        for deployment in changed
    ]
    data: list[dict[str, object]] = [
        {
            "name": deployment.name,
            "folder": str(deployment.folder),
            "result": deployment.result,
            "url": deployment.url,
            **({"public_url": deployment.public_url} if deployment.public_url else {}),
            "reply": deployment.reply or {},
        }
        for deployment in deployments
    ]
    output.result(
        data,
        table(*add_stage_column(("NAME", "RESULT", "URL"), rows, "NAME")),
        [deployment.name for deployment in changed],
    )
