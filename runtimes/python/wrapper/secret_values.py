"""Removes the values of the function's secrets from errors and logs.

Libraries quote what they were given, such as a URL with an API key, and an error reaches people who may not
read secrets. Redact a text before you truncate it, because a part of a value is not recognized.
"""

import contextlib
import functools
import json
import os
import re

REDACTED = "[redacted]"
_MIN_CHARACTERS = 8
"""Shorter values, such as `true` or a port, also occur in unrelated text."""
_MIN_PIECE_CHARACTERS = 16
"""Shorter pieces of a value are often words, such as `production` or the labels of a host name."""
_SEPARATORS = (r"""[\s,;|"'()<>\[\]{}]""", "[=&:]", "[/?#@.]")
"""Split a value into items, those into fields, and those into segments.

Each level counts, because a key can contain the separators of the next one.
"""
_URL_PARTS = (r"://[^/:@]*:([^/]+)@", r"(?:http|ws)s?://[^/?,;\s]+([/?]\S+)")
"""A URL's password, and its path with the query. HTTP clients quote the latter without the host."""
_JSON_STRING = r'"[^"\\]*(?:\\.[^"\\]*)*"'
_JSON_TOKEN = rf"{_JSON_STRING}|(?:[-+.\w]|\[redacted\])+"
_SAMPLE_LENGTH = 4
_SAMPLE_STEP = _MIN_CHARACTERS - _SAMPLE_LENGTH + 1
"""With this distance between the samples of a text, one lies within the last characters of any spelling."""
_MAX_UNINDEXED = 50
"""Up to this number of spellings, a search for each is faster than taking samples."""
_VALUES = [os.environ.get(name, "") for name in os.environ.get("KNATIVE_LAMBDA_SECRETS", "").split(",")]
"""Read before the function's code can change the environment."""
HAS_SECRETS = any(len(value) >= _MIN_CHARACTERS for value in _VALUES)


def redact_secrets(text: str) -> str:
    """Return a text without the values of secrets. The cost does not grow with their number."""
    if not HAS_SECRETS:
        return text
    spellings = list_spellings()
    for spelling in _find_spellings(text) if len(spellings) > _MAX_UNINDEXED else spellings:
        text = text.replace(spelling, REDACTED)
    return text


def redact_line(line: str) -> str:
    """Like `redact_secrets`, but a JSON object stays one.

    A redacted number or object becomes a string. If a value has covered other parts of the syntax, the whole
    text becomes the field `message`.
    """
    redacted = redact_secrets(line)
    if redacted == line or not _is_json_object(line):
        return redacted
    quoted = re.sub(_JSON_TOKEN, _quote_redacted, redacted)
    return quoted if _is_json_object(quoted) else json.dumps({"message": redacted}, ensure_ascii=False)


@functools.cache
def list_spellings() -> list[str]:
    """Return the forms in which errors quote the values, longest first, because one may contain another."""
    from urllib.parse import quote, quote_plus  # Imported lazily.

    spellings = set()
    for part in {part for value in _VALUES for part in _list_parts(value)}:
        raw = os.fsencode(part)
        spellings |= {part, repr(part)[1:-1], repr(raw)[2:-1], json.dumps(part)[1:-1]}
        spellings |= {json.dumps(part, ensure_ascii=False)[1:-1]}
        spellings |= {quote(raw), quote(raw, safe=""), quote_plus(raw)}
    return sorted(spellings, key=len, reverse=True)


def _list_parts(value: str) -> list[str]:
    """Return what is redacted of a value. docs/reference/secrets.md has the rule as a table."""
    from urllib.parse import unquote

    # printed_lines.py inserts a field before the last brace.
    parts, pieces = [value, value.rstrip().removesuffix("}"), *value.split("\n")], [value]
    for string in re.findall(_JSON_STRING, value):
        with contextlib.suppress(ValueError):  # Half of a surrogate pair cannot be encoded.
            pieces.append(json.loads(string).encode().decode())
    for separator in _SEPARATORS:
        pieces += [smaller for piece in pieces for smaller in re.split(separator, piece) if smaller != piece]
    in_urls = [match[1] for piece in pieces for pattern in _URL_PARTS if (match := re.search(pattern, piece))]
    parts += [*in_urls, *map(unquote, in_urls)]
    parts += [piece for piece in pieces if len(piece) >= _MIN_PIECE_CHARACTERS]
    return [part for part in map(str.strip, parts) if len(part) >= _MIN_CHARACTERS]


def _find_spellings(text: str) -> list[str]:
    """Return the spellings that occur in a text, longest first."""
    index = _index_spellings()
    found = {
        spelling
        for position in range(0, len(text), _SAMPLE_STEP)
        if (sample := text[position : position + _SAMPLE_LENGTH]) in index
        for offset, spelling in index[sample]
        if text.startswith(spelling, position - offset)
    }
    return sorted(found, key=len, reverse=True)


@functools.cache
def _index_spellings() -> dict[str, list[tuple[int, str]]]:
    """Return the spellings by the samples at their end, with each sample's offset. URLs start alike."""
    index: dict[str, list[tuple[int, str]]] = {}
    for spelling in list_spellings():
        for offset in range(len(spelling) - _MIN_CHARACTERS, len(spelling) - _SAMPLE_LENGTH + 1):
            index.setdefault(spelling[offset : offset + _SAMPLE_LENGTH], []).append((offset, spelling))
    return index


def _quote_redacted(token: re.Match[str]) -> str:
    return f'"{token[0]}"' if REDACTED in token[0] and token[0][0] != '"' else token[0]


def _is_json_object(text: str) -> bool:
    try:
        return text.startswith("{") and isinstance(json.loads(text, parse_int=str), dict)
    except (ValueError, RecursionError):
        return False
