"""Parses users' Python code, from any thread."""

import ast
import threading
import warnings
from typing import Final

_FILE_NAME: Final = "<function source>"
_LOCK: Final = threading.Lock()
"""Before 3.11.8 and 3.12.2, CPython's parser can raise SystemError if two threads use it (gh-106905)."""

# The parser warns about invalid escape sequences, which do not concern this process.
warnings.filterwarnings("ignore", module=_FILE_NAME)


def try_parse(text: str) -> ast.Module | None:
    """Return a module's syntax tree, or None if this version of Python cannot parse it."""
    try:
        with _LOCK:
            return ast.parse(text, _FILE_NAME)
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return None
