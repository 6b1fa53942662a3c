"""Tests that signal handlers run during a wait, whichever thread receives the signal."""

import queue
import signal
import threading
from functools import partial

import pytest

from kn_common.interruptible_waits import wait_for_event, wait_for_item


@pytest.fixture
def handled():
    """An event that the handler of SIGUSR1 sets."""
    event = threading.Event()
    previous = signal.signal(signal.SIGUSR1, lambda *_: event.set())
    yield event
    signal.signal(signal.SIGUSR1, previous)


@pytest.mark.parametrize("kind", ["item", "event"])
def test_handles_a_signal_to_another_thread(handled, kind):
    items, event, outcomes = queue.SimpleQueue(), threading.Event(), []
    wait = partial(wait_for_item, items) if kind == "item" else partial(wait_for_event, event)

    def signal_this_thread():
        signal.pthread_kill(threading.get_ident(), signal.SIGUSR1)
        outcomes.append(handled.wait(20))
        items.put(None)
        event.set()

    sender = threading.Timer(0.1, signal_this_thread)  # by then, the main thread is waiting
    sender.start()
    wait()
    sender.join()

    assert outcomes == [True]
