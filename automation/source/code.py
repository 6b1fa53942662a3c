"""A parser's files in a store: listed first, and read on demand.

Only a few small files are read whole, to find the language and the dependencies. The others are streamed, so
memory does not grow with the size of the source. Limits are checked on the listing, before any file is read.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from automation.errors import InvalidEvent

# Limits for the files of one function: their number, sizes and paths.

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
            f"{shown(path)} has {size} bytes; at most {self.file_bytes} are allowed"
            for path, size in sorted(sizes.items())
            if size > self.file_bytes
        ]
        if len(sizes) > self.files:
            found.append(f"{len(sizes)} files; at most {self.files} are allowed")
        total = sum(sizes.values())
        if total > self.total_bytes:
            found.append(f"{total} bytes in all; at most {self.total_bytes} are allowed")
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
            f"{shown(path)} is a file and a folder; keep one"
            for path in sorted(folders_of(sizes) & sizes.keys())
        ),
        *limits.problems(sizes),
    ]


def refusal(found: Sequence[str]) -> InvalidEvent:
    """Return the error for these problems of a parser's files."""
    return InvalidEvent(f"the parser's files cannot be built: {found[0]}", details=tuple(found))


def shown(path: str) -> str:
    """Return a path for a message; of a long one the beginning and the end, which has the file's name."""
    return path if len(path) <= _SHOWN else f"{path[: _SHOWN // 2]}…{path[-_SHOWN // 2 :]}"


def _path_problems(path: str) -> list[str]:
    if _UNSAFE.search(path):
        return [
            f"path {shown(path)!r} is not allowed: name the file by its place in the parser's folder, "
            "in UTF-8 and without '..' or control characters"
        ]
    limits = {"path": (path, _MAX_PATH_BYTES), "name": (max(path.split("/"), key=_size), _MAX_NAME_BYTES)}
    return [
        f"{shown(path)} has a {kind} of {_size(text)} bytes; at most {most} are allowed: shorten it"
        for kind, (text, most) in limits.items()
        if _size(text) > most
    ]


def _size(text: str) -> int:
    return len(text.encode())


PIECE_BYTES: Final = 1024 * 1024
"""Maximum size of one piece of a file."""


@dataclass(frozen=True, kw_only=True)
class Member:
    """One file of a source, not read yet."""

    size: int
    """In bytes, as listed."""
    place: str
    """Name of the file in its store."""
    version: str = ""
    """Changes with the content, such as an ETag; empty: unknown."""
    executable: bool = False
    """Set from the mode in an archive; buckets keep no modes."""


Opener = Callable[[Sequence[Member]], Iterator[Iterable[bytes]]]
"""Returns the contents of these members in their order, each in pieces. Each content has to be read to its
end before the next. Raises the errors of SourceStore.read during iteration."""


@dataclass(frozen=True, eq=False)
class Code(Mapping[str, bytes]):
    """The files of one source by path. Access as a mapping reads and keeps whole files: small ones only.

    Not thread-safe.
    """

    members: Mapping[str, Member]
    opener: Opener
    held: dict[str, bytes] = field(default_factory=dict)
    """Files that were read whole."""

    @property
    def sizes(self) -> dict[str, int]:
        """Size of each file in bytes, by path."""
        return {path: member.size for path, member in self.members.items()}

    def __getitem__(self, path: str) -> bytes:
        """Return a whole file. Raises KeyError, InvalidEvent, and the store's errors."""
        if path not in self.held:
            member = self.members[path]
            if member.size + sum(map(len, self.held.values())) > MAX_TEXT_BYTES:
                raise InvalidEvent(
                    f"{path} and what else tells how the parser is built have over {MAX_TEXT_BYTES} bytes; "
                    "make them smaller"
                )
            self.held[path] = b"".join(next(self.opener([member])))
        return self.held[path]

    def __contains__(self, path: object) -> bool:
        return path in self.members

    def __iter__(self) -> Iterator[str]:
        return iter(self.members)

    def __len__(self) -> int:
        return len(self.members)

    def head(self, path: str) -> bytes:
        """Return the first piece of a file; a small file is kept. Raises the store's errors."""
        member = self.members[path]
        if path in self.held or member.size <= PIECE_BYTES:
            return self[path]
        return next(iter(next(self.opener([member]))), b"")

    def text(self, path: str) -> str:
        """Return the first piece of a file as text, to be searched; empty if there is no such file."""
        return self.head(path).decode("utf-8", "replace") if path in self else ""

    def stream(self) -> Iterator[Iterable[bytes]]:
        """Return all contents in the order of paths, each in pieces to be read to the end before the next."""
        paths = sorted(self.members)
        opened = self.opener([self.members[path] for path in paths if path not in self.held])
        for path in paths:
            yield (self.held[path],) if path in self.held else next(opened)

    def with_file(self, path: str, data: bytes) -> "Code":
        """Return the source with one more file."""
        members = {**self.members, path: Member(size=len(data), place=path)}
        return Code(members, self.opener, {**self.held, path: data})

    def chosen(self, paths: Mapping[str, str]) -> "Code":
        """Return a source with some of the files; `paths` maps new paths to old ones."""
        members = {new: self.members[old] for new, old in paths.items()}
        return Code(
            members, self.opener, {new: self.held[old] for new, old in paths.items() if old in self.held}
        )


def held(files: Mapping[str, bytes]) -> Code:
    """Return a source whose files are in memory."""
    members = {path: Member(size=len(data), place=path) for path, data in files.items()}
    return Code(members, lambda wanted: iter([(files[member.place],) for member in wanted]), dict(files))
