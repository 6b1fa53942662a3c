"""Compares the repositories of image references."""

from collections.abc import Iterable, Sequence
from typing import Final

DOCKER_HUB: Final = "index.docker.io"
"""The name under which Kaniko looks up Docker Hub."""
PLATFORM_PREFIX: Final = "knative-lambda"
"""The start of the default name of each repository of an environment."""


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


def is_granted(repository: str, paths: Sequence[str], service_repository: str) -> bool:
    """Return whether a tenant may use a repository. `paths` are its own path, and then the shared ones.

    The own path comes from an ID that a customer may have chosen. It therefore includes neither the
    repository of the same name, nor an environment's repositories.
    """
    own_path, *shared = paths
    is_reserved = repository == service_repository or f"/{PLATFORM_PREFIX}" in repository.removeprefix(
        own_path
    )
    return is_under(repository, shared) or (repository.startswith(f"{own_path}/") and not is_reserved)


def is_under(repository: str, prefixes: Iterable[str]) -> bool:
    """Return whether a repository is one of the prefixes, or is in a path below one."""
    return f"{repository}/".startswith(tuple(f"{prefix}/" for prefix in prefixes))
