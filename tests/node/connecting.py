"""Runs in a pod: listens, probes other pods and prints mismatches. Uses only the standard library."""

import json
import os
import signal
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

START_SECONDS, ENFORCEMENT_SECONDS = 180, 20
"""How long pods may take to start, and how long policies may take to apply to new pods."""


def is_reachable(target):
    """Return whether a target accepts connections, or None if it has no pod yet. Blocked ones time out."""
    _, host, port = target
    try:
        socket.create_connection((host, port), timeout=2).close()
    except TimeoutError:
        return False
    except OSError:
        return None
    return True


def wait_for_targets(targets, wanted, seconds):
    """Probe targets until their results are as wanted, and return those that are not in time."""
    until = time.monotonic() + seconds
    with ThreadPoolExecutor(64) as threads:
        while targets:
            results = list(threads.map(is_reachable, targets))
            targets = [
                target for target, result in zip(targets, results, strict=True) if result not in wanted
            ]
            if time.monotonic() > until:
                break
            time.sleep(0.2)
    return targets


def accept_connections(port):
    """Accept connections until the pod ends."""
    with socket.create_server(("", port), backlog=1000) as listening:
        while True:
            listening.accept()[0].close()


def main():
    plan = json.loads(os.environ["TRIED"])
    for port in plan["listens"]:
        threading.Thread(target=accept_connections, args=[port], daemon=True).start()
    absent = wait_for_targets([*plan["closed"], *plan["open"]], (True, False), START_SECONDS)
    # Policies apply with a delay, so an open port proves nothing until the closed ones are closed.
    opened = wait_for_targets(plan["closed"], (False,), ENFORCEMENT_SECONDS)
    closed = wait_for_targets(plan["open"], (True,), ENFORCEMENT_SECONDS)
    problems = {"did not start": absent, "is open": opened, "is closed": closed}
    wrong = [f"{name} {port} {problem}" for problem, targets in problems.items() for name, _, port in targets]
    sys.stdout.write(json.dumps({"wrong": wrong}) + "\n")  # containerd keeps whole lines only
    sys.stdout.flush()
    signal.pause()  # others may still try this pod


if __name__ == "__main__":
    main()
