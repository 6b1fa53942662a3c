"""Lists a project's files and packs them into a reproducible archive.

Monorepos share code through symlinks. These are followed only within the Git repository, because an untrusted
clone could link to the user's keys.

An ignored file is included if it is referenced by the handler, `main` or `exports` of package.json,
requirements.txt, pyproject.toml, go.mod, `//go:embed` or a Dockerfile. A referenced folder is included
entirely, except for files that are ignored by name (`*.pem`).
"""

import contextlib
import gzip
import hashlib
import os
import posixpath
import stat
import tarfile
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from automation.errors import InvalidEvent
from automation.source.code import Code, Member, in_memory
from automation.source.handler_files import is_support_file, package_main
from automation.source.ignored_files import select_source_files
from automation.source.limits import parent_folders
from automation.source.nodejs_build_scripts import build_script_name
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project import function_folders, gitignore
from kn_lambda.project.durable_functions import file_with_sdk
from kn_lambda.project.gitignore import MODULES, referenced_files
from kn_lambda.project.ignore_patterns import FUNCIGNORE
from kn_lambda.terminal.output import summarize_names

_COMPRESSION_LEVEL: Final = 6
_MAX_SHOWN: Final = 6
_SCRIPTS: Final = (".ts", ".mts", ".cts", ".tsx", ".js", ".mjs", ".cjs", ".jsx")
_MTIME_TOLERANCE_SECONDS: Final = 10
"""Git writes files in arbitrary order, and a large checkout takes some time."""


@dataclass(frozen=True)
class Contents:
    """A project's files by path, and the names of excluded files and folders/."""

    files: Mapping[str, Path]
    left_out: Sequence[str] = ()
    linked: Sequence[str] = ()
    """Symlinked folders whose files are included."""
    foreign: Sequence[str] = ()
    """Symlinks to external files, which are excluded."""
    sent_before: Sequence[str] = ()
    """Ignored files that are included because the deployed function has them."""
    durable: str = ""
    """The file that makes the function durable, if any."""
    package_notices: Sequence[str] = ()
    """The `notices` of each included monorepo package."""

    @property
    def notices(self) -> str:
        """Messages about excluded and outdated files, one line per reason. Empty if there are none."""
        reasons = {
            f"to include a file, add the line !NAME to {FUNCIGNORE}": self.left_out,
            "links are followed only within the same Git repository; copy the files instead": self.foreign,
        }
        lines = [
            f"excluded: {summarize_names(names)} ({remedy})" for remedy, names in reasons.items() if names
        ]
        if self.sent_before:
            names, first = ", ".join(self.sent_before), self.sent_before[0]
            lines.append(
                f"included because the deployed function has them: {names} (in {FUNCIGNORE}, add the line "
                f"{first} to exclude it or !{first} to include it)"
            )
        return "\n".join(filter(None, [*lines, stale_build_warning(self.files)]))


def list_files(folder: Path, handler: str = "") -> Mapping[str, Path]:
    """Return the files of `collect_contents`. Raises CommandError."""
    return collect_contents(folder, handler).files


def read_code(files: Mapping[str, Path]) -> Code:
    """Return a project's files with their content."""
    return in_memory({name: path.read_bytes() for name, path in files.items()})


def collect_contents(
    folder: Path,
    handler: str = "",
    *,
    is_function: bool = True,
    running: Callable[[], Collection[str]] = tuple,
) -> Contents:
    """Return the project's files, without those that the control plane or ignore files exclude.

    `handler` is the function's handler, if known. `running` returns the deployed function's files, which stay
    included unless `.funcignore` lists them.

    Raises CommandError. With `is_function`, a folder that contains several functions is also an error.
    """
    if folder.is_file():
        return Contents({folder.name: folder})
    _scan_folder(listing := _Listing(), folder, {folder.resolve()})
    members = {
        path.relative_to(folder).as_posix(): Member(size=size, place=str(path))
        for path, size in listing.sizes.items()
    }
    links = [path.relative_to(folder).as_posix() for path in listing.followed]
    try:
        code = select_source_files(
            Code(members, lambda selected: iter([(_read_file(Path(member.place)),) for member in selected]))
        )
        excluded = _excluded_files(
            folder, code, {member.place: name for name, member in members.items()}, links, handler
        )
        undecided = excluded - gitignore.funcignore_decisions(folder, excluded).keys()
        sent_before = undecided.intersection(running()) if undecided else set()
        excluded -= sent_before
        code = code.subset({path: path for path in sorted(code) if path not in excluded})
        external = [path for path, member in code.members.items() if Path(member.place) in listing.others]
        code = code.subset({path: path for path in code if path not in external})
        if is_function:
            function_folders.reject_parent_folder(folder, code, handler)
    except InvalidEvent as error:
        raise CommandError("; ".join([error.message, *error.details]), Exit.USAGE_ERROR) from error
    excluded_names = _summarize_paths(excluded, code)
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
    linked = [
        link for link in links if any(path.startswith(f"{gitignore.normalize_nfc(link)}/") for path in files)
    ]
    retained = _summarize_paths(sent_before, code.members.keys() - sent_before)
    return Contents(files, excluded_names, linked, external, retained, file_with_sdk(code, handler))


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
    repository = gitignore.repository_of(resolved)
    for path, status in _stat_tree(folder):
        is_folder = stat.S_ISDIR(status.st_mode)
        if not is_folder:
            listing.sizes[path] = status.st_size
        if stat.S_ISLNK(status.st_mode) or not path.is_symlink() or (is_folder and MODULES in path.parts):
            continue
        target = path.resolve()
        is_same_repository = repository is not None and repository == gitignore.repository_of(target)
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


def _excluded_files(
    folder: Path, code: Code, names: Mapping[str, str], links: Collection[str], handler: str
) -> set[str]:
    """Return the files to exclude. `names` maps each file's location to its name on disk.

    `.funcignore` takes precedence. Files that Git ignores are excluded unless the function needs them.
    """
    files = {path: Path(member.place) for path, member in code.members.items()}
    path_by_name = {
        gitignore.normalize_nfc(names[member.place]): path for path, member in code.members.items()
    }
    folder = folder.resolve()
    git_ignored = {
        path_by_name[name]
        for name in gitignore.ignored_by_git(folder, path_by_name.keys(), names.values(), links)
    }
    git_ignored -= referenced_files(folder, files, git_ignored, handler)
    if packages := {path for path in git_ignored if MODULES in path.split("/")}:
        # Only a Node.js build installs these packages.
        included = code.subset({path: path for path in code if path not in git_ignored})
        detection = function_folders.try_detect(included, handler)
        git_ignored -= packages if detection and detection.language.name == "nodejs" else set()
    decisions, ignored = (
        gitignore.funcignore_decisions(folder, files),
        git_ignored | gitignore.env_files(files),
    )
    return {path for path in files if not decisions.get(path, path not in ignored)}


def _summarize_paths(excluded: Collection[str], included: Collection[str]) -> list[str]:
    """Return the excluded names. A folder without included files is listed as one entry."""
    excluded_folders = parent_folders(excluded) - parent_folders(included)
    return sorted(
        {f"{folder}/" for folder in excluded_folders if posixpath.dirname(folder) not in excluded_folders}
        | {path for path in excluded if posixpath.dirname(path) not in excluded_folders}
    )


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
            member.size = path.stat().st_size
            member.mode = 0o755 if path.stat().st_mode & 0o100 else 0o644
            with path.open("rb") as content:
                archive.addfile(member, content)
    with target.open("rb") as written:
        return hashlib.file_digest(written, "sha256").hexdigest()


def stale_build_warning(files: Mapping[str, Path]) -> str:
    """Return a warning if a source file is newer than the build output, which is used as it is."""
    if "package.json" not in files:
        return ""
    package = {"package.json": files["package.json"].read_bytes()}
    built = package_main(package)
    folder = f"{built.partition('/')[0]}/"
    if built not in files or "/" not in built or not build_script_name(package):
        return ""
    newest = max(path.stat().st_mtime for name, path in files.items() if name.startswith(folder))
    newer = [
        name
        for name, path in files.items()
        if "/" in name
        and name.endswith(_SCRIPTS)
        and not name.startswith((folder, "node_modules/"))
        and not is_support_file(name)
        and path.stat().st_mtime > newest + _MTIME_TOLERANCE_SECONDS
    ]
    remedy = (
        f"run `npm run {build_script_name(package)}`, or add {folder} to {FUNCIGNORE} so that it is "
        f"generated during "
        "the build"
    )
    return f"{folder} is older than {newer[0]}: {remedy}" if newer else ""
