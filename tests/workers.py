"""A pytest plugin that distributes test files across several processes: `--workers 3`.

Workers are forks of the process that collected the tests. With pytest-xdist, each worker collects all tests
again, and an empty test takes more than twice as long. That overhead is a thirteenth of the total test time.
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
_UNSPLIT_FOLDERS = ("tests/e2e/", "tests/runtimes/", "tests/service/", "tests/emulator/", "tests/components/")
"""Folders whose tests share expensive fixtures: a platform, processes, templates, images or declarations."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--workers",
        type=int,
        default=2 * (os.cpu_count() or 1),
        help="number of processes that run tests; most tests wait for others half of their time",
    )


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool | None:
    """Run the tests in workers, and report each result in this process."""
    options = session.config.option
    needs_single_process = options.collectonly or options.usepdb or options.capture == "no"
    if options.workers < 2 or needs_single_process or session.testsfailed:
        return None
    session.config._tmp_path_factory.getbasetemp()  # workers create their folders inside it
    session.config.pluginmanager.get_plugin("terminalreporter").showfspath = False
    files, workers = _FileQueue(session), []
    for _ in range(options.workers):
        receiver, sender = _FORK.Pipe(duplex=False)
        process = os.fork()
        if not process:
            receiver.close()
            _run_worker(session, files, sender)
            return True  # the worker's session then ends normally
        sender.close()
        workers.append(_Worker(process, receiver))
    try:
        _report(session, workers)
    finally:
        files.stop()
        for worker in workers:
            worker.messages.close()  # otherwise a worker with pending output would block
        for worker in workers:
            worker.wait()
    return True


class _FileQueue:
    """The tests that no worker has claimed yet, grouped by file."""

    def __init__(self, session: pytest.Session) -> None:
        files = defaultdict(list)
        for test in session.items:
            file = test.nodeid.partition("::")[0]
            files[next(filter(file.startswith, _UNSPLIT_FOLDERS), file)].append(test)
        # Unsplit folders go first. One that started late would run long after the other workers finished.
        names = sorted(files, key=lambda name: name not in _UNSPLIT_FOLDERS)
        self._session, self._files = session, [files[name] for name in names]
        self._next, self._stopped = _FORK.Value("l"), _FORK.Event()

    def stop(self) -> None:
        """Make workers exit after their current tests."""
        self._stopped.set()

    def tests(self) -> Iterator[tuple[pytest.Item, pytest.Item | pytest.Session | None]]:
        """Claim files one at a time, and yield each test with pytest's `nextitem` for it."""
        while True:
            with self._next.get_lock():
                number = self._next.value
                self._next.value += 1
            if number >= len(self._files):
                return
            tests = self._files[number]
            # Tear down a folder's fixtures when it ends, because an idle platform takes CPU time from other
            # workers.
            for pair in pairwise(
                [*tests, None if tests[0].nodeid.startswith(_UNSPLIT_FOLDERS) else self._session]
            ):
                if self._stopped.is_set():
                    return
                yield pair


class _Worker:
    """A process that runs tests. It sends each test's ID when it starts and its reports when it ends."""

    def __init__(self, process: int, messages: Connection) -> None:
        self.messages, self._process, self._status = messages, process, None
        self.test: tuple[str, Any] | None = None
        """ID and location of the running test."""

    def wait(self) -> int:
        """Wait for the process and return its exit status."""
        if self._status is None:
            self._status = os.waitstatus_to_exitcode(os.waitpid(self._process, 0)[1])
        return self._status


def _report(session: pytest.Session, workers: list[_Worker]) -> None:
    """Report tests as they finish, then fail those that never finished."""
    config, active_workers = session.config, {worker.messages: worker for worker in workers}
    missing = {test.nodeid: test.location for test in session.items}
    while active_workers:
        for messages in wait(list(active_workers)):
            worker = active_workers[messages]
            try:
                message = messages.recv()
            except EOFError:
                del active_workers[messages]
                if worker.test:
                    missing.pop(worker.test[0])
                    _fail(session, *worker.test, f"its process ended with status {worker.wait()}")
                continue
            if isinstance(message, tuple):
                worker.test = message
                continue
            deserialize = config.hook.pytest_report_from_serializable
            _replay(session, *worker.test, [deserialize(config=config, data=data) for data in message])
            # a failure of a session fixture's teardown reports the test a second time
            missing.pop(worker.test[0], None)
            worker.test = None
    for name, location in missing.items():
        _fail(session, name, location, "its process had ended before")


def _fail(session: pytest.Session, name: str, location: Any, reason: str) -> None:
    _replay(session, name, location, [pytest.TestReport(name, location, {}, "failed", reason, "call")])


def _replay(session: pytest.Session, name: str, location: Any, reports: list[pytest.TestReport]) -> None:
    """Pass a test's reports to this process's plugins. Raises if the session must stop."""
    hook = session.config.hook
    hook.pytest_runtest_logstart(nodeid=name, location=location)
    for report in reports:
        hook.pytest_runtest_logreport(report=report)
    hook.pytest_runtest_logfinish(nodeid=name, location=location)
    if session.shouldfail:
        raise session.Failed(session.shouldfail)
    if session.shouldstop:
        raise session.Interrupted(session.shouldstop)


def _run_worker(session: pytest.Session, files: _FileQueue, messages: Connection) -> None:
    """Run tests in a worker process until none is left."""
    config = session.config
    capture = config.pluginmanager.get_plugin("capturemanager")
    capture.stop_global_capturing()
    os.dup2(os.open(os.devnull, os.O_WRONLY), 1)  # the parent process prints the reports
    capture.start_global_capturing()
    capture.suspend_global_capture()
    config.pluginmanager.register(_Sender(config, messages))
    random.seed()
    test = None
    for test, next_item in files.tests():
        config.hook.pytest_runtest_protocol(item=test, nextitem=next_item)
    teardown = functools.partial(session._setupstate.teardown_exact, None)
    call = pytest.CallInfo.from_call(teardown, "teardown", reraise=KeyboardInterrupt)
    if test and call.excinfo:
        report = config.hook.pytest_runtest_makereport(item=test, call=call)
        _replay(session, test.nodeid, test.location, [report])
    config._tmp_path_factory._basetemp = None  # the parent process cleans up the shared temporary folder


class _Sender:
    """A plugin that sends pytest's reports to the parent process."""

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
