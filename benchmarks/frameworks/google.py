"""A function for functions-framework. Its own functions of events answer nothing, so this one is of HTTP."""

import functions_framework
from answers import answer
from cloudevents.http import CloudEvent, from_http, to_binary
from flask import Request


@functions_framework.http
def handle(request: Request) -> tuple[bytes, int, dict[str, str]]:
    """Answer an event with an event."""
    event = from_http(request.headers, request.get_data())
    headers, body = to_binary(CloudEvent(*answer(event["id"], event.data)))
    return body, 200, headers


@functions_framework.http
def greet(_request: Request) -> str:
    """Answer a request of the web."""
    return "Hello"
