"""`promote`: more traffic for the newest revision."""

from argparse import Namespace

from kn_lambda import platform_code
from kn_lambda.client import Service, path_of, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import named
from kn_lambda.output import Output
from kn_lambda.plans import change, told


def promote(given: Namespace, output: Output) -> int:
    """Set the newest revision's share of the traffic: by default its canary's next step."""
    platform_code.use()
    from automation.functions.texts import next_share

    if given.all and given.percent is not None:
        raise CommandError("give a share or --all, not both", Exit.MISUSED)
    if given.trial and (given.all or given.percent is not None):
        raise CommandError("--trial rolls out as `deploy` does: give no share with it", Exit.MISUSED)
    with service_of(given) as service:
        name = named(given.name, service.settings)
        if given.trial:
            return _roll_out(service, "/".join(name), given, output)
        found = service.get(path_of("functions", *name))
        percent = 100 if given.all else given.percent
        if percent is None:
            percent = next_share(found["rollout"])
        full = "/".join(name)
        answer = change(service, "function.promote", {"percent": percent}, given, full)
        status = told(answer, output, [full], service)
        if percent < 100:
            output.say(f"  next: kn-lambda promote {full}, or at once: kn-lambda promote {full} --all")
        return status


def _roll_out(service: Service, name: str, given: Namespace, output: Output) -> int:
    """Roll out what waits after a trial."""
    answer = change(service, "function.promote", {"trial": given.trial}, given, name)
    status = told(answer, output, [name], service)
    if answer["status"] == "service_created":
        output.say(f"  next: kn-lambda get {name} --watch")
    return status
