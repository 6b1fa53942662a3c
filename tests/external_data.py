"""Locates the test data that belongs to other projects, in the folder that `TEST_DATA` names.

CONTRIBUTING.md says where each file comes from.
"""

import os
from pathlib import Path

import pytest

CRDS = "crds"
CESQL_SUITE = "cloudevents/cesql_tck"


def find(folder: str) -> Path | None:
    """Return a folder of the test data, or None if `TEST_DATA` is not set."""
    root = os.environ.get("TEST_DATA")
    if not root:
        return None
    path = Path(root, folder).resolve()
    if not any(path.glob("*.yaml")):
        raise FileNotFoundError(
            f'TEST_DATA is {root!r}, but {path} has no YAML files; see "Test data" in CONTRIBUTING.md'
        )
    return path


def require(folder: str) -> Path:
    """Return a folder of the test data, or skip the test if `TEST_DATA` is not set."""
    return find(folder) or pytest.skip('TEST_DATA is not set; see "Test data" in CONTRIBUTING.md')
