"""Keeps a compiler in the registry, with all that it has compiled below the code.

Where only code has changed, that is compiled with it in seconds, by the steps of its Dockerfile and without
the compiler's image.

`python -m automation.adapters.compiler_cache IMAGE` runs beside the executor of a build. If IMAGE is missing
or old, it makes the folder into which the build packs its compiler (see `source.go`), and pushes what it
finds there. IMAGE is an ordinary one, which every registry takes, but no container runs it.
"""

import datetime
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from isal import isal_zlib

from automation.adapters.registry_client import ImageName, Repository, repository_of
from automation.errors import DependencyUnavailable
from automation.source import go
from automation.source.go import COMPILER_FOLDERS, PACKED, WHOLE
from automation.source.image_layers import FRESH, Layer, LayerWriter, NotCompiled, NotReplaceable

if TYPE_CHECKING or sys.version_info >= (3, 11, 4):
    import tarfile
else:  # the `data` filter came with that version
    from backports import tarfile

_RENEWED: Final = FRESH / 2
"""Age from which a build keeps its compiler anew."""
_MOST_BYTES: Final = 1024**3
"""Of the packed folders. To fetch more takes longer than a build."""
_LOOKS_SECONDS: Final = 0.2
_TOOLS: Final = ("asm", "compile", "link")
_NEEDLESS: Final = {
    "GOROOT": ("api/", "bin/gofmt", "doc/", "misc/", "src/cmd/", "test/"),
    "GOMODCACHE": ("cache/vcs/",),
}
_MEDIA_TYPE: Final = "application/vnd.oci.image"
_IN_THE_CODE: Final = re.compile(r"^\S+\.go:\d+:\d+: (?!.*GOPROXY=off)", re.MULTILINE)
"""An error at a place of the code. With what is kept no module can be fetched, which a build may do."""
_OFFLINE: Final = {"GOENV": "off", "GOPROXY": "off", "GOTOOLCHAIN": "local"}


def keep(repository: Repository, tag: str, folder: Path) -> None:
    """Push the packed folders of a compiler. Raises DependencyUnavailable, OSError and tarfile.TarError."""
    layers = [_push(repository, folder / name) for name in COMPILER_FOLDERS]
    config = {
        "created": datetime.datetime.now(datetime.UTC).isoformat(),
        "architecture": "unknown",
        "os": "linux",
        "config": {},
        "rootfs": {"type": "layers", "diff_ids": [layer.diff_id for layer in layers]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": f"{_MEDIA_TYPE}.manifest.v1+json",
        "config": {"mediaType": f"{_MEDIA_TYPE}.config.v1+json", **repository.push_config(config)},
        "layers": [
            {"mediaType": f"{_MEDIA_TYPE}.layer.v1.tar+gzip", "digest": layer.digest, "size": layer.size}
            for layer in layers
        ],
    }
    repository.push_manifest(tag, manifest)


def unpacked(image: str, folder: Path, environ: Mapping[str, str]) -> Mapping[str, str]:
    """Unpack a kept compiler into a folder; return the variables that tell it where its parts are.

    Raises DependencyUnavailable.
    """
    repository = repository_of(image, environ)
    manifest = fresh(repository, ImageName.parse(image).tag, FRESH)
    if manifest is None:
        raise DependencyUnavailable("no compiler was cached in the last 24 hours")
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda layer: _unpack(repository, layer["digest"], folder), manifest["layers"]))
    return {name: str(folder / name) for name in COMPILER_FOLDERS}


def fresh(repository: Repository, tag: str, most: datetime.timedelta) -> dict[str, Any] | None:
    """Return the manifest of a kept compiler that is younger than this. Raises DependencyUnavailable."""
    manifest = repository.manifest(tag)
    if manifest is None:
        return None
    created = datetime.datetime.fromisoformat(repository.config(manifest)["created"])
    return manifest if datetime.datetime.now(datetime.UTC) - created < most else None


def compiled(context: Path, folder: Path, tools: Mapping[str, str]) -> Path:
    """Return the program that a build context gives, made in a new folder.

    `tools` are the variables of the kept compiler. Raises NotCompiled, NotReplaceable and
    DependencyUnavailable.
    """
    files, place = folder / "context", folder / "build"
    try:
        with tarfile.open(context) as archive:
            archive.extractall(files, filter="data")
        steps = go.compilation_of((files / "Dockerfile").read_text())
        if steps is None:
            raise NotReplaceable("the build has steps other than compilation")
        for source, target in steps.copies:
            shutil.copytree(files / source, place / target, dirs_exist_ok=True)
        paths = {"PATH": f"{tools['GOROOT']}/bin:/usr/local/bin:/usr/bin:/bin", "HOME": str(folder)}
        done = subprocess.run(
            ["sh", "-c", steps.command],
            cwd=place,
            env={**steps.variables, **tools, **paths, **_OFFLINE},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            check=False,
        )
    except (tarfile.TarError, EOFError, OSError) as error:
        raise DependencyUnavailable(f"cannot compile the code in this container: {error}") from error
    print(done.stdout, end="", flush=True)  # noqa: T201 - the build's log
    if done.returncode:
        if _IN_THE_CODE.search(done.stdout):
            raise NotCompiled(f"exit status {done.returncode}")
        raise DependencyUnavailable(f"the compiler exited with status {done.returncode}")
    return place / steps.program


def _push(repository: Repository, packed: Path) -> Layer:
    """Push a packed folder without what compiling does not need."""
    with tempfile.TemporaryFile() as file, tarfile.open(packed) as folder:
        layer = LayerWriter(file)
        for member in sorted(folder.getmembers(), key=lambda member: member.name):
            path = member.name.removeprefix("./")
            if member.isfile() and _is_needed(packed.name, path):
                member.name, member.mode = f"{packed.name}/{path}", 0o755 if member.mode & 0o100 else 0o644
                member.uid = member.gid = 0
                layer.add(member, folder.extractfile(member))
        made = layer.end()
        if not repository.has_blob(made.digest):
            repository.push_blob(made.digest, made.size, file)
        return made


def _is_needed(folder: str, path: str) -> bool:
    name = path.rpartition("/")[2]
    return not (
        path.startswith(_NEEDLESS.get(folder, ()))
        or (path.startswith("pkg/tool/") and name not in _TOOLS)
        or "/testdata/" in path
        or name.endswith(("_test.go", ".zip"))
    )


def _unpack(repository: Repository, digest: str, folder: Path) -> None:
    # Python's tarfile takes several times as long for thousands of files, and tar's gzip twice as long.
    with subprocess.Popen(["tar", "-x", "-f", "-", "-C", folder], stdin=subprocess.PIPE) as unpacking:
        assert unpacking.stdin
        packed = isal_zlib.decompressobj(wbits=16 + isal_zlib.MAX_WBITS)
        try:
            for piece in repository.pieces(digest):
                unpacking.stdin.write(packed.decompress(piece))
            unpacking.stdin.close()
        except OSError as error:
            raise DependencyUnavailable(f"cannot extract the cached compiler: {error}") from error
    if unpacking.returncode:
        raise DependencyUnavailable(
            f"cannot extract the cached compiler: tar exited with status {unpacking.returncode}"
        )


def main(image: str, environ: Mapping[str, str], ended: threading.Event) -> None:
    """Keep the compiler of the build beside this, if that is wanted. Raises what `keep` raises."""
    repository, tag = repository_of(image, environ), ImageName.parse(image).tag
    if fresh(repository, tag, _RENEWED):
        return
    folder = Path(environ["BUILDER_OUTPUT"], PACKED)
    folder.mkdir()
    folder.chmod(0o777)  # the build's command may be another user's
    while not (folder / WHOLE).exists():
        if ended.wait(_LOOKS_SECONDS):
            return
    if sum((folder / name).stat().st_size for name in COMPILER_FOLDERS) < _MOST_BYTES:
        keep(repository, tag, folder)
        print(f"Cached the compiler as {image}", flush=True)  # noqa: T201


if __name__ == "__main__":
    end = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: end.set())
    try:
        main(sys.argv[1], os.environ, end)
    except (DependencyUnavailable, OSError, tarfile.TarError) as error:
        print(f"Failed to cache the compiler; the next code change needs a full build: {error}", flush=True)  # noqa: T201
    end.wait()  # Kubernetes would start it again
