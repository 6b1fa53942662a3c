"""Image references in a mirror, which has each image below its original registry's name."""

from typing import Final

_DOCKER_HUB: Final = "docker.io"


def mirrored(image: str, mirror: str) -> str:
    """Return the reference of an image in a mirror. It is unchanged if `mirror` is empty.

    The registry's name stays in the path, so that images of different registries cannot collide.
    """
    return f"{mirror}/{_qualify(image)}" if mirror else image


def _qualify(image: str) -> str:
    """Add Docker Hub's name to a reference that has no registry."""
    first, separator, _ = image.partition("/")
    if not separator:
        return f"{_DOCKER_HUB}/library/{image}"
    return image if "." in first or ":" in first or first == "localhost" else f"{_DOCKER_HUB}/{image}"
