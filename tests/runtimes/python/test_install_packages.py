"""Tests the pip arguments in an image build. tests/emulator/builder runs the real pip."""

import subprocess
import sys
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from runtimes.python.wrapper import install_packages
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


@pytest.mark.parametrize(
    "text", ['[project]\nrequires-python = "{}"', "[tool.poetry.dependencies]\npython = '{}'"]
)
def test_relaxes_python_requirement_temporarily(tmp_path, monkeypatch, text):
    monkeypatch.chdir(tmp_path)
    others = ["~3.10", "^3.9,<3.11", "3.10.*", "3.10.13", "==3.10.*", ">=3.8 <3.11"]
    for rule in [*others, "~3.9 || ^3.10.2", "~=3.10", ">=3.9", f"~{CURRENT_VERSION}", CURRENT_VERSION, "*"]:
        (path := tmp_path / "pyproject.toml").write_text(text.format(rule))
        with override_python_constraint() as changed:
            assert changed == (rule in others), rule
            assert path.read_text() == text.format(f"=={CURRENT_VERSION}.*" if changed else rule)
        assert path.read_text() == text.format(rule)


def test_python_of_another_tool_does_not_unlock_the_project(tmp_path, monkeypatch):
    monkeypatch.chdir(write(tmp_path, {"pyproject.toml": '[tool.hatch.envs.oldest]\npython = "3.9"'}))
    with override_python_constraint() as changed:
        assert not changed


PACKAGE = '[[package]]\nname = "Tea_Cup"\nversion = "3.10"\n'
LOCKS = {
    "uv.lock": f'{PACKAGE}[[package]]\nname = "own"\nversion = "1"\nsource = {{ virtual = "." }}',
    "poetry.lock": PACKAGE,
    "pylock.toml": PACKAGE.replace("package", "packages"),
    "Pipfile.lock": '{"default": {"tea-cup": {"version": "==3.10"}}}',
}


@pytest.mark.parametrize("lock", LOCKS)
def test_requirements_are_held_to_the_lock_file(tmp_path, lock):
    add_wrapper("python", tmp_path)
    printing_pip = ["python", "-c", "import sys; print(open(sys.argv[-1]).read())"]
    command = [
        sys.executable,
        tmp_path / "wrapper/install_packages.py",
        f"requirements.txt,{lock}",
        *printing_pip,
    ]

    def install(requirements):
        code = write(tmp_path / "code", {"requirements.txt": requirements, lock: LOCKS[lock]})
        return subprocess.run(command, cwd=code, text=True, capture_output=True, check=False)

    assert install("tea.cup>=2\ntea-cup==1; os_name == 'nt'").stdout.endswith(f"{lock}\ntea-cup==3.10\n")
    assert f"requirements.txt requires tea.cup==2.10, but {lock} has 3.10" in install("tea.cup==2.10").stderr


def test_locked_versions_of_several_platforms_are_a_valid_constraint(tmp_path, monkeypatch):
    lock, constraints = PACKAGE + PACKAGE.replace("3.10", "3.10+cpu"), []
    monkeypatch.chdir(write(tmp_path, {"requirements.txt": "tea-cup", "uv.lock": lock}))
    monkeypatch.setattr(install_packages, "VENV", tmp_path / "venv")
    monkeypatch.setattr(
        install_packages, "run", lambda *words: constraints.append(Path(words[-1]).read_text())
    )

    install_packages.install_within(["uv.lock"], "requirements.txt", "pip")

    assert "3.10+cpu" in Requirement(*constraints).specifier


@pytest.mark.parametrize("before", [{"tea-cup": {"2.10"}}, {"other": {"1"}}])
def test_lock_that_is_regenerated_for_a_newer_python_must_keep_its_versions(tmp_path, monkeypatch, before):
    monkeypatch.setattr(install_packages, "VENV", tmp_path / "venv")
    monkeypatch.chdir(write(tmp_path, {"pyproject.toml": 'dependencies = ["tea-cup"]', "uv.lock": PACKAGE}))

    install_packages.reject_changed_lock("uv.lock", {"tea-cup": {"3.10"}})
    with pytest.raises(SystemExit, match=r"uv\.lock does not have tea-cup 3\.10"):
        install_packages.reject_changed_lock("uv.lock", before)
