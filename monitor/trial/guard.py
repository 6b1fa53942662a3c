"""`python -m monitor.trial.guard`: ends once the pod is cut off; no function starts before.

Network plugins learn of a new pod only after some seconds. The API server shows when they have: it always
listens, and no policy of its own keeps anybody out.
"""

import os
import socket
import sys
import time

SECONDS = 60.0
"""How long policies may take."""
_SILENT_SECONDS = 1.0
_IN_A_ROW = 3
"""Connections that have to fail: a busy machine may be late with one."""
_PAUSE_SECONDS = 0.25


def is_cut_off(host: str, port: int, seconds: float = SECONDS) -> bool:
    """Wait until an address cannot be reached any more; return False if it still can after the time."""
    failed, latest = 0, time.monotonic() + seconds
    while failed < _IN_A_ROW:
        try:
            socket.create_connection((host, port), _SILENT_SECONDS).close()
        except OSError:
            failed += 1
            continue
        if time.monotonic() > latest:
            return False
        failed = 0
        time.sleep(_PAUSE_SECONDS)
    return True


if __name__ == "__main__":
    if not is_cut_off(os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])):
        sys.exit(
            "the pod has network access; replay tests require enforced NetworkPolicies or Linux with Landlock"
        )
