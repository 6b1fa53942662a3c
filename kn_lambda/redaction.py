"""Removes API tokens from messages, because standard error often ends up in the log of a CI job."""

import os
import re
from typing import Final

TOKEN_VARIABLE: Final = "KN_LAMBDA_TOKEN"  # noqa: S105 - its name
_MASK: Final = "[token]"
_CREATED_TOKEN: Final = re.compile(r"knl_[0-9a-f]+_[0-9a-f]{16,}")
"""The format of `token create`. It is recognized even if it was passed in place of another value."""
_MIN_LENGTH: Final = 16
"""The control plane accepts no shorter token. Masking one could make ordinary words unreadable."""

_known_tokens: list[str] = []


def register_token(token: str) -> None:
    """Mask a token in all later messages of this process."""
    if token not in _known_tokens:
        _known_tokens.append(token)


def redact(text: str) -> str:
    """Replace the tokens in a string."""
    tokens = (*_known_tokens, *os.environ.get(TOKEN_VARIABLE, "").split())
    # If one token contains another, masking the shorter one first would leave the rest visible.
    for token in sorted(tokens, key=len, reverse=True):
        if len(token) >= _MIN_LENGTH:
            text = text.replace(token, _MASK)
    return _CREATED_TOKEN.sub(_MASK, text)
