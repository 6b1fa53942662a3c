"""Limits on the number, sizes and paths of a function's files. A listing suffices to check them."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from automation.errors import InvalidEvent
from components.manifests.function_defaults import SOURCE_FILE_BYTES, SOURCE_TOTAL_BYTES
from kn_common.uploads.patterns import parent_folders as parent_folders  # noqa: PLC0414

MAX_TEXT_BYTES: Final = 16 * 1024 * 1024
"""Total size limit for the files that configure the build, including lock files."""
MAX_MANIFEST_BYTES: Final = 1024 * 1024
MAX_PARSED_BYTES: Final = 4 * MAX_MANIFEST_BYTES
"""Size limits for one manifest and for all. Parsing can take 30 times the size in memory."""
MAX_PATH_BYTES: Final = 1024
"""Maximum path length, as for S3 keys. It applies to archives too, so any upload method works."""

_MAX_NAME_BYTES: Final = 255
"""Maximum file name length on common file systems."""

_MAX_DISPLAYED_CHARACTERS: Final = 200
_MAX_LISTED_PATHS: Final = 10

_HEADER_BYTES: Final = 5 * 512
"""Size of a file's tar headers with the longest path, in bytes."""

_END_BYTES: Final = 10_240
"""Size to which the end of a tar is padded."""

_UNSAFE: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff]|(?:^|/)(?:\.{0,2})(?:/|$)")
"""Control characters, invalid UTF-8, and the folders `..`, `.` and the empty one, as in `/a`."""


@dataclass(frozen=True, kw_only=True)
class SourceLimits:
    """Limits on a function's files. They bound the memory, disk and time that one event uses."""

    files: int = 10_000
    file_bytes: int = SOURCE_FILE_BYTES
    total_bytes: int = SOURCE_TOTAL_BYTES

    @property
    def max_listed_files(self) -> int:
        """Maximum number of files in a listing, including those that are then ignored."""
        return 5 * self.files

    @property
    def archive_bytes(self) -> int:
        """Maximum size of an archive of all files, compressed or not."""
        return self.total_bytes + _HEADER_BYTES * self.files + _END_BYTES

    def validate(self, sizes: Mapping[str, int]) -> None:
        """Raise InvalidEvent with every problem if there are too many files or they are too large."""
        if violations := self.problems(sizes):
            raise invalid_source_error(violations)

    def validate_stored(self, sizes: Mapping[str, int]) -> None:
        """Like `validate`, for files in a store, where a single file may be an archive of all."""
        max_bytes = self.archive_bytes
        (replace(self, file_bytes=max_bytes, total_bytes=max_bytes) if len(sizes) == 1 else self).validate(
            sizes
        )

    def problems(self, sizes: Mapping[str, int]) -> list[str]:
        """Return a message for each limit that a listing exceeds."""
        violations = [
            f"{display_path(path)} has {size} bytes; the limit is {self.file_bytes}"
            for path, size in sorted(sizes.items())
            if size > self.file_bytes
        ]
        if len(sizes) > self.files:
            violations.append(f"{len(sizes)} files; the limit is {self.files}")
        total = sum(sizes.values())
        if total > self.total_bytes:
            violations.append(f"{total} bytes in total; the limit is {self.total_bytes}")
        return violations


def problems(sizes: Mapping[str, int], limits: SourceLimits) -> list[str]:
    """Return the problems of a listing: invalid paths and exceeded limits."""
    return [
        *(problem for path in sorted(sizes) for problem in path_problems(path)),
        *(
            f"{display_path(path)} is both a file and a directory; remove one of them"
            for path in sorted(parent_folders(sizes) & sizes.keys())
        ),
        *limits.problems(sizes),
    ]


def invalid_source_error(messages: Sequence[str]) -> InvalidEvent:
    """Return the error for these problems with a function's files."""
    return InvalidEvent(f"cannot build the function: {messages[0]}", details=tuple(messages))


def display_path(path: str) -> str:
    """Return a path for a message. A long path keeps its start and its end, with the file name."""
    return (
        path
        if len(path) <= _MAX_DISPLAYED_CHARACTERS
        else f"{path[: _MAX_DISPLAYED_CHARACTERS // 2]}…{path[-_MAX_DISPLAYED_CHARACTERS // 2 :]}"
    )


def list_paths(paths: Sequence[str]) -> str:
    """Return the first paths for a message, and how many others there are."""
    shown = (display_path(path) for path in paths[:_MAX_LISTED_PATHS])
    listed = ", ".join(path if path.isprintable() else repr(path) for path in shown)
    return listed + (f" and {len(paths) - _MAX_LISTED_PATHS} more" if paths[_MAX_LISTED_PATHS:] else "")


def path_problems(path: str) -> list[str]:
    """Return the reasons why a file cannot have this path."""
    if _UNSAFE.search(path):
        return [
            f"path {display_path(path)!r} is not allowed: use a UTF-8 path relative to the function's "
            f"directory, "
            "without '..' or control characters"
        ]
    limits = {"path": (path, MAX_PATH_BYTES), "name": (max(path.split("/"), key=_size), _MAX_NAME_BYTES)}
    return [
        f"{display_path(path)} has a {kind} of {_size(text)} bytes; the limit is {max_bytes}: shorten it"
        for kind, (text, max_bytes) in limits.items()
        if _size(text) > max_bytes
    ]


def _size(text: str) -> int:
    return len(text.encode())
