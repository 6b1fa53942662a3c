"""Reserves local ports for `kn-lambda dev`."""

import contextlib
import threading
from typing import Final

from kn_common.ports import reserve_port
from kn_lambda.errors import CommandError, Exit

_MAX_CANDIDATES: Final = 100


class Ports:
    """Holds ports until it is closed, so that functions keep their addresses over restarts. Thread-safe."""

    def __init__(self) -> None:
        self._reservations = contextlib.ExitStack()
        self._lock = threading.Lock()

    def take(self, preferred: int, *, is_required: bool = False) -> int:
        """Return the first free port from `preferred` upwards, or any for 0. Raises CommandError."""
        count = 1 if is_required or not preferred else _MAX_CANDIDATES
        with self._lock:
            for candidate in range(preferred, preferred + count):
                with contextlib.suppress(OSError, OverflowError):
                    return self._reservations.enter_context(reserve_port(candidate))
        raise CommandError(
            f"port {preferred} is not available: it is in use, or this user cannot listen on it",
            Exit.USAGE_ERROR,
            "choose another port with --port",
        )

    def close(self) -> None:
        """Release all ports."""
        with self._lock:
            self._reservations.close()
