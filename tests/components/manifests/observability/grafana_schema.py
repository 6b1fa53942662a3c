"""Validates dashboards against Grafana's schema, using grafana-foundation-sdk.

The SDK classes accept unknown fields and wrong types. A round trip reveals unknown fields, and
each value is compared with its type annotation.
"""

import json
from collections.abc import Iterator
from enum import Enum
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints

from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard

register_default_plugins()


def schema_errors(model: dict[str, Any]) -> list[str]:
    """Return a dashboard's schema violations."""
    read = Dashboard.from_json(model)
    return [*_dropped(model, json.loads(JSONEncoder().encode(read)), ""), *_type_errors(read, Dashboard, "")]


def _dropped(original: Any, round_tripped: Any, path: str) -> Iterator[str]:
    if isinstance(original, dict):
        for name, value in original.items():
            if name in round_tripped:
                yield from _dropped(value, round_tripped[name], f"{path}.{name}")
            else:
                yield f"{path}.{name} is no field"
    elif isinstance(original, list):
        for number, (value, again) in enumerate(zip(original, round_tripped, strict=True)):
            yield from _dropped(value, again, f"{path}[{number}]")


def _type_errors(value: Any, wanted: Any, path: str) -> Iterator[str]:
    kind, inner = get_origin(wanted), get_args(wanted)
    if isinstance(value, dict) and hasattr(wanted, "from_json"):  # Transformations are left as they came.
        value = wanted.from_json(value)
    if kind is Union:
        each = [list(_type_errors(value, one, path)) for one in inner]
        if all(each):  # Report the alternative that matched most deeply.
            yield from max(each, key=lambda found: found[0].index(" "))
    elif value not in inner if kind is Literal else not _is(value, kind or wanted):
        yield f"{path} is {value!r}, no {wanted}"
    elif isinstance(value, list):
        for number, one in enumerate(value):
            yield from _type_errors(one, *(inner or [Any]), f"{path}[{number}]")
    elif hasattr(value, "from_json"):
        for name, hint in get_type_hints(type(value)).items():
            yield from _type_errors(getattr(value, name), hint, f"{path}.{name}")


def _is(value: Any, wanted: Any) -> bool:
    if wanted in (Any, object):
        return True
    if issubclass(wanted, Enum):
        return value in list(wanted)
    if isinstance(value, bool):
        return wanted is bool
    return isinstance(value, (int, float) if wanted is float else wanted)
