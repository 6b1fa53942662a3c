"""Restarts the functions that use a secret value. Instances read their variables only when they start."""

from argparse import Namespace
from dataclasses import dataclass, field
from typing import Any

from automation.functions.texts import secret_references
from kn_lambda import rollout
from kn_lambda.client import Service, function_path
from kn_lambda.commands.restart import request_restart, wait_for_restart
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import name_of
from kn_lambda.function_secrets import SecretOwner
from kn_lambda.output import Output
from kn_lambda.plans import other_user_flag
from kn_lambda.restoration import all_functions


@dataclass
class Restart:
    """The restart of one function."""

    name: str
    result: str = "started"
    """`started`, `ready`, `pending_approval`, `not_ready`, `failed`, `skipped`, or `planned` in a dry run."""
    message: str = ""
    reply: dict[str, Any] = field(default_factory=dict)

    def as_json(self) -> dict[str, Any]:
        """Return an item of `restarts` in the output of `secret set`."""
        details = {"revision": self.reply.get("revision"), "plan_id": self.reply.get("plan_id")}
        return {"name": self.name, "result": self.result, "message": self.message or None, **details}


def find_consumers(service: Service, owner: SecretOwner, key: str) -> list[str]:
    """Return the functions that use a key of `owner`'s Secret. Raises CommandError."""
    reference = f"{owner.secret_name}/{key}"
    # An older control plane omits secret references from the function list, but includes them in a function's
    # details.
    owner_details = service.find(function_path(owner.full_name)) if owner.function else {}
    names = [owner.full_name] if owner_details and reference in secret_references(owner_details) else []
    names += (
        name_of(function) for function in all_functions(service) if reference in function.get("secrets", ())
    )
    return list(dict.fromkeys(names))


def restart_consumers(
    service: Service, names: list[str], key: str, deadline: float | None, output: Output
) -> list[Restart]:
    """Restart functions in parallel, and wait for them until the deadline, if there is one.

    A failure affects only its function, and is printed as a warning with the next step.
    """
    restarts = [Restart(name) for name in names]
    for restart in restarts:
        _start(service, restart, key, output)
    for restart in restarts:
        if deadline is not None and restart.result == "started":
            # Check each function at least once, even if the deadline passed while waiting for an earlier one.
            _wait(service, restart, key, max(deadline, rollout.deadline("1s")), output)
    return restarts


def preview_restarts(service: Service, names: list[str], output: Output) -> list[Restart]:
    """Plan the restart of each function, and report those that would fail or require approval."""
    flags = Namespace(reason="", id="", plan=True, plan_id="")
    restarts = [Restart(name, "planned") for name in names]
    for restart in restarts:
        try:
            gates = request_restart(service, restart.name, flags).get("gates")
        except CommandError as error:
            restart.result, restart.message = "failed", error.message
            output.warn(f"{restart.name} could not be restarted: {error.message}")
            continue
        restart.message = f"the restart requires approval ({', '.join(gates)})" if gates else ""
        output.info("; ".join(filter(None, (f"{restart.name} would be restarted", restart.message))))
    return restarts


def _start(service: Service, restart: Restart, key: str, output: Output) -> None:
    flags = Namespace(reason=f"the secret {key} was changed", id="", plan=False, plan_id="")
    try:
        restart.reply = request_restart(service, restart.name, flags)
    except CommandError as error:
        restart.result, restart.message = "failed", error.message
        remedy = (
            error.remedy if error.hint.startswith("deploy ") else f"next: kn-lambda restart {restart.name}"
        )
        _warn(restart, key, remedy, output)
        return
    if restart.reply["status"] == "parked":
        restart.result = "pending_approval"
        restart.message = f"the restart requires approval ({', '.join(restart.reply['gates'])})"
        approve = f"kn-lambda approve {restart.reply['plan_id']}{other_user_flag(service)}"
        _warn(restart, key, f"next, as a different user: {approve}", output)
    else:
        output.info(f"restarting {restart.name}")


def _wait(service: Service, restart: Restart, key: str, deadline: float, output: Output) -> None:
    try:
        function = wait_for_restart(service, restart.name, restart.reply, deadline, output)
    except CommandError as error:
        restart.result = "not_ready" if error.status in (Exit.LATE, Exit.WAITS) else "failed"
        restart.message = error.message
        _warn(restart, key, error.remedy or f"see: kn-lambda describe {restart.name}", output)
        return
    restart.result = "ready"
    output.info(f"revision {function['revision']} of {restart.name} is ready and uses the new value")


def _warn(restart: Restart, key: str, remedy: str, output: Output) -> None:
    problem = f"{restart.name} may still use the old value of {key}: {restart.message}"
    output.warn(f"{problem}\n  {remedy}")
