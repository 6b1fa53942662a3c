"""Translates between the documented names of a spec's fields and their wire names.

Users write `emits`, `allowLoop`, `history` and `replayTest`. Stored records and earlier releases know only
the wire names, so the CLI translates a spec before it sends it. The control plane applies the same
translation for other clients.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from automation.events.field_readers import Fields, spellings

DOCUMENTED_NAMES: Final = {"answers": "emits", "calls": "history", "try": "replayTest"}
"""The documented name of each section that has another name on the wire."""
WIRE_NAMES: Final = {"emits": "answers", "history": "calls", "replay_test": "try"}
"""The reverse of DOCUMENTED_NAMES, by the names in snake case."""
ALLOW_LOOP: Final = "allow_loop"
"""A field of `spec` or of `spec.emits`. On the wire, it is `answers.mayCircle`."""

_LOOP_NAMES: Final = (*spellings(ALLOW_LOOP), *spellings("may_circle"))
_SECTION_PATH: Final = re.compile(r"(?P<parent>\s*(?:spec|layers\.\w+)\.)(?P<name>\w+)")


def to_documented_name(section: str) -> str:
    """Return the name that the manual uses for a section of `spec`, given any of its names."""
    return spellings(DOCUMENTED_NAMES.get(section, section))[-1]


def to_wire_names(spec: Fields) -> dict[str, Any]:
    """Return a spec that has only wire names. A field that is set under two of its names is a problem."""
    translated = dict(spec.data)
    for documented_name, wire_name in WIRE_NAMES.items():
        values = {name: translated.pop(name, None) for name in spellings(documented_name)}
        values[wire_name] = translated.get(wire_name)
        if name := _select_name(spec, values):
            translated[wire_name] = values[name]
    _move_allow_loop(spec, translated)
    return translated


def _move_allow_loop(spec: Fields, translated: dict[str, Any]) -> None:
    """Replace `allowLoop` in a translated spec with `answers.mayCircle`."""
    emitted, section = translated.get("answers"), _find_written_name("answers", spec.data)
    declaration = dict(emitted) if isinstance(emitted, dict) else {"types": emitted}
    values = {name: translated.pop(name, None) for name in spellings(ALLOW_LOOP)}
    values |= {f"{section}.{name}": declaration.pop(name, None) for name in _LOOP_NAMES}
    if not (name := _select_name(spec, values)):
        return
    if not isinstance(values[name], bool):
        spec.reject(spec.path(name), values[name], "true or false")
    elif emitted not in (None, []):
        translated["answers"] = {**declaration, "mayCircle": values[name]}
    elif values[name]:
        spec.add_problem(spec.path(name), "requires emits; list the event types that the function emits")


def _select_name(spec: Fields, values: Mapping[str, Any]) -> str:
    """Return the name under which a field has a value, or "". Several such names are a problem."""
    first, *others = [name for name, value in values.items() if value is not None] or [""]
    for other in others:
        spec.add_problem(spec.path(other), f"{other} is another name for {first}; remove one of them")
    return first


def use_written_name(problem: str, spec: Mapping[str, Any]) -> str:
    """Return a problem such as `spec.calls.mask: …` with the section's name as the spec has it."""
    match = _SECTION_PATH.match(problem)
    if not match or spec.get(match["name"]) is not None:
        return problem
    return match["parent"] + _find_written_name(match["name"], spec) + problem[match.end() :]


def _find_written_name(name: str, spec: Mapping[str, Any]) -> str:
    """Return the name under which a spec has a section, or `name` if it does not have it."""
    for documented_name, wire_name in WIRE_NAMES.items():
        if name in (names := (*spellings(documented_name), wire_name)):
            return next((written for written in names if spec.get(written) is not None), name)
    return name
