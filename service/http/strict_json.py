"""Strict JSON parsing that rejects duplicate keys, NaN, infinity and deep nesting."""

import json
import math
from typing import Any, Final, NoReturn

from automation.events.dense_json import is_dense, split_document
from automation.events.untrusted_json import is_deeper_than

MAX_DEPTH: Final = 64
"""Maximum nesting depth of objects and lists.

It is far below the interpreter's recursion limit, which varies.
"""


class InvalidJson(ValueError):
    """The input is not acceptable JSON. The message describes the problem without quoting data."""


class UnsupportedJson(InvalidJson):
    """The input may be well-formed, but exceeds a limit or is ambiguous."""


def loads(text: bytes | str) -> Any:
    """Parse a JSON document. Raises InvalidJson."""
    try:
        value = _DECODER.decode(text.decode("utf-8-sig") if isinstance(text, bytes) else text)
    except InvalidJson:
        raise
    except UnicodeDecodeError as error:
        raise InvalidJson(f"not UTF-8: {error.reason} at byte {error.start}") from None
    except json.JSONDecodeError as error:
        raise InvalidJson(f"malformed JSON at line {error.lineno} column {error.colno}") from None
    except RecursionError:
        raise UnsupportedJson(_TOO_DEEP) from None
    except ValueError:
        raise UnsupportedJson("a number has too many digits") from None
    if is_deeper_than(value, MAX_DEPTH):
        del value  # The traceback would keep it in memory while the caller parses the text again.
        raise UnsupportedJson(_TOO_DEEP)
    return value


def check_syntax(text: bytes) -> None:
    """Raise InvalidJson unless a runtime wrapper can parse a document. The limits of `loads` do not apply."""
    try:
        for part in split_document(text) if is_dense(text) else [text]:
            _VALIDATOR.decode(part.decode())
    except RecursionError:
        raise InvalidJson("nested too deeply; allowed: 900 levels") from None
    except json.JSONDecodeError as error:  # A position would be relative to the part.
        raise InvalidJson(f"malformed JSON: {error.msg if is_dense(text) else error}") from None
    except ValueError as error:
        raise InvalidJson(f"malformed JSON: {error}") from None


def find_end(document: bytes, start: int) -> int:
    """Return where a value ends, and apply `check_syntax` to it in the same pass. It must not be dense.

    Raises ValueError or RecursionError.
    """
    text = document[start:].decode()
    return len(document) - len(text[_VALIDATOR.raw_decode(text)[1] :].encode())


_TOO_DEEP: Final = f"nested too deeply; allowed: {MAX_DEPTH} levels"


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    keys = dict(pairs)
    if len(keys) != len(pairs):
        raise UnsupportedJson("an object has duplicate keys")
    return keys


def _reject_constant(name: str) -> NoReturn:
    raise InvalidJson(f"{name} is not valid JSON")


def _parse_finite_float(text: str) -> float:
    number = float(text)
    if not math.isfinite(number):
        raise UnsupportedJson("a number is too large")
    return number


_DECODER: Final = json.JSONDecoder(
    object_pairs_hook=_reject_duplicate_keys, parse_constant=_reject_constant, parse_float=_parse_finite_float
)
_VALIDATOR: Final = json.JSONDecoder(object_pairs_hook=len, parse_constant=_reject_constant)
"""It keeps no objects, which saves time and memory."""
