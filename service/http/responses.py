"""Responses that can safely contain any tenant's strings.

JSON input may contain unpaired surrogates, such as half of an emoji, and UTF-8 cannot encode them. Starlette
raises an error for them, so one value would fail a list that all tenants share.
"""

import json
from typing import Any

from starlette import responses


class JSONResponse(responses.JSONResponse):
    """A JSON response. Unpaired surrogates are escaped, and NaN and infinity become null."""

    def render(self, content: Any) -> bytes:
        """Return the body."""
        try:
            text = _dumps(content)
        except ValueError:
            text = _dumps(json.loads(json.dumps(content), parse_constant=lambda name: None))
        # Surrogates occur only inside strings, where Python's escape is also JSON's.
        return text.encode("utf-8", "backslashreplace")


class HTMLResponse(responses.HTMLResponse):
    """An HTML response. Unpaired surrogates are shown as escapes."""

    def render(self, content: str) -> bytes:
        """Return the body."""
        return content.encode("utf-8", "backslashreplace")


def _dumps(content: Any) -> str:
    return json.dumps(content, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
