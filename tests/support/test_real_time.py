"""A test with the marker `real_time` excludes all other tests, in any process."""

import fcntl
import os
from pathlib import Path

import pytest


@pytest.fixture
def checkout():
    """Another descriptor of the locked folder. Its locks conflict like those of another process."""
    descriptor = os.open(Path(__file__).parents[2], os.O_RDONLY)
    yield descriptor
    os.close(descriptor)


@pytest.mark.real_time
def test_no_other_test_can_start(checkout):
    with pytest.raises(BlockingIOError):
        fcntl.flock(checkout, fcntl.LOCK_SH | fcntl.LOCK_NB)


def test_ordinary_test_holds_back_only_those_with_the_marker(checkout):
    with pytest.raises(BlockingIOError):
        fcntl.flock(checkout, fcntl.LOCK_EX | fcntl.LOCK_NB)
    fcntl.flock(checkout, fcntl.LOCK_SH | fcntl.LOCK_NB)
