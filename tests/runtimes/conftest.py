"""One suite for all runtimes. A test gets a `language` and calls its functions over HTTP.

The inputs are the environment and the functions in `parsers/<language>/<name>/`, which behave alike in every
language. The outputs are HTTP responses, log lines and the exit status. Nothing is mocked: each function is a
process. Cases that differ by language share a table. Language-specific tests are in that language's folder.

Timeouts and retries are tested on a virtual clock instead, in test_timeouts.py. Each kind also has one test
in real time.
"""

import concurrent.futures
import contextlib
import functools
import os
import shutil
import socket
import subprocess
import threading
from pathlib import Path

import pytest

from automation.events.broker_escapes import escape_structured
from automation.source.language_versions import DEFAULTS
from local.emulator.eventing.messages import decode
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
        """Start a function from a name, a folder or a mapping of files, without waiting for it."""
        runtime = self.runtime(language)
        with self._lock:
            if isinstance(code, str):
                function = runtime.start(code, env)
            elif isinstance(code, Path):
                function = runtime.start_folder(code, env)
            elif language == "python":
                env = {"PATH": runtime.search_path, **env}
                function = Function(self._folders.mktemp("code"), code, env, runtime.command[0])
            else:
                function = runtime.start_folder(write(self._folders.mktemp("code"), code), env)
            return self.enter_context(contextlib.closing(function))

    def run(self, language, code="actions", **env):
        """Start it, and wait until it serves."""
        return self.launch(language, code, **env).started()


def side_by_side(*cases, languages=LANGUAGES):
    """Run a slow test concurrently for all languages and cases. It receives `run` and its case."""

    def decorate(scenario):
        def run_case(functions, language, case):
            try:
                scenario(functools.partial(functions.run, language), *case)
            except Exception as error:
                error.add_note(f"in {language} {case or ''}")
                raise

        def test(functions):
            runs = [(language, case) for language in languages for case in cases or [()]]
            with concurrent.futures.ThreadPoolExecutor(len(runs)) as pool:
                futures = [pool.submit(run_case, functions, *arguments) for arguments in runs]
            for future in sorted(
                futures, key=lambda future: isinstance(future.exception(), pytest.skip.Exception)
            ):
                future.result()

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
    """Forward a structured message to a function in binary mode, as Knative's Broker does."""
    (event,) = decode({"content-type": message.content_type}, escape_structured(message.body))
    sent = event.to_http()
    return function.request("POST", "/", sent.body, sent.headers)


def npm(*packages):
    """Return a folder with packages of npm's registry; without them the test is skipped."""
    try:
        return versions.packages(*packages)
    except versions.Missing as error:
        pytest.skip(str(error))


def pypi(functions, *packages):
    """Return the PYTHONPATH for packages of PyPI; without them the test is skipped."""
    try:
        return str(versions.python_packages(functions.runtime("python").command[0], *packages))
    except versions.Missing as error:
        pytest.skip(str(error))


def go_module(folder, source, *requirements):
    """Write a module with this main.go, and download its requirements, such as `example.com/a v1.0.0`."""
    if not shutil.which("go"):
        pytest.skip("go is not on the PATH")
    lines = "".join(f"require {requirement}\n" for requirement in requirements)
    write(folder, {"main.go": source, "go.mod": f"module shop\n\ngo 1.24\n\n{lines}"})
    subprocess.run(["go", "mod", "tidy"], cwd=folder, check=True)
    return folder


@pytest.fixture(scope="session")
def runtimes(tmp_path_factory):
    """All runtimes by language, in the versions of RUNTIMES, or else the default ones, where installed."""
    installed = ["".join(default) for default in DEFAULTS.items() if versions.is_installed(*default)]
    return toolchains(tmp_path_factory.mktemp("runtimes"), installed + os.environ.get("RUNTIMES", "").split())


@pytest.fixture
def functions(runtimes, tmp_path_factory):
    """The functions of one test."""
    with Functions(runtimes, tmp_path_factory) as started:
        yield started


@pytest.fixture(scope="module")  # idle ones cost CPU time, too
def shared(runtimes, tmp_path_factory):
    """Like `Functions.run`, but a module's tests share the process and must not change its state."""
    running = {}

    def run(language, code, **env):
        if (key := repr((language, code, env))) not in running:
            running[key] = started.run(language, code, **env)
        return running[key]

    with Functions(runtimes, tmp_path_factory) as started:
        yield run


@pytest.fixture
def silent_port():
    """A port that does not respond to connection attempts, as if a network policy dropped them."""
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
        for client in (stack.enter_context(socket.socket()) for _ in range(3)):  # more than its backlog
            client.setblocking(False)
            client.connect_ex(server.getsockname())
        yield server.getsockname()[1]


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
    """The function that performs the action that an event names."""
    return common("actions")
