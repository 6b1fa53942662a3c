"""`approve`, `reject`, `trial`, `promote`, `rollback` and `delete`: decisions about what runs."""

import time
from argparse import Namespace
from collections import Counter
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any, Final

from automation.functions.texts import next_traffic_percent
from kn_lambda import conditions, dry_runs, rollout
from kn_lambda.client import Service, function_path, path_of, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import name_of
from kn_lambda.output import Output, shown, table
from kn_lambda.plans import as_another, change, told
from kn_lambda.prompts import can_ask, confirmed
from kn_lambda.responses import refusal
from kn_lambda.run_texts import RUN_CHARACTERS, event_of, how

_FATES: Final = {"waiting": "will be cancelled", "running": "will be left to finish"}
"""What becomes of a deleted function's Jobs, by their state."""


def approve(given: Namespace, output: Output) -> int:
    """Approve a pending plan, or list all pending plans."""
    with service_of(given) as service:
        if given.pending_plan and given.plan:
            dry_runs.preview_plan_decision(service, given.pending_plan, output, approves=True)
            return Exit.DONE
        if given.pending_plan:
            path = path_of("plans", given.pending_plan, "approve")
            other = as_another(service)
            answer = service.ask("POST", path, accept=(HTTPStatus.FORBIDDEN,) if other else ())
            if answer.status == HTTPStatus.FORBIDDEN:
                error = refusal(answer, path)
                raise CommandError(error.message, error.status, f"approve {given.pending_plan}{other}")
            return told(answer.json(), output, [given.pending_plan])
        found = service.get("/plans")["plans"]
    rows = [
        (
            one["plan_id"],
            name_of(one),
            ",".join(one["gates"]),
            one.get("parked_by"),
            output.age(one["parked_at"]),
            "; ".join(one.get("summary") or ()) or one["type"],
        )
        for one in found
    ]
    text = table(("PLAN", "FUNCTION", "GATES", "BY", "REQUESTED", "CHANGES"), rows)
    output.result(found, text, [one["plan_id"] for one in found])
    if not rows:
        output.say("no plans are pending approval")
    return Exit.DONE


def reject(given: Namespace, output: Output) -> None:
    """Reject a pending plan."""
    with service_of(given) as service:
        if given.plan:
            dry_runs.preview_plan_decision(service, given.pending_plan, output, approves=False)
            return
        answer = service.post(path_of("plans", given.pending_plan, "reject"), {"reason": given.reason})
    output.result(answer, shown(answer["message"]), [given.pending_plan])


def trial(given: Namespace, output: Output) -> None:
    """Print the verdict of a function's latest trial, and each call that does not answer the same."""
    with service_of(given) as service:
        name = service.named(given.name)
        found = service.get(function_path(name, "trial"))
        status = conditions.status_of(service.get(function_path(name)))
    others = [one for one in found["calls"] if one["kind"] != "same"]
    rows = [(one["id"][:RUN_CHARACTERS], event_of(one), one["kind"], how(one)) for one in others]
    verdict = found["verdict"]["text"] if found["verdict"] else "no verdict"
    stands = found["status"].replace("_", " ")
    head = f"replay test {found['id']} against revision {found['beside']} ({stands}): {shown(verdict)}"
    text = f"{head}\n\n" + table(("INVOCATION", "EVENT", "RESULT", "DETAILS"), rows)
    output.result(found, text, [one["id"] for one in others])
    waiting = conditions.commands(one for one in status["conditions"] if one["reason"] == "TrialNotPassed")
    calls = [f"runs show {one['id'][:RUN_CHARACTERS]}" for one in others[:1]]
    conditions.advise([*calls, *(one for one in waiting if not one.startswith("trial "))], output)


def promote(given: Namespace, output: Output) -> int:
    """Set the newest revision's share of the traffic: by default its canary's next step."""
    if given.all and given.percent is not None:
        raise CommandError("specify either a percentage or --all, not both", Exit.MISUSED)
    if given.trial and (given.all or given.percent is not None):
        raise CommandError(
            "--trial cannot be combined with a percentage or --all; it rolls out like `deploy`", Exit.MISUSED
        )
    with service_of(given) as service:
        name = service.named(given.name)
        if given.trial:
            return _roll_out(service, name, given, output)
        found = service.get(function_path(name))
        percent = 100 if given.all else given.percent
        if percent is None:
            percent = next_traffic_percent(found["rollout"])
        answer = change(service, "function.promote", {"percent": percent}, given, name)
        status = told(answer, output, [name], service)
        if percent < 100:
            output.say(
                f"  next: kn-lambda promote {name}, or to send all traffic: kn-lambda promote {name} --all"
            )
        return status


def _roll_out(service: Service, name: str, given: Namespace, output: Output) -> int:
    """Roll out what waits after a trial."""
    answer = change(service, "function.promote", {"trial": given.trial}, given, name)
    status = told(answer, output, [name], service)
    if answer["status"] == "service_created":
        output.say(f"  next: kn-lambda describe {name} --watch")
    return status


def rollback(given: Namespace, output: Output) -> int:
    """Restore an earlier revision, and wait until it is ready."""
    if given.revision and given.event:
        raise CommandError("specify either a revision or --event, not both", Exit.MISUSED)
    target, began = str(given.revision or given.event), time.monotonic()
    with service_of(given) as service:
        name, data = service.named(given.name), {"revision": target} if target else {}
        may_widen = _may_become_public(service.get(function_path(name))) and not given.plan
        warning = _confirm_wider_access(service, name, data, given, output) if may_widen else ""
        answer = change(service, "function.rollback", data, given, name)
        if warning and "notes" in answer:  # it was printed before the rollback
            answer["notes"] = [note for note in answer["notes"] if note != warning]
        status = told(answer, output, [name], service)
        if answer["status"] in ("started", "queued"):
            output.say("  the revision's image no longer exists; rebuilding it from the stored code")
        if answer["status"] in ("rolled_back", "started", "queued") and not given.no_wait:
            deadline = rollout.deadline(given.timeout)
            with rollout.going_on(name):
                found = rollout.wait(service, name, answer.get("revision"), deadline, output)
            rollout.report(name, found, output, time.monotonic() - began)
        return status


def _may_become_public(function: Mapping[str, Any]) -> bool:
    """Whether a rollback could restore a public revision. Those of a deleted function are not listed."""
    configurations = (one["configuration"] for one in function.get("revisions", ()))
    return bool(function.get("deleted_revision")) or any("public" in one for one in configurations)


def _confirm_wider_access(
    service: Service, name: str, data: dict[str, str], given: Namespace, output: Output
) -> str:
    """Warn if a rollback widens access from the internet, and ask on a terminal. Return the warning.

    Scripts are warned and not stopped. Raises CommandError if the user declines.
    """
    dry_run = Namespace(**{**vars(given), "plan": True, "plan_id": ""})
    widening = change(service, "function.rollback", data, dry_run, name).get("widens_access")
    if not widening:
        return ""
    warning = f"this rollback widens access: {widening}"
    output.say(shown(warning))
    if can_ask(given, output):
        confirmed(f"roll back {name}", given, output)
    return warning


def delete(given: Namespace, output: Output) -> int:
    """Delete functions, one after the other."""
    worst = Exit.DONE
    with service_of(given) as service:
        names = [_existing(service, name) for name in given.names]
        if not given.plan:
            confirmed(f"delete {', '.join(f'{name}{_runs(service, name)}' for name in names)}", given, output)
        for name in names:
            answer = change(service, "service.delete", {}, given, name)
            worst = max(worst, told(answer, output, [name], service))
    return worst


def _runs(service: Service, name: str) -> str:
    """Return what becomes of a function's latest runs; empty if all of them have ended."""
    fates = Counter(
        "will be stopped" if one["kind"] == "durable" else _FATES[one["state"]]
        for one in service.latest_runs(name)
        if one["state"] in _FATES
    )
    told = [f"{count} {'run' if count == 1 else 'runs'} {fate}" for fate, count in fates.items()]
    return f" ({', '.join(told)})" if told else ""


def _existing(service: Service, text: str) -> str:
    """Return the whole name of a function that exists. Raises CommandError."""
    service.get(function_path(name := service.named(text)))
    return name
