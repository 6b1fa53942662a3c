"""`trial`: how past calls have fared with new code."""

from argparse import Namespace

from kn_lambda import conditions
from kn_lambda.client import path_of, service_of
from kn_lambda.function_names import named
from kn_lambda.output import Output, shown, table
from kn_lambda.run_texts import RUN_CHARACTERS
from kn_lambda.trial_texts import event_of, how


def trial(given: Namespace, output: Output) -> None:
    """Print the verdict of a function's latest trial, and each call that does not answer the same."""
    with service_of(given) as service:
        name = named(given.name, service.settings)
        found = service.get(path_of("functions", *name, "trial"))
        status = conditions.status_of(service.get(path_of("functions", *name)))
    others = [one for one in found["calls"] if one["kind"] != "same"]
    rows = [(one["id"][:RUN_CHARACTERS], event_of(one), one["kind"], how(one)) for one in others]
    verdict = found["verdict"]["text"] if found["verdict"] else "it has no verdict"
    stands = found["status"].replace("_", " ")
    head = f"trial {found['id']} beside revision {found['beside']}, {stands}: {shown(verdict)}"
    text = "\n\n".join([head, *([table(("CALL", "EVENT", "RESULT", "HOW"), rows)] if rows else [])])
    output.result(found, text, [one["id"] for one in others])
    waiting = conditions.commands(one for one in status["conditions"] if one["reason"] == "TrialNotPassed")
    calls = [f"runs show {one['id'][:RUN_CHARACTERS]}" for one in others[:1]]
    conditions.advise([*calls, *(one for one in waiting if not one.startswith("trial "))], output)
