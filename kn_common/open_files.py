"""Raises the limit on open files, whose default is 256 on macOS and 1,024 on many Linux systems."""

import resource
from typing import Final

_MACOS_MAXIMUM: Final = 10_240
"""OPEN_MAX. The hard limit is infinite on macOS, but older versions reject that as the soft limit."""


def raise_open_file_limit() -> None:
    """Allow this process and its later children as many open files as the system does."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    highest = max(soft, _MACOS_MAXIMUM) if hard == resource.RLIM_INFINITY else hard
    resource.setrlimit(resource.RLIMIT_NOFILE, (highest, hard))
