"""Limits for the files of one function: their number, sizes and paths. A listing is enough to check them."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from automation.errors import InvalidEvent

MAX_TEXT_BYTES: Final = 16 * 1024 * 1024
"""Limit for all files of a source that are read whole: manifests, and sources with the handler."""
_MAX_PATH_BYTES: Final = 1024
"""Longest path: the limit of S3's keys, which archives keep, so that a folder can be sent in any way."""

_MAX_NAME_BYTES: Final = 255
"""Limit of file systems."""

_SHOWN: Final = 200

_HEADER_BYTES: Final = 5 * 512
"""Bytes of a tar's headers for each file, with the longest path."""

_END_BYTES: Final = 10_240
"""Bytes to which the end of a tar is filled up."""

_UNSAFE: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff]|(?:^|/)(?:\.{0,2})(?:/|$)")
"""Control characters, invalid UTF-8, and the folders `..`, `.` and the empty one, as in `/a`."""


@dataclass(frozen=True, kw_only=True)
class Limits:
    """Limits for a parser's files; they bound memory, disk and time of one event."""

    files: int = 10_000
    file_bytes: int = 100 * 1024 * 1024
    total_bytes: int = 256 * 1024 * 1024

    @property
    def listed(self) -> int:
        """Maximum number of files in a listing, with those that are then left out."""
        return 5 * self.files

    @property
    def archive_bytes(self) -> int:
        """Maximum size of an archive of all files, packed or not."""
        return self.total_bytes + _HEADER_BYTES * self.files + _END_BYTES

    def refuse(self, sizes: Mapping[str, int]) -> None:
        """Raise InvalidEvent for more or bigger files than allowed, with every problem."""
        if found := self.problems(sizes):
            raise refusal(found)

    def refuse_stored(self, sizes: Mapping[str, int]) -> None:
        """Raise InvalidEvent likewise for files in a store, where a single one may be an archive of all."""
        most = self.archive_bytes
        (replace(self, file_bytes=most, total_bytes=most) if len(sizes) == 1 else self).refuse(sizes)

    def problems(self, sizes: Mapping[str, int]) -> list[str]:
        """Return the limits that a listing exceeds; an empty list if none."""
        found = [
            f"{shown(path)} has {size} bytes; the limit is {self.file_bytes}"
            for path, size in sorted(sizes.items())
            if size > self.file_bytes
        ]
        if len(sizes) > self.files:
            found.append(f"{len(sizes)} files; the limit is {self.files}")
        total = sum(sizes.values())
        if total > self.total_bytes:
            found.append(f"{total} bytes in total; the limit is {self.total_bytes}")
        return found


def folders_of(paths: Iterable[str]) -> set[str]:
    """Return all folders that these files are in, at any depth, but the top one."""
    folders: set[str] = set()
    for path in paths:
        folder = path.rpartition("/")[0]
        while folder and folder not in folders:
            folders.add(folder)
            folder = folder.rpartition("/")[0]
    return folders


def problems(sizes: Mapping[str, int], limits: Limits) -> list[str]:
    """Return the problems of a listing: invalid paths and exceeded limits."""
    return [
        *(problem for path in sorted(sizes) for problem in _path_problems(path)),
        *(
            f"{shown(path)} is both a file and a directory; remove one of them"
            for path in sorted(folders_of(sizes) & sizes.keys())
        ),
        *limits.problems(sizes),
    ]


def refusal(found: Sequence[str]) -> InvalidEvent:
    """Return the error for these problems of a parser's files."""
    return InvalidEvent(f"cannot build the function: {found[0]}", details=tuple(found))


def shown(path: str) -> str:
    """Return a path for a message; of a long one the beginning and the end, which has the file's name."""
    return path if len(path) <= _SHOWN else f"{path[: _SHOWN // 2]}…{path[-_SHOWN // 2 :]}"


def _path_problems(path: str) -> list[str]:
    if _UNSAFE.search(path):
        return [
            f"path {shown(path)!r} is not allowed: use a UTF-8 path relative to the function's directory, "
            "without '..' or control characters"
        ]
    limits = {"path": (path, _MAX_PATH_BYTES), "name": (max(path.split("/"), key=_size), _MAX_NAME_BYTES)}
    return [
        f"{shown(path)} has a {kind} of {_size(text)} bytes; the limit is {most}: shorten it"
        for kind, (text, most) in limits.items()
        if _size(text) > most
    ]


def _size(text: str) -> int:
    return len(text.encode())
