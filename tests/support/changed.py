"""A pytest plugin that runs the tests affected by changes, nearest first, for one minute.

A changed module affects the tests that import it or run it as a program, directly or indirectly.
A non-module file, or a file copied into images, affects the tests that mention it and the tests
for its directory. Engine tests run only if the engine or its dependencies changed.
"""

import functools
import os
import re
import time
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import Any

import grimp
import pytest

from tests.support.git_files import ROOT, GitError, is_test_file, list_changes, list_files, run_git

SECONDS = 60
MAX_FILES = 50
"""Each worker imports every selected file before its first test."""
CACHE = ROOT / ".import_linter_cache"
ENGINE = ("engine/", "kn_common/state_storage/", "kn_common/kubernetes_client/")
"""Only changes in these directories run the engine tests."""
END_TO_END = ("tests/e2e", "tests/local")
"""Tests that start all programs. They run last, if time remains."""
AGREEMENT_TESTS = (
    "tests/docs/test_generated_pages.py",
    "tests/docs/test_settings_page.py",
    "tests/automation/schemas/test_schemas.py",
    "tests/automation/schemas/test_schema_agreement.py",
    "tests/service/test_documents.py",
    "tests/components/settings/test_values.py",
    "tests/pulumi_resource/test_inputs.py",
)
"""These compare generated pages and schemas with the code. They find forgotten steps, so they run first."""

_AFFECTED = pytest.StashKey[list[str]]()
_END = pytest.StashKey[float]()


def pytest_configure(config: pytest.Config) -> None:
    """Select the tests affected by changes since the commit SINCE, including uncommitted ones."""
    if hasattr(config, "workerinput"):
        config.args = config.workerinput["selected_files"]
        return
    since = os.environ.get("SINCE") or "HEAD"
    try:
        affected = affected_tests(list_changes(since))
    except GitError as error:
        raise pytest.UsageError(f"{error}\nSINCE names the commit: make test-changed SINCE=main") from None
    if not affected:  # without arguments, pytest would run all tests
        raise pytest.UsageError(f"the changes since {since} affect no test, so none was run")
    config.stash[_AFFECTED] = affected
    config.args = select_tests(affected)


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Pass the selection to a worker, which would otherwise build the import graph again."""
    node.workerinput["selected_files"] = node.config.args


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip the test if the minute is over. It starts with the first test, because imports can take longer."""
    if time.monotonic() > item.config.stash.setdefault(_END, time.monotonic() + SECONDS):
        pytest.skip("the minute was over: `make test-all` runs them all")


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Fail if no test ran. A worker cannot tell, because the others may have run some."""
    config = session.config
    is_judged = _AFFECTED in config.stash and not config.option.collectonly
    if is_judged and session.exitstatus == pytest.ExitCode.OK and not _list_files_that_ran(config):
        session.exitstatus = pytest.ExitCode.NO_TESTS_COLLECTED


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if _AFFECTED not in config.stash or config.option.collectonly:
        return
    affected, ran = len(config.stash[_AFFECTED]), len(_list_files_that_ran(config))
    terminalreporter.line(
        f"Affected test files: {affected}. Selected: {len(config.args)}. "
        f"Ran: {ran}. Left out: {affected - ran}."
    )
    if not ran:
        terminalreporter.line("error: none of the selected tests ran", red=True)


def _list_files_that_ran(config: pytest.Config) -> set[str]:
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    return {report.fspath for outcome in ("passed", "failed") for report in reporter.getreports(outcome)}


def select_tests(affected: Sequence[str]) -> list[str]:
    """Return the files to run, in order: the agreement tests that are affected, and then the nearest."""
    first = [path for path in AGREEMENT_TESTS if path in affected]
    return list(dict.fromkeys([*first, *affected]))[:MAX_FILES]


def affected_tests(changes: Sequence[str]) -> list[str]:
    """Return the test files that these changes affect, nearest first."""
    others = [path for path in changes if not path.endswith(".py") or path.startswith("runtimes/")]
    readers = chain(*(run_git("grep", "-lF", f'{Path(path).name}"', "--", "*.py") for path in others))
    modules = {_module(path) for path in chain(changes, readers) if path.endswith(".py")}
    candidates = chain(
        (_locate_own_test(path) for path in changes),
        (f"{module.replace('.', '/')}.py" for module in _importers(modules)),
        *(list_files(_test_directory(path)) for path in others),
        *(
            list_files(folder)
            for folder in END_TO_END
            if any(not path.startswith("tests/") for path in changes)
        ),
    )
    unneeded = () if any(path.startswith(ENGINE) for path in changes) else ENGINE
    return [
        path for path in dict.fromkeys(candidates) if is_test_file(path) and not path.startswith(unneeded)
    ]


def _importers(modules: set[str]) -> Iterator[str]:
    """Yield these modules and their transitive importers, breadth first. Their folders' tests win ties."""
    graph = _graph()
    seen, ring = set(modules), modules & graph.modules
    folders = tuple(f"tests.{module.rpartition('.')[0]}." for module in modules)
    while ring:
        yield from sorted(ring, key=lambda module: (not module.startswith(folders), module))
        ring = {user for module in ring for user in _users(graph, module)} - seen
        seen |= ring


@functools.cache
def _graph() -> grimp.ImportGraph:
    """Return the import graph. Running a module as a program counts as an import."""
    packages = {path.parent.name for path in ROOT.glob("*/__init__.py")}
    packages |= {"tests", "engine.tests"}
    graph = grimp.build_graph(*packages, exclude_type_checking_imports=True, cache_dir=str(CACHE))
    # The Pulumi program is in no package, and the mocks run it by its path.
    graph.add_import(importer="tests.components.pulumi_mocks", imported="__main__")
    for name in re.findall(r"(?m)^from (\S+) import", (ROOT / "__main__.py").read_text()):
        graph.add_import(importer="__main__", imported=name)
    for line in run_git("grep", "-oE", r'"-m", "[a-z_.]+"', "--", "tests", "engine/tests", "local"):
        path, *_, program, _ = re.split('[:"]', line)
        started = f"{program}.__main__" if f"{program}.__main__" in graph.modules else program
        if started in graph.modules:
            graph.add_import(importer=_module(path), imported=started)
    return graph


def _users(graph: grimp.ImportGraph, module: str) -> Iterable[str]:
    """Return the modules that import one; pytest imports a conftest for all tests of its folder."""
    folder, _, name = module.rpartition(".")
    if name == "conftest":
        return graph.find_descendants(folder)
    return graph.find_modules_that_directly_import(module)


def _module(path: str) -> str:
    return path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")


def _locate_own_test(path: str) -> str:
    """Return where the test file with a module's name would be."""
    folder = Path(path).parent
    tests = Path("engine/tests", *folder.parts[1:]) if folder.parts[:1] == ("engine",) else "tests" / folder
    return str(tests / f"test_{Path(path).name}")


def _test_directory(path: str) -> str:
    """Return the folder of the tests that may read a file without naming it."""
    return "engine/tests" if path.startswith("engine/tests/") else f"tests/{path.partition('/')[0]}"
