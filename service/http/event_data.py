"""Parses an event's data by the rules for its type.

The control plane acts on the data of a command, which must therefore be strict JSON. It only passes on the
data of a custom event, a start event or a response. Such data is parsed again if the strict parser rejects
it, so that ordinary events cost nothing more. A custom event's data and an invocation's payload keep their
text, and so their digits.
"""

import contextlib
import re
from codecs import BOM_UTF8
from typing import Any, Final

from automation.concurrency.large_payloads import SHORT_BYTES
from automation.events.dense_json import is_dense, separate_data
from automation.events.http_event import structured_attributes
from automation.events.invocation_events import INVOCATION_RULES
from automation.events.json_members import read_members
from automation.events.json_text import JsonText
from automation.events.outcome_events import FAILURE_TYPES, SUCCESS
from automation.events.parser import is_custom_type
from automation.events.results import parse_response
from components.manifests.function import START_EVENT
from service.http import strict_json
from service.http.invocation_data import parse_invocation_data
from service.http.strict_json import InvalidJson, UnsupportedJson

_DATA_NAME: Final = re.compile(rb'"data"[ \t\r\n]*:[ \t\r\n]*')


def parse_data(event_type: object, text: bytes) -> Any:
    """Return an event's JSON data. That of a custom event remains JsonText. Raises InvalidJson."""
    if _keeps_text(event_type):
        strict_json.check_syntax(text := text.removeprefix(BOM_UTF8))
        return parse_invocation_data(JsonText(text)) if event_type in INVOCATION_RULES else JsonText(text)
    try:
        return strict_json.loads(text)
    except UnsupportedJson as error:
        if event_type == START_EVENT:
            return None
        if event_type not in (SUCCESS, *FAILURE_TYPES):
            raise
        try:
            return parse_response(text)
        except ValueError:
            raise error from None


def parse_structured(body: bytes) -> Any:
    """Return a structured event, whose attributes are always strict JSON. Raises InvalidJson."""
    if not is_dense(body):
        with contextlib.suppress(ValueError, RecursionError):  # The strict parser describes the problem.
            if len(body) > SHORT_BYTES and (event := _parse_custom_event(body)):
                return event
    elif _keeps_text(event_type := structured_attributes(body).get("type")):
        strict_json.check_syntax(body)
        try:
            envelope, data = separate_data(body)
        except ValueError as error:
            raise InvalidJson(str(error)) from None
        return {**strict_json.loads(envelope), "data": _read_valid_data(event_type, JsonText(data))}
    try:
        document = strict_json.loads(body)
    except UnsupportedJson as error:
        try:
            members = read_members(body, rejects_duplicates=True)
        except ValueError:
            raise error from None
        data = members.pop("data", b"null")
        attributes = {name: strict_json.loads(text) for name, text in members.items()}
        event_type = attributes.get("type")
        if not (_keeps_text(event_type) or event_type in (START_EVENT, SUCCESS, *FAILURE_TYPES)):
            raise
        return {**attributes, "data": parse_data(event_type, data)}
    if isinstance(document, dict) and document.get("data") and _keeps_text(document.get("type")):
        document["data"] = _read_valid_data(document["type"], read_members(body)["data"])
    return document


def _keeps_text(event_type: object) -> bool:
    return isinstance(event_type, str) and (event_type in INVOCATION_RULES or is_custom_type(event_type))


def _read_valid_data(event_type: object, text: JsonText) -> Any:
    if text.strip() == b"null":
        return None
    return parse_invocation_data(text) if event_type in INVOCATION_RULES else text


def _parse_custom_event(body: bytes) -> dict[str, Any] | None:
    """Read the data of a structured event only once. Return None unless `data` keeps its text."""
    if not (name := _DATA_NAME.search(body)):
        return None
    head = body[: name.end()] + b"null"
    earlier = strict_json.loads(head + b"}")  # This fails if the name belongs to a nested object.
    if list(earlier)[-1] != "data" or not _keeps_text(earlier.get("type", "")):
        return None
    end = strict_json.find_end(body, name.end())
    event, data = strict_json.loads(head + body[end:]), JsonText(memoryview(body)[name.end() : end])
    event_type = event.get("type")
    return {**event, "data": _read_valid_data(event_type, data)} if _keeps_text(event_type) else None
