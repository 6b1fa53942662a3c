"""Caches a compiler and its compiled dependencies in the registry.

When only the code changes, the cached compiler runs the Dockerfile's steps in seconds, without the compiler's
base image.

`python -m automation.adapters.compiler_cache IMAGE` runs as a sidecar of the build executor. If IMAGE is
missing or stale, it creates the folder into which the build archives its compiler (see `source.go`), and
pushes the contents. IMAGE is an ordinary image that every registry accepts, but no container runs it.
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

from automation.adapters.registry_client import ImageName, Repository
from automation.adapters.registry_credentials import create_repository_client
from automation.errors import DependencyUnavailable
from automation.source import go_compilation
from automation.source.go_compilation import COMPILER_ARCHIVES_FOLDER, COMPILER_FOLDERS, COMPLETION_MARKER
from automation.source.image_layers import MAX_REUSE_AGE, CompileError, Layer, LayerWriter, NotReplaceable
from kn_common.job_variables import BUILDER_OUTPUT

if TYPE_CHECKING or sys.version_info >= (3, 11, 4):
    import tarfile
else:  # the `data` filter was added in Python 3.11.4
    from backports import tarfile

_REFRESH_AGE: Final = MAX_REUSE_AGE / 2
"""Age at which a build refreshes the cached compiler."""
_MAX_BYTES: Final = 1024**3
"""Maximum size of the archives. Downloading more takes longer than a full build."""
_POLL_SECONDS: Final = 0.2
_TOOLS: Final = ("asm", "compile", "link")
_EXCLUDED_PATHS: Final = {
    "GOROOT": ("api/", "bin/gofmt", "doc/", "misc/", "src/cmd/", "test/"),
    "GOMODCACHE": ("cache/vcs/",),
}
_MEDIA_TYPE: Final = "application/vnd.oci.image"
_COMPILE_ERROR: Final = re.compile(r"^\S+\.go:\d+:\d+: (?!.*GOPROXY=off)", re.MULTILINE)
"""Matches an error in the user's code. Excludes missing modules, which a full build can download."""
_OFFLINE: Final = {"GOENV": "off", "GOPROXY": "off", "GOTOOLCHAIN": "local"}


def push_compiler(repository: Repository, tag: str, folder: Path) -> None:
    """Push a compiler's archives. Raises DependencyUnavailable, OSError and tarfile.TarError."""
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


def download_compiler(image: str, folder: Path, environ: Mapping[str, str]) -> Mapping[str, str]:
    """Extract a cached compiler into a folder, and return the environment variables that locate it.

    Raises DependencyUnavailable.
    """
    repository = create_repository_client(image, environ)
    manifest = fresh_manifest(repository, ImageName.parse(image).tag, MAX_REUSE_AGE)
    if manifest is None:
        raise DependencyUnavailable("no compiler was cached in the last 24 hours")
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda layer: _unpack(repository, layer["digest"], folder), manifest["layers"]))
    return {name: str(folder / name) for name in COMPILER_FOLDERS}


def fresh_manifest(repository: Repository, tag: str, max_age: datetime.timedelta) -> dict[str, Any] | None:
    """Return the cached compiler's manifest if it is younger than `max_age`.

    Raises DependencyUnavailable.
    """
    manifest = repository.manifest(tag)
    if manifest is None:
        return None
    created = datetime.datetime.fromisoformat(repository.config(manifest)["created"])
    return manifest if datetime.datetime.now(datetime.UTC) - created < max_age else None


def compile_context(context: Path, folder: Path, tools: Mapping[str, str]) -> Path:
    """Compile a build context in a new folder, and return the path of the binary.

    `tools` are the cached compiler's environment variables. Raises CompileError, NotReplaceable and
    DependencyUnavailable.
    """
    files, build_dir = folder / "context", folder / "build"
    try:
        with tarfile.open(context) as archive:
            archive.extractall(files, filter="data")
        steps = go_compilation.parse_compilation((files / "Dockerfile").read_text())
        if steps is None:
            raise NotReplaceable("the build has steps other than compilation")
        for source, target in steps.copies:
            shutil.copytree(files / source, build_dir / target, dirs_exist_ok=True)
        paths = {"PATH": f"{tools['GOROOT']}/bin:/usr/local/bin:/usr/bin:/bin", "HOME": str(folder)}
        result = subprocess.run(
            ["sh", "-c", steps.command],
            cwd=build_dir,
            env={**steps.variables, **tools, **paths, **_OFFLINE},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            check=False,
        )
    except (tarfile.TarError, EOFError, OSError) as error:
        raise DependencyUnavailable(f"cannot compile the code in this container: {error}") from error
    print(result.stdout, end="", flush=True)  # noqa: T201 - the build's log
    if result.returncode:
        if _COMPILE_ERROR.search(result.stdout):
            raise CompileError(f"exit status {result.returncode}")
        raise DependencyUnavailable(f"the compiler exited with status {result.returncode}")
    return build_dir / steps.program


def _push(repository: Repository, archive: Path) -> Layer:
    """Push an archive as a layer, without the files that compilation does not need."""
    with tempfile.TemporaryFile() as file, tarfile.open(archive) as folder:
        layer = LayerWriter(file)
        for member in sorted(folder.getmembers(), key=lambda member: member.name):
            path = member.name.removeprefix("./")
            if member.isfile() and _is_needed(archive.name, path):
                member.name, member.mode = f"{archive.name}/{path}", 0o755 if member.mode & 0o100 else 0o644
                member.uid = member.gid = 0
                layer.add(member, folder.extractfile(member))
        finished_layer = layer.finish()
        if not repository.has_blob(finished_layer.digest):
            repository.push_blob(finished_layer.digest, finished_layer.size, file)
        return finished_layer


def _is_needed(folder: str, path: str) -> bool:
    name = path.rpartition("/")[2]
    return not (
        path.startswith(_EXCLUDED_PATHS.get(folder, ()))
        or (path.startswith("pkg/tool/") and name not in _TOOLS)
        or "/testdata/" in path
        or name.endswith(("_test.go", ".zip"))
    )


def _unpack(repository: Repository, digest: str, folder: Path) -> None:
    # For thousands of files, Python's tarfile is several times slower than tar. tar's gzip is twice as slow
    # as isal.
    with subprocess.Popen(["tar", "-x", "-f", "-", "-C", folder], stdin=subprocess.PIPE) as tar_process:
        assert tar_process.stdin
        decompressor = isal_zlib.decompressobj(wbits=16 + isal_zlib.MAX_WBITS)
        try:
            for chunk in repository.stream_blob(digest):
                tar_process.stdin.write(decompressor.decompress(chunk))
            tar_process.stdin.close()
        except OSError as error:
            raise DependencyUnavailable(f"cannot extract the cached compiler: {error}") from error
    if tar_process.returncode:
        raise DependencyUnavailable(
            f"cannot extract the cached compiler: tar exited with status {tar_process.returncode}"
        )


def main(image: str, environ: Mapping[str, str], ended: threading.Event) -> None:
    """Cache the compiler of this pod's build, if needed. Raises the errors of `push_compiler`."""
    repository, tag = create_repository_client(image, environ), ImageName.parse(image).tag
    if fresh_manifest(repository, tag, _REFRESH_AGE):
        return
    folder = Path(environ[BUILDER_OUTPUT], COMPILER_ARCHIVES_FOLDER)
    folder.mkdir()
    folder.chmod(0o777)  # the build command may run as another user
    while not (folder / COMPLETION_MARKER).exists():
        if ended.wait(_POLL_SECONDS):
            return
    if sum((folder / name).stat().st_size for name in COMPILER_FOLDERS) < _MAX_BYTES:
        push_compiler(repository, tag, folder)
        print(f"Cached the compiler as {image}", flush=True)  # noqa: T201


if __name__ == "__main__":
    end = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: end.set())
    try:
        main(sys.argv[1], os.environ, end)
    except (DependencyUnavailable, OSError, tarfile.TarError) as error:
        print(f"Failed to cache the compiler; the next code change needs a full build: {error}", flush=True)  # noqa: T201
    end.wait()  # Kubernetes would restart the sidecar if it exited
