"""A pytest plugin that runs the tests affected by changes, nearest first, for one minute.

A changed module affects the tests that import it or run it as a program, directly or indirectly.
A non-module file, or a file copied into images, affects the tests that mention it and the tests
for its directory. Engine tests run only if the engine or its dependencies changed.
"""

import functools
import os
import re
import subprocess
import time
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from pathlib import Path

import grimp
import pytest

ROOT = Path(__file__).parents[2]
SECONDS = 60
CACHE = ROOT / ".import_linter_cache"
ENGINE = ("engine/", "kn_common/state_storage/", "kn_common/kubernetes_client/")
"""Only changes in these directories run the engine tests."""
END_TO_END = ("tests/e2e", "tests/local")
"""Tests that start all programs. They run last, if time remains."""


def pytest_configure(config: pytest.Config) -> None:
    """Select the tests affected by changes since the commit SINCE, including uncommitted ones."""
    since = os.environ.get("SINCE") or "HEAD"
    changes = _git("diff", "--name-only", "--no-renames", since, "--")
    changes += _git("ls-files", "--others", "--exclude-standard")
    if not changes:
        raise pytest.UsageError(
            f"nothing has changed since {since}; name another commit: make test-changed SINCE=main"
        )
    config.args = affected_tests(changes)
    config.stash[_END] = time.monotonic() + SECONDS


_END = pytest.StashKey[float]()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip the test if the time limit has passed."""
    if time.monotonic() > item.config.stash[_END]:
        pytest.skip("the minute was over: `make test-all` runs them all")


def affected_tests(changes: Sequence[str]) -> list[str]:
    """Return the test files that these changes affect, nearest first."""
    others = [path for path in changes if not path.endswith(".py") or path.startswith("runtimes/")]
    readers = chain(*(_git("grep", "-lF", f'{Path(path).name}"', "--", "*.py") for path in others))
    modules = {_module(path) for path in chain(changes, readers) if path.endswith(".py")}
    candidates = chain(
        (_locate_own_test(path) for path in changes),
        (f"{module.replace('.', '/')}.py" for module in _importers(modules)),
        *(_list_files(_test_directory(path)) for path in others),
        *(
            _list_files(folder)
            for folder in END_TO_END
            if any(not path.startswith("tests/") for path in changes)
        ),
    )
    unneeded = () if any(path.startswith(ENGINE) for path in changes) else ENGINE
    return [path for path in dict.fromkeys(candidates) if _is_test(path) and not path.startswith(unneeded)]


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
    for line in _git("grep", "-oE", r'"-m", "[a-z_.]+"', "--", "tests", "engine/tests", "local"):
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


def _list_files(folder: str) -> list[str]:
    return _git("ls-files", "--cached", "--others", "--exclude-standard", "--", folder)


def _is_test(path: str) -> bool:
    return Path(path).name.startswith("test_") and path.endswith(".py") and (ROOT / path).exists()


def _git(*arguments: str) -> list[str]:
    """Return git's output lines. Exit status 1 means that a search had no match."""
    result = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False)
    if result.returncode > 1:
        raise pytest.UsageError(result.stderr.strip())
    return result.stdout.splitlines()
