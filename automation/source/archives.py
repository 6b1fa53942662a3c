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
from typing import IO, Final, cast

from automation.errors import DependencyUnavailable, InvalidEvent
from automation.source import languages
from automation.source.code import CHUNK_BYTES, Code, Member
from automation.source.ignored_files import without_ignored, without_installed
from automation.source.limits import SourceLimits, invalid_source_error

_GZIP: Final = b"\x1f\x8b\x08"
_ZIP: Final = b"PK\x03\x04"
_TAR: Final = (257, b"ustar")
_UNSUPPORTED_FORMATS: Final = re.compile(
    rb"BZh[1-9]1AY&SY|\xfd7zXZ\0|\x28\xb5\x2f\xfd|7z\xbc\xaf\x27\x1c|Rar!\x1a\x07"
)
"""First bytes of bzip2, xz, Zstandard, 7-Zip and RAR."""
_ZIP_END: Final = b"PK\x05\x06"
_ZIP64_END: Final = b"PK\x06\x07"
_ZIP_TAIL_BYTES: Final = 22 + 65_535 + 20
_ENTRY_BYTES: Final = 1024
"""Size budget per member of a zip file's central directory, in bytes."""
_MAX_LINK_DEPTH: Final = 16
_EXECUTABLE: Final = 0o111
_ZIP_UTF8_FLAG: Final = 0x800
_ZIP_METHODS: Final = frozenset({zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED})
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


def is_archive(head: bytes) -> bool:
    """Return whether the first bytes are those of a supported archive."""
    offset, magic = _TAR
    return head.startswith((_ZIP, _ZIP_END, _GZIP)) or head[offset:].startswith(magic)


@contextlib.contextmanager
def open_source(code: Code, limits: SourceLimits, handler: str = "") -> Iterator[Code]:
    """Yield the files of the source if it is an archive. Yield other code unchanged.

    An archive may contain the project's folder itself. The folder name is then removed from the paths, unless
    the code needs it. `handler` is the configured handler, if any.

    Raises InvalidEvent with all problems of the members, DependencyUnavailable, and read errors.
    """
    with contextlib.ExitStack() as files:
        if len(code) == 1:
            with _translate_archive_errors():
                code = _unpack(code, limits, files, handler)
        yield code


@contextlib.contextmanager
def _translate_archive_errors() -> Iterator[None]:
    try:
        yield
    except _ARCHIVE_ERRORS as error:
        raise InvalidEvent(f"cannot read the archive: {error}; recreate it and upload it again") from error


def _unpack(code: Code, limits: SourceLimits, files: contextlib.ExitStack, handler: str) -> Code:
    (path,) = code
    head = code.head(path)
    if head.startswith((_ZIP, _GZIP)) or head[_TAR[0] :].startswith(_TAR[1]):
        file = _spool(next(iter(code.stream())), files)
        if head.startswith(_GZIP):
            file = _spool(_decompress(file, limits), files)
        return (_open_zip if head.startswith(_ZIP) else _open_tar)(file, limits, files, handler)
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
    problems: dict[str, str] = {}
    targets = {path: _resolve_link(path, entries, problems) for path in entries}

    def read(path: str) -> IO[bytes]:
        content = archive.extractfile(targets[path])
        assert content is not None, "only regular files are members"
        return content

    members = {
        path: Member(size=target.size, place=path, executable=bool(target.mode & _EXECUTABLE))
        for path, target in targets.items()
    }
    return _archive_code(members, read, problems, limits, handler)


def _resolve_link(
    path: str, entries: Mapping[str, tarfile.TarInfo], problems: dict[str, str]
) -> tarfile.TarInfo:
    """Return the regular file that a path resolves to. Record a problem if it is not in the archive."""
    member, target = entries[path], path
    for _ in range(_MAX_LINK_DEPTH):
        if member.isreg():
            return member
        if not (member.issym() or member.islnk()):
            problems[path] = f"{path} is a device or a pipe; remove it from the archive"
            return member
        base = posixpath.dirname(target) if member.issym() else ""
        target = posixpath.normpath(posixpath.join(base, member.linkname))
        if target.startswith(("/", "../")) or target == "..":
            problems[path] = (
                f"{path} is a link to {member.linkname[:200]!r}, which is outside the directory; "
                "remove it from the archive"
            )
            return member
        if target not in entries:
            problems[path] = (
                f"{path} is a link to {member.linkname[:200]!r}, which is not a file in the archive; "
                "create the archive with `tar -h`"
            )
            return member
        member = entries[target]
    problems[path] = f"{path} is a circular link; remove it from the archive"
    return member


def _open_zip(file: IO[bytes], limits: SourceLimits, files: contextlib.ExitStack, handler: str) -> Code:
    _check_directory(file, limits)
    archive = files.enter_context(zipfile.ZipFile(file))
    entries = {
        name: entry for entry in archive.infolist() if not (name := _zip_entry_path(entry)).endswith("/")
    }
    problems = {path: problem for path, entry in entries.items() if (problem := _entry_problem(path, entry))}
    members = {
        path: Member(
            size=entry.file_size, place=path, executable=bool(entry.external_attr >> 16 & _EXECUTABLE)
        )
        for path, entry in entries.items()
    }
    return _archive_code(members, lambda path: archive.open(entries[path]), problems, limits, handler)


def _zip_entry_path(entry: zipfile.ZipInfo) -> str:
    """Return a member's path. Archives from macOS use UTF-8 without setting the UTF-8 flag."""
    name = entry.filename
    if not entry.flag_bits & _ZIP_UTF8_FLAG:
        with contextlib.suppress(UnicodeError):
            name = name.encode("cp437").decode()
    return _strip_dot_prefix(name.replace("\\", "/"))


def _check_directory(file: IO[bytes], limits: SourceLimits) -> None:
    """Reject a zip file whose central directory would exhaust memory when it is read."""
    size = file.seek(0, 2)
    file.seek(max(0, size - _ZIP_TAIL_BYTES))
    tail = file.read()
    file.seek(0)
    end = tail.rfind(_ZIP_END)
    directory_bytes = int.from_bytes(tail[end + 12 : end + 16], "little") if end >= 0 else 0
    if _ZIP64_END in tail or directory_bytes > limits.files * _ENTRY_BYTES:
        raise InvalidEvent(
            f"the zip file's central directory is too large for the limit of {limits.files} files"
        )


def _entry_problem(path: str, entry: zipfile.ZipInfo) -> str:
    kind = stat.S_IFMT(entry.external_attr >> 16)
    if kind not in (0, stat.S_IFREG):
        return (
            f"{path} is a link or a device, which is not supported in a zip file; use a tar archive, "
            "or remove it"
        )
    if entry.flag_bits & 1 or entry.compress_type not in _ZIP_METHODS:
        return (
            f"{path} is encrypted or uses an unsupported compression method; use the default zip compression"
        )
    return ""


def _archive_code(
    members: Mapping[str, Member],
    read: Callable[[str], IO[bytes]],
    problems: Mapping[str, str],
    limits: SourceLimits,
    handler: str,
) -> Code:
    """Return the source files of an archive. `problems` maps file paths to their problems."""

    def opener(requested: Sequence[Member]) -> Iterator[Iterable[bytes]]:
        _raise_problems([problems[member.place] for member in requested if member.place in problems])
        for member in requested:
            yield _read_chunks(read, member)

    code = without_ignored(Code(members, opener))
    top_folder = _top_folder(code)
    code = without_installed(code.subset({path.removeprefix(top_folder): path for path in code}))
    if not code:
        raise InvalidEvent("the archive contains no files; recreate it from the function's directory")
    _raise_problems([problems[member.place] for member in code.members.values() if member.place in problems])
    limits.validate(code.sizes)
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
    while name.startswith("./"):
        name = name[2:]
    return name


def _raise_problems(problems: Sequence[str]) -> None:
    if problems:
        raise invalid_source_error(problems)
