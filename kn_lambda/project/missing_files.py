"""Explains a failure that an excluded file has caused."""

import posixpath
import re
from collections.abc import Iterable
from typing import Final

from kn_common.uploads.exclusions import FUNCIGNORE

_MISSING: Final = re.compile(
    r"no module named|cannot find (?:module|package)|no such file|no matching files|is not in std"
    r"|no required module provides",
    re.IGNORECASE,
)
"""Matches the errors that languages and build tools print for a missing file or module."""
_MISSING_NAME: Final = re.compile(r"['\"`]([^'\"`\n]+)['\"`]|\b(?:open|pattern|package) ([^\s:;'\"`]+)")


def remedy_for_missing(reason: str, excluded: Iterable[str]) -> str:
    """Return a remedy if an excluded file caused the failure, or an empty string otherwise."""
    if not _MISSING.search(reason):
        return ""
    missing_names = [match[1] or match[2] for match in _MISSING_NAME.finditer(reason)]
    for name in excluded:
        if any(_matches_missing(name, missing) for missing in missing_names):
            return (
                f"; {name} was excluded from the upload: add the line !{name} to {FUNCIGNORE} to "
                "include it, or pass secret values with --secret"
            )
    return ""


def _matches_missing(excluded: str, missing: str) -> bool:
    """Return whether an excluded file or folder/ is the missing path or module."""
    if excluded.endswith("/"):
        return any(f"/{excluded}" in f"/{candidate}/" for candidate in (missing, missing.replace(".", "/")))
    stem = posixpath.splitext(excluded)[0]
    names = (missing, posixpath.splitext(missing)[0], missing.replace(".", "/"))
    return any(f"/{candidate}".endswith(f"/{suffix}") for candidate in names for suffix in (excluded, stem))
