"""Files that stay on this machine: what Git ignores, and a function's own ignore file, but for what it needs.

Git is asked where it can answer. Its files are read by themselves in a folder without a repository, on a
machine without Git, or where Git refuses a repository of another user.

`.funcignore` has the name and the syntax that the command lines of Knative Functions and of Azure Functions
know. `.dockerignore` is for images of a Dockerfile: the executor of builds reads it there.

A file that Git ignores is sent all the same if the handler, a manifest or a build names it: what a build
writes is often ignored, such as the `dist/` that `main` of package.json names.
"""

import contextlib
import os
import posixpath
import re
import unicodedata
import warnings
from collections.abc import Collection, Iterable, Iterator, Mapping, Set
from fnmatch import fnmatchcase
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, Final

import textfiles
from kn_lambda import git
from kn_lambda.errors import CommandError, Exit

if TYPE_CHECKING:
    from pathspec import GitIgnoreSpec

OWN_FILE: Final = ".funcignore"
_FILE: Final = ".gitignore"
_REPOSITORY: Final = ".git"
_SETTINGS: Final = (".env*", *(f"!.env*.{kind}" for kind in ("example", "sample", "template", "dist")))
"""Files with passwords, by custom; those of the other names are there to be shared."""
_ANY: Final = "\0"
"""A file name that only patterns for all files match."""
MODULES: Final = "node_modules"
_SOURCES: Final = (".py", ".js", ".mjs", ".cjs", ".ts", ".mts", ".cts", ".go")
_NAMED: Final[Mapping[str, re.Pattern[str]]] = {
    "package.json": re.compile(r'"(?:main|module)"\s*:\s*"([^"]+)"|"(?:file:|link:|portal:|(?=\./))([^"*]+)'),
    "requirements*.txt": re.compile(r"(?m)^\s*--?[\w-]+[ =]*([^\s;#]+)|(?:file:)?([^\s;#=@]*/[^\s;#]+)"),
    "pyproject.toml": re.compile(
        r"\b(?:path|file|readme|version[-_]file|write[-_]to)\s*=\s*[\"']([^\"']+)",
    ),
    "go.*": re.compile(r"(?<!\S)(\.\.?/\S+)"),
    "*.go": re.compile(r"(?m)^//go:embed[ \t]+(?P<words>.+)"),
    "Dockerfile": re.compile(r"(?mi)^[ \t]*(?:COPY|ADD)[ \t]+(?P<words>.+)[ \t]\S+"),
}
"""How manifests name files of the project, by the manifests' names; `words` are several."""
_GLOB: Final = re.compile(r"[*?\[]")
_MISSING: Final = re.compile(
    r"no module named|cannot find (?:module|package)|no such file|no matching files|is not in std"
    r"|no required module provides",
    re.IGNORECASE,
)
"""How languages and their tools say that a file or a module is not there."""
_MISSING_NAME: Final = re.compile(r"['\"`]([^'\"`\n]+)['\"`]|\b(?:open|pattern|package) ([^\s:;'\"`]+)")


def decided(folder: Path, paths: Iterable[str]) -> dict[str, bool]:
    """Return the files that `.funcignore` leaves out (False) or asks for (True)."""
    own = _spec(_lines(folder / OWN_FILE))
    said = {path: own.check_file(path).include for path in paths}
    return {path: not ignored for path, ignored in said.items() if ignored is not None}


def settings(paths: Iterable[str]) -> set[str]:
    """Return the files that have passwords, by custom."""
    return set(_spec(_SETTINGS).match_files(paths))


def by_git(folder: Path, paths: Collection[str], others: Collection[str], links: Collection[str]) -> set[str]:
    """Return the files that Git ignores and does not track; `others` are all there, with Git's own.

    Git does not look into `links` to folders, so it is asked about these where they are. A folder that is
    ignored as a whole, and that was asked for, is not left out.
    """
    found: set[str] = set()
    for inner in ("", *(f"{link}/" for link in links)):
        within, beside = (
            [path.removeprefix(inner) for path in each if path.startswith(inner)]
            for each in ({*paths, *links}, others)
        )
        found |= {f"{inner}{path}" for path in _in_folder((folder / inner).resolve(), within, beside)}
    own = {path for path in paths if not path.startswith(tuple(f"{link}/" for link in links))}
    if own and own <= found:
        found = found - own | _inside(folder, own)
    gone = tuple(f"{link}/" for link in links if link in found)
    return {path for path in paths if path in found or path.startswith(gone)}


def _in_folder(folder: Path, paths: Collection[str], others: Iterable[str]) -> set[str]:
    repositories = {""} | {
        path.rpartition(_REPOSITORY)[0]
        for path in others
        if path.endswith((f"/{_REPOSITORY}", f"/{_REPOSITORY}/HEAD"))
    }
    answers = {inner: _answer(folder / inner) for inner in repositories}
    found = {f"{inner}{path}" for inner, answer in answers.items() for path in answer or ()}
    if answers[""] is None:
        found |= _by_patterns(folder, paths, up_to_top(folder))
    return found & set(paths)


def sent(repository: Path, paths: Iterable[Path]) -> list[Path]:
    """Return those of these files that are in a repository, and not to stay on this machine."""
    inside = [path for path in paths if path.resolve().is_relative_to(repository)]
    names = {composed(path.relative_to(repository).as_posix()): path for path in inside}
    ignored = _names(git.run(repository, "check-ignore", "-z", "--stdin", text="\0".join(names), also=1))
    left_out = set(ignored if ignored is not None else _by_patterns(repository, names, [repository]))
    return [path for name, path in names.items() if name not in left_out | settings(names)]


def _inside(folder: Path, paths: Collection[str]) -> set[str]:
    """Return the files to leave out of a folder that Git ignores as a whole, and that was asked for."""
    own = _by_patterns(folder, paths, [folder])
    return by_name(folder, paths) | (own if len(own) < len(paths) else set())


def by_name(folder: Path, paths: Iterable[str], wanted: str = _ANY) -> set[str]:
    """Return the files that Git's patterns ignore by name, wherever they are.

    Patterns that ignore a file called `wanted` as well do not count.
    """
    lines = [line for place in reversed(up_to_top(folder)) for line in _lines_of(place)]
    kept = [line for line in lines if line.startswith("!") or not _spec([line]).match_file(wanted)]
    spec = _spec(kept)
    return {path for path in paths if spec.match_file(PurePosixPath(path).name)}


def _answer(folder: Path) -> list[str] | None:
    """Return what Git ignores in a folder; None if it does not say."""
    return _names(git.run(folder, "ls-files", "-z", "--others", "--ignored", "--exclude-standard"))


def _names(printed: bytes | None) -> list[str] | None:
    return None if printed is None else composed(os.fsdecode(printed)).split("\0")[:-1]


def _by_patterns(folder: Path, paths: Collection[str], above: Iterable[Path]) -> set[str]:
    """Return the files that the patterns of the folder's files and of the folders above ignore."""
    inner = {(folder / path).parent for path in paths if PurePosixPath(path).name == _FILE}
    specs = {place: _spec(_lines_of(place)) for place in {*inner, *above}}

    def is_ignored(path: Path) -> bool:
        said = (
            specs[place].check_file(path.relative_to(place).as_posix()).include
            for place in path.parents
            if place in specs
        )
        return next((ignored for ignored in said if ignored is not None), False)

    return {path for path in paths if is_ignored(folder / path)}


def repository_of(folder: Path) -> Path | None:
    """Return the top folder of the Git repository that a folder is in."""
    return next((each for each in (folder, *folder.parents) if (each / _REPOSITORY).exists()), None)


def up_to_top(folder: Path) -> list[Path]:
    """Return the folders from this one up to the top of its repository; only this one if there is none."""
    above = [folder, *folder.parents]
    return above[: above.index(repository_of(folder) or folder) + 1]


def _lines_of(folder: Path) -> Iterator[str]:
    """Yield the patterns for a folder, the weakest first; a repository has some beside its files."""
    if (folder / _REPOSITORY).exists():
        home = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config")
        yield from _lines(home / "git" / "ignore")
        yield from _lines(folder / _REPOSITORY / "info" / "exclude")
    yield from _lines(folder / _FILE)


def _lines(path: Path) -> list[str]:
    """Return the lines of an ignore file; none if it is not there. Raises CommandError."""
    try:
        return composed(textfiles.read(path)).split("\n") if path.is_file() else []
    except (OSError, textfiles.UnreadableText) as error:
        raise CommandError(str(error), Exit.MISUSED) from error


def composed(text: str) -> str:
    """Return a text as code has its names: macOS may tell them in another form."""
    return unicodedata.normalize("NFC", text)


def _spec(lines: Iterable[str]) -> "GitIgnoreSpec":
    """Return the patterns of these lines without invalid ones, which Git skips too."""
    from pathspec import GitIgnoreSpec
    from pathspec.patterns.gitignore.spec import GitIgnoreSpecPattern

    patterns = []
    for line in lines:
        with contextlib.suppress(ValueError, re.error), warnings.catch_warnings(action="ignore"):
            patterns.append(GitIgnoreSpecPattern(line))
    return GitIgnoreSpec(patterns)


def named_files(folder: Path, files: Mapping[str, Path], ignored: Set[str], handler: str) -> set[str]:
    """Return the ignored files that are named, and those that belong to them.

    `files` are all files of the folder, with the ignored ones.
    """
    from automation.source.language_versions import VERSION_FILES
    from automation.source.limits import parent_folders

    module = handler.rpartition(".")[0]
    names = {module, module.replace(".", "/")} - {""}
    # Common ignore files have those of version managers, which name the version to build on.
    places = {"", *parent_folders(files.keys() - ignored)}
    names |= {posixpath.join(place, file) for place in places for file in sum(VERSION_FILES.values(), ())}
    found: set[str] = set()
    new = files.keys() - ignored
    while new and (rest := ignored - found):
        names |= {name for path in new for name in named_in(path, files[path])}
        there = files.keys() - rest
        visible = parent_folders(there)
        hidden = parent_folders(rest) - visible
        new = set()
        for name in names - visible:
            file = next((each for end in ("", *_SOURCES) if (each := name + end) in files), "")
            if file not in there:  # also without a file: a folder
                new |= _belonging(folder, name, file, rest, hidden)
        found |= new
    return found


def named_in(path: str, file: Path) -> Iterator[str]:
    """Yield the paths that a file names, if it is a manifest of the project."""
    if MODULES in path.split("/") or not file.exists():
        return
    for kind, pattern in _NAMED.items():
        if fnmatchcase(posixpath.basename(path), kind):
            for match in pattern.finditer(file.read_text("utf-8", "replace")):
                words = match.groupdict().get("words")
                for name in words.split() if words else filter(None, match.groups()):
                    name = _GLOB.split(name.removeprefix("all:"))[0]
                    yield posixpath.normpath(posixpath.join(posixpath.dirname(path), name))


def _belonging(folder: Path, name: str, file: str, ignored: Set[str], hidden: Set[str]) -> set[str]:
    """Return the ignored files that go with a named file, or with a named folder if `file` is empty.

    An ignored folder goes as a whole, and so does the one that a named source file is in: a module needs
    others. Files that are ignored by their own names, such as `*.pem`, do not go with them.
    """
    if file and not file.endswith(_SOURCES):
        return {file}
    above = [*map(str, reversed(PurePosixPath(name).parents[:-1])), name]
    whole = next((each for each in above if each in hidden), "")
    if whole:
        inner = {path for path in ignored if path.startswith(f"{whole}/")}
    elif file:  # such as index.js, where *.js is ignored
        end = posixpath.splitext(file)[1]
        inner = {path for path in ignored if path.endswith(end) and posixpath.dirname(path) not in hidden}
    else:
        return set()
    return {file} - {""} | inner - by_name(folder, inner, posixpath.basename(file or name))


def remedy_for_missing(reason: str, left_out: Iterable[str]) -> str:
    """Return what to do if the reason of a failure is a missing file that was left out; else nothing."""
    if not _MISSING.search(reason):
        return ""
    wanted = [match[1] or match[2] for match in _MISSING_NAME.finditer(reason)]
    for name in left_out:
        if any(_is_wanted(name, each) for each in wanted):
            return (
                f"; {name} was excluded from the upload: add the line !{name} to {OWN_FILE} to "
                "include it, or pass secret values with --secret"
            )
    return ""


def _is_wanted(left_out: str, wanted: str) -> bool:
    """Return whether a file, or a folder/, is the one that a program or a module's name asks for."""
    if left_out.endswith("/"):
        return any(f"/{left_out}" in f"/{each}/" for each in (wanted, wanted.replace(".", "/")))
    stem = posixpath.splitext(left_out)[0]
    names = (wanted, posixpath.splitext(wanted)[0], wanted.replace(".", "/"))
    return any(f"/{each}".endswith(f"/{end}") for each in names for end in (left_out, stem))
