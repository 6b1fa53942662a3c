"""`python -m monitor.trial.guard`: blocks the functions until the pod has no network access.

Network plugins apply policies to a new pod only after some seconds. The API server is the probe target,
because it always listens and has no ingress policy of its own.
"""

import os
import socket
import sys
import time

TIMEOUT_SECONDS = 60.0
"""Time allowed for the policies to take effect."""
_CONNECT_TIMEOUT_SECONDS = 1.0
_REQUIRED_FAILURES = 3
"""Consecutive connections that must fail, because one may time out on a busy machine."""
_POLL_SECONDS = 0.25


def wait_until_isolated(host: str, port: int, seconds: float = TIMEOUT_SECONDS) -> bool:
    """Wait until an address is unreachable. Return False if it is still reachable at the timeout."""
    failed, deadline = 0, time.monotonic() + seconds
    while failed < _REQUIRED_FAILURES:
        try:
            socket.create_connection((host, port), _CONNECT_TIMEOUT_SECONDS).close()
        except OSError:
            failed += 1
            continue
        if time.monotonic() > deadline:
            return False
        failed = 0
        time.sleep(_POLL_SECONDS)
    return True


if __name__ == "__main__":
    if not wait_until_isolated(
        os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
    ):
        sys.exit(
            "the pod has network access; replay tests require enforced NetworkPolicies or Linux with Landlock"
        )
