"""`trial`: how past calls have fared with new code."""

from argparse import Namespace
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from kn_lambda import conditions
from kn_lambda.client import Service, path_of, service_of
from kn_lambda.function_names import named
from kn_lambda.output import Output, shown, table
from kn_lambda.run_texts import RUN_CHARACTERS

_EXAMPLES: Final = 3
"""Calls that `deploy` names of those that fare alike."""
_WAYS: Final = 5
_CHARACTERS: Final = 40

Json = Mapping[str, Any]


def trial(given: Namespace, output: Output) -> None:
    """Print the verdict of a function's latest trial, and each call that does not answer the same."""
    with service_of(given) as service:
        name = named(given.name, service.settings)
        found = service.get(path_of("functions", *name, "trial"))
        status = conditions.status_of(service.get(path_of("functions", *name)))
    others = [one for one in found["calls"] if one["kind"] != "same"]
    rows = [(one["id"][:RUN_CHARACTERS], _event(one), one["kind"], _how(one)) for one in others]
    verdict = found["verdict"]["text"] if found["verdict"] else "it has no verdict"
    stands = found["status"].replace("_", " ")
    head = f"trial {found['id']} beside revision {found['beside']}, {stands}: {shown(verdict)}"
    text = "\n\n".join([head, *([table(("CALL", "EVENT", "RESULT", "HOW"), rows)] if rows else [])])
    output.result(found, text, [one["id"] for one in others])
    waiting = conditions.commands(one for one in status["conditions"] if one["reason"] == "TrialNotPassed")
    calls = [f"runs show {one['id'][:RUN_CHARACTERS]}" for one in others[:1]]
    conditions.advise([*calls, *(one for one in waiting if not one.startswith("trial "))], output)


def tell(service: Service, name: str, tried: Json, output: Output) -> None:
    """Say a trial's verdict, with some calls for each way to differ or to fail."""
    output.say(shown(tried["verdict"]["text"]))
    found = service.get(path_of("functions", *name.split("/"), "trial"))
    for line in _examples(found["calls"] if found["id"] == tried["id"] else ()):
        output.say(shown(line))


def _examples(calls: Sequence[Json]) -> Iterator[str]:
    alike = defaultdict[str, list[Json]](list)
    for one in (one for one in calls if one["kind"] in ("fails", "differs")):
        alike[one["what"]].append(one)
    for group in sorted(alike.values(), key=lambda group: (group[0]["kind"] != "fails", -len(group)))[:_WAYS]:
        for one in group[:_EXAMPLES]:
            yield f"  {one['id'][:RUN_CHARACTERS]}  {_event(one)}: {_how(one)}"
        if more := group[_EXAMPLES:]:
            yield f"  and {len(more)} more like these"


def _how(call: Json) -> str:
    return ": ".join(filter(None, (call["what"], call["example"])))


def _event(call: Json) -> str:
    text: str = call["subject"] or call["data"] or "a call"
    return text if len(text) <= _CHARACTERS else f"{text[:_CHARACTERS]}…"
