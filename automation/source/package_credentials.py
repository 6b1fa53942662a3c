"""Rejects credentials in the files of package managers, which the build needs and the image would keep."""

import json
import posixpath
import re
from collections.abc import Callable, Collection, Iterable
from fnmatch import translate
from typing import Final

from automation.source.limits import display_path
from automation.source.manifest_files import InvalidManifest

_NPM_SETTINGS: Final = (".npmrc", ".yarnrc", ".yarnrc.yml")
_MANIFESTS: Final = (
    *("*requirements*.txt", "*requirements*.in", "*constraints*.txt", "pip.conf", "pip.ini", "Pipfile"),
    *("pyproject.toml", "pylock.toml", "uv.toml", "poetry.toml", "pdm.toml", "setup.cfg", "*.lock"),
    *("package.json", "package-lock.json", "npm-shrinkwrap.json", "pnpm-*.yaml", "Dockerfile"),
)
_MANIFEST: Final = re.compile("|".join(map(translate, _MANIFESTS)))
_TOKEN: Final = re.compile(
    r"^[^#;\n]*(?:_authToken|_auth|_password|npmAuthToken|npmAuthIdent)[\"']?"
    r"(?:\s*+[=:]|[^\S ]*+ )\s*+[\"']?(?!\$)[^\s\"']",
    re.MULTILINE,
)
_URL: Final = re.compile(
    r"""https?://(?P<user>(?:\$\{[^\s/}]*+\}|\$(?!\{)|[^\s/:?#,"'$])*)(?::(?P<password>[^\s/@"']*+))?@"""
    r"""(?=[^\s/"']*+/?(?P<owner>[^\s/"']*+))"""
)
_PUBLIC_USERS: Final = frozenset({"", "git", "aws", "oauth2accesstoken", "VssSessionToken", "__token__"})
"""The names that Git hosts and keyring plugins prescribe. Any other may be a token."""
_PLACEHOLDER: Final = re.compile(r"\$\w+|[^$]*+\$[{(].*|\{.*\}|<.*>|%\w+%|%\(\w+\)s|\*+")
_COMMENT: Final = re.compile(r"(?:^|\s)#.*")
_PACKAGE_LINES: Final = {
    "Dockerfile": re.compile(r"index|registry|goproxy|find-links|git\+|pip3? install", re.IGNORECASE),
    "package.json": re.compile(r'"(?:git\+)?http|registry'),
}
"""Marks the lines about packages, in files that also have commands with other URLs."""
_INCLUDE: Final = re.compile(r"(?m)^[ \t]*+(?:-[rc]|--requirement|--constraint)[= ]*+(\S+)")


def reject_plaintext_credentials(
    paths: Collection[str], scan: Callable[[Collection[str]], Iterable[tuple[str, bytes]]]
) -> None:
    """Raise InvalidManifest for a token or a password, also in a URL. `scan` reads files."""
    pending, seen = set(filter(_configures_packages, paths)), set[str]()
    while pending:
        seen |= pending
        included = set[str]()
        for path, content in scan(pending):
            folder, name = posixpath.split(path)
            text = content.decode(json.detect_encoding(content), "replace")
            if (name in _NPM_SETTINGS and _TOKEN.search(text)) or _has_credential(name, text):
                raise InvalidManifest(
                    f"{display_path(path)} contains a plaintext token or password, which would be copied "
                    "into the image; remove and revoke it; a URL's user name counts as a token; provide "
                    "build credentials with the platform setting buildPackagesSecret"
                )
            included |= {posixpath.normpath(posixpath.join(folder, each)) for each in _INCLUDE.findall(text)}
        pending = {path for path in included - seen if path in paths}


def _configures_packages(path: str) -> bool:
    *folders, name = path.split("/")
    is_manifest = bool(_MANIFEST.match(name)) or folders[-1:] == ["requirements"]
    return name in _NPM_SETTINGS or (is_manifest and "node_modules" not in folders)


def _has_credential(name: str, text: str) -> bool:
    about_packages = _PACKAGE_LINES.get(name, _URL)
    lines = text.replace("\\\n", "").splitlines() if _URL.search(text) else ()
    return any(
        _is_credential(*url)
        for line in lines
        if about_packages.search(line)
        for url in _URL.findall(_COMMENT.sub("", line))
    )


def _is_credential(user: str, password: str, owner: str) -> bool:
    # GitHub takes a token as the user's name, without a password or with this fixed one.
    if password not in ("", "x-oauth-basic"):
        return not _PLACEHOLDER.fullmatch(password)
    # The clone URLs of Bitbucket and Azure DevOps repeat the repository's owner as the user.
    return not (_PLACEHOLDER.fullmatch(user) or user in _PUBLIC_USERS or user == owner)
