"""Requests as the events of AWS Lambda's function URLs, version 2.0, and results as their answers. Pure.

https://docs.aws.amazon.com/lambda/latest/dg/urls-invocation.html
"""

import base64
import contextlib
import json
import re
import time
from typing import Any
from urllib.parse import parse_qs, unquote

from .context import Context
from .exchanges import Exchange
from .http11 import MONTHS

_TEXT = re.compile(r"text/|[^;]*[/+](?:json|xml|javascript|yaml)\s*(?:;|$)", re.IGNORECASE)
_DEFAULT = "$default"
_ALLOWED = "statusCode must be a number from 200 to 599, headers an object, cookies a list, and body a string"


def is_text(content_type: str) -> bool:
    """Return whether bodies of a type are texts; others are base64 in JSON, and so are forms, as at AWS."""
    return _TEXT.match(content_type) is not None


def event_of(exchange: Exchange, context: Context) -> dict[str, Any]:
    """Return the event for a request."""
    request, now = exchange.request, time.time()
    headers, moment = dict(request.headers), time.gmtime(now)
    cookies = [each.strip() for each in headers.pop("cookie", "").split(";") if each.strip()]
    query = {name: ",".join(each) for name, each in parse_qs(request.query, keep_blank_values=True).items()}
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
            "time": time.strftime(f"%d/{MONTHS[moment.tm_mon - 1]}/%Y:%H:%M:%S +0000", moment),
            "timeEpoch": int(now * 1000),
        },
        **_body(request.body, headers.get("content-type", "")),
    }


def _body(body: bytes, content_type: str) -> dict[str, Any]:
    if not body:
        return {"isBase64Encoded": False}
    with contextlib.suppress(UnicodeDecodeError):
        if is_text(content_type):
            return {"body": body.decode(), "isBase64Encoded": False}
    return {"body": base64.b64encode(body).decode(), "isBase64Encoded": True}


def answer(exchange: Exchange, result: str) -> None:
    """Answer with a handler's result, which is JSON. Raises ValueError if it describes no answer."""
    value = json.loads(result)
    said = value if isinstance(value, dict) and "statusCode" in value else {"statusCode": 200, "body": value}
    status, named, cookies = said["statusCode"], said.get("headers") or {}, said.get("cookies") or []
    if type(status) is not int or not isinstance(named, dict) or not isinstance(cookies, list):
        raise ValueError(f"the handler returned an invalid HTTP response: {_ALLOWED}")
    headers = {"content-type": "application/json"} | {
        name.lower(): _text(each) for name, each in named.items()
    }
    headers.pop("content-length", None)
    text = "" if said is value and said.get("body") is None else _text(said["body"])
    body = base64.b64decode(text, validate=True) if said.get("isBase64Encoded") is True else text.encode()
    exchange.start(status, [*headers.items(), *(("set-cookie", _text(each)) for each in cookies)])
    exchange.write(body, last=True)


def _text(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, separators=(",", ":"))
