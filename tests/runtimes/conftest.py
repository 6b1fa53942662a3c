"""One suite for every runtime: a test gets a `runtime` and drives its functions over HTTP.

Inputs: the parsers in `parsers/<language>/<name>/`, which do the same in every language, and the environment;
outputs: HTTP answers, log lines and the exit status. Nothing is mocked: a function is a process of its own.
What only one language has is in its folder.
"""

import concurrent.futures
import contextlib
import functools
import os
import threading
from pathlib import Path
from urllib.parse import quote

import pytest

from tests.runtimes import versions
from tests.runtimes.python.wrapper_process import Function
from tests.runtimes.toolchains import toolchains

LANGUAGES = ("python", "nodejs", "go")


class Functions(contextlib.ExitStack):
    """Starts functions, and ends them all at its own end."""

    def __init__(self, runtimes, folders):
        super().__init__()
        self._runtimes, self._folders, self._lock = runtimes, folders, threading.Lock()

    def runtime(self, language):
        """Return a language's runtime; without it the test is skipped."""
        if missing := self._runtimes[language].missing():
            pytest.skip(missing)
        return self._runtimes[language]

    def launch(self, language, code, **env):
        """Start a parser by its name, a folder, or texts by the names of their files; do not wait for it."""
        runtime = self.runtime(language)
        with self._lock:
            if isinstance(code, str):
                function = runtime.start(code, env)
            elif isinstance(code, Path):
                function = runtime.start_folder(code, env)
            elif language == "python":
                function = Function(self._folders.mktemp("code"), code, env)
            else:
                function = runtime.start_folder(write(self._folders.mktemp("code"), code), env)
            return self.enter_context(contextlib.closing(function))

    def run(self, language, code, **env):
        """Start it, and wait until it serves."""
        return self.launch(language, code, **env).started()


def side_by_side(*cases, languages=LANGUAGES):
    """Have a test that mostly waits run for all languages and cases at once; it gets `run`, and its case."""

    def decorate(scenario):
        def one(functions, language, case):
            try:
                scenario(lambda code="actions", **env: functions.run(language, code, **env), *case)
            except Exception as error:
                error.add_note(f"in {language} {case or ''}")
                raise

        def test(functions):
            runs = [(language, case) for language in languages for case in cases or [()]]
            with concurrent.futures.ThreadPoolExecutor(len(runs)) as pool:
                ends = [pool.submit(one, functions, *each) for each in runs]
            for end in sorted(ends, key=lambda end: isinstance(end.exception(), pytest.skip.Exception)):
                end.result()

        return test

    return decorate


def write(folder, files):
    """Write texts into a folder, and return it."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        (folder / name).chmod(0o755 if text.startswith("#!") else 0o644)
    return folder


def npm(*packages):
    """Return a folder with packages of npm's registry; without them the test is skipped."""
    try:
        return versions.packages(*packages)
    except versions.Missing as error:
        pytest.skip(str(error))


@pytest.fixture(scope="session")
def runtimes(tmp_path_factory):
    """All runtimes by language, in the versions that RUNTIMES asks for."""
    asked = os.environ.get("RUNTIMES", "").split()
    return toolchains(tmp_path_factory.mktemp("runtimes"), asked, tmp_path_factory.getbasetemp())


@pytest.fixture
def functions(runtimes, tmp_path_factory):
    """The functions of one test."""
    with Functions(runtimes, tmp_path_factory) as started:
        yield started


@pytest.fixture(scope="module")  # idle ones cost CPU time, too
def shared(runtimes, tmp_path_factory):
    """As `Functions.run`, for tests that leave a function as it was: those of a file get the same process."""
    running = {}

    def run(language, code, **env):
        if (key := repr((language, code, env))) not in running:
            running[key] = started.run(language, code, **env)
        return running[key]

    with Functions(runtimes, tmp_path_factory) as started:
        yield run


@pytest.fixture(params=LANGUAGES)
def runtime(request, functions):
    """One runtime after the other."""
    return functions.runtime(request.param)


@pytest.fixture
def launch(functions, runtime):
    """Start a parser by its name and do not wait for it."""
    return lambda parser="actions", **env: functions.launch(runtime.language, parser, **env)


@pytest.fixture
def run(launch):
    """Start a parser by its name and wait until it serves."""
    return lambda parser="actions", **env: launch(parser, **env).started()


@pytest.fixture
def common(shared, runtime):
    """As `run`, but shared by all tests of a runtime."""
    return functools.partial(shared, runtime.language)


@pytest.fixture
def actions(common):
    """The parser that does what an event asks for."""
    return common("actions")


@pytest.fixture
def do(project):
    """Have a file's `project` evaluate an expression, which is also the call's correlation id."""
    return lambda text, **env: project(**env).send({"do": text}, x_correlation_id=quote(text)[:256])


@pytest.fixture
def logged(do, project):
    """Have an expression evaluated, and return its call's first record with these fields."""

    def record(text, **fields):
        return project().wait_for_record(correlation_id=do(text).data["correlationId"], **fields)

    return record
