"""Chooses free local ports for `kn-lambda dev`."""

import socket
import threading
from typing import Final

from kn_lambda.errors import CommandError, Exit

LOCALHOST: Final = "127.0.0.1"
_MAX_CANDIDATES: Final = 100


class Ports:
    """Hands out each port once, because a function binds its port only later. Thread-safe."""

    def __init__(self) -> None:
        self._taken: set[int] = set()
        self._lock = threading.Lock()

    def take(self, preferred: int, *, is_required: bool = False) -> int:
        """Return the first free port from `preferred` upwards, or any for 0. Raises CommandError."""
        reason: object = "it is in use"
        with self._lock:
            for offset in range(1 if is_required and preferred else _MAX_CANDIDATES):
                try:
                    with socket.create_server((LOCALHOST, preferred and preferred + offset)) as probe:
                        port: int = probe.getsockname()[1]
                except (OSError, OverflowError) as error:
                    reason = error
                    continue
                if port not in self._taken:
                    self._taken.add(port)
                    return port
        raise CommandError(
            f"port {preferred} is not available: {reason}",
            Exit.USAGE_ERROR,
            "choose another port with --port",
        )
