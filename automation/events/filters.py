"""Event filters in the dialects of the CloudEvents Subscriptions API, as in Knative Triggers.

A missing attribute never matches. The control plane and the local broker both use these filters.
"""

import functools
from collections.abc import Callable, Mapping
from typing import Any, Final

from automation.events.cesql import Attributes, InvalidExpression, compile_expression, evaluates_true
from automation.events.filter_inputs import SOURCE, UnknownAttribute, match_any_alias

Filter = Callable[[Attributes], bool]

_SQL: Final = ("cesql", "sql")
"""The dialect's name in Knative, and in the Subscriptions API."""
_COMBINATORS: Final = ("all", "any")
_STRING_MATCHERS: Final[Mapping[str, Callable[[str, str], bool]]] = {
    "exact": str.__eq__,
    "prefix": str.startswith,
    "suffix": str.endswith,
}
DIALECTS: Final = (*_STRING_MATCHERS, *_COMBINATORS, "not", *_SQL)


class InvalidFilter(ValueError):
    """The message says where a filter is invalid and what is allowed."""


def parse_filter(spec: Any) -> Filter:
    """Parse a Subscriptions API filter expression. Raises InvalidFilter."""
    if not isinstance(spec, Mapping) or len(spec) != 1:
        raise InvalidFilter(f"a filter must be an object with one of the keys {', '.join(DIALECTS)}")
    ((name, inner),) = spec.items()
    if name in _STRING_MATCHERS:
        return _string_filter(name, inner)
    if name in _COMBINATORS:
        if not isinstance(inner, list) or not inner:
            raise InvalidFilter(f"{name} must be a list of filters")
        filters = [parse_filter(item) for item in inner]
        return all_of(filters) if name == "all" else _negate(all_of(list(map(_negate, filters))))
    if name == "not":
        return _negate(parse_filter(inner))
    if name in _SQL:
        return _sql_filter(name, inner)
    raise InvalidFilter(f"unknown filter {str(name)[:40]}; allowed: {', '.join(DIALECTS)}")


def _string_filter(name: str, values: Any) -> Filter:
    if not isinstance(values, Mapping) or not values:
        raise InvalidFilter(f"{name} must map attributes to values, such as {name}: {{type: order.paid}}")
    for attribute, value in values.items():
        if not _is_attribute(attribute):
            raise InvalidFilter(
                f"{name}: {str(attribute)[:40]!r} is not a valid attribute name; allowed: a-z and 0-9"
            )
        if not isinstance(value, str) or not value:
            raise InvalidFilter(f"{name}.{attribute} must be a non-empty string")
    return all_of(
        [_attribute_filter(attribute, _STRING_MATCHERS[name], value) for attribute, value in values.items()]
    )


def _attribute_filter(attribute: str, compare: Callable[[str, str], bool], value: str) -> Filter:
    def matches(event: Attributes) -> bool:
        return attribute in event and compare(_to_string(event[attribute]), value)

    return match_any_alias(matches) if attribute == SOURCE else matches


def _negate(event_filter: Filter) -> Filter:
    return lambda event: not event_filter(event)


def _sql_filter(name: str, text: Any) -> Filter:
    if not isinstance(text, str):
        raise InvalidFilter(f"{name} must be a string with a CloudEvents SQL expression")
    try:
        return functools.partial(evaluates_true, compile_expression(text))
    except InvalidExpression as error:
        raise InvalidFilter(f"{name}: {error}") from error


def all_of(filters: list[Filter]) -> Filter:
    """Return a filter that matches events that match all of these filters."""
    if len(filters) == 1:
        return filters[0]

    def matches(event: Attributes) -> bool:
        unknown = None
        for event_filter in filters:
            try:
                if not event_filter(event):
                    return False
            except UnknownAttribute as error:  # A later filter may still decide the result.
                unknown = error
        if unknown:
            raise unknown
        return True

    return matches


def _is_attribute(name: Any) -> bool:
    return isinstance(name, str) and name.isascii() and name.isalnum() and name == name.lower()


def _to_string(value: Any) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
