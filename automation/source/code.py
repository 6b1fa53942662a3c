"""A function's source files in a store, listed first and read on demand.

Only a few small files are read in full, to detect the language and the dependencies. The others are streamed,
so memory use does not grow with the size of the source. Limits are checked on the listing, before any file is
read.
"""

import bisect
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final

from automation.errors import InvalidEvent
from automation.source.limits import MAX_TEXT_BYTES

CHUNK_BYTES: Final = 1024 * 1024
"""Maximum size of one chunk of a file."""


@dataclass(frozen=True, kw_only=True)
class Member:
    """A source file that has not been read yet."""

    size: int
    """In bytes, as listed."""
    place: str
    """Name of the file in its store."""
    version: str = ""
    """A value that changes with the content, such as an ETag. Empty if it is unknown."""
    executable: bool = False
    """Set from the file mode in an archive. Buckets do not store modes."""


Opener = Callable[[Sequence[Member]], Iterator[Iterable[bytes]]]
"""Returns the contents of the members in order, each in chunks.

Read each content to its end before the next. Raises the errors of SourceStore.read during iteration.
"""


@dataclass
class Cache:
    """What has been read from an upload. Its subsets share this, and so its limits."""

    contents: dict[str, bytes] = field(default_factory=dict)
    """Whole files, by `Member.place`."""
    searched_bytes: int = 0
    """Size of the files that only `head` has added."""
    configuration_bytes: int = 0
    parsed: dict[tuple[Callable[..., Any], bytes], Any] = field(default_factory=dict)
    """The results of `manifest_files.parse_once`, by parser and content."""
    parsed_bytes: int = 0


@dataclass(frozen=True, eq=False)
class Code(Mapping[str, bytes]):
    """The files of one source, by path. Not thread-safe.

    Mapping access reads and caches whole files within a limit, so use it only for files that configure the
    build. Search source files with `text` or `scan`, which never fail on their size.
    """

    members: Mapping[str, Member]
    opener: Opener
    held: dict[str, bytes] = field(default_factory=dict)
    """Files that are already in memory, by path."""
    start_command: str = ""
    """spec.runtime.command, which replaces the start command in the files."""
    notes: tuple[str, ...] = ()
    """Notes for the sender on how the upload was read."""
    cache: Cache = field(default_factory=Cache)

    @property
    def sizes(self) -> dict[str, int]:
        """Size of each file in bytes, by path."""
        return {path: member.size for path, member in self.members.items()}

    @cached_property
    def paths_by_folder(self) -> Mapping[str, Sequence[str]]:
        """The sorted files directly in each folder, such as `lib/`. "" is the top folder."""
        folders: dict[str, list[str]] = {}
        for path in self._sorted_paths:
            folders.setdefault(path[: path.rfind("/") + 1], []).append(path)
        return folders

    def list_under(self, folder: str) -> list[str]:
        """Return the sorted files in a folder such as `lib`, at any depth."""
        paths = self._sorted_paths
        start, end = (bisect.bisect_left(paths, folder + character) for character in "/0")  # 0 follows /.
        return paths[start:end]

    @cached_property
    def _sorted_paths(self) -> list[str]:
        return sorted(self.members)

    def _find_content(self, path: str) -> bytes | None:
        return self.held[path] if path in self.held else self.cache.contents.get(self.members[path].place)

    def __getitem__(self, path: str) -> bytes:
        """Return a whole file. Raises KeyError, InvalidEvent, and the store's errors."""
        member, content = self.members[path], self._find_content(path)
        if content is None:
            if self.cache.configuration_bytes + member.size > MAX_TEXT_BYTES:
                raise InvalidEvent(
                    f"{path} and the other files that configure the build exceed {MAX_TEXT_BYTES} bytes "
                    "in total; reduce their size"
                )
            content = self.cache.contents[member.place] = b"".join(next(self.opener([member])))
            self.cache.configuration_bytes += member.size
        return content

    def __contains__(self, path: object) -> bool:
        return path in self.members

    def __iter__(self) -> Iterator[str]:
        return iter(self.members)

    def __len__(self) -> int:
        return len(self.members)

    def head(self, path: str) -> bytes:
        """Return the first chunk of a file. Small ones are cached up to a limit. Raises read errors."""
        member, content = self.members[path], self._find_content(path)
        if content is not None:
            return content
        if member.size > CHUNK_BYTES:
            return next(iter(next(self.opener([member]))), b"")
        content = b"".join(next(self.opener([member])))
        if self.cache.searched_bytes + member.size <= MAX_TEXT_BYTES:
            self.cache.contents[member.place] = content
            self.cache.searched_bytes += member.size
        return content

    def text(self, path: str) -> str:
        """Return the first chunk of a file as text, for searching. Empty if there is no such file."""
        return self.head(path).decode("utf-8-sig", "replace") if path in self else ""

    def scan(self, paths: Iterable[str]) -> Iterator[tuple[str, bytes]]:
        """Yield the path and the content of files in path order, from one stream and without caching them.

        Of a very large file, only the lines in its first MAX_TEXT_BYTES are returned.
        """
        files = self.subset({path: path for path in paths})
        for path, chunks in zip(sorted(files), files.stream(), strict=True):
            content = bytearray()
            for chunk in chunks:
                content += chunk[: MAX_TEXT_BYTES - len(content)]
            if len(content) < self.members[path].size:
                del content[content.rfind(b"\n") + 1 :]
            yield path, bytes(content)

    def stream(self) -> Iterator[Iterable[bytes]]:
        """Yield all contents in path order, in chunks. Read each to its end before the next."""
        known = {path: self._find_content(path) for path in self._sorted_paths}
        unread = [self.members[path] for path, content in known.items() if content is None]
        contents = self.opener(unread) if unread else iter(())
        for content in known.values():
            yield next(contents) if content is None else (content,)

    def with_file(self, path: str, data: bytes) -> "Code":
        """Return a copy of the source with an additional file."""
        members = {**self.members, path: Member(size=len(data), place=path)}
        return replace(self, members=members, held={**self.held, path: data})

    def with_note(self, note: str) -> "Code":
        """Return a copy of the source with an additional note."""
        return replace(self, notes=(*self.notes, note))

    def subset(self, paths: Mapping[str, str]) -> "Code":
        """Return a source with a subset of the files. `paths` maps new paths to old ones."""
        members = {new: self.members[old] for new, old in paths.items()}
        held = {new: self.held[old] for new, old in paths.items() if old in self.held}
        return replace(self, members=members, held=held)


def in_memory(files: Mapping[str, bytes]) -> Code:
    """Return a source whose files are in memory."""
    members = {path: Member(size=len(data), place=path) for path, data in files.items()}
    return Code(
        members, lambda requested: iter([(files[member.place],) for member in requested]), dict(files)
    )


def as_code(files: Mapping[str, bytes]) -> Code:
    """Return files as a source, unless they already are one."""
    return files if isinstance(files, Code) else in_memory(files)
