"""Builds the wrapper's response event, for functions that run on other frameworks."""

import os
import time
import uuid
from typing import Any

NAME, NAMESPACE = os.environ["FUNCTION_NAME"], os.environ["FUNCTION_NAMESPACE"]


def handler(data: Any) -> Any:
    """Echo the data."""
    return {"data": data}


def answer(cause: str, data: Any) -> tuple[dict[str, str], dict[str, Any]]:
    """Call the handler with an event's data; return attributes and data. `cause` is the event's id."""
    began = time.monotonic()
    result = handler(data)
    attributes = {
        "specversion": "1.0",
        "id": str(uuid.uuid4()),
        "type": "io.knative.lambda.response.success",
        "source": f"io.knative.lambda/{NAME}",
        "subject": NAME,
        "datacontenttype": "application/json",
        "dataschema": "io.knative.lambda:/schemas/io.knative.lambda.response.success/v1.0",
        "correlationid": cause,
        "causationid": cause,
    }
    return attributes, {
        "functionName": NAME,
        "namespace": NAMESPACE,
        "invocationId": str(uuid.uuid4()),
        "correlationId": cause,
        "result": {"statusCode": 200, "body": result},
        "metrics": {
            "durationMs": round((time.monotonic() - began) * 1000, 3),
            "coldStart": False,
            "memoryUsedMb": 16.4,
        },
    }
