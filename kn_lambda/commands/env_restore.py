"""`env restore`: restores all functions after the loss of a cluster, a namespace, images or storage."""

import os
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Iterable
from typing import Any, Final

from automation.functions.texts import secret_set_command
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service, settings_from_args
from kn_lambda.commands import env
from kn_lambda.commands.missing_secrets import find_missing
from kn_lambda.deployments import restoration
from kn_lambda.deployments.restoration import Plan
from kn_lambda.errors import CommandError, Exit, UnreachableError
from kn_lambda.project.function_names import name_of
from kn_lambda.terminal.function_labels import add_stage_column
from kn_lambda.terminal.output import Output, table

_ACTION_LABELS: Final = {
    "heal": "can be restored immediately",
    "wait": "starting, building, or waiting for event delivery",
    "build": "to be rebuilt from the stored code",
    "impossible": "cannot be restored automatically",
    "none": "already running",
}
_MINUTE: Final = 60
_STARTUP_TIMEOUT_SECONDS: Final = 600.0
"""Time allowed for the control plane's pods to start."""
_POLL_SECONDS: Final = 5.0


def restore(args: Namespace, output: Output) -> int:
    """Print the restore plan and run it, starting with the fastest restores.

    If the control plane or the Broker is down and this is the environment's project folder, the environment
    is restored first.
    """
    if args.backup is not None:
        return _restore_backup(args, output)
    if args.include_secrets:
        raise CommandError("--include-secrets needs a backup; add --from FILE", Exit.USAGE_ERROR)
    try:
        return _restore_functions(args, output)
    except UnreachableError as error:
        if _is_local(args):
            raise CommandError(
                f"{error.message}\nthe local platform has stopped; it restores its functions when you "
                "start it again",
                error.status,
                "run",
            ) from error
        if not env.has_program():
            raise CommandError(
                f"{error.message}\nrestoring functions requires the control plane; if the environment is "
                "also lost, run this command in the environment's project folder",
                error.status,
                error.hint,
            ) from error
        output.info(f"{error.message}\nthe environment must be restored first:")
    status = env.restore_environment(*_forwarded_flags(args))
    return status or (_print_offline_plan if args.plan else _restore_when_ready)(args, output)


def _restore_backup(args: Namespace, output: Output) -> int:
    """Restore the storage and the environment, and then the functions."""
    if not env.has_program():
        raise CommandError(
            f"no Pulumi.yaml found in {os.getcwd()} or its parents; --from needs the environment's stack, "
            "so run this command in its project folder",
            Exit.USAGE_ERROR,
        )
    status = env.restore_environment(f"--from={args.backup}", *_forwarded_flags(args))
    if status or args.plan:
        return status
    if not (args.context or args.server or os.environ.keys() & {"KN_LAMBDA_CONTEXT", "KN_LAMBDA_SERVER"}):
        # The current one may be of another environment.
        args.context = env.find_stack_context(args.kube_context) or None
    return _restore_when_ready(args, output)


def _forwarded_flags(args: Namespace) -> list[str]:
    flags = {"--yes": args.yes, "--no-input": args.no_input, "--dry-run": args.plan}
    flags["--include-secrets"] = args.include_secrets
    flags[f"--kube-context={args.kube_context}"] = args.kube_context
    return [flag for flag, is_set in flags.items() if is_set]


def _is_local(args: Namespace) -> bool:
    """Return whether the control plane is the local platform, which has no stack in this folder."""
    return "api" in settings_from_args(args).cluster


def _print_offline_plan(args: Namespace, output: Output) -> int:
    """Print the restore plan without access to the cluster or the control plane."""
    plans = env.load_offline_restore_plans(args.kube_context)
    if plans is None:
        output.info(
            "cannot read the functions' state from here; the control plane will check it during the restore"
        )
        return Exit.UNREACHABLE
    for plan in plans:
        plan["missing_secrets"] = plan["secrets"]
    plans.sort(key=restoration.restore_order)
    output.result(plans, _format_summary(plans), [name_of(plan) for plan in plans])
    return Exit.DONE


def _restore_when_ready(args: Namespace, output: Output) -> int:
    """Restore the functions once the control plane responds and the Broker accepts events."""
    output.info("waiting for the environment …")
    deadline, last_message = time.monotonic() + _STARTUP_TIMEOUT_SECONDS, ""
    while True:
        try:
            return _restore_functions(args, output)
        except UnreachableError as error:
            if time.monotonic() > deadline:
                raise
            if error.message != last_message:
                output.info(f"  {error.message}")
                last_message = error.message
            time.sleep(_POLL_SECONDS)


def _restore_functions(args: Namespace, output: Output) -> int:
    started_at = time.monotonic()
    with connect_service(args) as service:
        if problem := restoration.broker_problem(service)[0]:
            if env.has_program() and not args.plan and not _is_local(args):
                raise UnreachableError(problem)
            output.info(f"{problem}\n  see: kn-lambda env doctor, in the environment's project folder")
        plans = restoration.load_plans(service, output.info)
        if args.backup:
            plans = restoration.reapply_running(service, plans)
        _add_missing_secrets(args, service, plans, output)
        if args.plan:
            output.result(plans, _format_summary(plans), [name_of(plan) for plan in plans])
            return Exit.DONE
        output.info(_format_summary(plans))
        unrestored = [plan for plan in plans if plan["action"] == "impossible"]
        unrestored += _run_plans(service, plans, output)
    rows = [(name_of(plan), " ".join(plan["why"].split())) for plan in unrestored]
    output.result(
        unrestored,
        table(*add_stage_column(("NOT RESTORED", "REASON"), rows, "NOT RESTORED")),
        [name_of(plan) for plan in unrestored],
    )
    if not unrestored:
        output.info(f"all functions are running ({time.monotonic() - started_at:.1f} s)")
    return Exit.FAILED if unrestored else Exit.DONE


def _run_plans(service: Service, plans: list[Plan], output: Output) -> list[Plan]:
    """Run the restore plans, and return those of functions that were not restored."""
    pending = [plan for plan in plans if plan["action"] in ("heal", "wait", "build")]
    started_at, unrestored = time.monotonic(), []
    try:
        for number, plan in enumerate(restoration.run_plans(service, pending), 1):
            is_running = plan["action"] == "none"
            unrestored += [] if is_running else [plan]
            result = f"is restored, but {plan['why']}" if plan["why"] else "is running"
            status = f"{result if is_running else 'was not restored'} ({time.monotonic() - started_at:.1f} s)"
            output.info(f"  {number} of {len(pending)}  {name_of(plan)} {status}")
    except KeyboardInterrupt:
        raise KeyboardInterrupt(
            "the restores that have already started continue\n  to restore the rest: kn-lambda env restore"
        ) from None
    return unrestored


def _add_missing_secrets(args: Namespace, service: Service, plans: list[Plan], output: Output) -> None:
    """Add the missing Secrets to the plans. Only the user's account can read Secrets."""
    waiting = [plan for plan in plans if plan["action"] != "none"]
    needed = {(reference["secret"], reference["key"]) for plan in waiting for reference in plan["secrets"]}
    if not needed:
        return
    try:
        missing = find_missing(args, service, needed)
    except CommandError as error:
        names = ", ".join(sorted({name for name, _ in needed}))
        output.info(f"could not verify that these Secrets exist: {names}\n  {error.message}")
        return
    for plan in waiting:
        plan["missing_secrets"] = [
            reference for reference in plan["secrets"] if (reference["secret"], reference["key"]) in missing
        ]


def _format_summary(plans: list[Plan]) -> str:
    if not plans:
        return "no functions found"
    counts = Counter(plan["action"] for plan in plans)
    lines = [f"{len(plans)} function{'s' if len(plans) > 1 else ''}"]
    for action in ("none", *restoration.ACTION_ORDER[:-1]):
        if counts[action]:
            lines.append(
                f"  {counts[action]:>5}  {_ACTION_LABELS[action]}{_format_action_note(plans, action)}"
            )
            lines += (
                f"         {text}"
                for plan in plans
                if plan["action"] == action
                for text in _describe_problems(plan)
            )
    return "\n".join(lines)


def _format_action_note(plans: list[Plan], action: str) -> str:
    """Describe the last build time, or the number of images that could not be checked."""
    matching = [plan for plan in plans if plan["action"] == action]
    seconds = sum(plan["build_seconds"] or 0 for plan in matching)
    unknown = sum(plan["has_image"] is None for plan in matching) if action == "heal" else 0
    if unknown:
        return f"; could not check {unknown} images in the registry, so any that are missing will be rebuilt"
    if not seconds:
        return ""
    return (
        f" (last build time: {seconds:.0f} s)"
        if seconds < _MINUTE
        else f" (last build time: {seconds / _MINUTE:.0f} min)"
    )


def _describe_problems(plan: dict[str, Any]) -> Iterable[str]:
    """Yield why a function needs a rebuild or cannot be restored, and its missing Secrets."""
    if plan["action"] in ("build", "impossible"):
        yield f"{name_of(plan)}: {plan['why']}"
    for reference in plan.get("missing_secrets", ()):
        name, key = reference["secret"], reference["key"]
        command = secret_set_command(name_of(plan), name, key)
        remedy = f": kn-lambda {command}" if command else ""
        yield f"{name_of(plan)} needs the key {key} in the Secret {name}{remedy}"
