"""Builds the response events that the platform sends on a function's behalf.

A runtime wrapper reports a success or a permanent error itself. It cannot report a crash, and it does not
know which attempt is the last one, or when a durable run has ended.
"""

import datetime
import json
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple, Self

from automation.events.encoding import to_binary_headers
from automation.events.function_ids import TENANT_ATTRIBUTE
from automation.events.http_binding import TRACE
from automation.events.http_event import structured_attributes
from automation.events.model import FunctionId, ResponseEvent
from automation.events.outbox_events import derive_event_id
from automation.events.types import TYPE_PREFIX

SUCCESS: Final = f"{TYPE_PREFIX}response.success"
ERROR: Final = f"{TYPE_PREFIX}response.error"
TIMEOUT: Final = f"{TYPE_PREFIX}response.timeout"
FAILURE_TYPES: Final = (ERROR, TIMEOUT)
WILL_REPLAY: Final = "willreplay"
"""Extension attribute of the event for a dead letter. It repeats the data's `willReplay` for filters."""
EVENT_DISCARDED_HEADER: Final = "ce-eventdiscarded"
"""Marks the failure of an event that has no dead letter, because its tenant is above its share."""
REVISION: Final = "revision"
"""Extension attribute with the number of the revision that ran a Job or ended a durable run."""
KNATIVE_REVISION: Final = "knativeRevision"
"""The field in which a wrapper names its Knative revision."""

_KNATIVE_REVISION_FIELD: Final = re.compile(rf'"{KNATIVE_REVISION}": ?"([a-z0-9-]+)"')
"""Quotes inside JSON strings are escaped, so no error message can match."""
_DATA_START: Final = '{"functionName":'
_INHERITED_ATTRIBUTES: Final = (*TRACE, "hops", "lambdachain")


class InvocationIds(NamedTuple):
    """Identifies the invocation that a response event belongs to."""

    function: FunctionId
    source: str
    event_id: str
    invocation_id: str
    correlation_id: str
    extensions: Mapping[str, str]
    """Further attributes of the response event."""
    event_type: str = ""

    @classmethod
    def read(cls, function: FunctionId, attributes: Mapping[str, str]) -> Self:
        """Read the event that was sent to a function, as a runtime wrapper does."""
        original = {**attributes, **structured_attributes(attributes.get("invocation", "").encode())}
        event_id = original.get("id", "")
        inherited = {name: attributes[name] for name in _INHERITED_ATTRIBUTES if name in attributes}
        return cls(
            function=function,
            source=original.get("source", ""),
            event_id=event_id,
            invocation_id=original.get("invocationId") or event_id,
            correlation_id=attributes.get("correlationid") or event_id,
            extensions={**inherited, TENANT_ATTRIBUTE: function.third_party_id},
            event_type=original.get("type", ""),
        )


def build_response(
    ids: InvocationIds, status: int, data: Mapping[str, Any], now: datetime.datetime
) -> ResponseEvent:
    """Return a response event: success, timeout or error, by its status."""
    event_type = SUCCESS if status < 300 else TIMEOUT if status == 504 else ERROR
    name, kind = ids.function.name, event_type.rpartition(".")[2]
    cause = {"causationsource": ids.source, "causationtype": ids.event_type}
    attributes = {
        "id": derive_event_id(str(ids.function), ids.source, ids.event_id, f"{kind} {now.isoformat()}"),
        "type": event_type,
        "source": f"io.knative.lambda/{name}",
        "subject": name,
        "time": now.isoformat(),
        "correlationid": ids.correlation_id,
        "causationid": ids.event_id,
        **{name: value for name, value in cause.items() if value},
        **ids.extensions,
    }
    fields = {"functionName": name, "invocationId": ids.invocation_id, "correlationId": ids.correlation_id}
    return ResponseEvent(
        status=status,
        headers={"content-type": "application/json", **to_binary_headers(attributes)},
        body=json.dumps({**fields, **data}, ensure_ascii=False).encode("utf-8", "backslashreplace"),
    )


def build_failure(
    ids: InvocationIds, error: Mapping[str, Any], now: datetime.datetime, *, will_replay: bool, **data: Any
) -> ResponseEvent:
    """Return the event for an invocation whose last attempt has failed."""
    ids = ids._replace(extensions={**ids.extensions, WILL_REPLAY: json.dumps(will_replay)})
    status = 504 if error["code"] == "TIMEOUT_ERROR" else 500
    return build_response(ids, status, {**data, "error": error, "willReplay": will_replay}, now)


def add_revision(event: ResponseEvent, number: int) -> ResponseEvent:
    """Return a response event with the number of the revision that ran."""
    return replace(event, headers={**event.headers, **to_binary_headers({REVISION: str(number)})})


def read_revision_field(response: str) -> dict[str, str]:
    """Return the field with the Knative revision from the start of a response, if it has one."""
    match = _KNATIVE_REVISION_FIELD.search(response)
    return {KNATIVE_REVISION: match[1]} if match else {}


def mark_discarded(headers: Mapping[str, str], body: bytes) -> tuple[dict[str, str], bytes]:
    """Return a failure's response event with the attribute and the field for a discarded event."""
    if body.startswith(_DATA_START.encode()) and body.endswith(b"}"):
        body = body[:-1] + b',"eventDiscarded":true}'
    return {**headers, EVENT_DISCARDED_HEADER: "true"}, body


def is_from_wrapper(body: str) -> bool:
    """Return whether a response is a runtime wrapper's event. Only the start of its body may be stored."""
    return body.startswith(_DATA_START)
