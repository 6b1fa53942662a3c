"""Filters of events in the dialects of CloudEvents' Subscriptions API, as Knative's Triggers have them. Pure.

An attribute that an event does not have never matches. The service and the local broker both filter by these.
"""

import functools
from collections.abc import Callable, Mapping
from typing import Any, Final

from automation.events.cesql import Attributes, InvalidExpression, compiled, holds

Filter = Callable[[Attributes], bool]

_SQL: Final = ("cesql", "sql")
"""As Knative calls it, and as the Subscriptions API does."""
_MANY: Final = ("all", "any")
_PLAIN: Final[Mapping[str, Callable[[str, str], bool]]] = {
    "exact": str.__eq__,
    "prefix": str.startswith,
    "suffix": str.endswith,
}
DIALECTS: Final = (*_PLAIN, *_MANY, "not", *_SQL)


class InvalidFilter(ValueError):
    """The text says where a filter is wrong, and what is allowed."""


def dialect(given: Any) -> Filter:
    """Return the filter of an expression of the Subscriptions API. Raises InvalidFilter."""
    if not isinstance(given, Mapping) or len(given) != 1:
        raise InvalidFilter(f"a filter is an object with one of {', '.join(DIALECTS)}")
    ((name, inner),) = given.items()
    if name in _PLAIN:
        return _plain(name, inner)
    if name in _MANY:
        if not isinstance(inner, list) or not inner:
            raise InvalidFilter(f"{name} takes a list of filters")
        parts = [dialect(each) for each in inner]
        return all_of(parts) if name == "all" else lambda event: any(part(event) for part in parts)
    if name == "not":
        part = dialect(inner)
        return lambda event: not part(event)
    if name in _SQL:
        return _sql(name, inner)
    raise InvalidFilter(f"{str(name)[:40]} is no filter; allowed: {', '.join(DIALECTS)}")


def _plain(name: str, wanted: Any) -> Filter:
    if not isinstance(wanted, Mapping) or not wanted:
        raise InvalidFilter(
            f"{name} takes attributes with their values, such as {name}: {{type: order.paid}}"
        )
    for attribute, value in wanted.items():
        if not _is_attribute(attribute):
            raise InvalidFilter(f"{name}: {str(attribute)[:40]!r} is no attribute; those are of a-z and 0-9")
        if not isinstance(value, str) or not value:
            raise InvalidFilter(f"{name}.{attribute} takes a text that is not empty")
    return all_of([_compared(attribute, _PLAIN[name], value) for attribute, value in wanted.items()])


def _compared(attribute: str, compare: Callable[[str, str], bool], value: str) -> Filter:
    return lambda event: attribute in event and compare(_text(event[attribute]), value)


def _sql(name: str, text: Any) -> Filter:
    if not isinstance(text, str):
        raise InvalidFilter(f"{name} takes an expression of CloudEvents SQL as a text")
    try:
        return functools.partial(holds, compiled(text))
    except InvalidExpression as error:
        raise InvalidFilter(f"{name}: {error}") from error


def all_of(parts: list[Filter]) -> Filter:
    """Return the filter of events that match each of these."""
    if len(parts) == 1:
        return parts[0]

    def matches(event: Attributes) -> bool:
        for part in parts:  # noqa: SIM110 - `all` takes several times as long, for each filter and event
            if not part(event):
                return False
        return True

    return matches


def _is_attribute(name: Any) -> bool:
    return isinstance(name, str) and name.isascii() and name.isalnum() and name == name.lower()


def _text(value: Any) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
