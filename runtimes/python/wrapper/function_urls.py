"""Converts between HTTP and the payload format 2.0 of AWS Lambda function URLs.

With HANDLER_PAYLOAD_FORMAT=1.0, the format is that of API Gateway's REST APIs instead.

See https://docs.aws.amazon.com/lambda/latest/dg/urls-invocation.html.
"""

import base64
import contextlib
import json
import os
import re
import time
from typing import Any
from urllib.parse import parse_qs, unquote

from .context import Context
from .exchanges import Exchange
from .http11 import MONTHS, Request

_TEXT = re.compile(r"text/|[^;]*[/+](?:json|xml|javascript|yaml)\s*(?:;|$)", re.IGNORECASE)
_DEFAULT = "$default"
_PROXY_RESOURCE = "/{proxy+}"
_COMMON_DETAILS = ("accountId", "apiId", "domainName", "domainPrefix", "requestId", "stage")
_IS_FORMAT_1 = os.environ.get("HANDLER_PAYLOAD_FORMAT") == "1.0"
_RESPONSE_FORMAT_HINT = (
    "statusCode must be a number from 200 to 599, headers an object, cookies a list, and body a string"
)


def is_text(content_type: str) -> bool:
    """Return whether a content type is text. Other bodies, including forms, are base64 as in AWS."""
    return _TEXT.match(content_type) is not None


def build_event(exchange: Exchange, context: Context) -> dict[str, Any]:
    """Return the event for a request."""
    event = _build_format_2(exchange, context)
    return _to_format_1(event, exchange.request) if _IS_FORMAT_1 else event


def _build_format_2(exchange: Exchange, context: Context) -> dict[str, Any]:
    request, now = exchange.request, time.time()
    headers, utc = dict(request.headers), time.gmtime(now)
    cookies = [cookie.strip() for cookie in headers.pop("cookie", "").split(";") if cookie.strip()]
    query = {
        name: ",".join(values) for name, values in parse_qs(request.query, keep_blank_values=True).items()
    }
    host = headers.get("host", "")
    return {
        "version": "2.0",
        "routeKey": _DEFAULT,
        "rawPath": request.path,
        "rawQueryString": request.query,
        **({"cookies": cookies} if cookies else {}),
        "headers": headers,
        **({"queryStringParameters": query} if query else {}),
        "requestContext": {
            "accountId": "anonymous",
            "apiId": context.function_name,
            "domainName": host,
            "domainPrefix": host.partition(".")[0],
            "http": {
                "method": request.method,
                "path": unquote(request.path),
                "protocol": "HTTP/1.1",
                "sourceIp": exchange.peer[0],
                "userAgent": headers.get("user-agent", ""),
            },
            "requestId": context.invocation_id,
            "routeKey": _DEFAULT,
            "stage": _DEFAULT,
            "time": time.strftime(f"%d/{MONTHS[utc.tm_mon - 1]}/%Y:%H:%M:%S +0000", utc),
            "timeEpoch": int(now * 1000),
        },
        **_body_fields(request.body, headers.get("content-type", "")),
    }


def _to_format_1(event: dict[str, Any], request: Request) -> dict[str, Any]:
    """Return the event of a REST API with one proxy resource. Only a body that is not UTF-8 is encoded."""
    details, query = event["requestContext"], parse_qs(request.query, keep_blank_values=True)
    http, proxy = details["http"], details["http"]["path"][1:]
    resource = _PROXY_RESOURCE if proxy else "/"
    return {
        "version": "1.0",
        "resource": resource,
        "path": request.path,
        "httpMethod": request.method,
        "headers": dict(request.headers),
        "multiValueHeaders": {name: [value] for name, value in request.headers.items()},
        "queryStringParameters": {name: values[-1] for name, values in query.items()} or None,
        "multiValueQueryStringParameters": query or None,
        "pathParameters": {"proxy": proxy} if proxy else None,
        "stageVariables": None,
        "requestContext": {
            **{name: details[name] for name in _COMMON_DETAILS},
            "httpMethod": request.method,
            "identity": {"sourceIp": http["sourceIp"], "userAgent": http["userAgent"]},
            "path": request.path,
            "protocol": http["protocol"],
            "requestTime": details["time"],
            "requestTimeEpoch": details["timeEpoch"],
            "resourcePath": resource,
        },
        "body": None,
        **_body_fields(request.body, "text/plain"),
    }


def _body_fields(body: bytes, content_type: str) -> dict[str, Any]:
    if not body:
        return {"isBase64Encoded": False}
    with contextlib.suppress(UnicodeDecodeError):
        if is_text(content_type):
            return {"body": body.decode(), "isBase64Encoded": False}
    return {"body": base64.b64encode(body).decode(), "isBase64Encoded": True}


def write_response(exchange: Exchange, result: str) -> None:
    """Send a handler's JSON result as the response. Raises ValueError if it is not a valid one."""
    value = json.loads(result)
    response = (
        value if isinstance(value, dict) and "statusCode" in value else {"statusCode": 200, "body": value}
    )
    status, handler_headers, cookies = (
        response["statusCode"],
        response.get("headers") or {},
        response.get("cookies") or [],
    )
    repeated_headers = (_IS_FORMAT_1 and response.get("multiValueHeaders")) or {}
    has_valid_headers = isinstance(handler_headers, dict) and isinstance(repeated_headers, dict)
    if type(status) is not int or not has_valid_headers or not isinstance(cookies, list):
        raise ValueError(f"the handler returned an invalid HTTP response: {_RESPONSE_FORMAT_HINT}")
    headers = {"content-type": "application/json"} | {
        name.lower(): header_value
        for name, header_value in (*handler_headers.items(), *repeated_headers.items())
    }
    headers.pop("content-length", None)
    text = "" if response is value and response.get("body") is None else _to_string(response["body"])
    body = base64.b64decode(text, validate=True) if response.get("isBase64Encoded") is True else text.encode()
    lines = [
        (name, _to_string(item))
        for name, items in (*headers.items(), ("set-cookie", cookies))
        for item in (items if isinstance(items, list) else [items])
    ]
    exchange.start(status, lines)
    exchange.write(body, last=True)


def _to_string(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, separators=(",", ":"))
