"""Reads the files of a tar, gzip tar or zip archive as if they were in a folder.

Archives are untrusted. An archive is copied to a temporary file, where its members are listed and checked
before any of them is read. The unpacked size is limited, and no member is extracted to a path.
"""

import contextlib
import gzip
import posixpath
import re
import stat
import struct
import tarfile
import tempfile
import zipfile
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import IO, Final, NamedTuple, cast

from automation.errors import DependencyUnavailable, InvalidEvent
from automation.source import languages, project_roots
from automation.source.code import CHUNK_BYTES, Code, Member
from automation.source.ignored_files import without_excluded, without_ignored, without_installed
from automation.source.limits import (
    MAX_PATH_BYTES,
    SourceLimits,
    invalid_source_error,
    list_paths,
    path_problems,
)

SUFFIXES: Final = (".zip", ".tar", ".tar.gz", ".tgz")

_GZIP: Final = b"\x1f\x8b\x08"
_ZIP: Final = b"PK\x03\x04"
_TAR: Final = (257, b"ustar")
_UNSUPPORTED_FORMATS: Final = re.compile(
    rb"BZh[1-9]1AY&SY|\xfd7zXZ\0|\x28\xb5\x2f\xfd|7z\xbc\xaf\x27\x1c|Rar!\x1a\x07"
)
"""First bytes of bzip2, xz, Zstandard, 7-Zip and RAR."""
_ZIP_END: Final = b"PK\x05\x06"
_ZIP64_END: Final = b"PK\x06\x06"
_ZIP64_LOCATOR: Final = b"PK\x06\x07"
_ZIP64_END_BYTES, _ZIP64_LOCATOR_BYTES = 56, 20
_ZIP_TAIL_BYTES: Final = 22 + 65_535 + 20
_ENTRY_BYTES: Final = 1024
"""Size budget per member of a zip file's central directory, in bytes."""
_MAX_LINK_DEPTH: Final = 16
_MAX_LINK_BYTES: Final = 1024
_EXECUTABLE: Final = 0o111
_ZIP_UTF8_FLAG: Final = 0x800
_ZIP_METHODS: Final = frozenset({zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED})
_SPECIAL_FILE: Final = "is a device or a pipe; remove it from the archive"
_ARCHIVE_ERRORS: Final = (
    tarfile.TarError,
    zipfile.BadZipFile,
    gzip.BadGzipFile,
    zlib.error,
    EOFError,
    NotImplementedError,
    ValueError,
    OverflowError,
    struct.error,
)
"""Errors that the standard library raises for damaged or malicious archives."""


class _Entry(NamedTuple):
    """A file or a link in an archive of any format."""

    size: int
    mode: int
    link: str = ""
    """The target of a link, relative to the archive's root."""
    problem: str = ""


def is_archive(head: bytes) -> bool:
    """Return whether the first bytes are those of a supported archive."""
    offset, magic = _TAR
    return head.startswith((_ZIP, _ZIP_END, _GZIP)) or head[offset:].startswith(magic)


@contextlib.contextmanager
def open_source(
    code: Code, limits: SourceLimits, handler: str = "", *, is_stored: bool = False
) -> Iterator[Code]:
    """Yield the project in an upload, which is an archive or a folder.

    The project may be wrapped in folders, or in one more archive. Folder names are removed from the paths,
    unless the code needs them. `handler` is the configured handler, if any. The stored context of a build
    keeps the files that a new upload would lose.

    Raises InvalidEvent with all problems of the members, DependencyUnavailable, and read errors.
    """
    with contextlib.ExitStack() as files:
        with _translate_archive_errors():
            code = code if is_stored else without_excluded(code)
            for _ in range(2):
                if (unpacked := _unpack_only_archive(code, limits, files, handler)) is not code:
                    unpacked = replace(unpacked, notes=(*code.notes, *unpacked.notes))
                    code = unpacked if is_stored else without_excluded(unpacked)
        if (root := project_roots.find_root(code)) and not project_roots.has_entry_point(code, handler):
            code = project_roots.unwrap(code, root, handler)
        yield code


def _unpack_only_archive(code: Code, limits: SourceLimits, files: contextlib.ExitStack, handler: str) -> Code:
    """Return the files of an archive that has no project beside it. Return other code unchanged."""
    paths = [path for path in code if len(code) == 1 or path.lower().endswith(SUFFIXES)]
    if len(paths) != 1 or (len(code) > 1 and project_roots.list_project_files(code)):
        return code
    archive = code if len(code) == 1 else code.subset({paths[0]: paths[0]})
    unpacked = _unpack(archive, limits, files, handler)
    if unpacked is archive:
        return code
    return project_roots.note_omitted(unpacked, paths[0], sorted(code.keys() - paths))


@contextlib.contextmanager
def _translate_archive_errors() -> Iterator[None]:
    try:
        yield
    except _ARCHIVE_ERRORS as error:
        raise InvalidEvent(f"cannot read the archive: {error}; recreate it and upload it again") from error


def _unpack(code: Code, limits: SourceLimits, files: contextlib.ExitStack, handler: str) -> Code:
    (path,) = code
    head = code.head(path)
    if is_archive(head):
        file = _spool(next(iter(code.stream())), files)
        if head.startswith(_GZIP):
            file = _spool(_decompress(file, limits), files)
        return (_open_zip if head.startswith((_ZIP, _ZIP_END)) else _open_tar)(file, limits, files, handler)
    if _UNSUPPORTED_FORMATS.match(head):
        raise InvalidEvent(
            "the archive uses an unsupported compression format; use zip, or create a tar archive with "
            "`tar czf`"
        )
    return code


def _spool(chunks: Iterable[bytes], files: contextlib.ExitStack) -> IO[bytes]:
    """Write chunks to a temporary file, which stays open until the ExitStack closes."""
    spool = cast("IO[bytes]", files.enter_context(tempfile.SpooledTemporaryFile(CHUNK_BYTES)))  # noqa: SIM115
    try:
        for chunk in chunks:
            spool.write(chunk)
    except OSError as error:
        if isinstance(error, gzip.BadGzipFile):
            raise
        raise DependencyUnavailable(f"cannot store the archive: {error.strerror}") from error
    spool.seek(0)
    return spool


def _decompress(compressed: IO[bytes], limits: SourceLimits) -> Iterator[bytes]:
    max_bytes = limits.archive_bytes
    with gzip.GzipFile(fileobj=compressed, mode="rb") as decompressed:
        total_bytes = 0
        while chunk := decompressed.read(CHUNK_BYTES):
            total_bytes += len(chunk)
            if total_bytes > max_bytes:
                raise InvalidEvent(f"the extracted archive exceeds the limit of {max_bytes} bytes")
            yield chunk


def _open_tar(file: IO[bytes], limits: SourceLimits, files: contextlib.ExitStack, handler: str) -> Code:
    archive = files.enter_context(tarfile.open(fileobj=file, mode="r:"))  # noqa: SIM115
    entries: dict[str, tarfile.TarInfo] = {}
    for number, member in enumerate(archive):
        if number >= limits.max_listed_files:
            raise InvalidEvent(f"the archive exceeds the limit of {limits.max_listed_files} entries")
        if not member.isdir():
            entries[_strip_dot_prefix(member.name)] = member

    def read(path: str) -> IO[bytes]:
        content = archive.extractfile(entries[path])
        assert content is not None, "only regular files are read"
        return content

    return _archive_code(
        {path: _read_tar_entry(path, member) for path, member in entries.items()}, read, limits, handler
    )


def _read_tar_entry(path: str, member: tarfile.TarInfo) -> _Entry:
    if member.issym() or member.islnk():
        return _link_entry(posixpath.dirname(path) if member.issym() else "", member.linkname)
    return _Entry(member.size, member.mode, problem="" if member.isreg() else _SPECIAL_FILE)


def _link_entry(folder: str, target: str) -> _Entry:
    """Return a link, with the problem that it has if its target is not found."""
    path = posixpath.normpath(posixpath.join(folder, target))
    summary = f"is a link to {target[:200]!r}, which is"
    if path.startswith(("/", "../")) or path == "..":
        return _Entry(0, 0, problem=f"{summary} outside the directory; remove it from the archive")
    return _Entry(0, 0, path, f"{summary} not a file in the archive; replace it with a copy, or remove it")


def _resolve_link(path: str, entries: Mapping[str, _Entry]) -> str:
    """Return the last entry that a path leads to. Links are looked up in the archive, never on a disk."""
    for _ in range(_MAX_LINK_DEPTH):
        if not entries[path].link or entries[path].link not in entries:
            break
        path = entries[path].link
    return path


def _copy_linked_folders(
    code: Code, entries: Mapping[str, _Entry], top_folder: str, limits: SourceLimits
) -> Code:
    """Replace each link to a folder with that folder's files. Links to folders among those stay links."""
    sources = dict[str, str]()
    for path, member in code.members.items():
        link, copies = entries[member.place].link, {}
        if link and link.startswith(top_folder):
            _raise_problems(path_problems(path))  # Each copy repeats the link's name.
            folder = link.removeprefix(top_folder)
            copies = {path + each.removeprefix(folder): each for each in code.list_under(folder)}
        _raise_problems([problem for copy in copies for problem in path_problems(copy)])
        sources |= copies or {path: path}
        if len(sources) > len(code) + limits.files:
            raise InvalidEvent(
                f"with its linked folders, the archive exceeds the limit of {limits.files} files"
            )
    return code.subset(sources)


def _open_zip(file: IO[bytes], limits: SourceLimits, files: contextlib.ExitStack, handler: str) -> Code:
    _check_directory(file, limits)
    archive = files.enter_context(zipfile.ZipFile(file))
    listed = {name: info for info in archive.infolist() if not (name := _zip_entry_path(info)).endswith("/")}
    if sum(stat.S_ISLNK(info.external_attr >> 16) for info in listed.values()) > limits.max_listed_files:
        raise InvalidEvent(
            f"the zip file exceeds the limit of {limits.max_listed_files} links; leave out installed "
            "packages, such as node_modules"
        )
    entries = {path: _read_zip_entry(archive, path, info) for path, info in listed.items()}
    code = _archive_code(entries, lambda path: archive.open(listed[path]), limits, handler)
    if guessed := [
        path for path, member in code.members.items() if _decode_name(listed[member.place]) is None
    ]:
        return code.with_note(
            f"these names are not UTF-8, and may be garbled: {list_paths(guessed)}; use ASCII names, or "
            "create the archive with UTF-8 names"
        )
    return code


def _zip_entry_path(entry: zipfile.ZipInfo) -> str:
    return _strip_dot_prefix((_decode_name(entry) or entry.filename).replace("\\", "/"))


def _decode_name(entry: zipfile.ZipInfo) -> str | None:
    """Return a member's name, or None if it is in a code page, which a zip file does not identify."""
    if entry.flag_bits & _ZIP_UTF8_FLAG or entry.orig_filename.isascii():
        return entry.filename
    name = entry.orig_filename.encode("cp437")  # macOS uses UTF-8 without setting the flag.
    # Some Windows programs add the Unicode Path field: its ID and size, a version and the name's checksum.
    header, found, rest = entry.extra.partition(struct.pack("<BL", 1, zlib.crc32(name)))
    if found and header[-4:-2] == b"up":
        name = rest[: int.from_bytes(header[-2:], "little") - len(found)]
    try:
        return name.decode()
    except UnicodeError:
        return None


def _check_directory(file: IO[bytes], limits: SourceLimits) -> None:
    """Reject a zip file whose central directory would exhaust memory when it is read."""
    size = file.seek(0, 2)
    file.seek(max(0, size - _ZIP_TAIL_BYTES))
    tail = file.read()
    end = tail.rfind(_ZIP_END, 0, -18)  # The rest of the record may contain its signature again.
    directory_bytes = int.from_bytes(tail[end + 12 : end + 16], "little") if end >= 0 else 0
    locator = end - _ZIP64_LOCATOR_BYTES
    if locator >= 0 and tail.startswith(_ZIP64_LOCATOR, locator):
        # Depending on its version, `zipfile` follows the locator or reads what precedes it. Both must agree.
        offset = file.seek(max(0, size - len(tail) + locator - _ZIP64_END_BYTES))
        record = file.read(_ZIP64_END_BYTES)
        if not record.startswith(_ZIP64_END) or struct.unpack_from("<Q", tail, locator + 8) != (offset,):
            raise zipfile.BadZipFile("its ZIP64 record is misplaced")
        directory_bytes = int.from_bytes(record[40:48], "little")
    if directory_bytes > limits.files * _ENTRY_BYTES:
        raise InvalidEvent(
            f"the zip file's central directory is too large for the limit of {limits.files} files; leave out "
            "installed packages, such as node_modules"
        )


def _read_zip_entry(archive: zipfile.ZipFile, path: str, info: zipfile.ZipInfo) -> _Entry:
    mode = info.external_attr >> 16
    if info.flag_bits & 1 or info.compress_type not in _ZIP_METHODS:
        problem = "is encrypted or uses an unsupported compression method; use the default zip compression"
        return _Entry(0, 0, problem=problem)
    if stat.S_ISLNK(mode):
        with archive.open(info) as content:
            return _link_entry(
                posixpath.dirname(path), content.read(_MAX_LINK_BYTES).decode(errors="replace")
            )
    return _Entry(
        info.file_size, mode, problem="" if stat.S_IFMT(mode) in (0, stat.S_IFREG) else _SPECIAL_FILE
    )


def _list_problems(members: Mapping[str, Member], entries: Mapping[str, _Entry]) -> list[str]:
    circular = "is a circular link; remove it from the archive"
    return [
        f"{path} {circular if entry.link and entry.link in entries else entry.problem}"
        for path, member in members.items()
        if (entry := entries[member.place]).problem
    ]


def _archive_code(
    entries: Mapping[str, _Entry], read: Callable[[str], IO[bytes]], limits: SourceLimits, handler: str
) -> Code:
    """Return the source files of an archive. A link becomes a copy of its target."""

    def opener(requested: Sequence[Member]) -> Iterator[Iterable[bytes]]:
        _raise_problems(_list_problems({member.place: member for member in requested}, entries))
        for member in requested:
            yield _read_chunks(read, member)

    targets = {path: _resolve_link(path, entries) for path in entries}
    members = {
        path: Member(
            size=entries[target].size, place=target, executable=bool(entries[target].mode & _EXECUTABLE)
        )
        for path, target in targets.items()
    }
    code = without_ignored(Code(members, opener))
    top_folder = _top_folder(code)
    code = without_installed(code.subset({path.removeprefix(top_folder): path for path in code}))
    if not code:
        raise InvalidEvent("the archive contains no files; recreate it from the function's directory")
    if (limits.problems(code.sizes) or _list_problems(code.members, entries)) and (
        root := project_roots.find_root(code)
    ):
        code = project_roots.without_packages_in(code, root)
    code = _copy_linked_folders(code, entries, top_folder, limits)
    _raise_problems(_list_problems(code.members, entries))
    limits.validate(code.sizes)
    # Detection visits each folder of a path. The exact limit applies later, without the wrapping folders.
    _raise_problems(
        [problem for path in code if path[2 * MAX_PATH_BYTES :] for problem in path_problems(path)]
    )
    if all(member.executable for member in code.members.values()):
        # Windows has no modes, and its archives mark every file as executable.
        non_executable = {path: replace(member, executable=False) for path, member in code.members.items()}
        code = Code(non_executable, opener)
    with_top_folder = code.subset({f"{top_folder}{path}": path for path in code})
    return (
        with_top_folder
        if top_folder and languages.is_folder_significant(with_top_folder, top_folder, handler)
        else code
    )


def _read_chunks(read: Callable[[str], IO[bytes]], member: Member) -> Iterator[bytes]:
    with _translate_archive_errors(), read(member.place) as content:
        while chunk := content.read(CHUNK_BYTES):
            yield chunk


def _top_folder(paths: Iterable[str]) -> str:
    """Return the folder that contains all files, with a trailing slash, or ""."""
    top_folders = {path.partition("/")[:2] for path in paths}
    (name, slash) = next(iter(top_folders), ("", ""))
    return f"{name}/" if len(top_folders) == 1 and slash and name not in {"", ".."} else ""


def _strip_dot_prefix(name: str) -> str:
    """Return a member's path without the `./` prefix that tar adds."""
    return re.sub(r"\A(?:\./)++", "", name)


def _raise_problems(problems: Sequence[str]) -> None:
    if problems:
        raise invalid_source_error(problems)
