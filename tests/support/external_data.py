"""Locates the test data that belongs to other projects, which `make test-data` downloads."""

import os
from pathlib import Path

import pytest

from tests.infrastructure.download_data import DEFAULT_FOLDER

CRDS = "crds"
CESQL_SUITE = "cloudevents/cesql_tck"


def find(folder: str) -> Path | None:
    """Return a folder of the test data, or None if it was not downloaded and `TEST_DATA` is not set."""
    root = os.environ.get("TEST_DATA")
    path = Path(root or DEFAULT_FOLDER, folder).resolve()
    if any(path.glob("*.yaml")):
        return path
    if root:
        raise FileNotFoundError(f"TEST_DATA is {root!r}, but {path} has no YAML files; run `make test-data`")
    return None


def require(folder: str) -> Path:
    """Return a folder of the test data, or skip the test without it."""
    return find(folder) or pytest.skip("no test data; run `make test-data`")
