"""Dashboards beside Grafana's schema, from which its makers generate the classes of grafana-foundation-sdk.

The classes neither refuse a field that they do not know nor a value of another type. So a dashboard is read
and written again, which drops unknown fields, and each value is compared with its annotation.
"""

import json
from collections.abc import Iterator
from enum import Enum
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints

from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard

register_default_plugins()


def mistakes(model: dict[str, Any]) -> list[str]:
    """Return what Grafana's schema has against a dashboard."""
    read = Dashboard.from_json(model)
    return [*_dropped(model, json.loads(JSONEncoder().encode(read)), ""), *_misfits(read, Dashboard, "")]


def _dropped(given: Any, kept: Any, place: str) -> Iterator[str]:
    if isinstance(given, dict):
        for name, value in given.items():
            if name in kept:
                yield from _dropped(value, kept[name], f"{place}.{name}")
            else:
                yield f"{place}.{name} is no field"
    elif isinstance(given, list):
        for number, (value, again) in enumerate(zip(given, kept, strict=True)):
            yield from _dropped(value, again, f"{place}[{number}]")


def _misfits(value: Any, wanted: Any, place: str) -> Iterator[str]:
    kind, inner = get_origin(wanted), get_args(wanted)
    if isinstance(value, dict) and hasattr(wanted, "from_json"):  # Transformations are left as they came.
        value = wanted.from_json(value)
    if kind is Union:
        each = [list(_misfits(value, one, place)) for one in inner]
        if all(each):  # the one that got furthest is the one that was meant
            yield from max(each, key=lambda found: found[0].index(" "))
    elif value not in inner if kind is Literal else not _is(value, kind or wanted):
        yield f"{place} is {value!r}, no {wanted}"
    elif isinstance(value, list):
        for number, one in enumerate(value):
            yield from _misfits(one, *(inner or [Any]), f"{place}[{number}]")
    elif hasattr(value, "from_json"):
        for name, hint in get_type_hints(type(value)).items():
            yield from _misfits(getattr(value, name), hint, f"{place}.{name}")


def _is(value: Any, wanted: Any) -> bool:
    if wanted in (Any, object):
        return True
    if issubclass(wanted, Enum):
        return value in list(wanted)
    if isinstance(value, bool):
        return wanted is bool
    return isinstance(value, (int, float) if wanted is float else wanted)
