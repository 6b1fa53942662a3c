"""`restart`: replace a function's instances with new ones of the same image."""

import time
from argparse import Namespace

from automation.api_types.functions import FunctionJson
from automation.api_types.plans import ReplyJson
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.deployments import rollout
from kn_lambda.deployments.plans import print_reply, send_change
from kn_lambda.terminal.output import Output


def restart(args: Namespace, output: Output) -> int:
    """Roll out a new revision of the running image, and wait until it is ready."""
    deadline, started_at = rollout.deadline(args.timeout), time.monotonic()
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        service.get_function(name)  # Fail with a suggestion if the name is unknown.
        with rollout.explain_interrupt(name):
            reply = request_restart(service, name, args)
        status = print_reply(reply, output, [name], service)
        if reply["status"] not in ("planned", "parked") and not args.no_wait:
            revision, replay_test_id = reply.get("revision"), reply.get("trial_id", "")
            function = wait_for_restart(service, name, revision, deadline, output, replay_test_id)
            rollout.report(name, function, output, time.monotonic() - started_at)
        return status


def request_restart(service: Service, name: str, args: Namespace) -> ReplyJson:
    """Send the restart event, using the common change flags, and return the reply.

    Raises CommandError.
    """
    tenant, function = name.split("/")
    data = {"metadata": {"namespace": tenant, "name": function}, "restart": True}
    return send_change(service, "function.deploy", data, args, name)


def wait_for_restart(
    service: Service,
    name: str,
    revision: int | None,
    deadline: float,
    output: Output,
    replay_test_id: str = "",
) -> FunctionJson:
    """Wait until the restart's revision is ready, and return the function. Raises CommandError."""
    with rollout.explain_interrupt(name):
        return rollout.wait(service, name, revision, deadline, output, replay_test_id=replay_test_id)
