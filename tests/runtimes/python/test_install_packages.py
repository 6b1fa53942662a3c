"""Tests the pip arguments in an image build. tests/emulator/builder runs the real pip."""

import subprocess
import sys

import pytest

from runtimes.python.wrapper.install_packages import override_python_constraint
from tests.runtimes.toolchains import add_wrapper, write

ECHOING_PIP = ["python", "-c", "import sys; print(*sys.argv[1:])"]
FIRST = "installing dependencies from requirements.txt; ignoring Pipfile"


@pytest.mark.parametrize(
    ("named", "project", "reported"),
    [
        ("requirements.txt,Pipfile", "", f"{FIRST}\n--requirement requirements.txt"),
        ("pyproject.toml", 'dependencies = ["tea>=1", "cup"]', "tea>=1 cup"),
        ("pyproject.toml", 'dynamic = ["dependencies"]', "--editable ."),
        (".", "", "--no-deps --editable ."),
    ],
)
def test_installs_from_first_dependency_file(tmp_path, named, project, reported):
    add_wrapper("python", tmp_path)
    code = write(tmp_path / "code", {"pyproject.toml": f"[project]\n{project}"})
    command = [sys.executable, tmp_path / "wrapper/install_packages.py", named, *ECHOING_PIP]
    assert subprocess.check_output(command, cwd=code, text=True) == f"{reported}\n"


CURRENT_VERSION = f"{sys.version_info[0]}.{sys.version_info[1]}"


@pytest.mark.parametrize("text", ['requires-python = "{}"', "[tool.poetry.dependencies]\npython = '{}'"])
def test_relaxes_python_requirement_temporarily(tmp_path, monkeypatch, text):
    monkeypatch.chdir(tmp_path)
    others = ["~3.10", "^3.9,<3.11", "3.10.*", "3.10.13", "==3.10.*", ">=3.8 <3.11"]
    for rule in [*others, "~3.9 || ^3.10.2", "~=3.10", ">=3.9", f"~{CURRENT_VERSION}", CURRENT_VERSION, "*"]:
        (path := tmp_path / "pyproject.toml").write_text(text.format(rule))
        with override_python_constraint() as changed:
            assert changed == (rule in others), rule
            assert path.read_text() == text.format(f"=={CURRENT_VERSION}.*" if changed else rule)
        assert path.read_text() == text.format(rule)
