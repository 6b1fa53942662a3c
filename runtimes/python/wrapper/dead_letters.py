"""Embeds permanently rejected events in their responses, so that they are not lost.

eventing-rabbitmq's dispatcher treats such a response as a successful delivery, and forwards it to the Broker.
A Trigger then delivers it to the dead-letter sink, which stores the event. This module has no side effects.
"""

import base64
import json

from .events import DIRECT_TYPE, unquote
from .http11 import Request, Response
from .limits import MAX_DELIVERY_BYTES

HEADER = "ce-deadletter: true"
"""The attribute that the dead-letter sink's Trigger filters on."""


def attach_rejected_event(response: Response, request: Request) -> Response:
    """Embed the event in a response that rejects it permanently. Others are returned unchanged.

    Events with a 5xx response are retried and finally dead-lettered by the Broker. A direct caller sees the
    response itself.
    """
    headers, body = request.headers, request.body
    is_delivered = headers.get("ce-type", DIRECT_TYPE) != DIRECT_TYPE
    if not (is_delivered and 400 <= response.status < 500 and len(body) <= MAX_DELIVERY_BYTES):
        return response
    event = {name[3:]: unquote(value) for name, value in headers.items() if name.startswith("ce-")}
    if "content-type" in headers:
        event["datacontenttype"] = headers["content-type"]
    event["data_base64"] = base64.b64encode(body).decode()
    dead_letter = json.dumps({"status": response.status, "event": event}).encode()
    content = response.body.removesuffix(b"}") + b',"deadLetter":' + dead_letter + b"}"
    return Response(response.status, (*response.headers, HEADER), content)
