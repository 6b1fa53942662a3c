"""An ASGI web function, which Knative's func runs unchanged."""

from typing import Any


async def handler(scope: dict[str, Any], receive: Any, send: Any) -> None:
    """Greet."""
    if scope["type"] == "http":
        headers = [(b"content-type", b"text/plain"), (b"content-length", b"5")]
        await send({"type": "http.response.start", "status": 200, "headers": headers})
        await send({"type": "http.response.body", "body": b"Hello"})
