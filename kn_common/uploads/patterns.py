"""Matches paths against the lines of a .gitignore or .funcignore file.

The control plane matches tenants' patterns. The libraries for this format backtrack, so that one line such as
`*a*a*a*a*a*a*a*b` would stop it. Here, a wildcard never returns to an earlier choice.
"""

import contextlib
import re
from collections.abc import Iterable, Sequence
from typing import Final

_TOKEN: Final = re.compile(r"\\(.)|\[([!^]?+)(.[^\]]*+)\]|(.)")
_RANGE: Final = re.compile(r"\\?(.)(?:-\\?(.))?")
_SUPPORTED_NAME: Final = re.compile(
    r"""(?! \.\.?\Z | \*{3,}\Z )
    (?: [^\\[] | \\[^A-Za-z0-9] | \[ [!^]?+ \]?+ (?: [^]\\[] | \[(?!:) | \\[^]] )*+ \] )++""",
    re.VERBOSE,
)
"""Matches a part of a pattern, unless Git reads it differently, or it is a mistake such as `keys\\a.pem`."""


class Patterns:
    """The lines of one ignore file. Invalid ones are skipped, as in Git."""

    def __init__(self, lines: Iterable[str]) -> None:
        self.lines: list[str] = []
        groups = []
        for line in lines:
            with contextlib.suppress(re.error):
                if line.strip("!/ ") and not line.startswith("#"):
                    groups.append(re.compile(f"{_translate(line.removeprefix('!'))}()").pattern)
                    self.lines.append(line)
        self._expression = re.compile("|".join(reversed(groups)))

    def find_last(self, path: str) -> int:
        """Return the index of the last line that matches a file or a folder/ itself, or else -1."""
        match = self._expression.match(f"{path}/")
        return len(self.lines) - match.lastindex if match and match.lastindex else -1

    def is_ignored(self, path: str) -> bool | None:
        """Return whether a file or a folder/ itself is ignored, or None if no line matches it."""
        index = self.find_last(path)
        return None if index < 0 else not self.lines[index].startswith("!")


def is_supported(line: str) -> bool:
    """Return whether a line is valid, and matches the same files here as in Git."""
    names = _strip_spaces(line).removeprefix("!").removeprefix("/").removesuffix("/").split("/")
    return all(map(_SUPPORTED_NAME.fullmatch, names)) and bool(Patterns([line]).lines)


def _strip_spaces(line: str) -> str:
    """Remove trailing spaces, except an escaped one."""
    stripped = line.rstrip(" ")
    is_escaped = (len(stripped) - len(stripped.rstrip("\\"))) % 2
    return line[: len(stripped) + is_escaped]


def parent_folders(paths: Iterable[str]) -> set[str]:
    """Return all folders that contain these files, at any depth, except the top folder."""
    folders: set[str] = set()
    for path in paths:
        folder = path.rpartition("/")[0]
        while folder and folder not in folders:
            folders.add(folder)
            folder = folder.rpartition("/")[0]
    return folders


def _translate(pattern: str) -> str:
    """Return an expression for a path in which each name is followed by a slash, and a folder by two."""
    pattern = _strip_spaces(pattern)
    names = pattern.strip("/").split("/")
    if "/" not in pattern.rstrip("/"):
        names.insert(0, "**")
    if names[-1] == "**":
        names.append("*")
    parts = [""]
    for name in names:
        if name == "**":
            parts.append("")
        else:
            parts[-1] += f"(?=[^/])(?>{_translate_name(name)}/)"
    return _join(parts, "(?:[^/]++/)*") + (r"/\Z" if pattern.endswith("/") else r"/?\Z")


def _translate_name(name: str) -> str:
    parts = [""]
    for escaped, negation, members, character in _TOKEN.findall(name):
        if character == "*":
            parts.append("")
        elif members:
            ranges = (
                f"{re.escape(first)}-{re.escape(last or first)}" for first, last in _RANGE.findall(members)
            )
            parts[-1] += f"(?!/)[{'^' if negation else ''}{''.join(ranges)}]"
        else:
            parts[-1] += "[^/]" if character == "?" else re.escape(escaped or character)
    return _join(parts, "[^/]*")


def _join(parts: Sequence[str], wildcard: str) -> str:
    """Join expressions with a wildcard. A part between two wildcards can always take its first match."""
    middle = "".join(f"(?>{wildcard}?{part})" for part in parts[1:-1])
    return f"{parts[0]}{middle}{wildcard}{parts[-1]}" if parts[1:] else parts[0]
