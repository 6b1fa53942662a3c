"""Packs the code of a deployment.

A folder may belong to a customer. Unlike the CLI, this module therefore reads nothing outside it, follows no
symbolic link, and does not run Git.
"""

import gzip
import io
import json
import os
import tarfile
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import IO

from pathspec import GitIgnoreSpec

from kn_lambda.project.ignore_patterns import ENV_FILE_PATTERNS, FUNCIGNORE, GITIGNORE, compile_patterns
from kn_lambda.sdk.errors import InvalidRequest

_Rules = list[tuple[Path, GitIgnoreSpec]]
"""Patterns with the folder that they are relative to. The first match decides."""


def pack(
    code: Mapping[str, str | bytes] | bytes | IO[bytes] | os.PathLike[str],
    on_excluded: Callable[[str], object] = lambda path: None,
) -> bytes:
    """Return an archive of files or of a folder. An archive is returned as it is. Raises InvalidRequest.

    `on_excluded` receives each path that an ignore file excludes.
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
                _add_folder(archive, Path(code), on_excluded)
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


def _add_folder(archive: tarfile.TarFile, root: Path, on_excluded: Callable[[str], object]) -> None:
    defaults = compile_patterns((".git", "__pycache__", *ENV_FILE_PATTERNS))
    overrides = [*_read_rules(root / FUNCIGNORE), (root, defaults)]

    def add(folder: Path, inherited: _Rules) -> None:
        rules = [*_read_rules(folder / GITIGNORE), *inherited]
        for path in sorted(folder.iterdir()):
            is_folder = not path.is_symlink() and path.is_dir()
            if _is_ignored(path, "/" * is_folder, [*overrides, *rules]):
                if not _is_ignored(path, "/" * is_folder, [(root, defaults)]):
                    on_excluded(path.relative_to(root).as_posix() + "/" * is_folder)
                continue
            if not is_folder:
                archive.add(path, path.relative_to(root).as_posix())
            elif not (path / "pyvenv.cfg").exists():
                add(path, rules)

    add(root, [])


def _read_rules(path: Path) -> _Rules:
    if path.is_symlink() or not path.is_file():
        return []
    content = path.read_bytes()  # Windows PowerShell writes UTF-16.
    text = content.decode(json.detect_encoding(content), "replace")
    return [(path.parent, compile_patterns(text.splitlines()))]


def _is_ignored(path: Path, suffix: str, rules: _Rules) -> bool:
    matches = (spec.check_file(path.relative_to(base).as_posix() + suffix).include for base, spec in rules)
    return next((match for match in matches if match is not None), False)
