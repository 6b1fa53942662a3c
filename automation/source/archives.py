"""Reads the files of a tar, gzip tar or zip as if they were in a folder.

Archives are untrusted. One is copied to a temporary file, where its members are listed and checked before any
of them is read. The unpacked size is limited, and no member is extracted to a path.
"""

import contextlib
import gzip
import posixpath
import re
import stat
import struct
import tarfile
import tempfile
import unicodedata
import zipfile
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from fnmatch import translate
from typing import IO, Final, cast

from automation.errors import DependencyUnavailable, InvalidEvent
from automation.source import languages
from automation.source.code import PIECE_BYTES, Code, Member
from automation.source.handler_files import package_of
from automation.source.limits import Limits, refusal, shown

# Selects the parser's files in an upload, without the files that systems, editors and tools leave there.
#
# Folders of a bucket, archives and the local uploader all use this list, so a folder gives one function with
# one content hash, whichever way it is uploaded. Hidden files that configure a tool stay.
#
# Names are converted to Unicode's composed form (NFC). macOS may send them decomposed, while editors write
# them composed, and a name in the code has to match its file on systems that distinguish the two.

LEFTOVERS: Final = (
    # macOS
    *("__MACOSX", "._*", ".DS_Store", ".Spotlight-V100", ".Trashes", ".fseventsd", "Icon\r"),
    # Windows
    *("Thumbs.db", "ehthumbs.db", "desktop.ini", "$RECYCLE.BIN", "System Volume Information"),
    # editors and office programs: settings, swap files, backups, locks
    *(".idea", ".vscode", ".vs", ".*.sw[a-p]", "*~", "#*#", ".#*", "~$*", ".~lock.*#"),
    # version control
    *(".git", ".hg", ".svn"),
    # caches
    *("__pycache__", ".mypy_cache", ".pytest_cache", ".ruff_cache", ".tox", ".nox", ".ipynb_checkpoints"),
    "*.tsbuildinfo",  # with it TypeScript writes only what has changed since its last build
)
"""Names of files and folders, in any folder and in upper or lower case."""

_LEFTOVER: Final = re.compile("|".join(map(translate, LEFTOVERS)), re.IGNORECASE)
_VENV: Final = "pyvenv.cfg"
_MODULES: Final = "node_modules/"
_NEEDS: Final = ("dependencies", "devDependencies", "optionalDependencies", "peerDependencies", "workspaces")


def parser_of(code: Code) -> Code:
    """Return the parser's files of a folder. Raises the errors of `named` and `without_installed`."""
    return without_installed(named(code))


def named(code: Code) -> Code:
    """Return the files that are not leftovers by name; backslashes in paths become slashes.

    Raises InvalidEvent if two paths become equal.
    """
    found: dict[str, str] = {}
    problems = []
    for old in code:
        path = unicodedata.normalize("NFC", old.replace("\\", "/"))
        if any(map(_LEFTOVER.match, path.split("/"))):
            continue
        if path in found:
            problems.append(
                f"duplicate path {shown(path)!r}: two names differ only in Unicode normalization or in \\ "
                "versus /; delete one of them"
            )
        found[path] = old
    if problems:
        raise refusal(problems)
    return code.chosen(found)


def without_installed(code: Code) -> Code:
    """Return the files without virtual environments, and without packages that the build installs itself.

    Other folders of packages stay, because the build does not install them. Raises the errors of reading.
    """
    installed = tuple(_installed(code))
    return code.chosen({path: path for path in code if not path.startswith(installed)}) if installed else code


def _installed(code: Code) -> Iterator[str]:
    """Return the folders of installed packages, with their slashes."""
    yield from (path.removesuffix(_VENV) for path in code if path.endswith(f"/{_VENV}"))
    modules = {path.partition(_MODULES)[0] for path in code if f"/{_MODULES}" in f"/{path}"}
    package = package_of(code) if modules else {}
    if any(package.get(key) for key in _NEEDS):
        yield _MODULES
    if package.get("workspaces") or "pnpm-workspace.yaml" in code:
        yield from (f"{folder}{_MODULES}" for folder in modules if f"{folder}package.json" in code)


_GZIP: Final = b"\x1f\x8b\x08"
_ZIP: Final = b"PK\x03\x04"
_TAR: Final = (257, b"ustar")
_OTHERS: Final = re.compile(rb"BZh[1-9]1AY&SY|\xfd7zXZ\0|\x28\xb5\x2f\xfd|7z\xbc\xaf\x27\x1c|Rar!\x1a\x07")
"""First bytes of bzip2, xz, Zstandard, 7-Zip and RAR."""
_ZIP_END: Final = b"PK\x05\x06"
_ZIP64_END: Final = b"PK\x06\x07"
_ZIP_TAIL_BYTES: Final = 22 + 65_535 + 20
_ENTRY_BYTES: Final = 1024
"""Bytes of a zip's directory for each member."""
_MOST_HOPS: Final = 16
_EXECUTABLE: Final = 0o111
_SAYS_UTF8: Final = 0x800
_ZIP_METHODS: Final = frozenset({zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED})
_BROKEN: Final = (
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
    offset, mark = _TAR
    return head.startswith((_ZIP, _ZIP_END, _GZIP)) or head[offset:].startswith(mark)


@contextlib.contextmanager
def opened(code: Code, limits: Limits, handler: str = "") -> Iterator[Code]:
    """Return the files in an archive if the source is one; other code is returned as it is.

    An archive may be made of the project's folder itself. Its name is no part of the paths then, unless the
    code needs it; `handler` is the one that was named, if any.

    Raises InvalidEvent with every problem of the members, DependencyUnavailable, and the errors of reading.
    """
    with contextlib.ExitStack() as files:
        if len(code) == 1:
            with _readable():
                code = _unpacked(code, limits, files, handler)
        yield code


@contextlib.contextmanager
def _readable() -> Iterator[None]:
    try:
        yield
    except _BROKEN as error:
        raise InvalidEvent(f"cannot read the archive: {error}; recreate it and upload it again") from error


def _unpacked(code: Code, limits: Limits, files: contextlib.ExitStack, handler: str) -> Code:
    (path,) = code
    head = code.head(path)
    if head.startswith((_ZIP, _GZIP)) or head[_TAR[0] :].startswith(_TAR[1]):
        file = _spooled(next(iter(code.stream())), files)
        if head.startswith(_GZIP):
            file = _spooled(_decompressed(file, limits), files)
        return (_zip if head.startswith(_ZIP) else _tar)(file, limits, files, handler)
    if _OTHERS.match(head):
        raise InvalidEvent(
            "the archive uses an unsupported compression format; use zip, or create a tar archive with "
            "`tar czf`"
        )
    return code


def _spooled(pieces: Iterable[bytes], files: contextlib.ExitStack) -> IO[bytes]:
    """Return a temporary file with these pieces, which is open as long as the stack."""
    spool = cast("IO[bytes]", files.enter_context(tempfile.SpooledTemporaryFile(PIECE_BYTES)))  # noqa: SIM115
    try:
        for piece in pieces:
            spool.write(piece)
    except OSError as error:
        if isinstance(error, gzip.BadGzipFile):
            raise
        raise DependencyUnavailable(f"cannot store the archive: {error.strerror}") from error
    spool.seek(0)
    return spool


def _decompressed(packed: IO[bytes], limits: Limits) -> Iterator[bytes]:
    most = limits.archive_bytes
    with gzip.GzipFile(fileobj=packed, mode="rb") as plain:
        found = 0
        while piece := plain.read(PIECE_BYTES):
            found += len(piece)
            if found > most:
                raise InvalidEvent(f"the extracted archive exceeds the limit of {most} bytes")
            yield piece


def _tar(plain: IO[bytes], limits: Limits, files: contextlib.ExitStack, handler: str) -> Code:
    archive = files.enter_context(tarfile.open(fileobj=plain, mode="r:"))  # noqa: SIM115
    found: dict[str, tarfile.TarInfo] = {}
    for number, member in enumerate(archive):
        if number >= limits.listed:
            raise InvalidEvent(f"the archive exceeds the limit of {limits.listed} entries")
        if not member.isdir():
            found[_relative(member.name)] = member
    problems: dict[str, str] = {}
    targets = {path: _followed(path, found, problems) for path in found}

    def read(path: str) -> IO[bytes]:
        content = archive.extractfile(targets[path])
        assert content is not None, "only regular files are members"
        return content

    members = {
        path: Member(size=target.size, place=path, executable=bool(target.mode & _EXECUTABLE))
        for path, target in targets.items()
    }
    return _code(members, read, problems, limits, handler)


def _followed(path: str, found: Mapping[str, tarfile.TarInfo], problems: dict[str, str]) -> tarfile.TarInfo:
    """Return the regular file that a path leads to; record a problem if there is none in the folder."""
    member, place = found[path], path
    for _ in range(_MOST_HOPS):
        if member.isreg():
            return member
        if not (member.issym() or member.islnk()):
            problems[path] = f"{path} is a device or a pipe; remove it from the archive"
            return member
        base = posixpath.dirname(place) if member.issym() else ""
        place = posixpath.normpath(posixpath.join(base, member.linkname))
        if place.startswith(("/", "../")) or place == "..":
            problems[path] = (
                f"{path} is a link to {member.linkname[:200]!r}, which is outside the directory; "
                "remove it from the archive"
            )
            return member
        if place not in found:
            problems[path] = (
                f"{path} is a link to {member.linkname[:200]!r}, which is not a file in the archive; "
                "create the archive with `tar -h`"
            )
            return member
        member = found[place]
    problems[path] = f"{path} is a circular link; remove it from the archive"
    return member


def _zip(packed: IO[bytes], limits: Limits, files: contextlib.ExitStack, handler: str) -> Code:
    _check_directory(packed, limits)
    archive = files.enter_context(zipfile.ZipFile(packed))
    found = {name: entry for entry in archive.infolist() if not (name := _name(entry)).endswith("/")}
    problems = {path: problem for path, entry in found.items() if (problem := _entry_problem(path, entry))}
    members = {
        path: Member(
            size=entry.file_size, place=path, executable=bool(entry.external_attr >> 16 & _EXECUTABLE)
        )
        for path, entry in found.items()
    }
    return _code(members, lambda path: archive.open(found[path]), problems, limits, handler)


def _name(entry: zipfile.ZipInfo) -> str:
    """Return a member's path. Archives made by macOS are in UTF-8 without the flag for it."""
    name = entry.filename
    if not entry.flag_bits & _SAYS_UTF8:
        with contextlib.suppress(UnicodeError):
            name = name.encode("cp437").decode()
    return _relative(name.replace("\\", "/"))


def _check_directory(packed: IO[bytes], limits: Limits) -> None:
    """Refuse a zip whose directory, at its end, would fill the memory when it is read."""
    size = packed.seek(0, 2)
    packed.seek(max(0, size - _ZIP_TAIL_BYTES))
    tail = packed.read()
    packed.seek(0)
    end = tail.rfind(_ZIP_END)
    directory = int.from_bytes(tail[end + 12 : end + 16], "little") if end >= 0 else 0
    if _ZIP64_END in tail or directory > limits.files * _ENTRY_BYTES:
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


def _code(
    members: Mapping[str, Member],
    read: Callable[[str], IO[bytes]],
    problems: Mapping[str, str],
    limits: Limits,
    handler: str,
) -> Code:
    """Return the parser's files of an archive; `problems` has those of single files, by path."""

    def opener(wanted: Sequence[Member]) -> Iterator[Iterable[bytes]]:
        _refuse([problems[member.place] for member in wanted if member.place in problems])
        for member in wanted:
            yield _pieces(read, member)

    code = named(Code(members, opener))
    top = _only_folder(code)
    code = without_installed(code.chosen({path.removeprefix(top): path for path in code}))
    if not code:
        raise InvalidEvent("the archive contains no files; recreate it from the function's directory")
    _refuse([problems[member.place] for member in code.members.values() if member.place in problems])
    limits.refuse(code.sizes)
    if all(member.executable for member in code.members.values()):
        # Windows has no modes, and its archives mark every file as executable.
        plain = {path: replace(member, executable=False) for path, member in code.members.items()}
        code = Code(plain, opener)
    whole = code.chosen({f"{top}{path}": path for path in code})
    return whole if top and languages.is_part(whole, top, handler) else code


def _pieces(read: Callable[[str], IO[bytes]], member: Member) -> Iterator[bytes]:
    with _readable(), read(member.place) as content:
        while piece := content.read(PIECE_BYTES):
            yield piece


def _only_folder(paths: Iterable[str]) -> str:
    """Return the folder, with its slash, that holds all files, as when the folder itself was packed."""
    tops = {path.partition("/")[:2] for path in paths}
    (name, slash) = next(iter(tops), ("", ""))
    return f"{name}/" if len(tops) == 1 and slash and name not in {"", ".."} else ""


def _relative(name: str) -> str:
    """Return a member's path without the `./` that tar puts before it; nothing else is changed."""
    while name.startswith("./"):
        name = name[2:]
    return name


def _refuse(problems: Sequence[str]) -> None:
    if problems:
        raise refusal(problems)
