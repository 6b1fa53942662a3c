"""Texts about a trial's calls."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from kn_lambda.client import Service, path_of
from kn_lambda.output import Output, shown
from kn_lambda.run_texts import RUN_CHARACTERS

_EXAMPLES: Final = 3
"""Calls that `deploy` names of those that fare alike."""
_WAYS: Final = 5
_CHARACTERS: Final = 40

Json = Mapping[str, Any]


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
            yield f"  {one['id'][:RUN_CHARACTERS]}  {event_of(one)}: {how(one)}"
        if more := group[_EXAMPLES:]:
            yield f"  and {len(more)} more like these"


def how(call: Json) -> str:
    """Return how a call differs or fails."""
    return ": ".join(filter(None, (call["what"], call["example"])))


def event_of(call: Json) -> str:
    """Return what tells a call from others."""
    text: str = call["subject"] or call["data"] or "a call"
    return text if len(text) <= _CHARACTERS else f"{text[:_CHARACTERS]}…"
