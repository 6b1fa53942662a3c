"""The requests with which a function receives events whose data is stored."""

import json
from urllib.parse import quote

from components.manifests.function import START_EVENT


def key_of(number: int) -> str:
    """Return the key of a block's data."""
    return f"1800000000-{number:032x}"


def delivery_headers(number: int) -> dict[str, str]:
    """Return the attributes of a block's start event, as the arguments of `FunctionProcess.send`."""
    original = {"id": f"block-{number}", "source": "chain", "type": "block", "data": key_of(number)}
    return {"ce_type": START_EVENT, "ce_invocation": quote(json.dumps(original))}
