"""Tests which Python or Node.js `dev` selects among those on the PATH."""

from types import SimpleNamespace

import pytest

from automation.source.languages import NODEJS, PYTHON
from kn_lambda.dev.interpreters import select_interpreter
from kn_lambda.errors import CommandError
from tests.automation.source.projects import code
from tests.automation.tables import cases, expect_error
from tests.kn_lambda.cli_helpers import containing

PYTHONS = {"a/python3": "3.11.7", "a/python3.13": "3.13.1", "b/python3.14": "3.14.2"}
NODES = {"a/node": "20.20.2", "b/node": "22.18.0", "b/node24": "24.1.0"}
OLD_PYTHONS = {"a/python3": "3.11.7", "b/python3.13": "3.13.1"}


@pytest.fixture
def select(tmp_path, monkeypatch):
    """Selects among programs that print these releases, twice, as after a restart."""

    def run(language, programs, files, runtime=None, packages=None):
        for name, release in programs.items():
            (path := tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            path.write_text(f"#!/bin/sh\necho {release} $0\n" if release else "#!/bin/sh\nexit 127\n")
            path.chmod(0o755)
        monkeypatch.setenv("PATH", f"{tmp_path}/a:{tmp_path}/b")
        messages, packages = [], packages and tmp_path / packages
        arguments = (
            language,
            code(files),
            "f/handler",
            runtime,
            tmp_path,
            packages,
            lambda text: messages.append(text),
        )
        found = select_interpreter(*arguments)
        assert select_interpreter(*arguments) == found
        return found.version, messages

    return run


@cases(
    (PYTHON, PYTHONS, {}, None, "3.14"),
    (PYTHON, PYTHONS, {".python-version": "3.13"}, "python3.11", "3.11"),
    (PYTHON, PYTHONS, {}, "python3.9", "3.11"),
    (PYTHON, PYTHONS, {"f/.python-version": "3.13.9", ".python-version": "3.11"}, None, "3.13"),
    (PYTHON, PYTHONS, {"pyproject.toml": "project.requires-python = '<3.14'"}, None, "3.13"),
    (PYTHON, PYTHONS | {"a/python3.14": ""}, {}, None, "3.14"),
    (NODEJS, NODES, {}, None, "24"),
    (NODEJS, NODES, {}, "nodejs22", "22"),
    (NODEJS, NODES, {".nvmrc": "lts/jod"}, None, "22"),
    (NODEJS, NODES, {"package.json": '{"engines": {"node": "^22.1"}}'}, None, "22"),
)
def test_selects_the_version_of_a_cluster(language, programs, files, runtime, expected, select):
    assert select(language, programs, files, runtime) == (expected, [])


@cases(
    (PYTHON, OLD_PYTHONS, {}, "3.11", "python3.14"),
    (PYTHON, OLD_PYTHONS, {"pyproject.toml": "project.requires-python = '>=3.12'"}, "3.13", "python3.14"),
    (NODEJS, NODES, {".nvmrc": "26"}, "20", "nodejs26"),
)
def test_warns_once_about_a_missing_version(language, programs, files, used, wanted, select, monkeypatch):
    monkeypatch.setattr("kn_lambda.dev.interpreters.sys", SimpleNamespace(executable="missing"))
    warning = containing(f"warning: using {language.name}{used}, but a cluster would use {wanted};")
    assert select(language, programs, files) == (used, [warning])


def test_keeps_a_virtual_environment_of_another_version(select):
    programs, warning = PYTHONS | {".venv/bin/python": "3.12.1"}, containing("python3.14; … recreate …/.venv")
    assert select(PYTHON, programs, {}, packages=".venv/bin/python") == ("3.12", [warning])


def test_keeps_the_nodejs_of_node_modules_unless_a_version_is_declared(select):
    assert select(NODEJS, NODES, {}, packages="node_modules") == ("20", [containing("write 24 to .nvmrc")])
    assert select(NODEJS, NODES, {".nvmrc": "24"}, packages="node_modules") == ("24", [])


def test_warns_about_files_that_no_version_satisfies(select):
    warning = containing("would be rejected: .python-version requires python 2.7")
    assert select(PYTHON, PYTHONS, {".python-version": "2.7"}) == ("3.14", [warning])


def test_reports_missing_nodejs(select):
    with expect_error("node is not installed", CommandError):
        select(NODEJS, {}, {})
