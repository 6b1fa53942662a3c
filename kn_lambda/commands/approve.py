"""`approve`: pending plans, and the approval of one."""

from argparse import Namespace

from kn_lambda.client import path_of, service_of
from kn_lambda.errors import Exit
from kn_lambda.output import Output, age, table
from kn_lambda.plans import told


def approve(given: Namespace, output: Output) -> int:
    """Approve a pending plan, or list all pending plans."""
    with service_of(given) as service:
        if given.plan:
            answer = service.ask("POST", path_of("plans", given.plan, "approve")).json()
            return told(answer, output, [given.plan])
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
