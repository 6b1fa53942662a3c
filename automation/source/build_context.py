"""Makes the build context of a parser, a gzip tar with a generated Dockerfile, and reads the code in one.

Equal files give an equal hash on any machine, and equal bytes on processors of one kind. The hash names the
image, so equal code is built once. The user's files are under `code/`, unchanged, manifests included; the
platform's files are beside it. The files are streamed once, into the hash and into the archive, which is
written to disk when it exceeds SPOOL_BYTES.
"""

import contextlib
import functools
import hashlib
import itertools
import posixpath
import struct
import tarfile
import tempfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import IO, Final, cast

from isal import isal_zlib

from automation.errors import DependencyUnavailable
from automation.source import go, handler_files, image_layers, languages, monorepos, nodejs, python
from automation.source.code import PIECE_BYTES, Code
from automation.source.language_versions import HANDLER, Toolchain
from automation.source.languages import DOCKERFILE, GO, NODEJS, Detected
from automation.source.limits import Limits, problems, refusal

SPOOL_BYTES: Final = 1024 * 1024
"""Archives up to this size stay in memory."""

COMPRESSION: Final = 2
"""Compression level of ISA-L: smaller output than zlib's level 1, in a third of its time."""

BLOCK_BYTES: Final = 256 * 1024
"""Size of the blocks that are compressed. ISA-L's output depends on it, so it must not vary with the pieces
that a store returns."""

_GZIP_HEADER: Final = b"\x1f\x8b\x08" + bytes(6) + b"\xff"
"""The header of a deflated file without time and name."""
_END: Final = bytes(2 * tarfile.BLOCKSIZE)
_MODIFIED: Final = 318_211_200
"""Time of all files, 1980-02-01: zip has none before 1980, in any time zone. Images keep it."""
_PROGRAMS: Final = (b"#!", b"\x7fELF")
"""First bytes of scripts and of Linux programs."""
_CODE: Final = "code/"
_EXECUTABLE: Final = 0o111
_USUAL: Final = Limits()

File = tuple[str, int, Iterable[bytes]]
"""Path, size in bytes, and content in pieces."""

Shared = tuple[tuple[str, bytes], ...]
"""Paths and contents of files that many archives begin with."""


@dataclass(frozen=True, kw_only=True)
class BuildContext:
    """A build context ready to be stored."""

    content_hash: str
    """SHA-256 of all its files with their paths, 64 hex digits."""
    archive: IO[bytes]
    """Gzip tar, positioned at its start; closing it deletes it."""
    handler: str
    """Handler that the wrapper calls; `Dockerfile` for a folder with a Dockerfile of its own."""
    language: str
    below_code: str = ""
    """See `image_layers.below_code`."""


@dataclass(frozen=True, kw_only=True)
class Runtime:
    """Files and tools that the platform adds to parsers of one language."""

    wrapper: Mapping[str, bytes]
    """The runtime's files by path."""
    tools: Toolchain


def assemble(
    code: Code, runtime: Runtime, detected: Detected, limits: Limits = _USUAL, folder: str = ""
) -> BuildContext:
    """Return the build context of a parser in the detected language.

    `folder` is the function's in the code of a monorepo, where its handler was detected.

    Raises InvalidEvent with every problem found before any file but manifests is read, and
    DependencyUnavailable.
    """
    if found := problems(code.sizes, limits):
        raise refusal(found)
    if detected.language is GO and GO.manifest not in code:
        code = code.with_file(GO.manifest, go.GO_MOD)
    try:
        handler, own = _own_files(code, runtime.tools, detected, folder)
    except handler_files.InvalidManifest as error:
        raise refusal([str(error)]) from error
    wrapper = tuple((f"wrapper/{path}", data) for path, data in sorted(runtime.wrapper.items()))
    executable = {f"code/{path}" for path, member in code.members.items() if member.executable}
    digest, archive = pack(_all_files(own, code), executable, wrapper)
    below = image_layers.below_code(own["Dockerfile"].decode(), runtime.wrapper, code)
    return BuildContext(
        content_hash=digest,
        archive=archive,
        handler=detected.marked(handler),
        language=detected.language.name,
        below_code=below,
    )


def of_folder(code: Code, limits: Limits = _USUAL) -> BuildContext:
    """Return the context of a folder with its own Dockerfile. Raises InvalidEvent, DependencyUnavailable."""
    if found := problems(code.sizes, limits):
        raise refusal(found)
    executable = {path for path, member in code.members.items() if member.executable}
    files = ((path, code.sizes[path], each) for path, each in zip(sorted(code), code.stream(), strict=True))
    digest, archive = pack(files, executable)
    return BuildContext(
        content_hash=digest, archive=archive, handler=DOCKERFILE.manifest, language=DOCKERFILE.name
    )


def detect(code: Code, language: str | None = None, limits: Limits = _USUAL, named: str = "") -> Detected:
    """Return the language of a parser's files and the place of its handler. Raises InvalidEvent."""
    try:
        return languages.detect(code, language, named)
    except languages.UnknownLanguage as error:
        raise refusal([*problems(code.sizes, limits), str(error)]) from error


def _own_files(
    whole: Code, tools: Toolchain, detected: Detected, folder: str = ""
) -> tuple[str, Mapping[str, bytes]]:
    """Return the handler's name and the generated files: a Dockerfile, and Go's `func main`."""
    entry, code = detected.entry, monorepos.inside(whole, folder)
    if not HANDLER.fullmatch(entry):
        raise handler_files.InvalidManifest(
            f"the name of the handler file {entry} may contain only letters, digits, '.', '-' and '_'; "
            f"rename it to {detected.language.entries[0]}"
        )
    monorepos.refuse(code, detected.language, whole, folder)
    called = detected.called(code)
    if detected.language is GO:
        return go.files(whole, tools, posixpath.join(folder, entry), called, folder)
    if detected.language is NODEJS:
        return nodejs.files(code, tools, entry, called, whole, folder)
    if not folder:
        return python.files(code, tools, entry, called)
    home = monorepos.home(whole, folder, *python.LISTS) or ""
    project = monorepos.with_lock(monorepos.inside(whole, home), whole, home)
    return python.files(code, tools, entry, called, python.Place(folder=folder, home=home, project=project))


def _all_files(own: Mapping[str, bytes], code: Code) -> Iterator[File]:
    """Return the generated and the parser's files in the order of paths."""
    sizes = {path: len(data) for path, data in own.items()}
    sizes |= {f"code/{path}": size for path, size in code.sizes.items()}
    contents = code.stream()
    for path in sorted(sizes):
        yield path, sizes[path], (own[path],) if path in own else next(contents)


def pack(
    files: Iterable[File], executable: Collection[str] = (), shared: Shared = ()
) -> tuple[str, IO[bytes]]:
    """Return the SHA-256 of all paths and contents, their borders included, and the files as a gzip tar.

    `shared` files come first, and are compressed and hashed once for all archives that begin with them.
    The tar holds no owners, times of files or anything else that differs between machines. Its only mode bit
    is whether a file is executable: the paths in `executable` are, and files that begin like scripts or
    programs, since buckets keep no modes. `files` have to be in the order of their paths. Raises
    DependencyUnavailable if a content does not have its listed size, or the disk is full.
    """
    # The caller closes it.
    spool = cast("IO[bytes]", tempfile.SpooledTemporaryFile(SPOOL_BYTES))  # noqa: SIM115
    try:
        digest = _packed(files, executable, shared, spool)
        spool.seek(0)
    except OSError as error:
        spool.close()
        raise DependencyUnavailable(f"cannot store the build context: {error.strerror}") from error
    except BaseException:
        spool.close()
        raise
    return digest, spool


def _packed(files: Iterable[File], executable: Collection[str], shared: Shared, spool: IO[bytes]) -> str:
    """Write the archive; return the hash of its files."""
    known, deflated, checksum, size = _beginning(shared)
    total, packer = known.copy(), _deflating()
    spool.write(_GZIP_HEADER + deflated)
    for block in _blocks(itertools.chain(_tar(files, executable, total), (_END,))):
        checksum, size = isal_zlib.crc32(block, checksum), size + len(block)
        spool.write(packer.compress(block))
    spool.write(packer.flush() + struct.pack("<LL", checksum, size % 2**32))
    return total.hexdigest()


@functools.lru_cache(maxsize=8)
def _beginning(files: Shared) -> tuple["hashlib._Hash", bytes, int, int]:
    """Return the hash of an archive's first files, their compressed tar, and its CRC-32 and size."""
    total, packer = hashlib.sha256(), _deflating()
    tar = b"".join(_tar(((path, len(data), (data,)) for path, data in files), (), total))
    # A full flush ends at a whole byte, and nothing after it refers to data before it.
    deflated = packer.compress(tar) + packer.flush(isal_zlib.Z_FULL_FLUSH)
    return total, deflated, isal_zlib.crc32(tar), len(tar)


def _deflating() -> "isal_zlib.Compress":
    return isal_zlib.compressobj(COMPRESSION, wbits=-isal_zlib.MAX_WBITS)


def _tar(files: Iterable[File], executable: Collection[str], total: "hashlib._Hash") -> Iterator[bytes]:
    """Return the members of a tar in pieces, and add their paths and contents to the hash."""
    for path, size, pieces in files:
        rest = _whole(path, size, pieces)
        first = next(rest, b"")
        program = path in executable or first.startswith(_PROGRAMS)
        # Other files have no mark, which keeps the hashes of images from before modes were kept.
        total.update(f"{len(path)}:{path}:{size}{'x' if program else ''}:".encode())
        yield _header(path, size, 0o755 if program else 0o644)
        for piece in itertools.chain((first,), rest):
            total.update(piece)
            yield piece
        yield bytes(-size % tarfile.BLOCKSIZE)


def _blocks(pieces: Iterable[bytes]) -> Iterator[memoryview]:
    """Return the bytes in blocks of BLOCK_BYTES, the last one smaller; each overwrites the one before."""
    block, filled = memoryview(bytearray(BLOCK_BYTES)), 0
    for piece in pieces:
        rest = memoryview(piece)
        while rest:
            taken = min(len(rest), BLOCK_BYTES - filled)
            block[filled : filled + taken] = rest[:taken]
            rest, filled = rest[taken:], filled + taken
            if filled == BLOCK_BYTES:
                yield block
                filled = 0
    yield block[:filled]


@functools.lru_cache(maxsize=1024)
def _header(path: str, size: int, mode: int) -> bytes:
    """Return a file's tar header. `tarfile` would take as long for it as compressing 10 KB."""
    if len(path) > tarfile.LENGTH_NAME or not path.isascii():
        return _whole_header(path, size, mode)
    header = bytearray(_BLANK_HEADER)
    header[: len(path)] = path.encode()
    header[100:107] = b"%07o" % mode
    header[124:135] = b"%011o" % size
    header[148:154] = b"%06o" % (sum(header) - _BLANK_SUM)
    return bytes(header)


def _whole_header(path: str, size: int, mode: int) -> bytes:
    member = tarfile.TarInfo(path)
    member.size, member.mode, member.mtime = size, mode, _MODIFIED
    return member.tobuf(tarfile.GNU_FORMAT, "utf-8")


_BLANK_HEADER: Final = _whole_header("", 0, 0)
_BLANK_SUM: Final = sum(_BLANK_HEADER[148:156]) - 8 * ord(" ")
"""The sum of a header counts its own field as spaces."""


def _whole(path: str, size: int, pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Return the pieces. Raises DependencyUnavailable if their size is not the listed one."""
    found = 0
    for piece in pieces:
        found += len(piece)
        yield piece
    if found != size:
        raise DependencyUnavailable(
            f"{path} had {size} bytes when listed but {found} when read; resend the event"
        )


def files_of(unpacked: Code, handler: str) -> Code:
    """Return the parser's files of an unpacked context, without the platform's own files."""
    folder = "" if handler == DOCKERFILE.manifest else _CODE
    return unpacked.chosen({path.removeprefix(folder): path for path in unpacked if path.startswith(folder)})


def digest_of(made: IO[bytes], handler: str) -> str:
    """Return the SHA-256 of the parser's files, equal for every release of the platform."""
    total, executable = hashlib.sha256(), set[str]()
    with tarfile.open(fileobj=made, mode="r:gz") as archive:
        for path, size, pieces in _files(archive, handler, executable):
            total.update(f"{len(path)}:{path}:{size}{'x' if path in executable else ''}:".encode())
            for piece in pieces:
                total.update(piece)
    made.seek(0)
    return total.hexdigest()


def _files(archive: tarfile.TarFile, handler: str, executable: set[str]) -> Iterator[File]:
    """Return the parser's files, and add the paths of executable ones to the set."""
    folder = "" if handler == DOCKERFILE.manifest else _CODE
    for member in archive:
        if not member.name.startswith(folder) or not (content := archive.extractfile(member)):
            continue
        path = member.name.removeprefix(folder)
        if member.mode & _EXECUTABLE:
            executable.add(path)
        yield path, member.size, iter(functools.partial(content.read, PIECE_BYTES), b"")


@contextlib.contextmanager
def files_in(kept: IO[bytes], handler: str, executable: set[str]) -> Iterator[Iterator[File]]:
    """Provide the parser's files, each to be read before the next; executable ones are added to the set.

    `handler` is the build's. Raises DependencyUnavailable.
    """
    try:
        with tarfile.open(fileobj=kept, mode="r:gz") as archive:
            yield _files(archive, handler, executable)
    except (tarfile.TarError, EOFError, OSError) as error:
        raise DependencyUnavailable(f"cannot read the build context: {error}") from error


def code_of(kept: IO[bytes], handler: str) -> IO[bytes]:
    """Return the parser's files as a gzip tar.

    `handler` is the build's. The caller closes the result. Raises DependencyUnavailable.
    """
    executable: set[str] = set()
    with files_in(kept, handler, executable) as files:
        return pack(files, executable)[1]
