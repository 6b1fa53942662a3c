"""An HTTP function for functions-framework, whose event functions cannot return a response."""

import functions_framework
from answers import answer
from cloudevents.http import CloudEvent, from_http, to_binary
from flask import Request


@functions_framework.http
def handle(request: Request) -> tuple[bytes, int, dict[str, str]]:
    """Respond to an event with an event."""
    event = from_http(request.headers, request.get_data())
    headers, body = to_binary(CloudEvent(*answer(event["id"], event.data)))
    return body, 200, headers


@functions_framework.http
def greet(_request: Request) -> str:
    """Respond to a web request."""
    return "Hello"
