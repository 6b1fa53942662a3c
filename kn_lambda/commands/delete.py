"""`delete`: functions with what belongs to them."""

from argparse import Namespace
from collections import Counter
from typing import Final

from kn_lambda.client import Service, service_of
from kn_lambda.commands.get import full_name
from kn_lambda.commands.runs import runs_of
from kn_lambda.errors import Exit
from kn_lambda.output import Output
from kn_lambda.plans import change, told
from kn_lambda.prompts import confirmed

_FATES: Final = {"waiting": "cancelled", "running": "left to end"}
"""What becomes of a deleted function's Jobs, by their state."""


def delete(given: Namespace, output: Output) -> int:
    """Delete functions, one after the other."""
    worst = Exit.DONE
    with service_of(given) as service:
        names = [full_name(service, name) for name in given.names]
        if not given.plan:
            confirmed(f"delete {', '.join(f'{name}{_runs(service, name)}' for name in names)}", given, output)
        for name in names:
            answer = change(service, "service.delete", {}, given, name)
            worst = max(worst, told(answer, output, [name], service))
    return worst


def _runs(service: Service, name: str) -> str:
    """Return what becomes of a function's latest runs; empty if all of them have ended."""
    fates = Counter(
        "stopped" if one["kind"] == "durable" else _FATES[one["state"]]
        for one in runs_of(service, name)
        if one["state"] in _FATES
    )
    told = [f"{count} {'run' if count == 1 else 'runs'} {fate}" for fate, count in fates.items()]
    return f" ({', '.join(told)})" if told else ""
