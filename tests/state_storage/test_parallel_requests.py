"""Tests that all parallel requests complete, even if one fails or the interpreter exits."""

import subprocess
import sys
import threading

import pytest

from kn_common.state_storage.parallel_requests import ParallelRequests

SHUTDOWN_SCRIPT = """
import concurrent.futures.thread as threads, sys, threading, time
from kn_common.state_storage.parallel_requests import ParallelRequests

requests = ParallelRequests(is_parallel=True)

def late():
    while not threads._shutdown:
        time.sleep(0.01)
    requests(*(lambda number=number: print(number) for number in range(3)))

threading.Thread(target=late).start()
"""


def test_sends_requests_concurrently() -> None:
    barrier = threading.Barrier(3, timeout=30)

    ParallelRequests(is_parallel=True)(*[barrier.wait] * 3)


def test_sends_sequential_requests_in_order() -> None:
    done: list[int] = []

    ParallelRequests(is_parallel=False)(*(lambda number=number: done.append(number) for number in range(5)))

    assert done == list(range(5))


@pytest.mark.parametrize("failing", range(3))
def test_raises_error_after_other_requests_finish(failing: int) -> None:
    done: set[int] = set()

    def request(number: int) -> None:
        if number == failing:
            raise OSError(f"request {number}")
        done.add(number)

    with pytest.raises(OSError, match=f"request {failing}"):
        ParallelRequests(is_parallel=True)(*(lambda number=number: request(number) for number in range(3)))

    assert done == {0, 1, 2} - {failing}


def test_completes_requests_during_interpreter_shutdown() -> None:
    result = subprocess.run(
        [sys.executable, "-c", SHUTDOWN_SCRIPT], capture_output=True, text=True, timeout=60
    )

    assert (sorted(result.stdout.split()), result.stderr) == (["0", "1", "2"], "")
