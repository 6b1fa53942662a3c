"""Injects faults in sequence during runs: killed or suspended processes and storage outages.

Durations assume a 15-second lease, and scale with shorter ones.
"""

import contextlib
import random
import signal
import threading
import time
from collections import Counter

from automation.durable.heartbeats import HEARTBEAT_TIMEOUT_SECONDS


def replica(running):
    """Return the name of any replica."""
    return random.choice([name for name in running.pids if name.startswith("replica")])


ENDS = signal.SIGKILL, signal.SIGTERM
FAULTS = {
    "slow_request": (6, lambda running, seconds: running.gate.delaying(seconds)),
    "kill_function": (0, lambda running, _: running.killed("function")),
    "no_storage": (20, lambda running, _: running.no_storage()),
    "kill_replica": (0, lambda running, _: running.killed(replica(running), random.choice(ENDS))),
    "still_function": (40, lambda running, _: running.suspended("function")),
    "still_replica": (40, lambda running, _: running.suspended(replica(running))),
}
"""Each fault's duration in seconds, and its context manager."""


@contextlib.contextmanager
def injected_faults(running, pause, *, once=False):
    """Cause a fault after each pause, again and again or each one `once`; yield the number of each kind."""
    ended, caused, scale = threading.Event(), Counter(), running.silent / HEARTBEAT_TIMEOUT_SECONDS

    def cause():
        while not (once and caused):
            for name, (seconds, fault) in FAULTS.items():
                if ended.wait(pause):
                    return
                with fault(running, seconds * scale):
                    time.sleep(seconds * scale)
                caused[name] += 1

    thread = threading.Thread(target=cause)
    thread.start()
    try:
        yield caused
    finally:
        ended.set()
        thread.join()
