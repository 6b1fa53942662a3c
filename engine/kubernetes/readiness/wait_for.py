"""The `pulumi.com/waitFor` annotation: readiness conditions from the program.

`jsonpath={.status.phase}=Running`, `jsonpath={.status.ip}` (any value), `condition=Ready`,
`condition=Synced=False`, or a JSON array of these, all of which must be true.
"""

import json
import re
from collections.abc import Callable
from typing import Any

from engine.provider import ProviderError

Json = dict[str, Any]
Condition = Callable[[Json], bool]

_STEP = re.compile(
    r"""\.(?P<name>(?:\\.|[^.\[\\])+)            # .name, with \. for a dot in it
    |\[(?P<index>-?\d+)\]                         # [0]
    |\[(?P<quote>['"])(?P<key>.*?)(?P=quote)\]     # ['name']
    |\[\?\(@\.(?P<field>[^=\s]+)\s*==\s*(?P<mark>['"])(?P<value>.*?)(?P=mark)\)\]  # [?(@.type=="Ready")]
    """,
    re.VERBOSE,
)


def conditions(text: str) -> list[tuple[str, Condition]]:
    """Parse the annotation into (expression, condition) pairs. Raises ProviderError if it is invalid."""
    parts = _parse_array(text) if text.lstrip().startswith("[") else [text]
    return [(part, _parse_condition(part)) for part in parts]


def _parse_array(text: str) -> list[str]:
    try:
        parts = json.loads(text)
    except ValueError:
        parts = None
    if not isinstance(parts, list) or not parts or not all(isinstance(part, str) for part in parts):
        raise ProviderError(
            f"the annotation pulumi.com/waitFor is {text!r}; an array must be a JSON array of strings"
        )
    return parts


def _parse_condition(text: str) -> Condition:
    kind, _, rest = text.partition("=")
    if kind == "condition" and rest:
        name, _, status = rest.partition("=")
        return lambda document: _has_condition(document, name, status or "True")
    match = re.fullmatch(r"\{(.*?)\}(?:=(.*))?", rest, re.DOTALL) if kind == "jsonpath" else None
    if not match:
        raise ProviderError(
            f"the annotation pulumi.com/waitFor is {text!r}; it must be jsonpath={{.path}}, "
            "jsonpath={.path}=value, condition=Type or condition=Type=Status"
        )
    steps, expected = _parse_steps(match[1]), match[2]
    return lambda document: _matches(document, steps, expected)


def _has_condition(document: Json, name: str, status: str) -> bool:
    status_conditions = (document.get("status") or {}).get("conditions") or []
    return any(
        str(item.get("type", "")).lower() == name.lower()
        and str(item.get("status", "")).lower() == status.lower()
        for item in status_conditions
    )


def _parse_steps(path: str) -> list[re.Match[str]]:
    steps, position = [], 0
    while position < len(path):
        step = _STEP.match(path, position)
        if not step:
            raise ProviderError(
                f"the JSONPath {{{path}}} of pulumi.com/waitFor has an error at {path[position:]!r}"
            )
        steps.append(step)
        position = step.end()
    return steps


def _matches(document: Json, steps: list[re.Match[str]], expected: str | None) -> bool:
    values: list[Any] = [document]
    for step in steps:
        values = [selected for value in values for selected in _select(value, step)]
    if expected is None:
        return bool(values)
    return any(_text(value) == expected.strip("'\"") for value in values)


def _select(value: Any, step: re.Match[str]) -> list[Any]:
    """Return the values that one step selects. Only a filter can select several."""
    if step["index"] is not None:
        in_range = isinstance(value, list) and -len(value) <= int(step["index"]) < len(value)
        return [value[int(step["index"])]] if in_range else []
    if step["field"] is not None:
        items = value if isinstance(value, list) else []
        return [
            item
            for item in items
            if isinstance(item, dict) and _text(item.get(step["field"])) == step["value"]
        ]
    key = step["key"] if step["key"] is not None else step["name"].replace("\\.", ".")
    return [value[key]] if isinstance(value, dict) and value.get(key) is not None else []


def _text(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value)
