"""Derives an application's ID from its folder, so that every clone of a repository has the same one."""

import hashlib
import os
import re
from pathlib import Path
from typing import Final
from urllib.parse import quote

from kn_common.uploads.exclusions import normalize_nfc
from kn_common.uploads.git_commands import run_git
from kn_common.uploads.gitignore import repository_of

_MAX_LENGTH: Final = 256
_MAX_LOCAL_CLONES: Final = 3
_URL: Final = re.compile(
    r"(?:[\w+]+://(?:.*@)?(?P<host>[\w.-]+)(?::\d+)?/|(?!.*://)(?:.*@)?(?P<scp_host>[\w.-]{2,}):)"
    r"(?P<path>[^?#@]+)(?:[?#][^@]*)?"
)
"""Matches a URL or an SCP-style address. No group has the user, the password, the port or the query."""
_PROTOCOL_PARTS: Final = re.compile(r"^(?:alt)?ssh\.|(?<=/)(?:v3|scm|_git)/|\.git$")
"""What differs between the SSH and HTTPS addresses of GitHub, GitLab, Bitbucket and Azure DevOps."""


def identify(folder: Path, *, uses_remote: bool = True) -> str:
    """Return an ID such as `github.com/acme/shop//services`. Without a remote, a folder's name stands in."""
    folder = folder.resolve()
    repository = repository_of(folder) or folder
    name = _name_repository(repository)[0] if uses_remote else repository.name
    path = "" if folder == repository else f"//{folder.relative_to(repository).as_posix()}"
    text = quote(os.fsencode(normalize_nfc(name + path))) or "/"
    return text if len(text) <= _MAX_LENGTH else hashlib.sha256(text.encode()).hexdigest()


def has_remote(folder: Path) -> bool:
    """Return whether a folder's ID is independent of where it was cloned."""
    return bool(_read_remote(repository_of(folder.resolve()) or folder))


def is_unique(folder: Path) -> bool:
    """Return whether a folder's ID has a Git server's address, so that no other application can have it."""
    return _name_repository(repository_of(folder.resolve()) or folder.resolve())[1]


def find_root(application: str, folder: Path) -> Path | None:
    """Return the folder at or above a function's that has this ID, or had it before it got a remote."""
    folder = folder.resolve()
    for parent in (folder, *folder.parents):
        if application in (identify(parent, uses_remote=False), identify(parent)):
            return parent
    return None


def _name_repository(repository: Path) -> tuple[str, bool]:
    """Return a repository's name, and whether that is an address instead of a folder's name."""
    for _ in range(_MAX_LOCAL_CLONES):
        url = _read_remote(repository)
        if match := _URL.fullmatch(url):
            address = f"{match['host'] or match['scp_host']}/{match['path'].strip('/')}"
            return _PROTOCOL_PARTS.sub("", address.lower()), True
        if not (url and os.path.isdir(origin := repository / url.removeprefix("file://"))):
            break
        repository = origin.resolve().parent if origin.name == ".git" else origin.resolve()
    return repository.name.removesuffix(".git"), False


def _read_remote(repository: Path) -> str:
    """Return the URL of `origin`, or else of the first remote."""
    if not os.path.exists(repository / ".git"):
        return ""
    # Git ignores a repository that another user owns, as in many CI containers, but still reads a named file.
    file = ["--file", ".git/config"] if (repository / ".git").is_dir() else []
    output = run_git(repository, "config", *file, "--get-regexp", r"^remote\..*\.url$") or b""
    urls = dict(line.partition(" ")[::2] for line in os.fsdecode(output).splitlines())
    return urls.get("remote.origin.url") or next(iter(urls.values()), "")
