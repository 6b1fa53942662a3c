"""Builders for CloudEvents in binary, structured and batch mode."""

import base64
import hmac
import json
import time

from components.settings.event_signature_keys import signature_key
from service.auth.event_signatures import signed_content

OLDER, TYPE_PREFIX = "network.notifi.lambda.", "io.knative.lambda."
START, COMPLETE, FAILED = (f"{OLDER}build.{name}" for name in ("start", "complete", "failed"))
DATA = {"third_party_id": "acme", "parser_id": "greeter"}
BUILT = {**DATA, "status": "success", "image_uri": "f:1", "duration_ms": 42_000}
NOT_BUILT = {**DATA, "status": "failed", "reason": "oom", "duration_ms": 1000}
TRACE_ID, SPAN_ID = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
TRACE = f"00-{TRACE_ID}-{SPAN_ID}-01"
STRUCTURED, BATCH = "application/cloudevents+json", "application/cloudevents-batch+json"
CALL, NOTICE, DELETE = f"{OLDER}parser.start", f"{OLDER}job.start", f"{TYPE_PREFIX}command.service.delete"
PLAN = "plan-" + "0f" * 16
KEY = "whsec_" + base64.b64encode(b"k" * 32).decode()


def event(type=START, data=DATA, **attributes):
    """Return an event as a JSON document. None removes an attribute."""
    defaults = {"specversion": "1.0", "id": "event-1", "source": "network.notifi.acme", "type": type}
    return {
        name: value for name, value in {**defaults, "data": data, **attributes}.items() if value is not None
    }


def binary(type=START, data=DATA, body=None, **attributes):
    """Return headers and body of an event in binary mode."""
    headers = {f"ce-{name}": value for name, value in event(type, None, **attributes).items()}
    content = json.dumps(data).encode() if body is None else body
    return {"headers": {"content-type": "application/json", **headers}, "content": content}


def structured(type=START, data=DATA, **attributes):
    return raw(STRUCTURED, json.dumps(event(type, data, **attributes)).encode())


def batch(*events):
    return raw(BATCH, json.dumps(events).encode())


def alone_in_a_batch(type=START, data=DATA, **attributes):
    return batch(event(type, data, **attributes))


def raw(content_type, body):
    return {"headers": {"content-type": content_type}, "content": body}


def with_headers(message, **headers):
    """Return a message with changed headers, such as `content_type`. None removes a header."""
    merged = message["headers"] | {name.replace("_", "-"): value for name, value in headers.items()}
    return {**message, "headers": {name: value for name, value in merged.items() if value is not None}}


def with_duplicate_header(message, name, value):
    """Return a message with a header once more."""
    return {**message, "headers": [*message["headers"].items(), (name, value)]}


def sign(message, key=KEY, age=0, message_id="m-1"):
    """Return a message with the headers of a signature."""
    at = str(int(time.time() - age))
    content = f"{message_id}.{at}.".encode() + signed_content(message["headers"].items(), message["content"])
    digest = base64.b64encode(hmac.digest(signature_key(key), content, "sha256")).decode()
    return with_headers(
        message, webhook_id=message_id, webhook_timestamp=at, webhook_signature=f"v1,{digest}"
    )
