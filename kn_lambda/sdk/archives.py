"""Packs the code of a deployment.

A folder may belong to a customer. Unlike the CLI, this module therefore uploads nothing outside it, follows
no symbolic link, and does not let Git read its configuration.
"""

import contextlib
import gzip
import io
import os
import tarfile
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import IO

from kn_lambda.platform_code import import_privately
from kn_lambda.sdk.errors import DeploymentFailed, InvalidRequest

_exclusions = import_privately("kn_common.uploads.exclusions")
_folders = import_privately("kn_common.uploads.folders")


def pack(
    code: Mapping[str, str | bytes] | bytes | IO[bytes] | os.PathLike[str],
    on_excluded: Callable[[str], object] = lambda message: None,
    find_handler: Callable[[Path], str] = lambda folder: "",
) -> bytes:
    """Return an archive of files or of a folder. An archive is returned as it is.

    `on_excluded` receives the message that lists a folder's excluded files. `find_handler` returns the
    handler that is declared for a folder. Raises InvalidRequest and DeploymentFailed.
    """
    try:
        if not isinstance(code, Mapping | os.PathLike):
            content = code.read() if hasattr(code, "read") else code
            if not isinstance(content, bytes | bytearray | memoryview):
                raise InvalidRequest(
                    f"invalid code of type {type(code).__name__}; allowed: a string, files by path, bytes, a "
                    "binary file or a Path"
                )
            if not content:
                raise InvalidRequest("the archive is empty; if it is an open file, call seek(0) first")
            return bytes(content)
        if isinstance(code, os.PathLike) and not Path(code).is_dir():
            return Path(code).read_bytes()
        buffer = io.BytesIO()
        # Without the time of packing, the same code is stored only once.
        with (
            gzip.GzipFile(fileobj=buffer, mode="wb", mtime=0) as compressed,
            tarfile.open(fileobj=compressed, mode="w") as archive,
        ):
            if isinstance(code, Mapping):
                _add_files(archive, code)
            else:
                _add_folder(archive, Path(code), on_excluded, find_handler)
    except (OSError, ValueError) as error:
        raise InvalidRequest(f"cannot read the code: {error}") from error
    return buffer.getvalue()


def _add_files(archive: tarfile.TarFile, files: Mapping[str, str | bytes]) -> None:
    for name, content in files.items():
        if not (isinstance(name, str) and isinstance(content, str | bytes | bytearray | memoryview)):
            raise InvalidRequest(
                f"invalid file {name!r}; allowed: a string as path, and a string or bytes as content"
            )
        member, data = tarfile.TarInfo(name), content.encode() if isinstance(content, str) else content
        member.size = len(data)
        archive.addfile(member, io.BytesIO(data))


def _add_folder(
    archive: tarfile.TarFile,
    root: Path,
    on_excluded: Callable[[str], object],
    find_handler: Callable[[Path], str],
) -> None:
    files = {_exclusions.normalize_nfc(path.relative_to(root).as_posix()): path for path in _list_files(root)}
    try:
        excluded = _folders.find_excluded_in_folder(root, files, lambda: find_handler(root), is_trusted=False)
    except ValueError as error:  # As for an archive, only the author of the code can fix it.
        raise DeploymentFailed(f"cannot build the function: {error}") from error
    included = [name for name in files if name not in excluded]
    for name in included:
        archive.add(files[name], name)
    if names := _exclusions.summarize_paths(excluded, included):
        on_excluded(_exclusions.describe_excluded(_exclusions.join_names(names)))


def _list_files(folder: Path) -> Iterator[Path]:
    """Yield files and links. The control plane would discard the skipped folders, which can be large."""
    for path in sorted(folder.iterdir()):
        if path.name in (".git", "__pycache__"):
            continue
        if path.is_symlink() or not path.is_dir():
            yield path
        elif not (path / "pyvenv.cfg").exists():
            yield from _list_files(path)


def read_handler(folder: Path) -> str:
    """Return the handler in a folder's function.yaml, or "". The control plane reports an invalid file."""
    import yaml

    for path in (folder / "function.yaml", folder / "function.yml"):
        with contextlib.suppress(LookupError, TypeError, RecursionError, yaml.YAMLError):
            if path.is_file() and not path.is_symlink():
                handler = yaml.safe_load(path.read_bytes())["spec"]["runtime"]["handler"]
                return handler if isinstance(handler, str) else ""
    return ""
