"""What starts a function beside calls: schedules, and events of others by filters."""

import json
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Any, Final

from automation.events import cron
from automation.events.configuration import Schedule
from automation.events.field_readers import ATTRIBUTE, Fields, Syntax, matching, only, shown
from automation.events.filters import Attributes, Filter, InvalidFilter, all_of, dialect
from components.manifests.function import START_EVENT

# Parses the section `schedules` of a specification: the times at which a function is called.

MAX_SCHEDULES: Final = 20
MAX_PAYLOAD_BYTES: Final = 16 * 1024
"""Limit for all schedules together: the state stores them with every revision that it keeps."""


def is_schedule(text: str) -> bool:
    """Return whether the text is a cron schedule with 5 fields, with 6 (seconds first), or a short name."""
    try:
        cron.parse(cron.plain(text))
    except cron.CronError:
        return False
    return True


SCHEDULE: Final = Syntax("a cron schedule such as `0 3 * * mon-fri`, or @daily", is_schedule)
_NAME: Final = matching(
    r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?",
    "1 to 63 lower-case letters, digits and '-', starting and ending with a letter or digit",
)


def _is_time_zone(text: str) -> bool:
    """Return whether the text is `UTC` or a time zone in this machine's IANA database."""
    try:
        return bool(text and cron.time_zone(text))
    except cron.CronError:
        return False


_TIME_ZONE: Final = Syntax("a time zone name such as Europe/Berlin", _is_time_zone)


def schedules(spec: Fields) -> tuple[Schedule, ...]:
    """Return the schedules, sorted by name."""
    value = spec.value("schedules")
    if value is not None and not isinstance(value, list):
        spec.refuse("spec.schedules", value, "a list of objects")
    found: dict[str, Schedule] = {}
    for number, entry in enumerate(value if isinstance(value, list) else ()):
        if not isinstance(entry, dict):
            spec.refuse("spec.schedules", entry, "an object")
            continue
        schedule = _schedule(Fields(entry, spec.problems, f"spec.schedules[{number}]"))
        if schedule.name in found:
            spec.note("spec.schedules", f"duplicate schedule name {schedule.name}; choose another name")
        found[schedule.name] = schedule
    if len(found) > MAX_SCHEDULES or sum(len(each.payload) for each in found.values()) > MAX_PAYLOAD_BYTES:
        allowed = f"{MAX_SCHEDULES} schedules with {MAX_PAYLOAD_BYTES} bytes of payload in total"
        spec.note("spec.schedules", f"too large; allowed: at most {allowed}")
    return tuple(found[name] for name in sorted(found))


def _schedule(fields: Fields) -> Schedule:
    only(fields, "spec.schedules", "name", "schedule", "time_zone", "payload")
    return Schedule(
        name=fields.required("name", syntax=_NAME),
        cron=cron.plain(fields.required("schedule", syntax=SCHEDULE)),
        time_zone=fields.text("time_zone", syntax=_TIME_ZONE) or "",
        payload=json.dumps(fields.value("payload"), separators=(",", ":")),
    )


# Filters of events: the short form of `on:`.
#
# An entry of `on:` has conditions that all have to be true: `type`, `source` and `subject`, each a text or a
# list of them, where `*` at the end stands for any rest; and `filters`, in the dialects of Knative's
# Triggers.

Json = Mapping[str, Any]

NAMED: Final = ("type", "source", "subject")
"""Attributes that an entry of `on:` names itself."""
FILTERS: Final = "filters"


def matcher(entry: Json) -> Filter:
    """Return the filter of one entry of `on:`. Raises InvalidFilter."""
    named = [_one_of(name, _as_texts(entry[name])) for name in NAMED if name in entry]
    return all_of([*named, *(dialect(each) for each in entry.get(FILTERS, ()))])


def types_of(entry: Json) -> tuple[str, ...]:
    """Return the types that an entry names, with `*` for any rest; none: events of any type may match."""
    said, filters = _as_texts(entry.get("type", ())), entry.get(FILTERS, ())
    if said and not any(text.endswith("*") for text in said):
        return said
    beginnings = (f"{text}*" for text in _types(filters, "prefix"))
    return tuple(islice(_types(filters, "exact"), 1)) or said or tuple(islice(beginnings, 1))


def _types(filters: Any, name: str) -> Iterator[str]:
    """Yield the types in filters of a dialect that all have to match."""
    for each in filters:
        ((dialect, inner),) = each.items()
        if dialect == name and "type" in inner:
            yield inner["type"]
        elif dialect == "all":
            yield from _types(inner, name)


def _as_texts(value: Any) -> tuple[str, ...]:
    return (value,) if isinstance(value, str) else tuple(value)


def _one_of(name: str, wanted: tuple[str, ...]) -> Filter:
    beginnings = tuple(text[:-1] for text in wanted if text.endswith("*"))
    exact = frozenset(text for text in wanted if not text.endswith("*"))

    def matches(event: Attributes) -> bool:
        found = event.get(name)
        return found is not None and (found in exact or found.startswith(beginnings))

    return matches


# Parses the section `on` of a specification: the events that start a function.
#
# `eventing` is how other platforms say it: Triggers as Knative has them. What it has beside filters is
# ignored, as all of it once was.

MAX_ENTRIES: Final = 20
MAX_BYTES: Final = 16 * 1024
"""Limit for all entries together: the state stores them with every revision that it keeps."""
_ALLOWED: Final = "a list of event types, or of objects with type, source, subject or filters"


def subscriptions(spec: Fields) -> str:
    """Return the entries as JSON text; empty: no events but those that name the function."""
    value = spec.value("on")
    if value is None:
        return _written(_of_triggers(spec.value("eventing")))
    if isinstance(value, str | dict):
        value = [value]
    if not isinstance(value, list):
        spec.refuse("spec.on", value, _ALLOWED)
        return ""
    found = [entry for at, each in enumerate(value) if (entry := _entry(spec, f"spec.on[{at}]", each))]
    text = _written(found)
    if len(value) > MAX_ENTRIES or len(text) > MAX_BYTES:
        spec.note(
            "spec.on", f"too large; allowed: at most {MAX_ENTRIES} entries with {MAX_BYTES} bytes in total"
        )
    return text


def answers(spec: Fields) -> str:
    """Return the events that the handler answers with as JSON text; empty: it is not said."""
    value = spec.value("answers")
    if value is None or value == []:
        return ""
    fields = Fields(value if isinstance(value, dict) else {"types": value}, spec.problems, "spec.answers")
    only(fields, "spec.answers", "types", "may_circle")
    if not fields.has("types"):
        fields.note("spec.answers.types", "missing; send the event types that the handler returns")
    types = _texts(fields, "types")
    may_circle = {"mayCircle": True} if fields.flag("may_circle") else {}
    said = {"types": [types] if isinstance(types, str) else types, **may_circle}
    return json.dumps(said, separators=(",", ":"))


def _written(entries: list[dict[str, Any]]) -> str:
    return json.dumps(entries, separators=(",", ":")) if entries else ""


def _entry(spec: Fields, path: str, said: Any) -> dict[str, Any] | None:
    """Return an entry; a text is a type."""
    if isinstance(said, str):
        said = {"type": said}
    if not isinstance(said, dict):
        spec.refuse(path, said, "an event type or an object")
        return None
    fields = Fields(said, spec.problems, path)
    only(fields, path, *NAMED, FILTERS)
    if not fields.has(*NAMED, FILTERS):
        spec.note(path, "does not select any events; send type, source, subject or filters")
    found = {name: texts for name in NAMED if (texts := _texts(fields, name))}
    if filters := _filters(fields):
        found[FILTERS] = filters
    return found


def _texts(fields: Fields, name: str) -> Any:
    """Return a text or a list of them."""
    value = fields.value(name)
    texts = value if isinstance(value, list) else [] if value is None else [value]
    if isinstance(value, list) and not value:
        fields.note(fields.path(name), "an empty list matches nothing; omit it or add a value")
    for text in texts:
        if not isinstance(text, str) or not ATTRIBUTE.accepts(text):
            fields.refuse(fields.path(name), text, ATTRIBUTE.allowed)
        elif "*" in text[:-1] or text == "*":
            fields.note(
                fields.path(name),
                f"{shown(text)} is not allowed; '*' is valid only at the end, as a prefix match; "
                f"""for other patterns, use filters: [{{cesql: "{name} LIKE '%.paid'"}}]""",
            )
        elif name == "type" and text.rstrip("*") == START_EVENT:
            fields.note(
                fields.path(name),
                f"{START_EVENT} needs no subscription: it always invokes the function that it names",
            )
    return value


def _filters(fields: Fields) -> list[Any]:
    value = fields.value(FILTERS)
    said = [value] if isinstance(value, dict) else value or []
    if not isinstance(said, list):
        fields.refuse(fields.path(FILTERS), value, "a list of filters")
        return []
    for at, each in enumerate(said):
        try:
            dialect(each)
        except InvalidFilter as error:
            fields.note(f"{fields.path(FILTERS)}[{at}]", str(error))
    return said


def _of_triggers(eventing: Any) -> list[dict[str, Any]]:
    """Return the entries of Triggers: `eventing.triggers`, or `eventing` itself. No filter, no entry."""
    if not isinstance(eventing, dict):
        return []
    triggers = eventing.get("triggers")
    return [
        entry
        for each in (triggers if isinstance(triggers, list) else [eventing])
        if isinstance(each, dict) and (entry := _of_trigger(each))
    ][:MAX_ENTRIES]


def _of_trigger(trigger: dict[str, Any]) -> dict[str, Any]:
    filters, plain = trigger.get(FILTERS), trigger.get("filter")
    if not filters and isinstance(plain, dict) and isinstance(plain.get("attributes"), dict):
        # An empty value is any, and what there is no other condition for is no filter.
        filters = [{"exact": {name: value for name, value in plain["attributes"].items() if value != ""}}]
    try:
        for each in filters if isinstance(filters, list) else ():
            dialect(each)
    except InvalidFilter:
        return {}
    return {FILTERS: filters} if isinstance(filters, list) and filters else {}
