"""`restart`: replace a function's instances with new ones of the same image."""

import time
from argparse import Namespace
from collections.abc import Mapping
from typing import Any, Final

from kn_lambda import rollout
from kn_lambda.client import Service, function_path, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import folder_of
from kn_lambda.output import Output
from kn_lambda.plans import change, told

_WITHOUT_RESTART: Final = "spec.source: missing"
"""How a service that does not know `restart` rejects the event. Its version number may be the same."""


def restart(given: Namespace, output: Output) -> int:
    """Roll out a new revision of the running image, and wait until it is ready."""
    deadline, began = rollout.deadline(given.timeout), time.monotonic()
    with service_of(given) as service:
        name = service.named(given.name)
        service.get(function_path(name))  # reports an unknown name with a suggestion
        with rollout.going_on(name):
            reply = request_restart(service, name, given)
        status = told(reply, output, [name], service)
        if reply["status"] not in ("planned", "parked") and not given.no_wait:
            found = wait_for_restart(service, name, reply, deadline, output)
            rollout.report(name, found, output, time.monotonic() - began)
        return status


def request_restart(service: Service, name: str, given: Namespace) -> dict[str, Any]:
    """Send the restart event with the flags of a change, and return the reply. Raises CommandError."""
    tenant, function = name.split("/")
    data = {"metadata": {"namespace": tenant, "name": function}, "restart": True}
    try:
        return change(service, "function.deploy", data, given, name)
    except CommandError as error:
        if _WITHOUT_RESTART not in error.message:
            raise
        raise CommandError(
            "the control plane is too old to restart functions; upgrade it, or change an environment "
            "variable",
            Exit.UNREACHED,
            f"deploy {folder_of(name)} --name {name} --env restarted_at={int(time.time())}",
        ) from error


def wait_for_restart(
    service: Service, name: str, reply: Mapping[str, Any], deadline: float, output: Output
) -> dict[str, Any]:
    """Return the function when the revision of a restart is ready. Raises CommandError."""
    with rollout.going_on(name):
        revision, trial = reply.get("revision"), reply.get("trial_id", "")
        return rollout.wait(service, name, revision, deadline, output, trial=trial)
