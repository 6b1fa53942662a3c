"""Provides the source of an earlier release, from the repository's history."""

import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PREVIOUS = "f8bf2163e"
"""The commit of the previous release, whose replicas run beside ours in a rolling update."""


def extract_release(commit: str, folder: Path) -> Path:
    """Write a commit's files into a folder, and return it."""
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"the history of this checkout does not contain {commit}")
    folder.mkdir(exist_ok=True)
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    return folder
