"""The same application by WSGI and by ASGI."""

import asyncio
import itertools
import json
import logging
import time
from urllib.parse import unquote

TEXT = [("Content-Type", "text/plain")]


def _answer(method, path, query, body, event):
    """Return status, headers and pieces; None among the pieces is a pause."""
    match path:
        case "/status":
            return int(query), TEXT, [b"" if query == "204" else b"so"]
        case "/cookies":
            return (
                302,
                [("Location", "/there"), ("Set-Cookie", "a=1"), ("SET-COOKIE", unquote(query) or "b=2")],
                [b""],
            )
        case "/raise":
            raise RuntimeError("a secret")
        case "/" if b"logged" in body:
            try:
                {}["price"]
            except KeyError:  # as in Flask and Django
                logging.getLogger("framework").exception("the view failed")
            return 500, TEXT, [b"<h1>Internal Server Error</h1>"]
        case "/endless":
            return 200, TEXT, itertools.cycle([b"tick\n", None])
        case "/stream":
            return 200, TEXT, iter([b"one", None, b"two"])
        case "/broken":
            return 200, TEXT, (piece() for piece in (lambda: b"one", lambda: None, lambda: 1 / 0))
        case "/" if body.isdigit():
            return int(body), TEXT, [b"so"]
    told = json.dumps([method, path, query, body.decode(), event], separators=(",", ":"), ensure_ascii=False)
    return 200, [("Content-Type", "application/json")], [told.encode()]


def app(environ, start_response):
    path, body = environ["PATH_INFO"].encode("latin-1").decode(), environ["wsgi.input"].read()
    reported = environ["REQUEST_METHOD"], path, environ["QUERY_STRING"], body, environ.get("HTTP_CE_TYPE", "")
    status, headers, pieces = _answer(*reported)
    start_response(f"{status} So", headers)
    return pieces if isinstance(pieces, list) else (piece or time.sleep(0.02) for piece in pieces)


async def other(scope, receive, send):
    if scope["type"] == "lifespan":
        for _ in range(2):
            kind = (await receive())["type"]
            print(kind)
            await send({"type": f"{kind}.complete"})
        return
    body, event = (await receive())["body"], dict(scope["headers"]).get(b"ce-type", b"").decode()
    status, headers, pieces = _answer(
        scope["method"], scope["path"], scope["query_string"].decode(), body, event
    )
    named = [(name.encode(), text.encode()) for name, text in headers]
    await send({"type": "http.response.start", "status": status, "headers": named})
    for piece in pieces:
        more = {"type": "http.response.body", "body": piece, "more_body": True}
        await (send(more) if piece is not None else asyncio.sleep(0.02))
    await send({"type": "http.response.body"})
    if scope["path"] == "/background":
        await asyncio.sleep(0.3)
        print("the background task has ended")
