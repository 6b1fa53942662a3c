"""Applies .funcignore and the list of credential files, to folders, archives and buckets alike.

`.funcignore` has the same name and syntax as in Knative Functions and Azure Functions. Unlike in Git, a `!`
line can include a file of an excluded folder.
"""

import functools
import posixpath
import unicodedata
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence, Set
from typing import Final

from ..textfiles.encoding import decode
from .patterns import Patterns, is_supported, parent_folders
from .tool_files import select_own_files

FUNCIGNORE: Final = ".funcignore"
GITIGNORE: Final = ".gitignore"
CREDENTIAL_FILES: Final = (
    # environment variables
    *(".env*", "*.env", ".dev.vars*", ".secret", ".secret.*", ".secrets", ".secrets.*"),
    *("local.settings.json", ".runtimeconfig.json", "**/.streamlit/secrets.toml"),
    # passwords and keys of tools
    *(".netrc", "_netrc", ".pypirc", ".git-credentials", ".pgpass", ".my.cnf", ".s3cfg", ".boto"),
    *(".vault-token", "*.tfstate", "*.tfstate.backup"),
    *("**/.aws/credentials", "**/.docker/config.json", "**/.kube/config"),
    *(".ssh/", "id_rsa", "id_dsa", "id_ecdsa", "id_ed25519"),
    # templates, which are meant to be shared
    *("!.*[-._]example", "!.*[-._]sample", "!.*[-._]template", "!.*[-._]dist"),
    *("!example.env", "!sample.env", "!template.env"),
)
"""Patterns for files that conventionally contain credentials. They ignore case."""

_MAX_FILES: Final = 100
_MAX_CHARACTERS: Final = 16 * 1024
"""Limits on the number of ignore files of one kind, and on the size of all their patterns."""


def find_excluded(
    paths: Collection[str],
    read: Callable[[str], bytes],
    ignored: Set[str] = frozenset(),
    max_characters: int = _MAX_CHARACTERS,
    *,
    may_guess: bool = True,
    is_ignored_guess: bool = False,
) -> set[str]:
    """Return the files that are not deployed. Raises ValueError, and the errors of `read`.

    `ignored` are further files to exclude, unless a `!` line matches them. Without `may_guess`, the project's
    own ignore files must confirm each credential file, and with `is_ignored_guess` each of `ignored` too.
    """
    excluded, credentials = {path for path in paths if path in ignored}, _find_credentials(paths)
    applied, decided = set[str](), set[str]()
    files = (file for file in _list_named(paths, FUNCIGNORE) if file == FUNCIGNORE or file not in excluded)
    for file, lines in _read_within_limits(files, read, max_characters):
        if line := next((line for line in lines if line.strip() and not is_supported(line)), ""):
            raise ValueError(
                f"{file} has the unsupported pattern `{line[:100]}`; write a path such as keys/*.json, "
                "without `./` and with `/` between folders, and a set of characters such as [0-9]"
            )
        applied.add(file)
        prefix = file.removesuffix(FUNCIGNORE)
        names = [path.removeprefix(prefix) for path in paths if lines and path.startswith(prefix)]
        for name, is_excluded in _apply(Patterns(lines), names):
            (excluded.add if is_excluded else excluded.discard)(prefix + name)
            decided.add(prefix + name)
        naming = Patterns(_list_naming_lines(lines))
        credentials -= {
            prefix + name for name in names if prefix + name in credentials and naming.find_last(name) >= 0
        }
    if not may_guess:
        guessed = (credentials - excluded) | (excluded - decided - applied if is_ignored_guess else set())
        _reject_unconfirmed(select_own_files(guessed, paths, read), paths, read, max_characters)
    excluded |= credentials
    # The control plane applies this rule again, and needs the `!` lines to keep the same files.
    if applied & excluded and find_excluded([path for path in paths if path not in excluded], read):
        return excluded - applied
    return excluded


def _reject_unconfirmed(
    guessed: Set[str], paths: Collection[str], read: Callable[[str], bytes], max_characters: int
) -> None:
    """Raise ValueError unless the project's .gitignore files list all the guessed files."""
    folders, unconfirmed = {"", *parent_folders(guessed)} if guessed else set(), set(guessed)
    files = (file for file in _list_named(paths, GITIGNORE) if posixpath.dirname(file) in folders)
    for file, lines in _read_within_limits(files, read, max_characters):
        prefix = file.removesuffix(GITIGNORE)
        names = [path.removeprefix(prefix) for path in guessed if path.startswith(prefix)]
        for name, is_listed in _apply(Patterns(lines), names):
            (unconfirmed.discard if is_listed else unconfirmed.add)(prefix + name)
    if names := sorted(unconfirmed):
        reason = (
            "may contain credentials" if _find_credentials(names[:1]) else "is ignored outside the project"
        )
        others = f"; also decide on {join_names(names[1:])}" if names[1:] else ""
        folder, name = posixpath.split(path := join_names(names[:1]))
        raise ValueError(
            f"{path} {reason}; in {posixpath.join(folder, FUNCIGNORE)}, add the line {name} to leave it out, "
            f"or !{name} to deploy it for everyone who can read the code{others}"
        )


def _list_named(paths: Iterable[str], name: str) -> list[str]:
    """Return the files with a name, each before those in its subfolders."""
    return sorted((path for path in paths if posixpath.basename(path) == name), key=len)


def _read_within_limits(
    files: Iterable[str], read: Callable[[str], bytes], max_characters: int
) -> Iterator[tuple[str, list[str]]]:
    """Yield ignore files with their lines. Raises ValueError."""
    limit, size = min(max_characters, _MAX_CHARACTERS), 0
    for count, file in enumerate(files, 1):
        lines = split_lines(read(file), file)
        size += sum(map(len, lines))
        if size > limit or count > _MAX_FILES:
            raise ValueError(
                f"{file} exceeds the limit of {limit} characters of patterns in {_MAX_FILES} such files; "
                "use fewer patterns"
            )
        yield file, lines


def join_names(names: Sequence[str]) -> str:
    """Return the first names for a message."""
    shown = (name if name.isprintable() else repr(name) for name in names[:10])
    return ", ".join(shown) + ", …" * bool(names[10:])


def summarize_paths(excluded: Collection[str], included: Collection[str]) -> list[str]:
    """Return the excluded names. A folder without included files is listed as one entry."""
    excluded_folders = parent_folders(excluded) - parent_folders(included)
    return sorted(
        {f"{folder}/" for folder in excluded_folders if posixpath.dirname(folder) not in excluded_folders}
        | {path for path in excluded if posixpath.dirname(path) not in excluded_folders}
    )


def describe_excluded(names: str) -> str:
    """Return the message that lists excluded files."""
    for_folders = "; after the line *, a folder needs !NAME/**" if "/" in names else ""
    return f"excluded: {names} (to include a file, add the line !NAME to {FUNCIGNORE}){for_folders}"


def split_lines(content: bytes, name: str) -> list[str]:
    """Return the lines of an ignore file, without comments. Raises ValueError."""
    return [line for line in normalize_nfc(decode(content, name)).split("\n") if line and line[0] != "#"]


def normalize_nfc(text: str) -> str:
    """Return a string in Unicode NFC. macOS may return file names in another form."""
    return unicodedata.normalize("NFC", text)


def _find_credentials(paths: Iterable[str]) -> set[str]:
    is_listed = functools.cache(Patterns(CREDENTIAL_FILES).is_ignored)

    def is_credential(names: Sequence[str]) -> bool:
        if (decision := is_listed("/".join(names[-2:]))) is not None:
            return decision
        return any(is_listed(f"{name}/") for name in set(names[:-1]) if name.startswith("."))

    return {path for path in paths if is_credential(path.lower().split("/"))}


def _list_naming_lines(lines: Iterable[str]) -> list[str]:
    """Return the `!` lines that can name a credential file. `!*.env` does, unlike `!*.json` or `!lib/*`."""
    patterns = [line[1:].rstrip() for line in lines if line[0] == "!"]
    explicit = _find_credentials(patterns)
    return [
        pattern
        for pattern in patterns
        if pattern in explicit or set("*?[").isdisjoint(posixpath.basename(pattern))
    ]


def _apply(patterns: Patterns, paths: Collection[str]) -> Iterator[tuple[str, bool]]:
    """Yield each file that the patterns cover, and whether they exclude it.

    A line for a file overrides those for its folders, except that a `!` line must come after them.
    """
    indexes: dict[str, int] = {}
    for path in (*(f"{folder}/" for folder in sorted(parent_folders(paths))), *paths):
        inherited = indexes.get(path[: path.rfind("/", 0, -1) + 1], -1)
        own = patterns.find_last(path)
        is_exclusion = own >= 0 and not patterns.lines[own].startswith("!")
        indexes[path] = own if is_exclusion else max(own, inherited)
    return ((path, not patterns.lines[indexes[path]].startswith("!")) for path in paths if indexes[path] >= 0)
