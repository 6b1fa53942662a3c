"""Compares the repositories of image references."""

from collections.abc import Iterable
from typing import Final

DOCKER_HUB: Final = "index.docker.io"
"""The name under which Kaniko looks up Docker Hub."""


def repository_of(image: str) -> str:
    """Return an image's repository with its registry, and without its tag and digest."""
    folder, _, name = image.partition("@")[0].rpartition("/")
    name = name.partition(":")[0]
    host, _, path = folder.partition("/")
    if not ("." in host or ":" in host or host == "localhost"):
        host, path = DOCKER_HUB, folder
    if host in ("docker.io", DOCKER_HUB):
        host, path = DOCKER_HUB, path or "library"
    return "/".join(filter(None, (host, path, name)))


def normalize_prefix(prefix: str) -> str:
    """Return a registry or a path in it, in the form that `repository_of` returns."""
    host, separator, path = prefix.rstrip("/").partition("/")
    return f"{DOCKER_HUB if host == 'docker.io' else host}{separator}{path}"


def is_under(repository: str, prefixes: Iterable[str]) -> bool:
    """Return whether a repository is one of the prefixes, or is in a path below one."""
    return f"{repository}/".startswith(tuple(f"{prefix}/" for prefix in prefixes))
