"""Finds the untracked files that Git ignores.

Git is queried where possible. Its ignore files are parsed directly if there is no repository, Git is not
installed, or Git rejects a repository owned by another user.
"""

import functools
import os
import posixpath
import shutil
import tempfile
from collections.abc import Callable, Collection, Iterable, Iterator
from pathlib import Path
from typing import Final

from .exclusions import GITIGNORE, normalize_nfc, split_lines
from .git_commands import run_git
from .patterns import Patterns, parent_folders

GIT_DIR: Final = ".git"
_ANY_NAME: Final = "\0"
"""A file name that only match-all patterns match."""
_LIST_IGNORED: Final = ("ls-files", "-z", "--others", "--ignored", "--exclude-standard")


def ignored_by_git(
    folder: Path, paths: Collection[str], links: Collection[str] = (), *, is_trusted: bool = True
) -> tuple[set[str], bool]:
    """Return the untracked files that Git ignores, and whether it ignores the whole folder.

    Git does not follow `links` to folders, so it is queried at their targets. A folder that the user deploys
    explicitly is not excluded, even if Git ignores all of it. Git does not read the configuration of
    repositories in a folder that is not trusted. Raises OSError and ValueError.
    """
    ignored: set[str] = set()
    for prefix in ("", *(f"{link}/" for link in links)):
        names = [path.removeprefix(prefix) for path in {*paths, *links} if path.startswith(prefix)]
        ignored |= {
            prefix + name for name in _ignored_in_folder((folder / prefix).resolve(), names, is_trusted)
        }
    unlinked = {path for path in paths if not path.startswith(tuple(f"{link}/" for link in links))}
    if is_folder_ignored := bool(unlinked) and unlinked <= ignored:
        ignored = ignored - unlinked | _excluded_in_ignored_folder(folder, unlinked)
    ignored_links = tuple(f"{link}/" for link in links if link in ignored)
    return {path for path in paths if path in ignored or path.startswith(ignored_links)}, is_folder_ignored


def ignored_in_repository(repository: Path, paths: Collection[str]) -> set[str]:
    """Like `ignored_by_git`, for a few files of a large repository."""
    ignored = _split_names(
        run_git(repository, "check-ignore", "-z", "--stdin", text="\0".join(paths), also=1)
    )
    return _ignored_by_patterns(repository, paths, repository) if ignored is None else set(ignored)


def _ignored_in_folder(folder: Path, paths: Collection[str], is_trusted: bool) -> set[str]:
    ignored: set[str] = set()
    nested = (f"{name}/" for name in parent_folders(paths) if (folder / name / GIT_DIR).exists())
    for prefix in ("", *nested):
        listed: Iterable[str] | None = _list_ignored(folder / prefix, is_trusted)
        if listed is None:
            names = [path.removeprefix(prefix) for path in paths if path.startswith(prefix)]
            listed = _ignored_by_patterns(folder / prefix, names, folders_up_to_root(folder / prefix)[-1])
        ignored |= {prefix + name for name in listed}
    return ignored & set(paths)


def _excluded_in_ignored_folder(folder: Path, paths: Collection[str]) -> set[str]:
    """Return the files to exclude from an explicitly deployed folder that Git ignores entirely."""
    matched = _ignored_by_patterns(folder, paths, folder)
    return ignored_by_name(folder, paths) | (matched if len(matched) < len(paths) else set())


def ignored_by_name(folder: Path, paths: Iterable[str], exempt_name: str = _ANY_NAME) -> set[str]:
    """Return the files that Git's patterns ignore by their own path, or by their name in any folder.

    Patterns that also match `exempt_name` are skipped.
    """

    @functools.cache
    def read(directory: Path) -> Patterns:
        lines = _patterns_for(directory)
        return Patterns(
            line for line in lines if not Patterns([posixpath.basename(line)]).is_ignored(exempt_name)
        )

    parents = folders_up_to_root(folder)
    by_name = Patterns(line for directory in reversed(parents) for line in read(directory).lines)
    return {
        path
        for path in paths
        if by_name.is_ignored(posixpath.basename(path)) or _matches(folder / path, "", parents[-1], read)
    }


def _list_ignored(folder: Path, is_trusted: bool) -> list[str] | None:
    """Return the files that Git ignores in a folder, or None if Git fails."""
    if is_trusted or not os.path.lexists(folder / GIT_DIR):
        return _split_names(run_git(folder, *_LIST_IGNORED))
    # A repository's configuration can run programs, so Git gets an empty one with the same lists of files.
    with tempfile.TemporaryDirectory() as substitute:
        run_git(Path(substitute), "init", "--bare", "--template=")
        Path(substitute, "info").mkdir()
        for name in ("index", "info/exclude"):
            if _is_plain_file(folder / GIT_DIR / name):
                shutil.copyfile(folder / GIT_DIR / name, Path(substitute, name))
        return _split_names(run_git(folder, f"--git-dir={substitute}", "--work-tree=.", *_LIST_IGNORED))


def _split_names(output: bytes | None) -> list[str] | None:
    return None if output is None else normalize_nfc(os.fsdecode(output)).split("\0")[:-1]


def _ignored_by_patterns(folder: Path, paths: Collection[str], root: Path) -> set[str]:
    """Return the files matched by the ignore files in a folder, and in its parents up to `root`."""
    read = functools.cache(lambda directory: Patterns(_patterns_for(directory)))

    @functools.cache
    def is_ignored(path: Path, suffix: str) -> bool:
        return path != root and (is_ignored(path.parent, "/") or _matches(path, suffix, root, read))

    return {path for path in paths if is_ignored(folder / path, "")}


def _matches(path: Path, suffix: str, root: Path, read: Callable[[Path], Patterns]) -> bool:
    """Return whether a file or a folder/ itself is ignored. The nearest ignore file that matches decides."""
    decisions = (
        read(directory).is_ignored(path.relative_to(directory).as_posix() + suffix)
        for directory in path.parents
        if directory.is_relative_to(root)
    )
    return next((each for each in decisions if each is not None), False)


def repository_of(folder: Path) -> Path | None:
    """Return the root of the Git repository that contains a folder, or None."""
    return next(
        (candidate for candidate in (folder, *folder.parents) if (candidate / GIT_DIR).exists()), None
    )


def folders_up_to_root(folder: Path) -> list[Path]:
    """Return a folder and its parents up to the repository root.

    Outside a repository, return only the folder.
    """
    ancestors = [folder, *folder.parents]
    return ancestors[: ancestors.index(repository_of(folder) or folder) + 1]


def _patterns_for(folder: Path) -> Iterator[str]:
    """Yield a folder's patterns, lowest precedence first. A repository root adds Git's global ones."""
    files = [folder / GITIGNORE]
    if (folder / GIT_DIR).exists():
        home = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config")
        files = [(home / "git" / "ignore").resolve(), folder / GIT_DIR / "info" / "exclude", *files]
    for path in filter(_is_plain_file, files):
        yield from split_lines(path.read_bytes(), str(path))


def _is_plain_file(path: Path) -> bool:
    """Return whether a file is reached without a symbolic link, which could lead out of its folder."""
    return path.is_file() and path.resolve() == path
