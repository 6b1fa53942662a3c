"""`plan`: what `deploy` would change."""

from argparse import Namespace

from kn_lambda.client import service_of
from kn_lambda.commands.deploy import KIND, code_of, specification
from kn_lambda.commands.runs_check import suggest_check
from kn_lambda.errors import Exit
from kn_lambda.output import Output
from kn_lambda.plans import change, told


def plan(given: Namespace, output: Output) -> int:
    """Show the changes of a deployment."""
    given.__dict__.update(plan=True, plan_id="", id="", reason="")
    with service_of(given) as service:
        name, data = specification(given, service, output)
        with code_of(given, service, name, data["spec"], output) as (code, _):
            data["spec"] |= code
            if "file" in data["layers"] and "durable" in code:  # as `deploy` does
                data["layers"]["file"] |= {"durable": code["durable"]}
            answer = change(service, KIND, data, given, name)
        told(answer, output, [name])
        suggest_check(answer, given, name, output)
    changes = bool(answer["changes"] or answer.get("configuration"))
    return Exit.CHANGES if changes and given.expect_no_changes else Exit.DONE
