"""Paged listings of files."""

from collections.abc import Mapping
from typing import Final, NamedTuple

FIRST_PAGE_SIZE: Final = 100
"""Number of files on the first page. Most readers need no more, and listing 1000 files takes 0.1 s."""
PAGE_SIZE: Final = 1000
"""Number of files on later pages. This is the maximum that S3 allows."""


class Part(NamedTuple):
    """A page of a listing."""

    files: list[tuple[str, str]]
    """Sorted names, each with a version tag that changes with every write of the file."""
    more: bool
    """Whether there are further pages."""


def oldest_first(times: Mapping[str, float]) -> list[str]:
    """Sort keys by the time of their last write. The sort is stable."""
    return sorted(times, key=times.__getitem__)
