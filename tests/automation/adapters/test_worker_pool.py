"""Tests the limit of the Automation API's worker pool. tests/contract/ tests the real workers."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

from automation.adapters.automation_api import worker_pool, worker_requests
from engine.cancellation import Cancellation
from engine.errors import EngineError
from tests.support.waiting import eventually

REQUEST = worker_requests.WorkerRequest(operation="up", stack="proj/dev", work_dir=".", environment={})


def test_requests_wait_for_a_free_worker(monkeypatch):
    started, finish, alive, peaks = [], threading.Event(), set(), []

    class Process:
        def __init__(self):
            alive.add(self)
            peaks.append(len(alive))

        def run(self, request, on_event, cancellation):
            started.append(self)
            finish.wait()
            if self is started[0]:
                raise EngineError("a failed worker frees its slot as well")

        def shut_down(self):
            alive.remove(self)

    def send():
        with contextlib.suppress(EngineError):
            pool(REQUEST, print, Cancellation())

    monkeypatch.setattr(worker_pool, "_Process", Process)
    pool, count = worker_pool.Workers(command=None), 3 * worker_pool.MAX_WORKERS
    with ThreadPoolExecutor(count) as threads:
        requests = [threads.submit(send) for _ in range(count)]
        try:
            eventually(
                lambda: len(started) >= worker_pool.MAX_WORKERS and all(one.running() for one in requests)
            )
        finally:
            finish.set()
    pool.close()

    assert [request.exception() for request in requests] == [None] * count
    assert (len(started), max(peaks), alive) == (count, worker_pool.MAX_WORKERS, set())
