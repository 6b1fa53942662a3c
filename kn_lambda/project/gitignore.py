"""Decides which files .gitignore and .funcignore exclude from an upload.

Git is queried where possible. Its ignore files are parsed directly if there is no repository, Git is not
installed, or Git rejects a repository owned by another user.

`.funcignore` has the same name and syntax as in Knative Functions and Azure Functions. `.dockerignore`
applies only to Dockerfile builds, and the build executor reads it.

An ignored file is still uploaded if the handler, a manifest or a build references it. Build output is often
ignored, such as a `dist/` that `main` in package.json references.
"""

import os
import posixpath
import re
import unicodedata
from collections.abc import Collection, Iterable, Iterator, Mapping, Set
from fnmatch import fnmatchcase
from pathlib import Path, PurePosixPath
from typing import Final

from kn_common import textfiles
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project import git
from kn_lambda.project.ignore_patterns import ENV_FILE_PATTERNS, FUNCIGNORE, GITIGNORE, compile_patterns

_GIT_DIR: Final = ".git"
_WILDCARD_PROBE: Final = "\0"
"""A file name that only match-all patterns match."""
MODULES: Final = "node_modules"
_SOURCE_SUFFIXES: Final = (".py", ".js", ".mjs", ".cjs", ".ts", ".mts", ".cts", ".go")
_REFERENCE_PATTERNS: Final[Mapping[str, re.Pattern[str]]] = {
    "package.json": re.compile(r'"(?:main|module)"\s*:\s*"([^"]+)"|"(?:file:|link:|portal:|(?=\./))([^"*]+)'),
    "requirements*.txt": re.compile(r"(?m)^\s*--?[\w-]+[ =]*([^\s;#]+)|(?:file:)?([^\s;#=@]*/[^\s;#]+)"),
    "pyproject.toml": re.compile(
        r"\b(?:path|file|readme|version[-_]file|write[-_]to)\s*=\s*[\"']([^\"']+)",
    ),
    "go.*": re.compile(r"(?<!\S)(\.\.?/\S+)"),
    "*.go": re.compile(r"(?m)^//go:embed[ \t]+(?P<words>.+)"),
    "Dockerfile": re.compile(r"(?mi)^[ \t]*(?:COPY|ADD)[ \t]+(?P<words>.+)[ \t]\S+"),
}
"""Patterns for file references, by manifest name. The group `words` captures several references."""
_GLOB: Final = re.compile(r"[*?\[]")
_MISSING: Final = re.compile(
    r"no module named|cannot find (?:module|package)|no such file|no matching files|is not in std"
    r"|no required module provides",
    re.IGNORECASE,
)
"""Matches the errors that languages and build tools print for a missing file or module."""
_MISSING_NAME: Final = re.compile(r"['\"`]([^'\"`\n]+)['\"`]|\b(?:open|pattern|package) ([^\s:;'\"`]+)")


def funcignore_decisions(folder: Path, paths: Iterable[str]) -> dict[str, bool]:
    """Return the files that `.funcignore` excludes (False) or explicitly includes (True)."""
    spec = compile_patterns(_read_ignore_file(folder / FUNCIGNORE))
    matches = {path: spec.check_file(path).include for path in paths}
    return {path: not ignored for path, ignored in matches.items() if ignored is not None}


def env_files(paths: Iterable[str]) -> set[str]:
    """Return the files that conventionally contain secrets."""
    return set(compile_patterns(ENV_FILE_PATTERNS).match_files(paths))


def ignored_by_git(
    folder: Path, paths: Collection[str], all_paths: Collection[str], links: Collection[str]
) -> set[str]:
    """Return the untracked files that Git ignores. `all_paths` includes Git's own files.

    Git does not follow `links` to folders, so it is queried at their targets. A folder that the user deploys
    explicitly is not excluded, even if Git ignores all of it.
    """
    ignored: set[str] = set()
    for prefix in ("", *(f"{link}/" for link in links)):
        relative_paths, relative_all_paths = (
            [path.removeprefix(prefix) for path in group if path.startswith(prefix)]
            for group in ({*paths, *links}, all_paths)
        )
        ignored |= {
            f"{prefix}{path}"
            for path in _ignored_in_folder((folder / prefix).resolve(), relative_paths, relative_all_paths)
        }
    unlinked = {path for path in paths if not path.startswith(tuple(f"{link}/" for link in links))}
    if unlinked and unlinked <= ignored:
        ignored = ignored - unlinked | _excluded_in_ignored_folder(folder, unlinked)
    ignored_links = tuple(f"{link}/" for link in links if link in ignored)
    return {path for path in paths if path in ignored or path.startswith(ignored_links)}


def _ignored_in_folder(folder: Path, paths: Collection[str], all_paths: Iterable[str]) -> set[str]:
    repositories = {""} | {
        path.rpartition(_GIT_DIR)[0]
        for path in all_paths
        if path.endswith((f"/{_GIT_DIR}", f"/{_GIT_DIR}/HEAD"))
    }
    by_repository = {prefix: _list_ignored(folder / prefix) for prefix in repositories}
    ignored = {f"{prefix}{path}" for prefix, listed in by_repository.items() for path in listed or ()}
    if by_repository[""] is None:
        ignored |= _ignored_by_patterns(folder, paths, folders_up_to_root(folder))
    return ignored & set(paths)


def uploadable_files(repository: Path, paths: Iterable[Path]) -> list[Path]:
    """Return the files that are inside a repository and are not excluded from uploads."""
    inside = [path for path in paths if path.resolve().is_relative_to(repository)]
    names = {normalize_nfc(path.relative_to(repository).as_posix()): path for path in inside}
    ignored = _split_names(
        git.run(repository, "check-ignore", "-z", "--stdin", text="\0".join(names), also=1)
    )
    excluded = set(ignored if ignored is not None else _ignored_by_patterns(repository, names, [repository]))
    return [path for name, path in names.items() if name not in excluded | env_files(names)]


def _excluded_in_ignored_folder(folder: Path, paths: Collection[str]) -> set[str]:
    """Return the files to exclude from an explicitly deployed folder that Git ignores entirely."""
    matched = _ignored_by_patterns(folder, paths, [folder])
    return ignored_by_name(folder, paths) | (matched if len(matched) < len(paths) else set())


def ignored_by_name(folder: Path, paths: Iterable[str], exempt_name: str = _WILDCARD_PROBE) -> set[str]:
    """Return the files that Git's patterns ignore by name, in any folder.

    Patterns that also match `exempt_name` are skipped.
    """
    lines = [line for directory in reversed(folders_up_to_root(folder)) for line in _patterns_for(directory)]
    applicable = [
        line for line in lines if line.startswith("!") or not compile_patterns([line]).match_file(exempt_name)
    ]
    spec = compile_patterns(applicable)
    return {path for path in paths if spec.match_file(PurePosixPath(path).name)}


def _list_ignored(folder: Path) -> list[str] | None:
    """Return the files that Git ignores in a folder, or None if Git fails."""
    return _split_names(git.run(folder, "ls-files", "-z", "--others", "--ignored", "--exclude-standard"))


def _split_names(output: bytes | None) -> list[str] | None:
    return None if output is None else normalize_nfc(os.fsdecode(output)).split("\0")[:-1]


def _ignored_by_patterns(folder: Path, paths: Collection[str], parents: Iterable[Path]) -> set[str]:
    """Return the files matched by the ignore files in a folder and its parents."""
    nested = {(folder / path).parent for path in paths if PurePosixPath(path).name == GITIGNORE}
    specs = {directory: compile_patterns(_patterns_for(directory)) for directory in {*nested, *parents}}

    def is_ignored(path: Path) -> bool:
        decisions = (
            specs[directory].check_file(path.relative_to(directory).as_posix()).include
            for directory in path.parents
            if directory in specs
        )
        return next((ignored for ignored in decisions if ignored is not None), False)

    return {path for path in paths if is_ignored(folder / path)}


def repository_of(folder: Path) -> Path | None:
    """Return the root of the Git repository that contains a folder, or None."""
    return next(
        (candidate for candidate in (folder, *folder.parents) if (candidate / _GIT_DIR).exists()), None
    )


def folders_up_to_root(folder: Path) -> list[Path]:
    """Return a folder and its parents up to the repository root.

    Outside a repository, return only the folder.
    """
    ancestors = [folder, *folder.parents]
    return ancestors[: ancestors.index(repository_of(folder) or folder) + 1]


def _patterns_for(folder: Path) -> Iterator[str]:
    """Yield a folder's patterns, lowest precedence first. A repository root adds Git's global ones."""
    if (folder / _GIT_DIR).exists():
        home = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config")
        yield from _read_ignore_file(home / "git" / "ignore")
        yield from _read_ignore_file(folder / _GIT_DIR / "info" / "exclude")
    yield from _read_ignore_file(folder / GITIGNORE)


def _read_ignore_file(path: Path) -> list[str]:
    """Return the lines of an ignore file, or an empty list if it is missing. Raises CommandError."""
    try:
        return normalize_nfc(textfiles.read(path)).split("\n") if path.is_file() else []
    except (OSError, textfiles.UnreadableText) as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from error


def normalize_nfc(text: str) -> str:
    """Return a string in Unicode NFC. macOS may return file names in another form."""
    return unicodedata.normalize("NFC", text)


def referenced_files(folder: Path, files: Mapping[str, Path], ignored: Set[str], handler: str) -> set[str]:
    """Return the ignored files that are referenced, and the files that belong with them.

    `files` contains all files of the folder, including the ignored ones.
    """
    from automation.source.language_versions import VERSION_FILES
    from automation.source.limits import parent_folders

    module = handler.rpartition(":" if ":" in handler else ".")[0]
    names = {module, module.replace(".", "/")} - {""}
    # Version manager files are often ignored, but they select the runtime version.
    directories = {"", *parent_folders(files.keys() - ignored)}
    names |= {
        posixpath.join(directory, file)
        for directory in directories
        for file in sum(VERSION_FILES.values(), ())
    }
    referenced: set[str] = set()
    added = files.keys() - ignored
    while added and (remaining := ignored - referenced):
        names |= {name for path in added for name in references_in(path, files[path])}
        included = files.keys() - remaining
        visible = parent_folders(included)
        hidden = parent_folders(remaining) - visible
        added = set()
        for name in names - visible:
            file = next(
                (candidate for suffix in ("", *_SOURCE_SUFFIXES) if (candidate := name + suffix) in files), ""
            )
            if file not in included:  # A name without a file is a folder.
                added |= _related_files(folder, name, file, remaining, hidden)
        referenced |= added
    return referenced


def references_in(path: str, file: Path) -> Iterator[str]:
    """Yield the paths that a file references, if it is a manifest of the project."""
    if MODULES in path.split("/") or not file.exists():
        return
    for kind, pattern in _REFERENCE_PATTERNS.items():
        if fnmatchcase(posixpath.basename(path), kind):
            for match in pattern.finditer(file.read_text("utf-8", "replace")):
                words = match.groupdict().get("words")
                for name in words.split() if words else filter(None, match.groups()):
                    name = _GLOB.split(name.removeprefix("all:"))[0]
                    yield posixpath.normpath(posixpath.join(posixpath.dirname(path), name))


def _related_files(folder: Path, name: str, file: str, ignored: Set[str], hidden: Set[str]) -> set[str]:
    """Return the ignored files that belong with a referenced file or folder.

    `file` is empty for a folder. An ignored folder is included entirely. So is the folder of a referenced
    source file, because a module needs its siblings. Files that are ignored by name, such as `*.pem`, stay
    excluded.
    """
    if file and not file.endswith(_SOURCE_SUFFIXES):
        return {file}
    ancestors = [*map(str, reversed(PurePosixPath(name).parents[:-1])), name]
    ignored_folder = next((ancestor for ancestor in ancestors if ancestor in hidden), "")
    if ignored_folder:
        related = {path for path in ignored if path.startswith(f"{ignored_folder}/")}
    elif file:  # For example, index.js when *.js is ignored.
        suffix = posixpath.splitext(file)[1]
        related = {
            path for path in ignored if path.endswith(suffix) and posixpath.dirname(path) not in hidden
        }
    else:
        return set()
    return {file} - {""} | related - ignored_by_name(folder, related, posixpath.basename(file or name))


def remedy_for_missing(reason: str, excluded: Iterable[str]) -> str:
    """Return a remedy if an excluded file caused the failure, or an empty string otherwise."""
    if not _MISSING.search(reason):
        return ""
    missing_names = [match[1] or match[2] for match in _MISSING_NAME.finditer(reason)]
    for name in excluded:
        if any(_matches_missing(name, missing) for missing in missing_names):
            return (
                f"; {name} was excluded from the upload: add the line !{name} to {FUNCIGNORE} to "
                "include it, or pass secret values with --secret"
            )
    return ""


def _matches_missing(excluded: str, missing: str) -> bool:
    """Return whether an excluded file or folder/ is the missing path or module."""
    if excluded.endswith("/"):
        return any(f"/{excluded}" in f"/{candidate}/" for candidate in (missing, missing.replace(".", "/")))
    stem = posixpath.splitext(excluded)[0]
    names = (missing, posixpath.splitext(missing)[0], missing.replace(".", "/"))
    return any(f"/{candidate}".endswith(f"/{suffix}") for candidate in names for suffix in (excluded, stem))
