"""Removes the values of the function's secrets from errors and logs.

Libraries quote what they were given, such as a URL with an API key, and an error reaches people who may not
read secrets. Redact a text before you truncate it, because a part of a value is not recognized.
"""

import functools
import json
import os
import re

_REDACTED = "[redacted]"
_MIN_CHARACTERS = 8
"""Shorter values, such as `true` or a port, also occur in unrelated text."""
_URL_PARTS = (r"://[^/:@]*:([^/]+)@", r"^(?:http|ws)s?://[^/?]+([/?]\S+)")
"""A URL's password, and its path with the query. HTTP clients quote the latter without the host."""
_VALUES = [os.environ.get(name, "") for name in os.environ.get("KNATIVE_LAMBDA_SECRETS", "").split(",")]
"""Read before the function's code can change the environment."""
HAS_SECRETS = any(len(value) >= _MIN_CHARACTERS for value in _VALUES)


def redact_secrets(text: str) -> str:
    """Return a text without the values of secrets."""
    for spelling in list_spellings():
        text = text.replace(spelling, _REDACTED)
    return text


@functools.cache
def list_spellings() -> list[str]:
    """Return the forms in which errors quote the values, longest first, because one may contain another."""
    from urllib.parse import quote, quote_plus  # Imported lazily.

    parts = {part.strip() for value in _VALUES for part in (value, *value.split("\n"))}
    parts |= {match[1] for part in parts for pattern in _URL_PARTS if (match := re.search(pattern, part))}
    spellings = set()
    for part in parts:
        if len(part) >= _MIN_CHARACTERS:
            raw = os.fsencode(part)
            spellings |= {part, repr(part)[1:-1], repr(raw)[2:-1], json.dumps(part)[1:-1]}
            spellings |= {json.dumps(part, ensure_ascii=False)[1:-1]}
            spellings |= {quote(raw), quote(raw, safe=""), quote_plus(raw)}
    return sorted(spellings, key=len, reverse=True)
