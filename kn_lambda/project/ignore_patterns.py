"""Compiles the patterns of .gitignore and .funcignore."""

import contextlib
import re
import threading
import warnings
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from pathspec import GitIgnoreSpec

FUNCIGNORE: Final = ".funcignore"
GITIGNORE: Final = ".gitignore"
ENV_FILE_PATTERNS: Final = (
    ".env*",
    *(f"!.env*.{kind}" for kind in ("example", "sample", "template", "dist")),
)
"""Files that conventionally contain secrets, except the templates that are meant to be shared."""
_WARNINGS: Final = threading.Lock()
"""`catch_warnings` is not thread-safe."""


def compile_patterns(lines: Iterable[str]) -> "GitIgnoreSpec":
    """Compile ignore patterns, skipping invalid ones as Git does."""
    from pathspec import GitIgnoreSpec
    from pathspec.patterns.gitignore.spec import GitIgnoreSpecPattern

    patterns = []
    for line in lines:
        with contextlib.suppress(ValueError, re.error), _WARNINGS, warnings.catch_warnings(action="ignore"):
            patterns.append(GitIgnoreSpecPattern(line))
    return GitIgnoreSpec(patterns)
