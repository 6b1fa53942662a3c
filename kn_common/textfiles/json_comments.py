"""Parses JSON with comments and trailing commas, as editors and TypeScript accept it."""

import json
import re
from typing import Any, Final

_COMMENTS: Final = re.compile(r'("(?:\\.|[^"\\\n])*+"?)|//[^\n]*|/\*(?:.*?\*/|.*)', re.DOTALL)
_TRAILING_COMMA: Final = re.compile(r'("(?:\\.|[^"\\\n])*")|,(?=\s*[}\]])')


def loads(text: str) -> Any:
    """Parse JSON with comments. Raises ValueError."""
    return json.loads(_strip(_TRAILING_COMMA, without_comments(text)))


def without_comments(text: str) -> str:
    """Return the text without its comments."""
    return _strip(_COMMENTS, text)


def _strip(pattern: re.Pattern[str], text: str) -> str:
    return pattern.sub(lambda match: match[1] or " ", text)
