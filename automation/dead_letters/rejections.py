"""Extracts permanently rejected events from the function responses that contain them.

eventing-rabbitmq's dispatcher creates no dead letter for such an event. It counts a 4xx as delivered, and
publishes the function's response to the Broker. A Trigger sends these responses to the sink.
"""

import base64
import dataclasses
import json
from typing import Any
from urllib.parse import urlsplit

from automation.dead_letters.model import REJECTION_ATTRIBUTE, failure_attributes
from automation.errors import InvalidEvent
from automation.events.http_binding import STRUCTURED, TRACE
from automation.events.http_event import HttpEvent, parse_http_event


def extract_rejected_event(letter: HttpEvent, host: str) -> HttpEvent:
    """Return the rejected event in a function's response. Other dead letters are not changed.

    `host` is the sink's own host, from the request. A response that another receiver did not accept is itself
    a dead letter. A response that cannot be parsed is not changed.
    """
    destination = letter.attributes.get("knativeerrordest")
    if REJECTION_ATTRIBUTE not in letter.attributes or (destination and urlsplit(destination).netloc != host):
        return letter
    try:
        return _unwrap_event(letter)
    except (InvalidEvent, ValueError, KeyError, TypeError, AttributeError):
        return letter


def _unwrap_event(response: HttpEvent) -> HttpEvent:
    data: dict[str, Any] = json.loads(response.body)
    rejected = data.pop("deadLetter")
    event = rejected["event"]
    body = base64.b64decode(event.pop("data_base64"), validate=True)
    content_type = event.pop("datacontenttype", "")
    function = f"http://{data['functionName']}.{data['namespace']}.svc.cluster.local"
    error_data = json.dumps(data, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "replace")
    trace = {name: response.attributes[name] for name in TRACE if name in response.attributes}
    attributes = {**trace, **event, **failure_attributes(rejected["status"], function, error_data)}
    dead_letter = parse_http_event([("content-type", STRUCTURED)], json.dumps(attributes).encode())
    return dataclasses.replace(dead_letter, content_type=content_type, body=body, structured=False)
