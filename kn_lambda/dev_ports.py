"""Chooses free local ports for `kn-lambda dev`."""

import threading
from typing import Final

from kn_common.free_ports import free_port, is_free, try_reserve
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
        with self._lock:
            for offset in range(1 if is_required and preferred else _MAX_CANDIDATES):
                port = preferred + offset if preferred else free_port(0)
                # Whoever requires a port may have reserved it for this process.
                if port not in self._taken and is_free(port) and (try_reserve(port) or is_required):
                    self._taken.add(port)
                    return port
        raise CommandError(
            f"port {preferred} is not available: it is in use, or this user cannot listen on it",
            Exit.USAGE_ERROR,
            "choose another port with --port",
        )
