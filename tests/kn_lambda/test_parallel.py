"""Work for several functions at once."""

import contextlib
import threading

from kn_lambda.deployments.parallel import MAX_THREADS, start_all


def test_interrupt_neither_waits_for_running_work_nor_starts_more():
    running, released = threading.Barrier(MAX_THREADS + 1, timeout=60), threading.Event()

    def work(_):
        running.wait()
        assert released.wait(60)
        return threading.current_thread()

    with contextlib.suppress(KeyboardInterrupt), start_all(work, range(MAX_THREADS + 2)) as futures:
        running.wait()
        raise KeyboardInterrupt
    released.set()

    for thread in [future.result() for future in futures[:MAX_THREADS]]:
        thread.join()
        assert thread.daemon
    assert [future.cancelled() for future in futures[MAX_THREADS:]] == [True, True]
