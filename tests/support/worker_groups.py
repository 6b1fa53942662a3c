"""A pytest plugin that tells pytest-xdist which tests belong in one worker, and which start first."""

import os

import pytest
from hypothesis import is_hypothesis_test

from tests.support.real_time import has_real_deadline

PROPERTY_TESTS = "properties"
"""Hypothesis also draws constants from the modules that are loaded. Property tests therefore run first, in
one worker. Their examples then do not depend on which other tests that worker happened to get."""

REAL_TIME_TESTS = "real_time"
"""These tests stop all other workers, so they run last, when those have nothing left to do."""

UNSPLIT_FOLDERS = (
    "tests/e2e/",
    "tests/service/",
    "tests/emulator/",
    "tests/components/",
    "tests/pulumi_resource/",
)
"""Folders whose tests share expensive fixtures: a platform, processes, templates, images or declarations."""

_FIRST = (PROPERTY_TESTS, *(folder.split("/")[1] for folder in UNSPLIT_FOLDERS))
"""A large group that started late would still run long after the other workers finished."""


@pytest.hookimpl(tryfirst=True)
def pytest_xdist_auto_num_workers() -> int | None:
    """Use one worker for each CPU, and one more to fill the time in which tests wait for other processes."""
    if "PYTEST_XDIST_AUTO_NUM_WORKERS" in os.environ:
        return None
    return 1 + (len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Put each test into a group, unless it names one itself."""
    groups = {item: _group_of(item) for item in items if not item.get_closest_marker("xdist_group")}
    for item, group in groups.items():
        item.add_marker(pytest.mark.xdist_group(group))
    items.sort(key=lambda item: _FIRST.index(groups[item]) if groups.get(item) in _FIRST else len(_FIRST))
    items.sort(key=has_real_deadline)


def _group_of(item: pytest.Item) -> str:
    """Return the name of a test's group. By default, each file is a group."""
    if has_real_deadline(item):
        return REAL_TIME_TESTS
    if is_hypothesis_test(getattr(item, "obj", None)):
        return PROPERTY_TESTS
    file = item.nodeid.partition("::")[0]
    return file.split("/")[1] if file.startswith(UNSPLIT_FOLDERS) else file
