"""Tests that simulated threads behave like real ones and that a seed reproduces a run."""

import pytest

from tests.simulation.scheduler import EPOCH, Process, Scheduler


@pytest.fixture
def process():
    with Scheduler(0) as scheduler:
        yield Process(scheduler, "pod")


def interleaving(seed):
    with Scheduler(seed) as scheduler:
        process, order = Process(scheduler, "pod"), []
        lock = process.lock()

        def work(number):
            with lock:
                order.append(number)
                process.sleep(1)
                order.append(number)

        process.spawn(lambda: list(process.executor(8, "").map(work, range(8))))
        scheduler.run(10)
        return order


def test_lock_is_exclusive_with_seeded_order():
    order = interleaving(1)
    assert order[::2] == order[1::2]
    assert (sorted(order[::2]), order) == (list(range(8)), interleaving(1))
    assert order != interleaving(2)


def test_wait_ends_on_notification_or_timeout(process):
    condition, results = process.condition(), []

    def wait():
        with condition:
            results.extend((condition.wait(2), process.time() - EPOCH) for _ in range(2))

    def notify():
        process.sleep(3)
        with condition:
            condition.notify_all()

    process.spawn(wait)
    process.spawn(notify)
    process.scheduler.run(10)
    assert results == [(False, 2), (True, 3)]


def test_paused_process_resumes_and_killed_process_stops(process):
    steps = []

    def work():
        try:
            process.pause(30)
            steps.append(process.time() - EPOCH)
            process.kill()
        finally:
            steps.append("cleaned up")

    process.spawn(work)
    process.scheduler.run(100)
    assert steps == [30]


def test_thread_exception_ends_run(process):
    process.spawn(lambda: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        process.scheduler.run(1)
