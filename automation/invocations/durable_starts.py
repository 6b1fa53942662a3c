"""Converts events that name a durable function into invocations that start runs.

The control plane receives these events, and invokes the handler with the run's history and the event's data
as input. The data therefore reaches the handler as data, whatever it contains, and no pod has to start only
to forward an event.
"""

import base64
import codecs
import contextlib
import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from automation.errors import InvalidEvent
from automation.events.field_readers import format_value
from automation.events.http_binding import CHARSET, is_json, media_type
from automation.events.http_event import HttpEvent
from automation.events.json_text import JsonText, to_json_text
from automation.events.model import (
    EventMeta,
    FunctionId,
    Invocation,
)
from automation.events.outbox_events import derive_event_id
from automation.events.types import TYPE_PREFIX
from automation.invocations.chains import CHAIN_ATTRIBUTES
from components.manifests.function import START_EVENT, start_source

_JSON: Final = "application/json"


def to_invocation(event: HttpEvent, meta: EventMeta) -> Invocation:
    """Convert an event to an invocation. `meta` has the request's IDs. Raises InvalidEvent.

    The runtime wrappers (`runtimes/*/wrapper/durable`) derive the same invocation, so an event that arrives
    both ways starts one run.
    """
    attributes = event.attributes
    function, original = _target_function(attributes), _original_attributes(attributes)
    try:
        payload, is_bytes = _payload(event)
    except ValueError as error:
        raise InvalidEvent(f"cannot read the event data: {error}") from error
    identifiers = {name: str(original.get(name) or attributes[name]) for name in ("id", "source", "type")}
    event_info = {"type": identifiers["type"], "subject": original.get("subject") or ""}
    metadata = original.get("metadata")
    return Invocation(
        meta=replace(
            meta, id=identifiers["id"], source=identifiers["source"], type=f"{TYPE_PREFIX}invoke.async"
        ),
        function=function,
        waits=False,
        payload=payload,
        is_bytes=is_bytes,
        invocation_id=derive_event_id(str(function), identifiers["source"], identifiers["id"], "invocation"),
        correlation_id=meta.correlation_id,
        metadata={**(metadata if isinstance(metadata, dict) else {}), "event": event_info},
        chain={name: attributes[name] for name in CHAIN_ATTRIBUTES if name in attributes},
    )


def _target_function(attributes: Mapping[str, str]) -> FunctionId:
    """Return the function identified by the event's source and subject."""
    event_type, source, function_name = (attributes.get(name, "") for name in ("type", "source", "subject"))
    tenant = source.removeprefix(start_source(""))
    if event_type != START_EVENT or not tenant or tenant == source or not function_name:
        raise InvalidEvent(
            f"{format_value(event_type)} from {format_value(source)} for {format_value(function_name)} does "
            f"not identify a function; "
            f"allowed: {START_EVENT} from {start_source('TENANT')}, with the function name as the subject"
        )
    return FunctionId(tenant, function_name)


def _original_attributes(attributes: Mapping[str, str]) -> Mapping[str, Any]:
    """Return the event's attributes from before it was addressed to the function."""
    try:
        original = json.loads(attributes["invocation"]) if "invocation" in attributes else attributes
    except ValueError:
        original = None
    if not isinstance(original, Mapping):
        raise InvalidEvent("the invocation attribute is not a JSON object")
    return original


def _payload(event: HttpEvent) -> tuple[JsonText | None, bool]:
    """Return the data as JSON, if any, and whether it is a base64 string of bytes. Raises ValueError."""
    body, content_type = event.body, event.content_type
    if event.structured:
        document = json.loads(body)
        if document.get("data_base64") is None:
            return to_json_text(document["data"]) if "data" in document else None, False
        body, content_type = (
            base64.b64decode(document["data_base64"], validate=True),
            document.get("datacontenttype"),
        )
    if is_json(content_type or _JSON):
        return to_json_text(json.loads(body)) if body else None, False
    if media_type(content_type).startswith("text/"):
        with contextlib.suppress(LookupError, UnicodeError):
            return to_json_text(body.decode(_read_charset(content_type))), False
    return to_json_text(base64.b64encode(body).decode()), True


def _read_charset(content_type: str) -> str:
    """Return the charset as the runtime wrappers interpret it. Raises LookupError."""
    match = CHARSET.search(content_type)
    name = codecs.lookup(match[2]).name if match else "utf-8"
    if name in ("idna", "punycode"):  # They are no charsets, and take quadratic time.
        raise LookupError(name)
    return {"ascii": "utf-8", "iso8859-1": "cp1252"}.get(name, name)
