"""Provides Kaniko's executor, built from its Go module."""

import re

from tests.infrastructure import images
from tests.infrastructure.layout import Layout
from tests.knative import programs

KANIKO = programs.Module("github.com/osscontainertools/kaniko", "v1.28.3")


def list_upcoming_flags() -> list[str]:
    """Return the feature flags that are on by default in 1.29, the release of the platform's image."""
    sections = re.split(r"(?m)^#### Flag `", (KANIKO.download() / "README.md").read_text())
    # RUN_VIA_TINI, whose sentence continues with a condition, needs a program that this image lacks.
    flags = [text.partition("`")[0] for text in sections if "Becomes default in `v1.29.0`." in text]
    assert flags, "Kaniko's README names no flags for 1.29"
    return flags


def import_executor(layout: Layout, image: str) -> str:
    """Import the executor's image into the node under a name, and return that name."""
    layer = images.create_archive(
        {"kaniko/executor": programs.build_command(KANIKO, "executor").read_bytes()}
    )
    variables = (
        "HOME=/root",
        "DOCKER_CONFIG=/kaniko/.docker/",
        *(f"{flag}=true" for flag in list_upcoming_flags()),
    )
    images.import_layers(layout, image, [layer], "/kaniko/executor", variables)
    return image
