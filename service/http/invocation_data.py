"""Separates an invocation's payload from the fields around it.

The payload belongs to the handler. Like a custom event's data, it keeps its text, and so its digits and size.
"""

import re
from typing import Any, Final

from automation.events.dense_json import is_dense
from automation.events.field_readers import spellings
from automation.events.json_members import read_members
from automation.events.json_text import JsonText, encode
from service.http import strict_json
from service.http.strict_json import InvalidJson

_ID_FIELDS: Final = frozenset(
    spelling
    for name in ("function_name", "namespace", "third_party_id", "organization_id", "parser_id")
    for spelling in spellings(name)
)
"""Data without `payload` is itself the payload, but can still name its function."""
_FIELD_NAME: Final = re.compile(rb'"(?:payload|functionName|function_name)"')


def parse_invocation_data(text: JsonText) -> dict[str, Any]:
    """Return the fields of valid JSON, with `payload` as JsonText or None. Raises InvalidJson."""
    members = _read_fields(text)
    if "payload" in members:
        payload = members.pop("payload")
    else:
        names_function = any(members.get(name, b"null") != b"null" for name in spellings("function_name"))
        payload, members = (
            text,
            {name: members[name] for name in _ID_FIELDS & members.keys() if names_function},
        )
    if is_dense(fields := encode(members)):
        raise InvalidJson("the fields beside payload are too large")
    return {**strict_json.loads(fields), "payload": None if payload.strip() == b"null" else payload}


def _read_fields(text: JsonText) -> dict[str, JsonText]:
    try:
        return read_members(text, rejects_duplicates=True) if text.lstrip().startswith(b"{") else {}
    except ValueError as error:
        if _FIELD_NAME.search(text):
            raise InvalidJson(str(error)) from None
        return {}  # A bare payload may have any keys, and any number of them.
