"""Runs `.ci/run` with the real Makefile, in a small repository whose cluster and linters only log."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from collections import Counter

import pytest

from tests.support.git_files import ROOT
from tests.support.on_the_path import needs

pytestmark = [pytest.mark.long, needs("bash", "git", "make", "nproc")]

PLUGINS = [
    "ci_plan",
    "ci_summary",
    "extended_tests",
    "git_files",
    "on_the_path",
    "real_time",
    "tiers",
    "worker_groups",
]
CONFIGURATION = """
[pytest]
addopts = --import-mode=importlib -p no:cacheprovider -p xdist -p tests.support.tiers
testpaths = tests
filterwarnings = ignore::pytest.PytestUnknownMarkWarning
"""
OVERRIDING_RULES = """
lint-python lint-macos lint-versions lint-go lint-js site demo cluster-up cluster-down:
\t@echo $@ >>targets.log
.venv/.dev .venv/.main .venv/.site tests/eslint/node_modules/.package-lock.json:
\t@:
"""
STAND_INS = {
    ".ci/install-tools": "#!/bin/sh\n",
    ".venv/bin/python": f'#!/bin/sh\nexec {shlex.quote(sys.executable)} "$@"\n',
    ".gitignore": ".venv\n__pycache__\n.hypothesis\n*.log\n",
    ".test-data/crds/a.yaml": "",
    ".test-data/cloudevents/cesql_tck/a.yaml": "",
    "pytest.ini": CONFIGURATION,
    "tests/support/release_tools.py": "",
    "tests/support/extended_tests.toml": '"doctor/" = ["tests/doctor/"]\n"installer/" = ["tests/cluster/"]\n',
    "doctor/checks.py": "",
    "installer/steps.py": "",
}
MARKERS_BY_FILE = {
    "tests/service/test_events.py": [],
    "tests/runtimes/test_events.py": [],
    "tests/service/test_other.py": [],
    "tests/new/test_feature.py": [],
    "tests/new/test_deadline.py": ["real_time"],
    "engine/tests/test_engine.py": [],
    "tests/service/test_image.py": ["long"],
    "tests/rabbitmq/test_consumer.py": ["rabbitmq"],
    "tests/browser/test_every_page.py": ["browser"],
    "tests/cluster/test_rbac_on_a_real_api_server.py": ["cluster"],
    "tests/cluster/test_extended.py": ["cluster"],
    "tests/doctor/test_extended.py": ["long"],
}
"""A test for each target of the gate, and two extended ones."""


class Repository:
    def __init__(self, folder):
        self.folder = folder

    def write(self, name, text):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def write_test(self, name, markers, body="pass"):
        """Write a test file that logs each import of it."""
        log = f"with open('imports.log', 'a') as log:\n    log.write('{name}\\n')\n"
        decorators = "".join(f"@pytest.mark.{marker}\n" for marker in markers)
        self.write(name, f"import pytest\n{log}{decorators}def test_it():\n    {body}\n")

    def git(self, *arguments):
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgSign=false"]
        subprocess.run(["git", *identity, *arguments], cwd=self.folder, check=True, capture_output=True)

    def run(self, *arguments):
        """Return the script's status and last line."""
        variables = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder),
            "AWS_EC2_METADATA_DISABLED": "true",
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            "PYTEST_XDIST_AUTO_NUM_WORKERS": "1",
        }
        command = [self.folder / ".ci/run", *arguments]
        done = subprocess.run(
            command, env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        self.output = re.sub(r"(?m)^Makefile:\d+: warning: .*\n", "", done.stdout)
        return done.returncode, self.output.splitlines()[-1]

    def count_lines(self, name):
        path = self.folder / name
        return Counter(path.read_text().splitlines() if path.exists() else ())


@pytest.fixture
def repository(tmp_path):
    repository = Repository(tmp_path)
    for name, text in STAND_INS.items():
        repository.write(name, text)
    for name in (".ci/run", *(f"tests/support/{plugin}.py" for plugin in PLUGINS)):
        shutil.copy(ROOT / name, tmp_path / name)
    makefile = (ROOT / "Makefile").read_text().partition("##@ Benchmarks")[0]
    repository.write("Makefile", makefile + OVERRIDING_RULES)
    for name, markers in MARKERS_BY_FILE.items():
        repository.write_test(name, markers)
    repository.git("init", "--initial-branch=main")
    repository.git("add", ".")
    repository.git("commit", "--message=Start")
    return repository


def test_gate_imports_each_file_to_plan_and_to_run_it(repository):
    assert repository.run() == (0, "11 passed, 0 failed, 0 skipped"), repository.output

    imports = repository.count_lines("imports.log")
    assert imports.pop("tests/runtimes/test_events.py") == 3  # test-runtimes repeats it
    assert imports == {file: 1 if file.endswith("test_extended.py") else 2 for file in imports}
    targets = repository.count_lines("targets.log")
    assert (targets["lint-python"], targets["lint-macos"], targets["cluster-up"]) == (1, 0, 1)


def test_gate_fails_for_a_failed_part_an_unreported_test_and_an_orphan(repository):
    repository.write_test("tests/service/test_other.py", [], "assert False")
    repository.write_test("tests/docs/test_outside_its_target.py", ["rabbitmq"])
    repository.write_test("tests/new/test_orphan.py", ["long"])

    assert repository.run() == (1, "10 passed, 5 failed, 0 skipped"), repository.output
    assert "failed: tests.service.test_other::test_it" in repository.output
    assert "the tier has 12 tests, but 11 were reported" in repository.output
    assert "tests/new/test_orphan.py belong to no folder" in repository.output


def test_release_check_runs_every_extended_test_and_lints_for_macos(repository):
    repository.write_test("engine/tests/test_extended.py", ["long"])
    repository.write_test("tests/rabbitmq/test_extended.py", ["rabbitmq"])
    repository.write_test("tests/browser/test_extended.py", ["browser"])
    repository.write("tests/support/extended_tests.toml", '"doctor/" = ["tests/", "engine/tests/"]')

    assert repository.run("extended") == (0, "6 passed, 0 failed, 0 skipped"), repository.output
    assert {"lint-macos", "lint-versions", "demo"} <= repository.count_lines("targets.log").keys()


def test_named_target_runs_its_tests_of_all_tiers(repository):
    assert repository.run("test-long") == (0, "2 passed, 0 failed, 0 skipped"), repository.output


def test_change_runs_only_the_extended_tests_of_its_folder(repository):
    repository.git("switch", "--create", "feature")
    repository.write("doctor/checks.py", "changed")
    repository.git("commit", "--all", "--message=Change")
    repository.git("switch", "main")
    repository.write("installer/steps.py", "changed by someone else")
    repository.git("commit", "--all", "--message=Advance")
    repository.git("switch", "feature")

    assert repository.run("changed") == (0, "1 passed, 0 failed, 0 skipped"), repository.output
    assert "Selected for test-long:\n  tests/doctor/test_extended.py\n" in repository.output
    assert repository.count_lines("imports.log").keys() == {"tests/doctor/test_extended.py"}
    assert repository.count_lines("targets.log") == {}


def test_cluster_starts_for_a_folder_that_needs_it(repository):
    assert repository.run("changed", "installer") == (0, "1 passed, 0 failed, 0 skipped"), repository.output
    assert repository.count_lines("targets.log") == {"cluster-up": 1, "cluster-down": 2}


@pytest.mark.parametrize("body", ["assert False", "pytest.skip('no tool')", "pytest.exit('early', 0)", "("])
def test_change_fails_unless_its_tests_pass(repository, body):
    repository.write_test("tests/doctor/test_extended.py", ["long"], body)

    status, last_line = repository.run("changed", "--since=HEAD")

    assert status == 1, repository.output
    assert last_line.startswith("0 passed, ")


@pytest.mark.parametrize("file", ["docs/page.md", "tests/new/test_feature.py"])
def test_change_without_extended_tests_says_so(repository, file):
    repository.write(file, "def test_it(): pass")

    assert repository.run("changed") == (0, "0 passed, 0 failed, 0 skipped"), repository.output
    assert "needs no extended test" in repository.output


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ([], "nothing has changed since main"),
        (["--since=unknown"], "bad revision 'unknown'"),
        (["docter"], "the repository has no docter"),
        (["--since=main", "doctor"], "not allowed with"),
    ],
)
def test_selection_that_cannot_be_meant_fails(repository, arguments, message):
    assert repository.run("changed", *arguments) == (1, "0 passed, 1 failed, 0 skipped")
    assert message in repository.output
