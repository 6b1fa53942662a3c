"""Parses stack keys that have defaults and overrides by tenant, such as `{"*": {...}, "acme": {...}}`."""

import difflib
import json
from collections.abc import Callable, Collection, Mapping
from typing import Any, Final, TypeVar

from components.naming import is_label_value

EVERY_TENANT: Final = "*"
"""The key of the defaults."""

T = TypeVar("T")


def parse_table(text: str, parse_entry: Callable[[Any], T], example: str) -> dict[str, T]:
    """Return the entries by tenant. Raises ValueError with the error of each invalid entry."""
    try:
        entries = json.loads(text or "{}")
    except ValueError:
        entries = None
    if not isinstance(entries, dict):
        raise ValueError(
            f'expected a JSON object with the defaults under "{EVERY_TENANT}" and overrides under tenant '
            f"IDs, such as {example}"
        )
    table, problems = {}, []
    for tenant, entry in entries.items():
        try:
            if tenant != EVERY_TENANT and not is_label_value(tenant):
                raise ValueError(f'expected a tenant ID, or "{EVERY_TENANT}" for the defaults')
            if not isinstance(entry, dict):
                raise ValueError(f"expected an object for each tenant, such as in {example}")
            table[tenant] = parse_entry(entry)
        except ValueError as error:
            problems.append(f"{tenant}: {error}")
    if problems:
        raise ValueError("; ".join(problems))
    return table


def check_fields(entry: Any, allowed: Collection[str]) -> Mapping[str, Any]:
    """Return an object that has only the allowed fields. Raises ValueError for anything else."""
    if not isinstance(entry, dict):
        raise ValueError(f"expected an object with any of {', '.join(allowed)}")
    for name in entry:
        if name not in allowed:
            similar = difflib.get_close_matches(name, allowed, n=1)
            suggestion = f" (did you mean {similar[0]}?)" if similar else ""
            raise ValueError(f"unknown field {name}{suggestion}; expected any of {', '.join(allowed)}")
    return entry
