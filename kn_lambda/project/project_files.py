"""Lists a project's files and packs them into a reproducible archive.

Monorepos share code through symlinks. These are followed only within the Git repository, because an untrusted
clone could link to the user's keys.
"""

import contextlib
import functools
import gzip
import hashlib
import os
import stat
import tarfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from automation.errors import InvalidEvent
from automation.source.code import Code, Member, in_memory
from automation.source.ignored_files import select_source_files
from kn_common.uploads.exclusions import FUNCIGNORE, describe_excluded, normalize_nfc, summarize_paths
from kn_common.uploads.folders import find_excluded_in_folder
from kn_common.uploads.gitignore import repository_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project import function_folders
from kn_lambda.project.durable_functions import file_with_sdk
from kn_lambda.terminal.output import summarize_names

MODULES: Final = "node_modules"
_COMPRESSION_LEVEL: Final = 6
_MAX_SHOWN: Final = 6


@dataclass(frozen=True)
class Contents:
    """A project's files by path, and the names of excluded files and folders/."""

    files: Mapping[str, Path]
    left_out: Sequence[str] = ()
    linked: Sequence[str] = ()
    """Symlinked folders whose files are included."""
    foreign: Sequence[str] = ()
    """Symlinks to external files, which are excluded."""
    durable: str = ""
    """The file that makes the function durable, if any."""
    package_notices: Sequence[str] = ()
    """The `notices` of each included monorepo package."""

    @property
    def notices(self) -> str:
        """Messages about excluded files, one line per reason. Empty if there are none."""
        lines = [describe_excluded(summarize_names(self.left_out))] if self.left_out else []
        if self.foreign:
            lines.append(
                f"excluded: {summarize_names(self.foreign)} (links are followed only within the same Git "
                "repository; copy the files instead)"
            )
        return "\n".join(lines)


def list_files(folder: Path, handler: str = "") -> Mapping[str, Path]:
    """Return the files of `collect_contents`. Raises CommandError."""
    return collect_contents(folder, handler).files


def resolve_files(paths: Iterable[Path]) -> list[Path]:
    """Return the real paths of files. Each folder is resolved once, because that reads all its parents."""
    resolve = functools.cache(Path.resolve)
    return [path.resolve() if path.is_symlink() else resolve(path.parent) / path.name for path in paths]


def read_code(files: Mapping[str, Path]) -> Code:
    """Return a project's files with their content."""
    return in_memory({name: path.read_bytes() for name, path in files.items()})


def collect_contents(folder: Path, handler: str = "", *, is_function: bool = True) -> Contents:
    """Return the project's files, without those that the control plane or ignore files exclude.

    `handler` is the function's handler, if known.

    Raises CommandError. With `is_function`, a folder that contains several functions is also an error.
    """
    if folder.is_file():
        return Contents({folder.name: folder})
    _scan_folder(listing := _Listing(), folder, {folder.resolve()})
    members = {
        path.relative_to(folder).as_posix(): Member(size=size, place=str(path))
        for path, size in listing.sizes.items()
    }
    links = [normalize_nfc(path.relative_to(folder).as_posix()) for path in listing.followed]
    try:
        code = select_source_files(
            Code(members, lambda selected: iter([(_read_file(Path(member.place)),) for member in selected]))
        )
        found = {path: Path(member.place) for path, member in code.members.items()}
        excluded = find_excluded_in_folder(folder, found, lambda: handler, links)
        code = code.subset({path: path for path in sorted(code) if path not in excluded})
        external = [path for path, member in code.members.items() if Path(member.place) in listing.others]
        code = code.subset({path: path for path in code if path not in external})
        if is_function:
            function_folders.reject_parent_folder(folder, code, handler)
    except InvalidEvent as error:
        raise CommandError("; ".join([error.message, *error.details]), Exit.USAGE_ERROR) from error
    except ValueError as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from error
    excluded_names = summarize_paths(excluded, code)
    if not code.members:
        details = (
            f"; ignored by Git or {FUNCIGNORE}: {', '.join(excluded_names[:_MAX_SHOWN])}" if excluded else ""
        )
        details += (
            f"; symbolic links to external files, which you must copy instead: {summarize_names(external)}"
            if external
            else ""
        )
        raise CommandError(f"{folder} contains no files to deploy{details}", Exit.USAGE_ERROR, "init hello")
    files = {name: Path(member.place) for name, member in code.members.items()}
    for path in files.values():
        _reject_broken_link(path)
    linked = [link for link in links if any(path.startswith(f"{link}/") for path in files)]
    return Contents(files, excluded_names, linked, external, file_with_sdk(code, handler))


@dataclass(frozen=True)
class _Listing:
    """Files and symlinks, including broken ones, with their sizes in bytes."""

    sizes: dict[Path, int] = field(default_factory=dict)
    followed: list[Path] = field(default_factory=list)
    """Symlinked folders whose files are in the listing."""
    others: set[Path] = field(default_factory=set)
    """Symlinks to external targets, which are listed like files."""


def _scan_folder(listing: _Listing, folder: Path, ancestors: set[Path]) -> None:
    """Add a folder's files to the listing. `ancestors` contains the resolved paths of its parents."""
    resolved = folder.resolve()
    repository = repository_of(resolved)
    for path, status in _stat_tree(folder):
        is_folder = stat.S_ISDIR(status.st_mode)
        if not is_folder:
            listing.sizes[path] = status.st_size
        if stat.S_ISLNK(status.st_mode) or not path.is_symlink() or (is_folder and MODULES in path.parts):
            continue
        target = path.resolve()
        is_same_repository = repository is not None and repository == repository_of(target)
        if (
            is_folder
            and is_same_repository
            and not any(ancestor.is_relative_to(target) for ancestor in ancestors)
        ):
            listing.followed.append(path)
            _scan_folder(listing, path, {*ancestors, target})
        elif is_folder or not (is_same_repository or target.is_relative_to(resolved)):
            listing.others.add(path)
            listing.sizes[path] = 0


def _stat_tree(folder: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield files, folders and broken symlinks. Pipes, sockets and devices are skipped."""
    for path in sorted(folder.rglob("*")):
        with contextlib.suppress(FileNotFoundError):  # Editors create temporary files, which may vanish here.
            try:
                status = path.stat()
            except FileNotFoundError:
                status = path.lstat()
            if stat.S_IFMT(status.st_mode) in {stat.S_IFREG, stat.S_IFLNK, stat.S_IFDIR}:
                yield path, status


def _read_file(path: Path) -> bytes:
    _reject_broken_link(path)
    return path.read_bytes()


def _reject_broken_link(path: Path) -> None:
    if path.is_symlink() and not path.exists():
        raise CommandError(f"{path} is a broken symbolic link; delete it", Exit.USAGE_ERROR)


def pack(files: Mapping[str, Path], target: Path) -> str:
    """Write a reproducible tar.gz, without owners and timestamps, and return its SHA-256."""
    with (
        target.open("wb") as raw,
        gzip.GzipFile(
            fileobj=raw, mode="wb", compresslevel=_COMPRESSION_LEVEL, mtime=0, filename=""
        ) as compressed,
        tarfile.open(fileobj=compressed, mode="w", format=tarfile.PAX_FORMAT) as archive,
    ):
        for name, path in files.items():
            member = tarfile.TarInfo(name)
            member.size = (status := path.stat()).st_size
            member.mode = 0o755 if status.st_mode & 0o100 else 0o644
            with path.open("rb") as content:
                archive.addfile(member, content)
    with target.open("rb") as written:
        return hashlib.file_digest(written, "sha256").hexdigest()
