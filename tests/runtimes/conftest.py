"""One suite for every runtime: a test gets a `language` and drives its functions over HTTP.

Inputs: the parsers in `parsers/<language>/<name>/`, which do the same in every language, and the environment;
outputs: HTTP answers, log lines and the exit status. Nothing is mocked: a function is a process of its own.
Rows that differ by language are in one table; subjects that only one has are in its folder.
"""

import concurrent.futures
import contextlib
import functools
import os
import threading
from pathlib import Path

import pytest

from emulator.eventing.messages import decode
from tests.runtimes import versions
from tests.runtimes.python.wrapper_process import Function
from tests.runtimes.toolchains import toolchains, write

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

    def launch(self, language, code="actions", **env):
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

    def run(self, language, code="actions", **env):
        """Start it, and wait until it serves."""
        return self.launch(language, code, **env).started()


def side_by_side(*cases, languages=LANGUAGES):
    """Have a test that mostly waits run for all languages and cases at once; it gets `run`, and its case."""

    def decorate(scenario):
        def one(functions, language, case):
            try:
                scenario(functools.partial(functions.run, language), *case)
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


def by_language(names, **rows):
    """One test for several languages, each with its own rows."""
    cases = [[language, *row] for language in rows for row in rows[language]]
    return pytest.mark.parametrize(f"language, {names}", cases, ids=lambda value: str(value)[-50:])


def only(*languages):
    """Run a test in these languages alone."""
    return pytest.mark.parametrize("language", languages)


def deliver(function, message):
    """Hand a message of the service on to a function as Knative's Broker does: structured in, binary out."""
    (event,) = decode({"content-type": message.content_type}, message.body)
    sent = event.to_http()
    return function.request("POST", "/", sent.body, sent.headers)


def npm(*packages):
    """Return a folder with packages of npm's registry; without them the test is skipped."""
    try:
        return versions.packages(*packages)
    except versions.Missing as error:
        pytest.skip(str(error))


@pytest.fixture(scope="session")
def runtimes(tmp_path_factory):
    """All runtimes by language, in the versions that RUNTIMES asks for."""
    return toolchains(tmp_path_factory.mktemp("runtimes"), os.environ.get("RUNTIMES", "").split())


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
def language(request):
    return request.param


@pytest.fixture
def launch(functions, language):
    """Start code in one language after the other, and do not wait for it."""
    return functools.partial(functions.launch, language)


@pytest.fixture
def run(functions, language):
    """Start it, and wait until it serves."""
    return functools.partial(functions.run, language)


@pytest.fixture
def common(shared, language):
    """As `run`, but shared by the tests of a file."""
    return functools.partial(shared, language)


@pytest.fixture
def actions(common):
    """The parser that does what an event asks for."""
    return common("actions")
