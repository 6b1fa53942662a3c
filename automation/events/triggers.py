"""Parses `spec.on` and `spec.answers`: the events that a function subscribes to and publishes.

All conditions of an entry must hold. `type`, `source` and `subject` are each a string or a list of strings,
where a final `*` matches any suffix. `filters` uses the dialects of Knative Triggers.

`eventing` is the form that other platforms use, with Knative-style Triggers. Everything in it except
filters is ignored.
"""

import functools
import json
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import Any, Final

from automation.events.cesql import Attributes
from automation.events.field_readers import Fields, format_value, reject_unknown_fields
from automation.events.filter_inputs import SOURCE, match_any_alias
from automation.events.filters import Filter, InvalidFilter, all_of, parse_filter
from automation.events.string_formats import ATTRIBUTE
from components.manifests.function import START_EVENT

Json = Mapping[str, Any]

SHORTHAND_ATTRIBUTES: Final = ("type", "source", "subject")
"""Attributes that an entry of `spec.on` can name directly."""
FILTERS: Final = "filters"


def matcher(entry: Json) -> Filter:
    """Return the filter of one entry of `on:`. Raises InvalidFilter."""
    attribute_filters = [
        _one_of(name, _as_tuple(entry[name])) for name in SHORTHAND_ATTRIBUTES if name in entry
    ]
    return all_of([*attribute_filters, *(parse_filter(spec) for spec in entry.get(FILTERS, ()))])


def find_filter_error(entries: Iterable[Json]) -> str:
    """Return why an entry of a stored `on:` cannot be compiled, or "". An earlier release has accepted it."""
    for index, entry in enumerate(entries):
        if FILTERS in entry and (error := _find_entry_error(json.dumps(entry))):
            return f"spec.on[{index}]: {error}"
    return ""


@functools.lru_cache(maxsize=1024)
def _find_entry_error(entry: str) -> str:
    """Each status asks for this, and compiling takes far longer than encoding."""
    try:
        matcher(json.loads(entry))
    except InvalidFilter as error:
        return str(error)
    return ""


def types_of(entry: Json) -> tuple[str, ...]:
    """Return the types that an entry names, with `*` for a prefix. Empty if any type may match."""
    declared, filters = _as_tuple(entry.get("type", ())), entry.get(FILTERS, ())
    if declared and not any(text.endswith("*") for text in declared):
        return declared
    prefixes = (f"{text}*" for text in _types_in_filters(filters, "prefix"))
    return tuple(islice(_types_in_filters(filters, "exact"), 1)) or declared or tuple(islice(prefixes, 1))


def _types_in_filters(filters: Any, name: str) -> Iterator[str]:
    """Yield the types in the required filters of one dialect."""
    for spec in filters:
        ((dialect, inner),) = spec.items()
        if dialect == name and "type" in inner:
            yield inner["type"]
        elif dialect == "all":
            yield from _types_in_filters(inner, name)


def _as_tuple(value: Any) -> tuple[str, ...]:
    return (value,) if isinstance(value, str) else tuple(value)


def _one_of(name: str, patterns: tuple[str, ...]) -> Filter:
    prefixes = tuple(text[:-1] for text in patterns if text.endswith("*"))
    exact = frozenset(text for text in patterns if not text.endswith("*"))

    def matches(event: Attributes) -> bool:
        value = event.get(name)
        return value is not None and (value in exact or value.startswith(prefixes))

    return match_any_alias(matches) if name == SOURCE else matches


MAX_ENTRIES: Final = 20
MAX_BYTES: Final = 16 * 1024
"""Total limit for all entries, because the state stores them with every retained revision."""
MAX_EMITTED_TYPES: Final = 256
"""The search for loops compares each of them with each subscribed type of the tenant."""
_ALLOWED: Final = "a list of event types, or of objects with type, source, subject or filters"


def subscriptions(spec: Fields) -> str:
    """Return the entries as a JSON string. Empty if the function has no subscriptions."""
    value, path = spec.value("on"), "spec.on"
    if value is None:
        value, path = _entries_from_eventing(spec.value("eventing")), "spec.eventing.triggers"
    if isinstance(value, str | dict):
        value = [value]
    if not isinstance(value, list):
        spec.reject(path, value, _ALLOWED)
        return ""
    entries = [
        entry for index, raw in enumerate(value) if (entry := _parse_entry(spec, f"{path}[{index}]", raw))
    ]
    text = _to_json(entries)
    if len(value) > MAX_ENTRIES or len(text) > MAX_BYTES:
        spec.add_problem(
            path, f"too large; allowed: at most {MAX_ENTRIES} entries with {MAX_BYTES} bytes in total"
        )
    return text


def returned_event_types(spec: Fields) -> str:
    """Return `spec.answers`, the event types that the handler returns, as a JSON string or ""."""
    value = spec.value("answers")
    if value is None or value == []:
        return ""
    fields = Fields(value if isinstance(value, dict) else {"types": value}, spec.problems, "spec.answers")
    reject_unknown_fields(fields, "spec.answers", "types", "allow_loop", "may_circle")
    if not fields.has("types"):
        fields.add_problem("spec.answers.types", "missing; send the event types that the handler returns")
    types = _string_or_list(fields, "types")
    if isinstance(types, list) and len(types) > MAX_EMITTED_TYPES:
        problem = f"{len(types)} types exceed the limit of {MAX_EMITTED_TYPES}"
        fields.add_problem("spec.answers", f"{problem}; replace some with a prefix, such as order.*")
    may_circle = {"mayCircle": True} if fields.flag("may_circle") else {}
    declaration = {"types": [types] if isinstance(types, str) else types, **may_circle}
    return json.dumps(declaration, separators=(",", ":"))


def _to_json(entries: list[dict[str, Any]]) -> str:
    return json.dumps(entries, separators=(",", ":")) if entries else ""


def _parse_entry(spec: Fields, path: str, raw: Any) -> dict[str, Any] | None:
    """Parse an entry. A string is an event type."""
    if isinstance(raw, str):
        raw = {"type": raw}
    if not isinstance(raw, dict):
        spec.reject(path, raw, "an event type or an object")
        return None
    fields = Fields(raw, spec.problems, path)
    reject_unknown_fields(fields, path, *SHORTHAND_ATTRIBUTES, FILTERS)
    if not fields.has(*SHORTHAND_ATTRIBUTES, FILTERS):
        spec.add_problem(path, "does not select any events; send type, source, subject or filters")
    entry = {name: texts for name in SHORTHAND_ATTRIBUTES if (texts := _string_or_list(fields, name))}
    if filters := _parse_filters(fields):
        entry[FILTERS] = filters
    return entry


def _string_or_list(fields: Fields, name: str) -> Any:
    """Validate and return a string or a list of strings."""
    value = fields.value(name)
    texts = value if isinstance(value, list) else [] if value is None else [value]
    if isinstance(value, list) and not value:
        fields.add_problem(fields.path(name), "an empty list matches nothing; omit it or add a value")
    for text in texts:
        if not isinstance(text, str) or not ATTRIBUTE.accepts(text):
            fields.reject(fields.path(name), text, ATTRIBUTE.allowed)
        elif "*" in text[:-1] or text == "*":
            fields.add_problem(
                fields.path(name),
                f"{format_value(text)} is not allowed; '*' is valid only at the end, as a prefix match; "
                f"""for other patterns, use filters: [{{cesql: "{name} LIKE '%.paid'"}}]""",
            )
        elif name == "type" and text.rstrip("*") == START_EVENT:
            fields.add_problem(
                fields.path(name),
                f"{START_EVENT} needs no subscription: it always invokes the function that it names",
            )
    return value


def _parse_filters(fields: Fields) -> list[Any]:
    value = fields.value(FILTERS)
    specs = [value] if isinstance(value, dict) else value or []
    if not isinstance(specs, list):
        fields.reject(fields.path(FILTERS), value, "a list of filters")
        return []
    for index, spec in enumerate(specs):
        try:
            parse_filter(spec)
        except InvalidFilter as error:
            fields.add_problem(f"{fields.path(FILTERS)}[{index}]", str(error))
    return specs


def _entries_from_eventing(eventing: Any) -> list[dict[str, Any]]:
    """Return the entries for `eventing.triggers`, or `eventing` itself. Each needs a filter."""
    if not isinstance(eventing, dict):
        return []
    triggers = eventing.get("triggers")
    return [
        entry
        for trigger in (triggers if isinstance(triggers, list) else [eventing])
        if isinstance(trigger, dict) and (entry := _entry_from_trigger(trigger))
    ]


def _entry_from_trigger(trigger: dict[str, Any]) -> dict[str, Any]:
    filters, attribute_filter = trigger.get(FILTERS), trigger.get("filter")
    if (
        not filters
        and isinstance(attribute_filter, dict)
        and isinstance(attribute_filter.get("attributes"), dict)
    ):
        # An empty value matches anything, so a filter with only empty values is dropped.
        exact = {name: value for name, value in attribute_filter["attributes"].items() if value != ""}
        filters = [{"exact": exact}] if exact else []
    return {FILTERS: filters} if filters else {}
