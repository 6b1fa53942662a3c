"""Reads the data of `invoke`, `send` and `dev --event`: JSON, text or bytes."""

import base64
import contextlib
import json
import os
import re
import sys
from pathlib import Path
from typing import Any, Final

from kn_common import textfiles
from kn_common.textfiles import json_comments
from kn_lambda.errors import CommandError, Exit

_JSON_PREFIXES: Final = ("{", "[", '"')
"""Input that starts with one of these is JSON. A syntax error must not turn it into text."""
_CODE_FENCE: Final = re.compile(r"\s*```\w*\n(.*?)\n```\s*", re.DOTALL)
"""A Markdown code fence, as in JSON pasted from a document or chat."""


def read_data(text: str, *, is_text: bool = False, is_bytes: bool = False) -> Any:
    """Return an argument's value: inline JSON, or the content of @FILE or - (standard input).

    The content is JSON, text or bytes. `is_text` forces a string and `is_bytes` forces bytes. An empty
    argument is `...`, which means no data. Raises CommandError.
    """
    if not text:
        return ...
    if is_text and is_bytes:
        raise CommandError("specify either --text or --bytes, not both", Exit.USAGE_ERROR)
    source, content = _read_source(text)
    if is_bytes:
        return content

    is_argument = source == _ARGUMENT
    try:
        text = textfiles.decode(content, source)
    except ValueError as error:
        if is_text or is_argument or content.lstrip().startswith(tuple(map(str.encode, _JSON_PREFIXES))):
            raise CommandError(str(error), Exit.USAGE_ERROR) from error
        return content
    if is_text:
        return text if is_argument else text.removesuffix("\n")
    try:
        return json.loads(text)
    except ValueError as error:
        fenced = _CODE_FENCE.fullmatch(text)
        plain = json_comments.without_comments(fenced[1] if fenced else text)
        if plain.lstrip().startswith(_JSON_PREFIXES):
            with contextlib.suppress(ValueError):
                return json.loads(plain)
        elif not is_argument and text.strip() and not source.endswith(".json"):
            return text.removesuffix("\n")
        raise CommandError(
            f"{source} is not valid JSON: {error}",
            Exit.USAGE_ERROR,
            "a JSON string needs double quotes, as in '\"Ada\"'; only `invoke` has --text for plain text",
        ) from error


_ARGUMENT: Final = "the data"


def _read_source(text: str) -> tuple[str, bytes]:
    """Return the name of the data's source, and its content. Raises CommandError."""
    if text == "-":
        return "standard input", sys.stdin.buffer.read()
    if not text.startswith("@"):
        return _ARGUMENT, os.fsencode(text)
    try:
        return text[1:], Path(text[1:]).read_bytes()
    except OSError as error:
        raise CommandError(f"cannot read {text[1:]}: {error.strerror}", Exit.USAGE_ERROR) from error


def build_payload(data: Any) -> Any:
    """Return the data of an invocation event. Bytes are encoded as base64."""
    if isinstance(data, bytes):
        return {"payload": base64.b64encode(data).decode(), "isBase64Encoded": True}
    return data if data is ... else {"payload": data}
