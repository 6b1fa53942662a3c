"""`ls`: the list of functions.

A list looks closer at 50 functions of a page, and knows of a broken Trigger once an event or `get` has met
it. Waiting events are named from 100 on, where the stack has `functionPrometheusUri`. A run that has waited
for its answer since before 0.2.0 is in `runs ls` only.
"""

from argparse import Namespace
from collections.abc import Iterator, Mapping
from typing import Any, Final

from kn_lambda import conditions
from kn_lambda.client import Service, service_of
from kn_lambda.output import TABLE, Output, age, shown, table

_PAGE: Final = 100
_FIRST: Final = {"failed": 0, "asks": 1}
_ADVISED: Final = 3
"""Commands that are named as the next ones."""


def list_functions(given: Namespace, output: Output) -> None:
    """List functions."""
    with service_of(given) as service:
        found = list(functions(service, given, output))
        around = conditions.of_environment(service) if output.format == TABLE else []
    if output.format == TABLE:  # those that need a person first
        found.sort(
            key=lambda one: _FIRST.get(next((each["level"] for each in _conditions(one)), ""), len(_FIRST))
        )
    rows = [
        (
            _name(one),
            one.get("status", {}).get("state") or one["phase"],
            one["revision"],
            one["build_status"],
            age(one["desired_at"], terminal=output.out.isatty()),
            one.get("failed_calls") or "",
            _why(one),
        )
        for one in found
    ]
    text = table(("NAME", "PHASE", "REVISION", "BUILD", "CHANGED", "FAILED", "WHY"), rows)
    output.result(found, text if rows else "", [_name(one) for one in found])
    for one in around:
        output.say(
            f"{output.paint('red' if one['level'] == 'failed' else 'yellow', '!')} {shown(one['line'])}"
        )
    worst = [*around, *(first[0] for one in found if (first := conditions.for_people(_conditions(one))))]
    likely = (command for one in worst for command in conditions.commands([one])[:1])
    conditions.advise(list(dict.fromkeys(likely))[:_ADVISED], output)
    if not rows and (given.phase or given.third_party):
        output.say("no function matches")
    elif not rows:
        output.say("no functions; the first one: kn-lambda init hello && kn-lambda deploy hello")


def functions(service: Service, given: Namespace, output: Output) -> Iterator[dict[str, Any]]:
    """Yield the functions that are asked for, page by page."""
    after, left = "", given.limit
    while left > 0:
        page = service.get(
            "/functions",
            third_party_id=given.third_party,
            phase=given.phase,
            limit=min(left, _PAGE),
            **{"continue": after},
        )
        # The service remembers deleted functions for a day.
        found = [one for one in page["functions"] if given.phase or one["phase"] != "deleted"]
        yield from found
        left -= len(found)
        after = page["continue"]
        if not after:
            return
    output.say(f"the first {given.limit} are listed; --limit N lists more")


def _conditions(one: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return a function's conditions; an earlier service tells none."""
    return list(one.get("status", {}).get("conditions", ()))


def _why(one: Mapping[str, Any]) -> str:
    """Return a function's worst condition, and how many others there are."""
    first, *others = _conditions(one) or [{"line": one.get("why") or ""}]
    return str(first["line"]) + (f" (and {len(others)} more)" if others else "")


def _name(one: Mapping[str, Any]) -> str:
    return f"{one['third_party_id']}/{one['parser_id']}"
