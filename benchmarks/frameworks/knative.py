"""An event or web function for Knative's func, with the startup code that `func` adds."""

import os
from typing import Any

from answers import answer
from cloudevents.core.v1.event import CloudEvent
from func_python.cloudevent import serve


async def handle(scope: dict[str, Any], receive: Any, send: Any) -> None:
    """Respond to an event with an event."""
    event = scope["event"]
    await send.binary(CloudEvent(*answer(event.get_id(), event.get_data())))


if __name__ == "__main__" and os.environ["FUNCTION_TARGET"] == "greet":
    from func_python import http
    from parser import handler

    handler.__name__ = "handle"  # `func` looks up the function by this name
    http.serve(handler)
elif __name__ == "__main__":
    serve(handle)
