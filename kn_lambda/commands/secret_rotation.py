"""Stores secret values, and follows the restarts of the functions that use them.

The control plane restarts the functions, and restores the previous values if that fails. The CLI sends the
restarts itself only if the values are written to the cluster, which bypasses that.
"""

import contextlib
import time
from argparse import Namespace
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from automation.functions.texts import describe_unreadable
from automation.secrets.secret_values import list_notes
from kn_lambda.api.client import Service
from kn_lambda.api.function_secrets import FunctionSecret, SecretOwner, ServiceSecret
from kn_lambda.api.transport import build_path
from kn_lambda.commands.restart import request_restart, wait_for_restart
from kn_lambda.deployments import rollout
from kn_lambda.deployments.plans import other_user_flag
from kn_lambda.deployments.restoration import all_functions
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import name_of
from kn_lambda.terminal.output import Output
from kn_lambda.views import conditions

Change = dict[str, Any]
"""A `SecretChange` of the OpenAPI document."""

_IN_PROGRESS: Final = ("applying", "restarting", "restoring")
_PLAN_TYPE: Final = "secret.set"
_POLL_SECONDS: Final = 0.5


def store(
    service: Service, secret: FunctionSecret, values: Mapping[str, str], args: Namespace, output: Output
) -> Change:
    """Store values, or submit them for approval. Raises CommandError."""
    with warn_of_superseded(service, secret, values, output):
        if change := secret.change(values, restart=not args.no_restart):
            return change
    output.warn(
        f"{secret} is written directly: no approval gate holds the value, and a failed restart does not "
        "restore the previous one"
    )
    secret.write(encoded := {key: value.encode() for key, value in values.items()})
    try:
        names = find_consumers(service, secret.owner, values)
    except CommandError as error:
        message = f"the value is stored, but no function was restarted: {error.message}"
        hint = f"restart {secret.owner.full_name or 'NAME'}"
        raise (error if args.plan else CommandError(message, error.status, hint)) from None
    result = "skipped" if args.no_restart else "started"
    restarts = [
        {"name": name, "result": result, "message": None, "revision": None}
        | ({} if args.no_restart or args.plan else _request_restart(service, name, values))
        for name in names
    ]
    change = {"id": None, "keys": sorted(values), "status": "applied", "gates": [], "restarts": restarts}
    return change | {"notes": list_notes(encoded)}


@contextlib.contextmanager
def warn_of_superseded(
    service: Service, secret: FunctionSecret, keys: Collection[str], output: Output
) -> Iterator[None]:
    """Name the pending changes that a block supersedes by changing these keys."""
    pending = list(_find_pending(service, secret)) if isinstance(secret, ServiceSecret) else []
    yield
    for change in pending:
        if not set(keys).isdisjoint(change["keys"]):
            output.warn(
                f"this change supersedes {change['id']}, which is pending approval, and discards its "
                f"value of {', '.join(change['keys'])}"
            )


def _find_pending(service: Service, secret: FunctionSecret) -> Iterator[Change]:
    """Yield the changes of a Secret that are pending approval."""
    with contextlib.suppress(CommandError):  # Only a warning depends on the result.
        for plan in service.list_plans(third_party_id=secret.owner.tenant):
            if plan["type"] == _PLAN_TYPE:
                change = service.get(build_path("secret-changes", plan["plan_id"]))
                if (change["secret"], change["status"]) == (secret.name, "parked"):
                    yield change


def find_consumers(service: Service, owner: SecretOwner, keys: Collection[str]) -> list[str]:
    """Return the functions that use one of these keys of `owner`'s Secret, or would. Raises CommandError."""
    references = {f"{owner.secret_name}/{key}" for key in keys}
    shared = {f"{SecretOwner(owner.tenant).secret_name}/{key}" for key in keys}

    def require_other_tenant(name: str) -> None:
        if name.startswith(f"{owner.tenant}/"):
            raise CommandError(describe_unreadable([name]), Exit.FAILED)

    return [
        name_of(function)
        for function in all_functions(service, require_other_tenant)
        if references.intersection(function.get("secrets", ()))
        or (name_of(function) == owner.full_name and shared.intersection(function.get("secrets", ())))
    ]


def wait(service: Service, change: Change, deadline: float, output: Output) -> Change:
    """Wait until the restarts have ended, or until the deadline. Return the change as it is then."""
    for restart in change["restarts"]:
        if restart["result"] == "started":
            output.info(f"restarting {restart['name']}")
    if change["id"] is None:
        restarts = [each | _wait_for_restart(service, each, deadline, output) for each in change["restarts"]]
        return change | {"restarts": restarts}
    has_failed = False
    try:
        while change["status"] in _IN_PROGRESS and time.monotonic() < deadline:
            time.sleep(_POLL_SECONDS)
            change = service.get(build_path("secret-changes", change["id"]))
            if change["status"] == "restoring" and not has_failed:
                has_failed = True
                output.info("a restart has failed; restoring the previous value")
    except KeyboardInterrupt:
        raise KeyboardInterrupt(
            "the restarts continue, and the previous value is restored if one fails\n"
            f"  to follow them: kn-lambda describe {_first_name(change)} --watch"
        ) from None
    return change


def report(service: Service, change: Change, args: Namespace, output: Output) -> Exit:
    """Print the outcome of a change, and return the exit status."""
    keys, restarts = ", ".join(change["keys"]), change["restarts"]
    if change["status"] == "parked":
        output.info(f"pending approval ({', '.join(change['gates'])}); the functions keep the old value")
        output.info(
            f"  next, as a different user: kn-lambda approve {change['id']}{other_user_flag(service)}"
        )
        return Exit.WAITS
    if args.no_restart and restarts:
        output.warn(f"no restart has checked {keys}: running instances keep the old value, new ones do not")
        conditions.print_next_commands((f"restart {restart['name']}" for restart in restarts), output)
        return Exit.LATE if args.strict else Exit.DONE
    failed = [restart for restart in restarts if restart["result"] == "failed"]
    if change.get("restored"):
        output.error(_rollback_error(change, failed))
        return Exit.FAILED
    for restart in restarts:
        name, result = restart["name"], restart["result"]
        if result == "ready":
            output.info(f"revision {restart['revision']} of {name} is ready and uses the new value")
        elif result == "failed":
            problem = f"{name} did not restart with the new value of {keys}, which stays stored"
            output.error(CommandError(f"{problem}: {restart['message']}", hint=f"describe {name}"))
        elif result == "pending_approval":
            approve = f"kn-lambda approve {restart['plan_id']}{other_user_flag(service)}"
            _warn_of_old_value(restart, keys, f"next, as a different user: {approve}", output)
        elif result == "started" and args.no_wait:
            output.info(f"restarting {name}")
        elif result == "started":
            _warn_of_old_value(restart, keys, f"see: kn-lambda describe {name} --watch", output)
    if change["status"] in _IN_PROGRESS:
        output.info("  if a restart fails, the previous value is restored, and `secret ls` says so")
    if failed:
        return Exit.FAILED
    results = {restart["result"] for restart in restarts}
    if args.strict and ("started" in results or change["status"] in _IN_PROGRESS):
        return Exit.LATE
    return Exit.WAITS if args.strict and "pending_approval" in results else Exit.DONE


def describe_restarts(change: Change, args: Namespace) -> list[dict[str, Any]]:
    """Return `restarts` of the command's JSON output."""
    is_pending_approval = change["status"] == "parked"
    unfinished = "planned" if args.plan else "started" if args.no_wait else "not_ready"
    approval = f"the restart requires approval ({', '.join(change['gates'])})" if change["gates"] else None
    results = {"started": "pending_approval" if is_pending_approval else unfinished}
    return [
        {
            "name": restart["name"],
            "result": results.get(restart["result"], restart["result"]),
            "message": restart["message"] or approval,
            "revision": restart["revision"],
            "plan_id": change["id"] if is_pending_approval else restart.get("plan_id"),
        }
        for restart in change["restarts"]
    ]


def _rollback_error(change: Change, failed: list[dict[str, Any]]) -> CommandError:
    lines = [
        f"{restart['name']} did not start with the new value: {restart['message']}" for restart in failed
    ]
    lines = lines or ["a function of another tenant did not start with the new value"]
    lines.append(f"the previous value of {', '.join(change['restored'])} was restored")
    if kept := sorted({*change["keys"]} - {*change["restored"]}):
        lines.append(f"the new value of {', '.join(kept)} stays, because there is no previous one")
    if broken := [restart["name"] for restart in change["recoveries"] if restart["result"] == "failed"]:
        lines.append(
            f"{', '.join(broken)} does not start with the previous value either; if you store the new value "
            "again, that no longer undoes the change"
        )
    return CommandError("\n".join(lines), hint=f"logs {failed[0]['name']}" if failed else "")


def _first_name(change: Change) -> str:
    return str(change["restarts"][0]["name"]) if change["restarts"] else "NAME"


def _warn_of_old_value(restart: Mapping[str, Any], keys: str, remedy: str, output: Output) -> None:
    reason = restart["message"] or "its restart is not ready yet"
    output.warn(f"{restart['name']} may still use the old value of {keys}: {reason}\n  {remedy}")


def _request_restart(service: Service, name: str, keys: Collection[str]) -> dict[str, Any]:
    flags = Namespace(reason=f"the secret {', '.join(keys)} was changed", id="", plan=False, plan_id="")
    try:
        reply = request_restart(service, name, flags)
    except CommandError as error:
        return {"result": "failed", "message": "\n  ".join(filter(None, (error.message, error.remedy)))}
    if reply["status"] == "parked":
        message = f"the restart requires approval ({', '.join(reply['gates'])})"
        return {"result": "pending_approval", "message": message, "plan_id": reply["plan_id"]}
    return {"revision": reply.get("revision")}


def _wait_for_restart(
    service: Service, restart: Mapping[str, Any], deadline: float, output: Output
) -> dict[str, Any]:
    if restart["result"] != "started":
        return {}
    try:
        # Check each function at least once, even if the deadline passed while waiting for an earlier one.
        deadline = max(deadline, rollout.deadline("1s"))
        wait_for_restart(service, restart["name"], restart.get("revision"), deadline, output)
    except CommandError as error:
        is_late = error.status in (Exit.LATE, Exit.WAITS)
        return {"result": "started" if is_late else "failed", "message": error.message}
    return {"result": "ready"}
