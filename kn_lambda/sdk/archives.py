"""Packs the code of a deployment.

A folder may belong to a customer. Unlike the CLI, this module therefore reads nothing outside it, follows no
symbolic link, and does not run Git.
"""

import gzip
import io
import os
import tarfile
from collections.abc import Mapping
from pathlib import Path

from pathspec import GitIgnoreSpec

from kn_lambda.project.ignore_patterns import ENV_FILE_PATTERNS, FUNCIGNORE, GITIGNORE, compile_patterns
from kn_lambda.sdk.errors import InvalidRequest

_Rules = list[tuple[Path, GitIgnoreSpec]]
"""Patterns with the folder that they are relative to. The first match decides."""


def pack(code: Mapping[str, str | bytes] | bytes | os.PathLike[str]) -> bytes:
    """Return an archive of files or of a folder. An archive is returned as it is. Raises InvalidRequest."""
    try:
        if isinstance(code, bytes):
            return code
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
                _add_folder(archive, Path(code))
    except (OSError, UnicodeError) as error:
        raise InvalidRequest(f"cannot read the code: {error}") from error
    return buffer.getvalue()


def _add_files(archive: tarfile.TarFile, files: Mapping[str, str | bytes]) -> None:
    for name, content in files.items():
        member, data = tarfile.TarInfo(name), content.encode() if isinstance(content, str) else content
        member.size = len(data)
        archive.addfile(member, io.BytesIO(data))


def _add_folder(archive: tarfile.TarFile, root: Path) -> None:
    defaults = compile_patterns((".git", "__pycache__", *ENV_FILE_PATTERNS))
    overrides = [*_read_rules(root / FUNCIGNORE), (root, defaults)]

    def add(folder: Path, inherited: _Rules) -> None:
        rules = [*_read_rules(folder / GITIGNORE), *inherited]
        for path in sorted(folder.iterdir()):
            is_folder = not path.is_symlink() and path.is_dir()
            if _is_ignored(path, "/" * is_folder, [*overrides, *rules]):
                continue
            if not is_folder:
                archive.add(path, path.relative_to(root).as_posix())
            elif not (path / "pyvenv.cfg").exists():
                add(path, rules)

    add(root, [])


def _read_rules(path: Path) -> _Rules:
    if path.is_symlink() or not path.is_file():
        return []
    return [(path.parent, compile_patterns(path.read_text("utf-8-sig").splitlines()))]


def _is_ignored(path: Path, suffix: str, rules: _Rules) -> bool:
    matches = (spec.check_file(path.relative_to(base).as_posix() + suffix).include for base, spec in rules)
    return next((match for match in matches if match is not None), False)
