"""`rollback`: an earlier revision with its configuration."""

import time
from argparse import Namespace

from kn_lambda import rollout
from kn_lambda.client import service_of
from kn_lambda.commands.deploy import going_on
from kn_lambda.commands.get import full_name
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output
from kn_lambda.plans import change, told


def rollback(given: Namespace, output: Output) -> int:
    """Restore an earlier revision, and wait until it is ready."""
    if given.revision and given.event:
        raise CommandError("give a revision or --event, not both", Exit.MISUSED)
    target, began = str(given.revision or given.event), time.monotonic()
    with service_of(given) as service:
        name = full_name(service, given.name)
        answer = change(service, "function.rollback", {"revision": target} if target else {}, given, name)
        status = told(answer, output, [name], service)
        if answer["status"] in ("started", "queued"):
            output.say("  its image is gone: the code that ran then is built again")
        if answer["status"] in ("rolled_back", "started", "queued") and not given.no_wait:
            deadline = rollout.deadline(given.timeout)
            with going_on(name):
                found = rollout.wait(service, name, answer.get("revision"), deadline, output)
            rollout.report(name, found, output, time.monotonic() - began)
        return status
