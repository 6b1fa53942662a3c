"""The files of a project's folder, and their reproducible archive.

Monorepos share code by links. They are followed within the Git repository only: what is elsewhere on a
machine was not meant for this project, and a clone could link to the user's keys.

Ignored files are needed if the handler, `main` or `exports` of package.json, requirements.txt,
pyproject.toml, go.mod, `//go:embed` or a Dockerfile name them. An ignored folder then goes as a whole,
without files that are ignored by their own names (`*.pem`).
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
from automation.source.archives import select_source_files
from automation.source.code import Code, Member
from automation.source.handler_files import is_support_file, package_main
from automation.source.limits import parent_folders
from automation.source.nodejs_project import build_script_name
from kn_lambda import function_folders, gitignore
from kn_lambda.durable_functions import file_with_sdk
from kn_lambda.errors import CommandError, Exit
from kn_lambda.gitignore import MODULES, OWN_FILE, named_files
from kn_lambda.output import few

_LEVEL: Final = 6
_SHOWN: Final = 6
_SCRIPTS: Final = (".ts", ".mts", ".cts", ".tsx", ".js", ".mjs", ".cjs", ".jsx")
_SLACK_SECONDS: Final = 10
"""Git writes files in any order, and takes some time for many."""


@dataclass(frozen=True)
class Contents:
    """A project's files by path, and the names of files and folders/ that were left out."""

    files: Mapping[str, Path]
    left_out: Sequence[str] = ()
    linked: Sequence[str] = ()
    """Links to folders whose files are among these."""
    foreign: Sequence[str] = ()
    """Links to what is elsewhere, which are left out."""
    sent_before: Sequence[str] = ()
    """Files that would be left out if the function did not have them already."""
    durable: str = ""
    """The file by which the function is durable, if it is."""
    told_beside: Sequence[str] = ()
    """`told` of each package beside the folder whose files are among these."""

    @property
    def told(self) -> str:
        """What was left out or is old, in one line for each reason; empty if nothing is."""
        reasons = {
            f"to include a file, add the line !NAME to {OWN_FILE}": self.left_out,
            "links are followed only within the same Git repository; copy the files instead": self.foreign,
        }
        told = [f"excluded: {few(names)} ({why})" for why, names in reasons.items() if names]
        if self.sent_before:
            names, first = ", ".join(self.sent_before), self.sent_before[0]
            told.append(
                f"included because the deployed function has them: {names} (in {OWN_FILE}, add the line "
                f"{first} to exclude it or !{first} to include it)"
            )
        return "\n".join(filter(None, [*told, outdated(self.files)]))


def files_of(folder: Path, handler: str = "") -> Mapping[str, Path]:
    """Return the files of `collect_contents`. Raises CommandError."""
    return contents_of(folder, handler).files


def contents_of(
    folder: Path,
    handler: str = "",
    *,
    is_function: bool = True,
    running: Callable[[], Collection[str]] = tuple,
) -> Contents:
    """Return the project's files, without what the service ignores and what is to stay on this machine.

    `handler` is the function's, if it is known. `running` returns the files that it has now: those are sent
    on, unless `.funcignore` names them. Raises CommandError, for functions also if it is a folder of several.
    """
    if folder.is_file():
        return Contents({folder.name: folder})
    _add(found := _Listing(), folder, {folder.resolve()})
    members = {
        path.relative_to(folder).as_posix(): Member(size=size, place=str(path))
        for path, size in found.sizes.items()
    }
    links = [path.relative_to(folder).as_posix() for path in found.followed]
    try:
        code = select_source_files(
            Code(members, lambda wanted: iter([(_content(Path(each.place)),) for each in wanted]))
        )
        stay = _staying(
            folder, code, {member.place: name for name, member in members.items()}, links, handler
        )
        undecided = stay - gitignore.decided(folder, stay).keys()
        sent_before = undecided.intersection(running()) if undecided else set()
        stay -= sent_before
        code = code.subset({path: path for path in sorted(code) if path not in stay})
        foreign = [path for path, member in code.members.items() if Path(member.place) in found.others]
        code = code.subset({path: path for path in code if path not in foreign})
        if is_function:
            function_folders.refuse(folder, code, handler)
    except InvalidEvent as error:
        raise CommandError("; ".join([error.message, *error.details]), Exit.MISUSED) from error
    left_out = _summary(stay, code)
    if not code.members:
        rest = f"; ignored by Git or {OWN_FILE}: {', '.join(left_out[:_SHOWN])}" if stay else ""
        rest += (
            f"; symbolic links to external files, which you must copy instead: {few(foreign)}"
            if foreign
            else ""
        )
        raise CommandError(f"{folder} contains no files to deploy{rest}", Exit.MISUSED, "init hello")
    files = {name: Path(member.place) for name, member in code.members.items()}
    for path in files.values():
        _refuse_broken(path)
    linked = [
        link for link in links if any(path.startswith(f"{gitignore.composed(link)}/") for path in files)
    ]
    kept = _summary(sent_before, code.members.keys() - sent_before)
    return Contents(files, left_out, linked, foreign, kept, file_with_sdk(code, handler))


@dataclass(frozen=True)
class _Listing:
    """Files and links, broken ones too, with their sizes in bytes, by path."""

    sizes: dict[Path, int] = field(default_factory=dict)
    followed: list[Path] = field(default_factory=list)
    """Links to folders whose files are in the listing."""
    others: set[Path] = field(default_factory=set)
    """Links to what is elsewhere, which are in the listing like files."""


def _add(found: _Listing, folder: Path, around: set[Path]) -> None:
    """Add a folder's files; `around` are the places of the folder and of those that link to it."""
    here = folder.resolve()
    ours = gitignore.repository_of(here)
    for path, status in _statuses(folder):
        is_folder = stat.S_ISDIR(status.st_mode)
        if not is_folder:
            found.sizes[path] = status.st_size
        if stat.S_ISLNK(status.st_mode) or not path.is_symlink() or (is_folder and MODULES in path.parts):
            continue
        place = path.resolve()
        is_near = ours is not None and ours == gitignore.repository_of(place)
        if is_folder and is_near and not any(each.is_relative_to(place) for each in around):
            found.followed.append(path)
            _add(found, path, {*around, place})
        elif is_folder or not (is_near or place.is_relative_to(here)):
            found.others.add(path)
            found.sizes[path] = 0


def _statuses(folder: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield files, folders and broken links; pipes, sockets and devices are no code."""
    for path in sorted(folder.rglob("*")):
        with contextlib.suppress(FileNotFoundError):  # Editors create temporary files, which may vanish here.
            try:
                status = path.stat()
            except FileNotFoundError:
                status = path.lstat()
            if stat.S_IFMT(status.st_mode) in {stat.S_IFREG, stat.S_IFLNK, stat.S_IFDIR}:
                yield path, status


def _content(path: Path) -> bytes:
    _refuse_broken(path)
    return path.read_bytes()


def _refuse_broken(path: Path) -> None:
    if path.is_symlink() and not path.exists():
        raise CommandError(f"{path} is a broken symbolic link; delete it", Exit.MISUSED)


def _staying(
    folder: Path, code: Code, names: Mapping[str, str], links: Collection[str], handler: str
) -> set[str]:
    """Return the files that are not to be shared; `names` are those on the disk, by place.

    The function's own ignore file decides first. What Git ignores stays, unless the function needs it.
    """
    files = {path: Path(member.place) for path, member in code.members.items()}
    known = {gitignore.composed(names[member.place]): path for path, member in code.members.items()}
    folder = folder.resolve()
    by_git = {known[name] for name in gitignore.by_git(folder, known.keys(), names.values(), links)}
    by_git -= named_files(folder, files, by_git, handler)
    if packages := {path for path in by_git if MODULES in path.split("/")}:
        # The build installs none of these.
        rest = code.subset({path: path for path in code if path not in by_git})
        detected = function_folders.detected(rest, handler)
        by_git -= packages if detected and detected.language.name == "nodejs" else set()
    decided, ignored = gitignore.decided(folder, files), by_git | gitignore.settings(files)
    return {path for path in files if not decided.get(path, path not in ignored)}


def _summary(left_out: Collection[str], kept: Collection[str]) -> list[str]:
    """Return the names of what was left out: of a folder if nothing in it was kept."""
    gone = parent_folders(left_out) - parent_folders(kept)
    return sorted(
        {f"{folder}/" for folder in gone if posixpath.dirname(folder) not in gone}
        | {path for path in left_out if posixpath.dirname(path) not in gone}
    )


def pack(files: Mapping[str, Path], target: Path) -> str:
    """Write a tar, and return its SHA-256. Without owners and times equal files give an equal one."""
    with (
        target.open("wb") as raw,
        gzip.GzipFile(fileobj=raw, mode="wb", compresslevel=_LEVEL, mtime=0, filename="") as packed,
        tarfile.open(fileobj=packed, mode="w", format=tarfile.PAX_FORMAT) as archive,
    ):
        for name, path in files.items():
            member = tarfile.TarInfo(name)
            member.size = path.stat().st_size
            member.mode = 0o755 if path.stat().st_mode & 0o100 else 0o644
            with path.open("rb") as content:
                archive.addfile(member, content)
    with target.open("rb") as written:
        return hashlib.file_digest(written, "sha256").hexdigest()


def outdated(files: Mapping[str, Path]) -> str:
    """Return a sentence if a source is newer than what the project's build wrote, which is used as it is."""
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
        and path.stat().st_mtime > newest + _SLACK_SECONDS
    ]
    remedy = (
        f"run `npm run {build_script_name(package)}`, or add {folder} to {OWN_FILE} so that it is generated during "
        "the build"
    )
    return f"{folder} is older than {newer[0]}: {remedy}" if newer else ""
