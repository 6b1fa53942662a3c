"""Detects images that differ only in their last layer, the code, and creates that layer.

Such an image needs no build. The steps after the code may change only the image configuration, and all steps
before it must be the same. For compiled code, the program's layer follows the code. This module has few
imports, because a small program that runs next to the build monitor uses it.
"""

import datetime
import hashlib
import re
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, Final, NamedTuple, cast

from isal import isal_zlib

from automation.source import go_compilation

CODE_FOLDERS: Final = {"COPY code ./code": "app/code", "COPY code ./": "app/code"}
"""Instructions that copy the code, with its folder in the image."""
_COPY_PROGRAM: Final = re.compile(r"COPY --from=build \S+ \./(\S+)")
"""Instruction that copies a program to `app`, where `COPY code ./` has put the code."""
_CONFIG_INSTRUCTION: Final = re.compile(r"(?:ENV|USER|EXPOSE|ENTRYPOINT) .*|WORKDIR /app(?:/.*)?")
_INSTALL_SCRIPT_CHECK: Final = "RUN ! "
"""Starts the check for packages with install scripts.

It adds a layer, which `find_code_layer` detects, only if there are such packages.
"""
_WHITEOUT_PREFIX: Final = ".wh."
"""Prefix of files that mean a deletion in a layer (OCI image-spec, layer.md, "Whiteouts")."""
_CONTEXT_CODE: Final = "code/"
_GZIPPED: Final = ("tar+gzip", "tar.gzip")
_EMPTY_LAYER_DIFF_ID: Final = "sha256:5f70bf18a086007016e948b04aed3b82103a36bea41755b6cddfaf10ace3c6ef"
"""Diff ID of an empty layer. Kaniko creates one for each instruction that adds no files."""

EXIT_NOT_REPLACEABLE: Final = 3
"""Exit status of the program that replaces the layer, for NotReplaceable."""
EXIT_COMPILE_ERROR: Final = 4
"""The same program's exit status for compile errors, which a build would also report."""
MAX_REUSE_AGE: Final = datetime.timedelta(hours=24)
"""How long an image or a compiler is reused. The limit ensures that fixes arrive within a day."""
COMPILED_HASH_PREFIX: Final = "compiled-"
"""Prefix of the hash of an image with compiled code. The full hash tags the compiler cache."""
BLOCK_BYTES: Final = 256 * 1024
COMPRESSION: Final = 3
"""ISA-L compression level. The output is smaller than zlib's level 1 and takes a third as long.

Levels 1 and 2 are faster, but not reproducible: their output can depend on the compressor's memory address.
"""


@dataclass(frozen=True, kw_only=True)
class Layer:
    """A compressed layer."""

    digest: str
    size: int
    """In bytes."""
    diff_id: str
    """Digest of the layer before compression."""


class _HashingCompressor:
    """Compresses written data, and hashes it before and after compression."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file, self.size = file, 0
        self.before, self.after = hashlib.sha256(), hashlib.sha256()
        self._compressor = isal_zlib.compressobj(COMPRESSION, wbits=16 + isal_zlib.MAX_WBITS)

    def write(self, data: bytes) -> int:
        self.before.update(data)
        self._write_compressed(self._compressor.compress(data))
        return len(data)

    def _write_compressed(self, compressed: bytes) -> None:
        self.after.update(compressed)
        self.size += self._file.write(compressed)

    def finish(self) -> Layer:
        self._write_compressed(self._compressor.flush())
        digests = (f"sha256:{hasher.hexdigest()}" for hasher in (self.after, self.before))
        return Layer(digest=next(digests), diff_id=next(digests), size=self.size)


class LayerWriter:
    """Writes one layer to a file, including the parent folders of its files."""

    def __init__(self, file: IO[bytes]) -> None:
        self._output, self._folders = _HashingCompressor(file), set[str]()
        self._archive = tarfile.open(  # noqa: SIM115 - closed in `end`
            fileobj=cast("IO[bytes]", self._output),  # a stream is only written to
            mode="w|",
            bufsize=BLOCK_BYTES,
            format=tarfile.PAX_FORMAT,
        )

    def add_folder(self, path: str, mtime: int) -> None:
        """Add a folder and its parents, unless they were already added."""
        if not path or path in self._folders:
            return
        self.add_folder(path.rpartition("/")[0], mtime)
        self._folders.add(path)
        member = tarfile.TarInfo(path)
        member.type, member.mode, member.mtime = tarfile.DIRTYPE, 0o755, mtime
        self._archive.addfile(member)

    def add(self, member: tarfile.TarInfo, content: IO[bytes] | None) -> None:
        """Add a file."""
        self.add_folder(member.name.rpartition("/")[0], int(member.mtime))
        self._archive.addfile(member, content)

    def finish(self) -> Layer:
        """Close the archive and return the layer."""
        self._archive.close()
        return self._output.finish()


class NotReplaceable(Exception):
    """The last layer of an image is not the code, so a build is needed."""


class CompileError(Exception):
    """The code has an error that a build would also report."""


def base_layers_hash(dockerfile: str, wrapper: Mapping[str, bytes], code: Mapping[str, bytes]) -> str:
    """Return a hash of everything in an image except the code layer and the compiled program.

    Return "" if another step follows the code, or if a code file could be misinterpreted in a layer.
    `wrapper` and `code` are the context's files in those folders.
    """
    compilation = go_compilation.parse_compilation(dockerfile)
    lines = [*compilation.below, *compilation.image] if compilation else dockerfile.splitlines()
    copies = [number for number, line in enumerate(lines) if line in CODE_FOLDERS]
    if len(copies) != 1 or not (compilation or sum(line.startswith("FROM ") for line in lines) == 1):
        return ""
    before, after = lines[: copies[0]], lines[copies[0] + 1 :]
    if not all(
        _CONFIG_INSTRUCTION.fullmatch(line) or line.startswith(_INSTALL_SCRIPT_CHECK) for line in after
    ):
        return ""
    names = [word for line in before if line.startswith("COPY ") for word in line.split()[1:-1]]
    if any(path.rpartition("/")[2].startswith(_WHITEOUT_PREFIX) for path in code):
        return ""
    if any(path.startswith("node_modules/") for path in code) and any(
        "package.json" in name for name in names
    ):
        return ""  # They would be mixed with the installed packages.
    hasher = hashlib.sha256("\n".join(lines).encode() if compilation else dockerfile.encode())
    copied = {name.removeprefix(_CONTEXT_CODE) for name in names if name.startswith(_CONTEXT_CODE)}
    for folder, files in (("wrapper", wrapper), ("code", {path: code[path] for path in sorted(copied)})):
        for path, data in sorted(files.items()):
            hasher.update(f"{folder}/{path}:{len(data)}:".encode() + data)
    return (COMPILED_HASH_PREFIX if compilation else "") + hasher.hexdigest()


@dataclass(frozen=True, kw_only=True)
class PushedImage:
    """An image in a registry."""

    digest: str
    image_bytes: int | None
    """Compressed size, or None if it is unknown."""
    architecture: str = ""
    """Set only by a push."""


class ImageConfig(NamedTuple):
    """What an image's configuration says about how it runs."""

    command: tuple[str, ...] = ()
    """Its ENTRYPOINT and CMD."""
    architecture: str = ""
    """Empty for an index, which has an image for each of its architectures."""


def write_code_layer(context: IO[bytes], folder: str, mtime: int, file: IO[bytes]) -> Layer:
    """Write the layer with a build context's code to a file, as a build would create it.

    All files are owned by root, have the time `mtime`, and keep their modes. Raises tarfile.TarError or
    OSError.
    """
    layer = LayerWriter(file)
    layer.add_folder(folder, mtime)
    context.seek(0)
    with tarfile.open(fileobj=context, mode="r|gz", bufsize=BLOCK_BYTES) as archive:
        for member in archive:
            if member.name.startswith(_CONTEXT_CODE):
                member.name = f"{folder}/{member.name.removeprefix(_CONTEXT_CODE)}"
                member.mtime = mtime
                layer.add(member, archive.extractfile(member))
    return layer.finish()


def write_program_layer(program: Path, path: str, mtime: int, file: IO[bytes]) -> Layer:
    """Write the layer with a program to a file, as a build would make it. Raises OSError."""
    layer, member = LayerWriter(file), tarfile.TarInfo(path)
    member.mode, member.mtime, member.size = 0o755, mtime, program.stat().st_size
    with program.open("rb") as content:
        layer.add(member, content)
    return layer.finish()


def digest_of(data: bytes) -> str:
    """Return the digest of a blob."""
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def reuse_message(image: str, *, compiled: bool = False) -> str:
    """Return the log line that reports that an image was reused instead of built."""
    return (
        f"Reusing image {image} with the new code; "
        f"{('only the code is compiled' if compiled else 'no build is needed')}"
    )


class CodeLocation(NamedTuple):
    """The location of the code in an image."""

    layer: int
    """Zero-based index of the code layer."""
    folder: str
    program: str = ""
    """Path of the compiled program, which is in the next layer. Empty if there is none."""


def find_code_layer(manifest: Mapping[str, Any], config: Mapping[str, Any]) -> CodeLocation:
    """Return the code's location if only empty layers follow it. Raises NotReplaceable."""
    instructions = [
        str(step.get("created_by", "")) for step in config.get("history", ()) if not step.get("empty_layer")
    ]
    layers, diff_ids = manifest.get("layers", ()), config["rootfs"]["diff_ids"]
    if not len(instructions) == len(layers) == len(diff_ids):
        raise NotReplaceable("the image history does not match its layers")
    last = max(
        (number for number, diff_id in enumerate(diff_ids) if diff_id != _EMPTY_LAYER_DIFF_ID), default=-1
    )
    program = (
        _COPY_PROGRAM.fullmatch(instructions[last])
        if last > 0 and instructions[last - 1] == "COPY code ./"
        else None
    )
    if last < 0 or not (program or instructions[last] in CODE_FOLDERS):
        raise NotReplaceable(
            f"the last layer of the image comes from "
            f"{(instructions[last] if instructions else 'an unknown step')!r}"
        )
    if not layers[last]["mediaType"].endswith(_GZIPPED):
        raise NotReplaceable(f"the code layer has the unsupported media type {layers[last]['mediaType']}")
    if program:
        return CodeLocation(last - 1, "app", f"app/{program[1]}")
    return CodeLocation(last, CODE_FOLDERS[instructions[last]])


def config_with_layers(
    config: Mapping[str, Any], replacements: Mapping[int, Layer], created: str
) -> dict[str, Any]:
    """Return an image configuration with some layers replaced."""
    diff_ids = list(config["rootfs"]["diff_ids"])
    for number, layer in replacements.items():
        diff_ids[number] = layer.diff_id
    return {**config, "created": created, "rootfs": {**config["rootfs"], "diff_ids": diff_ids}}


def manifest_with_layers(
    manifest: Mapping[str, Any], replacements: Mapping[int, Layer], config: Mapping[str, Any]
) -> dict[str, Any]:
    """Return an image manifest with some layers and the configuration replaced."""
    layers = list(manifest["layers"])
    for number, layer in replacements.items():
        layers[number] = {**layers[number], "digest": layer.digest, "size": layer.size}
    return {**manifest, "config": {**manifest["config"], **config}, "layers": layers}
