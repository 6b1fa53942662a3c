"""Serves openapi.yaml at /openapi.json, with the current version.

`make docs` generates that file from openapi.in.yaml and `automation.api_types`.
Tests compare its paths with the application's routes, and the application's responses with its schemas.
"""

import functools
import json
import sys
from pathlib import Path

from starlette.requests import Request
from starlette.responses import Response

from service import VERSION


@functools.cache
def document_json() -> bytes:
    """Return the document as JSON."""
    import yaml  # Imported lazily: it takes 15 ms, and the document is rarely requested.

    # libyaml's parser takes a tenth of the time. PyYAML may be built without it.
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    document = yaml.load(Path(__file__).with_suffix(".yaml").read_text(), loader)  # noqa: S506 - a SafeLoader
    document["info"]["version"] = VERSION
    return json.dumps(document, indent=2).encode() + b"\n"


async def serve(request: Request) -> Response:
    """Return the document. No token is required."""
    return Response(document_json(), media_type="application/json")


if __name__ == "__main__":
    sys.stdout.buffer.write(document_json())
