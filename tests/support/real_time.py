"""A pytest plugin that runs each test with the marker `real_time` while no other test runs.

Every test holds a lock on the checkout's folder: an exclusive one if it has the marker, and otherwise a
shared one. That also covers the other targets that `.ci/run` runs at the same time.
"""

import fcntl
import os
from collections.abc import Generator
from pathlib import Path
from typing import Final

import pytest

_CHECKOUT: Final = Path(__file__).parents[2]


def has_real_deadline(item: pytest.Item) -> bool:
    """Return whether a test has the marker."""
    return item.get_closest_marker("real_time") is not None


@pytest.hookimpl(wrapper=True, tryfirst=True)  # outside pytest-timeout, which must not count the wait
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    descriptor = os.open(_CHECKOUT, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX if has_real_deadline(item) else fcntl.LOCK_SH)
        return (yield)
    finally:
        fcntl.flock(descriptor, fcntl.LOCK_UN)  # a forked child may still have the descriptor
        os.close(descriptor)
