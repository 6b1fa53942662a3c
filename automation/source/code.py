"""A function's source files in a store, listed first and read on demand.

Only a few small files are read in full, to detect the language and the dependencies. The others are streamed,
so memory use does not grow with the size of the source. Limits are checked on the listing, before any file is
read.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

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


@dataclass(frozen=True, eq=False)
class Code(Mapping[str, bytes]):
    """The files of one source, by path. Not thread-safe.

    Mapping access reads and caches whole files, so use it only for small files.
    """

    members: Mapping[str, Member]
    opener: Opener
    held: dict[str, bytes] = field(default_factory=dict)
    """Cache of the files that were read in full."""
    start_command: str = ""
    """spec.runtime.command, which replaces the start command in the files."""
    notes: tuple[str, ...] = ()
    """Notes for the sender on how the upload was read."""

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
                    f"{path} and the other files that configure the build exceed {MAX_TEXT_BYTES} bytes "
                    "in total; reduce their size"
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
        """Return the first chunk of a file. A small file is cached. Raises the store's errors."""
        member = self.members[path]
        if path in self.held or member.size <= CHUNK_BYTES:
            return self[path]
        return next(iter(next(self.opener([member]))), b"")

    def text(self, path: str) -> str:
        """Return the first chunk of a file as text, for searching. Empty if there is no such file."""
        return self.head(path).decode("utf-8", "replace") if path in self else ""

    def stream(self) -> Iterator[Iterable[bytes]]:
        """Yield all contents in path order, in chunks. Read each to its end before the next."""
        paths = sorted(self.members)
        contents = self.opener([self.members[path] for path in paths if path not in self.held])
        for path in paths:
            yield (self.held[path],) if path in self.held else next(contents)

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
