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
from .patterns import Patterns, parent_folders

FUNCIGNORE: Final = ".funcignore"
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
"""Limits on the number of .funcignore files, and on the size of all their patterns."""


def find_excluded(
    paths: Collection[str],
    read: Callable[[str], bytes],
    ignored: Set[str] = frozenset(),
    max_characters: int = _MAX_CHARACTERS,
) -> set[str]:
    """Return the files that are not deployed. Raises ValueError, and the errors of `read`.

    `ignored` are further files to exclude, unless a `!` line matches them.
    """
    excluded, credentials = {path for path in paths if path in ignored}, _find_credentials(paths)
    applied: set[str] = set()
    limit, size = min(max_characters, _MAX_CHARACTERS), 0
    for file in sorted((path for path in paths if posixpath.basename(path) == FUNCIGNORE), key=len):
        prefix = file.removesuffix(FUNCIGNORE)
        if prefix and file in excluded:
            continue
        applied.add(file)
        lines = split_lines(read(file), file)
        size += sum(map(len, lines))
        if size > limit or len(applied) > _MAX_FILES:
            raise ValueError(
                f"{file} exceeds the limit of {limit} characters of patterns in {_MAX_FILES} such files; "
                "use fewer patterns"
            )
        names = [path.removeprefix(prefix) for path in paths if lines and path.startswith(prefix)]
        for name, is_excluded in _apply(Patterns(lines), names):
            (excluded.add if is_excluded else excluded.discard)(prefix + name)
        naming = Patterns(_list_naming_lines(lines))
        credentials -= {
            prefix + name for name in names if prefix + name in credentials and naming.find_last(name) >= 0
        }
    excluded |= credentials
    # The control plane applies this rule again, and needs the `!` lines to keep the same files.
    if applied & excluded and find_excluded([path for path in paths if path not in excluded], read):
        return excluded - applied
    return excluded


def summarize_paths(excluded: Collection[str], included: Collection[str]) -> list[str]:
    """Return the excluded names. A folder without included files is listed as one entry."""
    excluded_folders = parent_folders(excluded) - parent_folders(included)
    return sorted(
        {f"{folder}/" for folder in excluded_folders if posixpath.dirname(folder) not in excluded_folders}
        | {path for path in excluded if posixpath.dirname(path) not in excluded_folders}
    )


def describe_excluded(names: str) -> str:
    """Return the message that lists excluded files."""
    return f"excluded: {names} (to include a file, add the line !NAME to {FUNCIGNORE})"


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
