"""`approve`: pending plans, and the approval of one."""

from argparse import Namespace
from http import HTTPStatus

from kn_lambda.client import path_of, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output, age, table
from kn_lambda.plans import as_another, told
from kn_lambda.response_errors import refusal


def approve(given: Namespace, output: Output) -> int:
    """Approve a pending plan, or list all pending plans."""
    with service_of(given) as service:
        if given.plan:
            path = path_of("plans", given.plan, "approve")
            other = as_another(service)
            answer = service.ask("POST", path, accept=(HTTPStatus.FORBIDDEN,) if other else ())
            if answer.status == HTTPStatus.FORBIDDEN:
                error = refusal(answer, path)
                raise CommandError(error.message, error.status, f"approve {given.plan}{other}")
            return told(answer.json(), output, [given.plan])
        found = service.get("/plans")["plans"]
    terminal = output.out.isatty()
    rows = [
        (
            one["plan_id"],
            f"{one['third_party_id']}/{one['parser_id']}",
            ",".join(one["gates"]),
            one.get("parked_by"),
            age(one["parked_at"], terminal=terminal),
            "; ".join(one.get("summary") or ()) or one["type"],
        )
        for one in found
    ]
    text = table(("PLAN", "FUNCTION", "GATES", "BY", "WAITS SINCE", "CHANGES"), rows) if rows else ""
    output.result(found, text, [one["plan_id"] for one in found])
    if not rows:
        output.say("no plan waits")
    return Exit.DONE
