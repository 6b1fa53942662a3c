"""Says whether an image differs from an earlier one in its last files only, the code, and makes their layer.

Such an image needs no build. Steps after the code's may change the image's configuration only, and everything
before it has to be the same. Where the code is compiled, the program follows it. Little is imported here, as
a small program beside a build's monitor uses it.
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

from automation.source import go

PLACES: Final = {"COPY code ./code": "app/code", "COPY code ./": "app/code"}
"""Instructions that copy the code, with its folder in the image."""
_PROGRAM: Final = re.compile(r"COPY --from=build \S+ \./(\S+)")
"""Instruction that copies a program to `app`, where `COPY code ./` has put the code."""
_SETTINGS: Final = re.compile(r"(?:ENV|USER|EXPOSE|ENTRYPOINT) .*|WORKDIR /app(?:/.*)?")
_SEARCH: Final = "RUN ! "
"""Begins the search for packages with install scripts. It leaves a layer, which `place_of_code` finds, only
where there are some."""
_DELETION: Final = ".wh."
"""Prefix of files that mean a deletion in a layer (OCI image-spec, layer.md, "Whiteouts")."""
_CONTEXT_CODE: Final = "code/"
_GZIPPED: Final = ("tar+gzip", "tar.gzip")
_NO_FILES: Final = "sha256:5f70bf18a086007016e948b04aed3b82103a36bea41755b6cddfaf10ace3c6ef"
"""Diff id of a layer without files. Kaniko makes one of each instruction that has none."""

NOT_REPLACEABLE: Final = 3
"""Exit status of the program that replaces the layer, for NotReplaceable."""
NOT_COMPILED: Final = 4
"""Its exit status for errors in the code, which a build would find as well."""
FRESH: Final = datetime.timedelta(hours=24)
"""Time for which an image is reused, and a compiler, so that their fixes arrive a day later at most."""
COMPILED: Final = "compiled-"
"""Begins the hash of an image whose code is compiled. The whole is the tag of the compiler's cache."""
BLOCK_BYTES: Final = 256 * 1024
_COMPRESSION: Final = 2


@dataclass(frozen=True, kw_only=True)
class Layer:
    """A compressed layer."""

    digest: str
    size: int
    """In bytes."""
    diff_id: str
    """Digest of the layer before compression."""


class _Packed:
    """Compresses what is written, and hashes it before and after."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file, self.size = file, 0
        self.before, self.after = hashlib.sha256(), hashlib.sha256()
        self._packer = isal_zlib.compressobj(_COMPRESSION, wbits=16 + isal_zlib.MAX_WBITS)

    def write(self, data: bytes) -> int:
        self.before.update(data)
        self._keep(self._packer.compress(data))
        return len(data)

    def _keep(self, packed: bytes) -> None:
        self.after.update(packed)
        self.size += self._file.write(packed)

    def end(self) -> Layer:
        self._keep(self._packer.flush())
        digests = (f"sha256:{each.hexdigest()}" for each in (self.after, self.before))
        return Layer(digest=next(digests), diff_id=next(digests), size=self.size)


class LayerWriter:
    """Writes one layer to a file, with the folders in which its files are."""

    def __init__(self, file: IO[bytes]) -> None:
        self._packed, self._made = _Packed(file), set[str]()
        self._archive = tarfile.open(  # noqa: SIM115 - closed in `end`
            fileobj=cast("IO[bytes]", self._packed),  # a stream is only written to
            mode="w|",
            bufsize=BLOCK_BYTES,
            format=tarfile.PAX_FORMAT,
        )

    def add_folder(self, path: str, when: int) -> None:
        """Add a folder and those that it is in, unless they are there."""
        if not path or path in self._made:
            return
        self.add_folder(path.rpartition("/")[0], when)
        self._made.add(path)
        member = tarfile.TarInfo(path)
        member.type, member.mode, member.mtime = tarfile.DIRTYPE, 0o755, when
        self._archive.addfile(member)

    def add(self, member: tarfile.TarInfo, content: IO[bytes] | None) -> None:
        """Add a file."""
        self.add_folder(member.name.rpartition("/")[0], int(member.mtime))
        self._archive.addfile(member, content)

    def end(self) -> Layer:
        """Return the layer, which is whole now."""
        self._archive.close()
        return self._packed.end()


class NotReplaceable(Exception):
    """The last files of an image are not the code, so that a build is needed."""


class NotCompiled(Exception):
    """The code has an error that a build would find as well."""


def below_code(dockerfile: str, wrapper: Mapping[str, bytes], code: Mapping[str, bytes]) -> str:
    """Return a hash of all that an image has but its last layer, the code, and the program of it.

    Empty: another step follows the code, or a file of the code could be mistaken there. `wrapper` and `code`
    are the context's files in these folders.
    """
    compiled = go.compilation_of(dockerfile)
    lines = [*compiled.below, *compiled.image] if compiled else dockerfile.splitlines()
    copies = [number for number, line in enumerate(lines) if line in PLACES]
    if len(copies) != 1 or not (compiled or sum(line.startswith("FROM ") for line in lines) == 1):
        return ""
    before, after = lines[: copies[0]], lines[copies[0] + 1 :]
    if not all(_SETTINGS.fullmatch(line) or line.startswith(_SEARCH) for line in after):
        return ""
    names = [word for line in before if line.startswith("COPY ") for word in line.split()[1:-1]]
    if any(path.rpartition("/")[2].startswith(_DELETION) for path in code):
        return ""
    if any(path.startswith("node_modules/") for path in code) and any("package.json" in one for one in names):
        return ""  # They would lie among the installed packages.
    total = hashlib.sha256("\n".join(lines).encode() if compiled else dockerfile.encode())
    copied = {name.removeprefix(_CONTEXT_CODE) for name in names if name.startswith(_CONTEXT_CODE)}
    for folder, files in (("wrapper", wrapper), ("code", {path: code[path] for path in sorted(copied)})):
        for path, data in sorted(files.items()):
            total.update(f"{folder}/{path}:{len(data)}:".encode() + data)
    return (COMPILED if compiled else "") + total.hexdigest()


@dataclass(frozen=True, kw_only=True)
class Pushed:
    """An image in a registry."""

    digest: str
    image_bytes: int | None
    """Compressed size; None: not known."""


def code_layer(context: IO[bytes], place: str, when: int, file: IO[bytes]) -> Layer:
    """Write the layer with the code of a build context to a file, as a build would make it.

    All is root's and has the time `when`; modes are those of the context. Raises tarfile.TarError, OSError.
    """
    layer = LayerWriter(file)
    layer.add_folder(place, when)
    context.seek(0)
    with tarfile.open(fileobj=context, mode="r|gz", bufsize=BLOCK_BYTES) as old:
        for member in old:
            if member.name.startswith(_CONTEXT_CODE):
                member.name = f"{place}/{member.name.removeprefix(_CONTEXT_CODE)}"
                member.mtime = when
                layer.add(member, old.extractfile(member))
    return layer.end()


def program_layer(program: Path, place: str, when: int, file: IO[bytes]) -> Layer:
    """Write the layer with a program to a file, as a build would make it. Raises OSError."""
    layer, member = LayerWriter(file), tarfile.TarInfo(place)
    member.mode, member.mtime, member.size = 0o755, when, program.stat().st_size
    with program.open("rb") as content:
        layer.add(member, content)
    return layer.end()


def digest_of(data: bytes) -> str:
    """Return the digest of a blob."""
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def told(image: str, *, compiled: bool = False) -> str:
    """Return the line by which logs say that nothing was built, but for a program."""
    return (
        f"Reusing image {image} with the new code; "
        f"{('only the code is compiled' if compiled else 'no build is needed')}"
    )


class CodePlace(NamedTuple):
    """Where an image has the code."""

    layer: int
    """Number of its layer, from 0."""
    folder: str
    program: str = ""
    """Path of the program that is compiled of it, which is the next layer; empty: there is none."""


def place_of_code(manifest: Mapping[str, Any], config: Mapping[str, Any]) -> CodePlace:
    """Return where an image has the code, if no other layer with files follows it. Raises NotReplaceable."""
    made = [
        str(step.get("created_by", "")) for step in config.get("history", ()) if not step.get("empty_layer")
    ]
    layers, diff_ids = manifest.get("layers", ()), config["rootfs"]["diff_ids"]
    if not len(made) == len(layers) == len(diff_ids):
        raise NotReplaceable("the image history does not match its layers")
    last = max((number for number, diff_id in enumerate(diff_ids) if diff_id != _NO_FILES), default=-1)
    program = _PROGRAM.fullmatch(made[last]) if last > 0 and made[last - 1] == "COPY code ./" else None
    if last < 0 or not (program or made[last] in PLACES):
        raise NotReplaceable(
            f"the last layer of the image comes from {(made[last] if made else 'an unknown step')!r}"
        )
    if not layers[last]["mediaType"].endswith(_GZIPPED):
        raise NotReplaceable(f"the code layer has the unsupported media type {layers[last]['mediaType']}")
    if program:
        return CodePlace(last - 1, "app", f"app/{program[1]}")
    return CodePlace(last, PLACES[made[last]])


def with_layers(config: Mapping[str, Any], changed: Mapping[int, Layer], created: str) -> dict[str, Any]:
    """Return an image's configuration with other layers in the places of some."""
    diff_ids = list(config["rootfs"]["diff_ids"])
    for number, layer in changed.items():
        diff_ids[number] = layer.diff_id
    return {**config, "created": created, "rootfs": {**config["rootfs"], "diff_ids": diff_ids}}


def with_parts(
    manifest: Mapping[str, Any], changed: Mapping[int, Layer], config: Mapping[str, Any]
) -> dict[str, Any]:
    """Return an image's manifest with other layers in the places of some, and another configuration."""
    layers = list(manifest["layers"])
    for number, layer in changed.items():
        layers[number] = {**layers[number], "digest": layer.digest, "size": layer.size}
    return {**manifest, "config": {**manifest["config"], **config}, "layers": layers}
