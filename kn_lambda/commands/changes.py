"""`approve`, `reject`, `replay-test`, `promote`, `rollback` and `delete`."""

import time
from argparse import Namespace
from collections import Counter
from http import HTTPStatus
from typing import Final

from automation.api_types.functions import FunctionJson
from automation.api_types.plans import PlanListJson, ReplyJson
from automation.api_types.rollouts import ReplayTestJson
from automation.functions.texts import display_term, next_traffic_percent
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.rejections import raise_if_fatal
from kn_lambda.api.responses import error_from_response
from kn_lambda.api.transport import build_path, function_path
from kn_lambda.deployments import dry_runs, rollout
from kn_lambda.deployments.plans import other_user_flag, print_reply, send_change
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import name_of
from kn_lambda.terminal.function_labels import add_stage_column, label_functions
from kn_lambda.terminal.output import Output, table
from kn_lambda.terminal.prompts import can_prompt, confirm
from kn_lambda.views import conditions
from kn_lambda.views.run_formatting import RUN_CHARACTERS, describe_difference, invocation_label

_JOB_OUTCOMES: Final = {"waiting": "will be cancelled", "running": "will be left to finish"}
"""What happens to a deleted function's Jobs, by their state."""


def approve(args: Namespace, output: Output) -> int:
    """Approve a pending plan, or list all pending plans."""
    with connect_service(args) as service:
        if args.pending_plan and args.plan:
            dry_runs.preview_plan_decision(service, args.pending_plan, output, approves=True)
            return Exit.DONE
        if args.pending_plan:
            path = build_path("plans", args.pending_plan, "approve")
            approver_flag = other_user_flag(service)
            response = service.request("POST", path, accept=(HTTPStatus.FORBIDDEN,) if approver_flag else ())
            if response.status == HTTPStatus.FORBIDDEN:
                error = error_from_response(response, path)
                raise CommandError(error.message, error.status, f"approve {args.pending_plan}{approver_flag}")
            return print_reply(response.parse(ReplyJson), output, [args.pending_plan])
        plans = service.restrict_to_stage(service.get_as(PlanListJson, "/plans")["plans"])
    rows = [
        (
            plan["plan_id"],
            name_of(plan),
            ",".join(plan["gates"]),
            plan.get("parked_by"),
            output.age(plan["parked_at"]),
            "; ".join(plan.get("summary") or ()) or plan["type"],
        )
        for plan in plans
    ]
    text = table(*add_stage_column(("PLAN", "FUNCTION", "GATES", "BY", "REQUESTED", "CHANGES"), rows))
    output.result(plans, text, [plan["plan_id"] for plan in plans])
    if not rows:
        output.info("no plans are pending approval")
    return Exit.DONE


def reject(args: Namespace, output: Output) -> None:
    """Reject a pending plan."""
    with connect_service(args) as service:
        if args.plan:
            dry_runs.preview_plan_decision(service, args.pending_plan, output, approves=False)
            return
        response = service.post(build_path("plans", args.pending_plan, "reject"), {"reason": args.reason})
    output.result(response, label_functions(response["message"]), [args.pending_plan])


def show_replay_test(args: Namespace, output: Output) -> None:
    """Print the verdict of the latest replay test, and each invocation whose response differs."""
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        replay_test = service.get_as(ReplayTestJson, function_path(name, "trial"))
        status = service.get_function(name)["status"]
    differing = [entry for entry in replay_test["calls"] if entry["kind"] != "same"]
    rows = [
        (
            entry["id"][:RUN_CHARACTERS],
            invocation_label(entry),
            display_term(entry["kind"]),
            describe_difference(entry),
        )
        for entry in differing
    ]
    verdict = replay_test["verdict"]["text"] if replay_test["verdict"] else "no verdict"
    status_text = replay_test["status"].replace("_", " ")
    heading = (
        f"replay test {replay_test['id']} against revision {replay_test['beside']} ({status_text}): {verdict}"
    )
    text = f"{heading}\n\n" + table(("INVOCATION", "EVENT", "RESULT", "DETAILS"), rows)
    output.result(replay_test, text, [entry["id"] for entry in differing])
    next_commands = conditions.remedy_commands(
        entry for entry in status["conditions"] if entry["reason"] == "TrialNotPassed"
    )
    show_commands = [f"runs show {entry['id'][:RUN_CHARACTERS]}" for entry in differing[:1]]
    conditions.print_next_commands(
        [*show_commands, *(entry for entry in next_commands if not entry.startswith("replay-test "))], output
    )


def promote(args: Namespace, output: Output) -> int:
    """Set the newest revision's traffic percentage. The default is the canary's next step."""
    if args.all and args.percent is not None:
        raise CommandError("specify either a percentage or --all, not both", Exit.USAGE_ERROR)
    if args.trial and (args.all or args.percent is not None):
        raise CommandError(
            "--replay-test cannot be combined with a percentage or --all; it rolls out like `deploy`",
            Exit.USAGE_ERROR,
        )
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        if args.trial:
            return _roll_out(service, name, args, output)
        function = service.get_function(name)
        percent = 100 if args.all else args.percent
        if percent is None:
            percent = next_traffic_percent(function["rollout"])
        reply = send_change(service, "function.promote", {"percent": percent}, args, name)
        status = print_reply(reply, output, [name], service)
        if percent < 100:
            output.info(
                f"  next: kn-lambda promote {name}, or to send all traffic: kn-lambda promote {name} --all"
            )
        return status


def _roll_out(service: Service, name: str, args: Namespace, output: Output) -> int:
    """Roll out a build that is waiting after its replay test."""
    reply = send_change(service, "function.promote", {"trial": args.trial}, args, name)
    status = print_reply(reply, output, [name], service)
    if reply["status"] == "service_created":
        output.info(f"  next: kn-lambda describe {name} --watch")
    return status


def rollback(args: Namespace, output: Output) -> int:
    """Restore an earlier revision of one function, and wait until it is ready."""
    if args.revision and args.event:
        raise CommandError("specify either a revision or --event, not both", Exit.USAGE_ERROR)
    target, started_at = str(args.revision or args.event), time.monotonic()
    with connect_service(args) as service:
        name, data = service.qualify_name(args.name), {"revision": target} if target else {}
        function = service.get_function(name)
        may_widen = _may_become_public(function) and not args.plan
        warning = _warn_of_wider_access(service, name, data, args, output) if may_widen else ""
        if replaced := describe_replaced_secrets(function, target):
            output.warn(replaced)
        if (warning or replaced) and not args.plan and can_prompt(args, output):
            confirm(f"roll back {name}", args, output)
        reply = send_change(service, "function.rollback", data, args, name)
        if warning and "notes" in reply:  # The warning was already printed before the rollback.
            reply["notes"] = [note for note in reply["notes"] if note != warning]
        status = print_reply(reply, output, [name], service)
        if reply["status"] in ("started", "queued"):
            output.info("  the revision's image no longer exists; rebuilding it from the stored code")
        if reply["status"] in ("rolled_back", "started", "queued") and not args.no_wait:
            deadline = rollout.deadline(args.timeout)
            with rollout.explain_interrupt(name):
                function = rollout.wait(service, name, reply.get("revision"), deadline, output)
            rollout.report(name, function, output, time.monotonic() - started_at)
        return status


def describe_replaced_secrets(function: FunctionJson, target: str) -> str:
    """Return a warning if secrets are plain variables in the revision that a rollback restores."""
    target = target or str(function.get("rollback_revision"))
    revisions = function.get("revisions", ())
    matches = [
        revision
        for field in ("revision", "event_id", "build_id", "content_hash")
        for revision in reversed(revisions)
        if revision.get(field) and str(revision[field]) == target
    ]
    plain = matches[0]["configuration"].get("env", ()) if matches else ()
    secrets = function.get("configuration", {}).get("secrets", ())
    names = ", ".join(secret["name"] for secret in secrets if secret["name"] in plain)
    return names and f"this rollback replaces the secret {names} with the plain value that the revision had"


def _may_become_public(function: FunctionJson) -> bool:
    """Return whether a rollback could restore a public revision.

    A deleted function's revisions are not listed, so they are assumed to be public.
    """
    configurations = (revision["configuration"] for revision in function.get("revisions", ()))
    return bool(function.get("deleted_revision")) or any(
        "public" in configuration for configuration in configurations
    )


def _warn_of_wider_access(
    service: Service, name: str, data: dict[str, str], args: Namespace, output: Output
) -> str:
    """Warn if a rollback widens access from the internet, and return the warning."""
    dry_run = Namespace(**{**vars(args), "plan": True, "plan_id": ""})
    widening = send_change(service, "function.rollback", data, dry_run, name).get("widens_access")
    if not widening:
        return ""
    warning = f"this rollback widens access: {widening}"
    output.info(warning)
    return warning


def delete(args: Namespace, output: Output) -> int:
    """Delete functions sequentially."""
    exit_status = Exit.DONE
    with connect_service(args) as service:
        names = [_require_function(service, name) for name in args.names]
        if not args.plan:
            confirm_deletion(service, names, args, output)
        for name in names:
            try:
                reply = send_change(service, "service.delete", {}, args, name)
            except CommandError as error:
                if len(names) == 1:
                    raise
                raise_if_fatal(error)
                output.error(error, name)
                exit_status = max(exit_status, error.status)
                continue
            if len(names) > 1:
                output.info(output.colorize("bold", name))
            exit_status = max(exit_status, print_reply(reply, output, [name], service))
    return exit_status


def confirm_deletion(service: Service, names: list[str], args: Namespace, output: Output) -> None:
    """Ask whether to delete functions, and mention their active runs. Raises CommandError."""
    confirm(
        f"delete {', '.join(name + _describe_active_runs(service, name) for name in names)}", args, output
    )


def _describe_active_runs(service: Service, name: str) -> str:
    """Describe how deletion affects a function's active runs. Return "" if there are none."""
    outcomes = Counter(
        "will be stopped" if run["kind"] == "durable" else _JOB_OUTCOMES[run["state"]]
        for run in service.latest_runs(name)
        if run["state"] in _JOB_OUTCOMES
    )
    phrases = [f"{count} {'run' if count == 1 else 'runs'} {outcome}" for outcome, count in outcomes.items()]
    return f" ({', '.join(phrases)})" if phrases else ""


def _require_function(service: Service, text: str) -> str:
    """Return the full name of an existing function. Raises CommandError."""
    service.get_function(name := service.qualify_name(text))
    return name
