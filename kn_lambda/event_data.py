"""The data that `invoke`, `send` and `dev --event` take: JSON, a text or bytes."""

import base64
import contextlib
import json
import os
import re
import sys
from pathlib import Path
from typing import Any, Final

import textfiles
from kn_lambda.errors import CommandError, Exit
from textfiles import json_comments

_BEGINNINGS: Final = ("{", "[", '"')
"""How JSON begins that is not a single word. A mistake in it is not to make a text of it."""
_FENCE: Final = re.compile(r"\s*```\w*\n(.*?)\n```\s*", re.DOTALL)
"""How Markdown and chats mark JSON."""


def data_of(text: str, *, is_text: bool = False, is_bytes: bool = False) -> Any:
    """Return an argument's value: JSON, or the JSON, text or bytes of @FILE or of - (standard input).

    With `is_text` it is a text, whatever it looks like, and with `is_bytes` bytes. Raises CommandError.
    """
    if not text:
        return None
    if is_text and is_bytes:
        raise CommandError("specify either --text or --bytes, not both", Exit.MISUSED)
    place, content = _content(text)
    if is_bytes:
        return content

    is_argument = place == _ARGUMENT
    try:
        text = textfiles.decode(content, place)
    except ValueError as error:
        if is_text or is_argument or content.lstrip().startswith(tuple(map(str.encode, _BEGINNINGS))):
            raise CommandError(str(error), Exit.MISUSED) from error
        return content
    if is_text:
        return text if is_argument else text.removesuffix("\n")
    try:
        return json.loads(text)
    except ValueError as error:
        fenced = _FENCE.fullmatch(text)
        plain = json_comments.without_comments(fenced[1] if fenced else text)
        if plain.lstrip().startswith(_BEGINNINGS):
            with contextlib.suppress(ValueError):
                return json.loads(plain)
        elif not is_argument and text.strip() and not place.endswith(".json"):
            return text.removesuffix("\n")
        raise CommandError(
            f"{place} is not valid JSON: {error}",
            Exit.MISUSED,
            "a JSON string needs double quotes, as in '\"Ada\"'; use `invoke --text` to send plain text",
        ) from error


_ARGUMENT: Final = "the data"


def _content(text: str) -> tuple[str, bytes]:
    """Return where data is, and the data. Raises CommandError."""
    if text == "-":
        return "standard input", sys.stdin.buffer.read()
    if not text.startswith("@"):
        return _ARGUMENT, os.fsencode(text)
    try:
        return text[1:], Path(text[1:]).read_bytes()
    except OSError as error:
        raise CommandError(f"cannot read {text[1:]}: {error.strerror}", Exit.MISUSED) from error


def payload_of(data: Any) -> dict[str, Any]:
    """Return the data of a call's event. JSON has no bytes, so they are encoded."""
    if isinstance(data, bytes):
        return {"payload": base64.b64encode(data).decode(), "isBase64Encoded": True}
    return {"payload": data}
