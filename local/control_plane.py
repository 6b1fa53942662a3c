"""Runs the control plane with the local platform's check of a pod's identity."""

import sys

from service import __main__ as service  # It tunes the garbage collector for the imports that follow.

# isort: split
from local.pod_identity import ClaimedIdentity


def main() -> int:
    """Serve until a signal arrives, and return the exit status."""
    return service.main(ClaimedIdentity)


if __name__ == "__main__":
    sys.exit(main())
