"""Faults while runs are under way, one after the other: killed and suspended processes, storage that is away.

Times are given for replicas that count as gone after 15 seconds; for others they are shorter alike.
"""

import contextlib
import random
import signal
import threading
import time
from collections import Counter

from automation.durable.journal import SILENT_SECONDS


def replica(running):
    """Return the name of any replica."""
    return random.choice([name for name in running.pids if name.startswith("replica")])


def kill_replica(running, seconds):
    """Kill a replica or end it, and start it again."""
    name = replica(running)
    running.kill(name, random.choice([signal.SIGKILL, signal.SIGTERM]))
    time.sleep(seconds)
    running.start(name)


def kill_function(running, seconds):
    """Kill the function, and start it again."""
    running.kill("function")
    time.sleep(seconds)
    running.start_function()


def still_replica(running, seconds):
    """Let a replica stand still."""
    with running.still(replica(running)):
        time.sleep(seconds)


def still_function(running, seconds):
    """Let the function stand still."""
    with running.still("function"):
        time.sleep(seconds)


def no_storage(running, seconds):
    """Have the storage away."""
    with running.no_storage():
        time.sleep(seconds)


def slow_request(running, seconds):
    """Hold up a single request to the storage."""
    running.gate.delay = seconds
    time.sleep(seconds)


FAULTS = (
    (slow_request, 6),
    (kill_function, 0),
    (no_storage, 20),
    (kill_replica, 0),
    (still_function, 40),
    (still_replica, 40),
)
"""With seconds for how long."""


@contextlib.contextmanager
def injected_faults(running, pause, faults=FAULTS, *, once=False):
    """Cause a fault after each pause, again and again or each one `once`; yield the number of each kind."""
    ended, caused, scale = threading.Event(), Counter(), running.silent / SILENT_SECONDS

    def cause():
        while not (once and caused):
            for fault, seconds in faults:
                if ended.wait(pause):
                    return
                fault(running, seconds * scale)
                caused[fault.__name__] += 1

    thread = threading.Thread(target=cause)
    thread.start()
    try:
        yield caused
    finally:
        ended.set()
        thread.join()
