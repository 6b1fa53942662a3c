"""A plugin of pytest that runs the tests in several processes, each with its own files: `--workers 3`.

They are copies of the one that has collected the tests. Those of pytest-xdist collect all of them once more
each, and a test that does nothing takes them more than twice as long: a thirteenth of the time of all tests.
"""

import functools
import multiprocessing
import os
import random
from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise
from multiprocessing.connection import Connection, wait
from typing import Any

import pytest

_FORK = multiprocessing.get_context("fork")
_WHOLE = ("tests/e2e/", "tests/runtimes/", "tests/service/", "tests/emulator/", "tests/components/")
"""Folders whose tests share what is costly: a platform, processes, templates, images, declarations."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--workers",
        type=int,
        default=2 * (os.cpu_count() or 1),
        help="number of processes that run tests; most tests wait for others half of their time",
    )


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool | None:
    """Run the tests elsewhere, and have each reported here as if it had run here."""
    options = session.config.option
    alone = options.collectonly or options.usepdb or options.capture == "no"
    if options.workers < 2 or alone or session.testsfailed:
        return None
    session.config._tmp_path_factory.getbasetemp()  # workers have their folders in it
    session.config.pluginmanager.get_plugin("terminalreporter").showfspath = False
    files, workers = _Files(session), []
    for _ in range(options.workers):
        received, sent = _FORK.Pipe(duplex=False)
        process = os.fork()
        if not process:
            received.close()
            _work(session, files, sent)
            return True  # and the session ends there as any other
        sent.close()
        workers.append(_Worker(process, received))
    try:
        _report(session, workers)
    finally:
        files.take_back()
        for worker in workers:
            worker.messages.close()  # or one with much to send would wait for a reader
        for worker in workers:
            worker.wait()
    return True


class _Files:
    """The tests that no worker has taken yet, by file."""

    def __init__(self, session: pytest.Session) -> None:
        files = defaultdict(list)
        for test in session.items:
            file = test.nodeid.partition("::")[0]
            files[next(filter(file.startswith, _WHOLE), file)].append(test)
        # Whole folders first: begun late, one would keep its worker long after the others have ended.
        names = sorted(files, key=lambda name: name not in _WHOLE)
        self._session, self._files = session, [files[name] for name in names]
        self._next, self._stopped = _FORK.Value("l"), _FORK.Event()

    def take_back(self) -> None:
        """Have workers end after the tests that run."""
        self._stopped.set()

    def tests(self) -> Iterator[tuple[pytest.Item, pytest.Item | pytest.Session | None]]:
        """Take one file after the other; yield each test with what needs its fixtures after it."""
        while True:
            with self._next.get_lock():
                number = self._next.value
                self._next.value += 1
            if number >= len(self._files):
                return
            tests = self._files[number]
            # What a folder has started ends with it: an idle platform takes CPU time from those who work.
            for pair in pairwise([*tests, None if tests[0].nodeid.startswith(_WHOLE) else self._session]):
                if self._stopped.is_set():
                    return
                yield pair


class _Worker:
    """A process that runs tests. It sends what it begins, and the reports of what has ended."""

    def __init__(self, process: int, messages: Connection) -> None:
        self.messages, self._process, self._status = messages, process, None
        self.test: tuple[str, Any] | None = None
        """Id and place of the test that runs."""

    def wait(self) -> int:
        """Return its exit status."""
        if self._status is None:
            self._status = os.waitstatus_to_exitcode(os.waitpid(self._process, 0)[1])
        return self._status


def _report(session: pytest.Session, workers: list[_Worker]) -> None:
    """Report tests as they end, and at last those that never did."""
    config, open_ = session.config, {worker.messages: worker for worker in workers}
    missing = {test.nodeid: test.location for test in session.items}
    while open_:
        for messages in wait(list(open_)):
            worker = open_[messages]
            try:
                message = messages.recv()
            except EOFError:
                del open_[messages]
                if worker.test:
                    missing.pop(worker.test[0])
                    _fail(session, *worker.test, f"its process ended with status {worker.wait()}")
                continue
            if isinstance(message, tuple):
                worker.test = message
                continue
            read = config.hook.pytest_report_from_serializable
            _replay(session, *worker.test, [read(config=config, data=data) for data in message])
            missing.pop(worker.test[0], None)  # what a session's fixtures fail with comes once more
            worker.test = None
    for name, place in missing.items():
        _fail(session, name, place, "its process had ended before")


def _fail(session: pytest.Session, name: str, place: Any, reason: str) -> None:
    _replay(session, name, place, [pytest.TestReport(name, place, {}, "failed", reason, "call")])


def _replay(session: pytest.Session, name: str, place: Any, reports: list[pytest.TestReport]) -> None:
    """Tell this process' plugins of a test. Raises what ends a session."""
    hook = session.config.hook
    hook.pytest_runtest_logstart(nodeid=name, location=place)
    for report in reports:
        hook.pytest_runtest_logreport(report=report)
    hook.pytest_runtest_logfinish(nodeid=name, location=place)
    if session.shouldfail:
        raise session.Failed(session.shouldfail)
    if session.shouldstop:
        raise session.Interrupted(session.shouldstop)


def _work(session: pytest.Session, files: _Files, messages: Connection) -> None:
    """Run tests until none is left, in a process of its own."""
    config = session.config
    capture = config.pluginmanager.get_plugin("capturemanager")
    capture.stop_global_capturing()
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)  # the other process prints the reports
    capture.start_global_capturing()
    capture.suspend_global_capture()
    config.pluginmanager.register(_Sender(config, messages))
    random.seed()
    test = None
    for test, following in files.tests():
        config.hook.pytest_runtest_protocol(item=test, nextitem=following)
    end = functools.partial(session._setupstate.teardown_exact, None)
    call = pytest.CallInfo.from_call(end, "teardown", reraise=KeyboardInterrupt)
    if test and call.excinfo:
        report = config.hook.pytest_runtest_makereport(item=test, call=call)
        _replay(session, test.nodeid, test.location, [report])
    config._tmp_path_factory._basetemp = None  # the folder of all is tidied by the process that made it


class _Sender:
    """A plugin that sends what pytest reports."""

    def __init__(self, config: pytest.Config, messages: Connection) -> None:
        self._config, self._messages, self._reports = config, messages, []

    def pytest_runtest_logstart(self, nodeid: str, location: Any) -> None:
        self._messages.send((nodeid, location))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        data = self._config.hook.pytest_report_to_serializable(config=self._config, report=report)
        self._reports.append(data)

    def pytest_runtest_logfinish(self) -> None:
        self._messages.send(self._reports)
        self._reports = []
