"""Dry runs of commands whose REST endpoint has no dry-run mode.

These checks use only GET requests. They mirror the preconditions of the endpoints in `service.rest`,
and raise CommandError with the exit code that the real request would produce.
"""

from typing import Final

from automation.api_types.builds import BuildJson
from automation.api_types.runs import RunDetailsJson, RunJson
from automation.runs.run_texts import retry_obstacle
from kn_lambda.api.client import Service
from kn_lambda.api.transport import build_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import name_of
from kn_lambda.terminal.function_labels import label_functions
from kn_lambda.terminal.output import Output
from kn_lambda.views.run_formatting import ACTIVE_STATES, RUN_CHARACTERS

UNCHANGED_NOTE: Final = "  dry run: nothing was changed"

_FINISHED_BUILDS: Final = ("succeeded", "failed")
_MIN_PLAN_PREFIX: Final = 6
"""Minimum number of hex digits in a plan ID prefix that the control plane accepts."""


def print_dry_run(output: Output, message: str, name: str = "", **details: object) -> None:
    """Print what a command would do. `name` is the result for `-o name`."""
    output.result(
        {"status": "planned", "message": message, **details},
        label_functions(message),
        filter(None, [name]),
    )
    output.info(UNCHANGED_NOTE)


def require_permission(service: Service, permission: str) -> str:
    """Return the name of the token's holder. Raises CommandError if the token lacks the permission."""
    identity = service.get("/whoami")
    if permission not in identity["rights"]:
        granted = ", ".join(identity["rights"])
        message = f"this token lacks the {permission} permission (granted: {granted})"
        raise CommandError(message, Exit.UNREACHABLE, "doctor")
    return str(identity["name"] or "")


def preview_build_cancel(service: Service, build_id: str, output: Output) -> None:
    """Print which build `build cancel` would cancel."""
    require_permission(service, "operate")
    build = service.get_as(BuildJson, build_path("builds", build_id))
    if build["status"] in _FINISHED_BUILDS:
        raise CommandError(f"cannot cancel build {build_id}: it has already {build['status']}")
    message = f"build {build_id} of {name_of(build)} is {build['status']} and would be cancelled"
    print_dry_run(output, message, build_id, build_id=build_id)


def preview_build_retry(service: Service, build_id: str, output: Output) -> None:
    """Print which build `build retry` would retry."""
    require_permission(service, "operate")
    build = service.get_as(BuildJson, build_path("builds", build_id))
    name = name_of(build)
    if build["status"] not in _FINISHED_BUILDS:
        raise CommandError(
            f"cannot retry build {build_id}: it is {build['status']}; cancel it, or wait until it finishes"
        )
    function = service.find_function(name)
    latest = function.get("build") if function else None
    if not latest or latest.get("build_id") != build_id:
        raise CommandError(f"cannot retry build {build_id}: only the latest build of {name} can be retried")
    print_dry_run(output, f"build {build_id} of {name} would be retried", build_id, build_id=build_id)


def preview_run_cancel(service: Service, run_id: str, output: Output) -> None:
    """Print which run `runs cancel` would cancel."""
    run = _read_run(service, run_id)
    is_dismissible = (run["kind"], run["state"]) == ("call", "failed") and not run.get("next_try_at")
    if run["state"] not in ACTIVE_STATES and not is_dismissible:
        raise CommandError(f"cannot cancel this run: its state is {run['state']}")
    print_dry_run(output, f"{_describe_run(run)} would be cancelled", run["id"], run_id=run["id"])


def preview_callback(service: Service, run_id: str, step: str, output: Output, *, fails: bool) -> None:
    """Print which step `runs callback` would complete."""
    run = _read_run(service, run_id)
    callbacks = [wait for wait in run.get("waits_for") or () if wait["type"] == "callback"]
    if not callbacks:
        raise CommandError("the run is not waiting for a callback")
    selected = [callback for callback in callbacks if step in ("", callback["name"], callback["id"])]
    if len(selected) != 1:
        names = ", ".join(callback["name"] or callback["id"] for callback in callbacks)
        problem = f"no single callback matches {step!r}" if step else "the run has several pending callbacks"
        raise CommandError(f"{problem}; specify one of {names}")
    name, outcome = selected[0]["name"] or selected[0]["id"], "an error" if fails else "a result"
    message = f"step {name} of {_describe_run(run)} would receive {outcome}"
    print_dry_run(output, message, run["id"], run_id=run["id"], step=name)


def preview_run_retry(service: Service, run_id: str, step: str, output: Output, *, again: bool) -> None:
    """Print which run `runs retry` would retry."""
    last = run = _read_run(service, run_id)
    while not again and (retry_id := last.get("retried_as")):
        last = service.get_run(retry_id)
    if obstacle := retry_obstacle(last, again=again):
        raise CommandError(obstacle if last is run else f"it was retried as {last['id']}: {obstacle}")
    if step and run["kind"] == "durable":
        steps = run.get("steps") or ()
        if not any(known["name"] == step or known["id"].startswith(step) for known in steps):
            names = ", ".join(dict.fromkeys(known["name"] for known in steps if known["name"]))
            raise CommandError(f"the run has no step {step!r}; named steps: {names or 'none'}")
    print_dry_run(output, f"{_describe_run(run)} would be retried", run["id"], run_id=run["id"])


def preview_plan_decision(service: Service, plan_id: str, output: Output, *, approves: bool) -> None:
    """Print the pending plan that `approve` or `reject` would act on."""
    user = require_permission(service, "approve")
    prefix = f"plan-{plan_id.removeprefix('plan-')}"
    matches = [plan for plan in service.list_plans() if plan["plan_id"].startswith(prefix)]
    if len(matches) != 1 or len(prefix) < len("plan-") + _MIN_PLAN_PREFIX:
        raise CommandError(
            "no pending plan has this ID, or the ID prefix is ambiguous", Exit.UNKNOWN, "approve"
        )
    plan = matches[0]
    if approves and user and user.casefold() == (plan.get("parked_by") or "").casefold():
        raise CommandError(
            f"{user} requested this change and cannot also approve it",
            Exit.UNREACHABLE,
            "ask another user whose token has the `approve` permission",
        )
    for line in plan.get("summary") or ():
        output.info(line)
    if approves and plan.get("outdated"):
        output.warn("the plan is outdated; approving it plans the change again")
    decision = "approved and applied" if approves else "rejected"
    message = f"{plan['plan_id']} for {name_of(plan)} would be {decision}"
    print_dry_run(output, message, plan["plan_id"], plan_id=plan["plan_id"])


def _read_run(service: Service, run_id: str) -> RunDetailsJson:
    """Check that the user may change runs, and fetch the run."""
    require_permission(service, "operate")
    return service.get_run(run_id)


def _describe_run(run: RunJson) -> str:
    return f"run {run['id'][:RUN_CHARACTERS]} of {name_of(run)}"
