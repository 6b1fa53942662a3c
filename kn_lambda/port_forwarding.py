"""A port forwarding to the service in a cluster, which lives as long as the command."""

import queue
import re
import shutil
import signal
import subprocess
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from typing import Final

from kn_lambda.child_processes import tied
from kn_lambda.errors import CommandError, Exit, NotReached

_SERVICE: Final = "service/knative-lambda-builder"
_LONGEST_PAUSE: Final = 15.0
_STARTING: Final = "pod is not running"
"""What kubectl says while the service's only pod is replaced."""
_START_SECONDS: Final = 60
_BRIEF_SECONDS: Final = 10
"""Duration up to which a forwarding that ends as the one before is not worth a line."""
_FOR_DEVELOPERS: Final = re.compile(r"[EIW]\d{4} ")
"""Beginning of kubectl's lines about its own code."""


class Tunnel:
    """`kubectl port-forward`. It ends with the pod that it leads to, and is then started again."""

    def __init__(self, kube: Mapping[str, str], say: Callable[[str], None]) -> None:
        """Start it, and wait until it takes connections. Raises CommandError if it never does."""
        if not shutil.which("kubectl"):
            raise CommandError(
                "kubectl is not installed; it is required to connect to the cluster", Exit.UNREACHED
            )
        where = [f"--{name}={kube[name]}" for name in ("context", "namespace") if kube.get(name)]
        self._command = ["kubectl", *where, "port-forward", _SERVICE]
        self._say = say
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._process: subprocess.Popen[str] | None = None
        self._begun: queue.SimpleQueue[str | CommandError] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._keep, daemon=True)
        self._thread.start()
        try:
            begun = self._begun.get()
            if isinstance(begun, CommandError):
                raise begun
        except BaseException:
            self.close()
            raise
        self.url = f"http://{begun}"

    def close(self) -> None:
        """End it."""
        with self._lock:
            self._closed.set()
            if self._process:
                self._process.terminate()
        self._thread.join()

    def wait(self) -> None:
        """Return when it is closed, which Ctrl-C does."""
        self._closed.wait()

    def _keep(self) -> None:
        """Start it again whenever it ends, on the same port."""
        address, told, pause = "", "", 0.0
        latest = time.monotonic() + _START_SECONDS
        while not self._closed.wait(pause):
            began = time.monotonic()
            found, said = self._run(address.rpartition(":")[2])
            if self._closed.is_set():
                return
            if not (address or found) and _STARTING in said and time.monotonic() < latest:
                if not told:
                    self._say(f"the control plane is starting; retrying for {_START_SECONDS} s")
                told, pause = said, 0.5
                continue
            if not (address or found):
                self._begun.put(NotReached(f"port forwarding to the cluster failed: {said}"))
                return
            address = address or found
            if said != told or time.monotonic() - began > _BRIEF_SECONDS:
                self._say(f"port forwarding to the cluster was interrupted and is restarting: {said}")
            # Ctrl-C also ends kubectl: without a pause another one would be started then.
            told, pause = said, 0.5 if found else min(_LONGEST_PAUSE, 2 * pause)

    def _run(self, port: str) -> tuple[str, str]:
        """Run it to its end. Return the address that it had, if any, and its last words."""
        with self._lock:
            if self._closed.is_set():
                return "", ""
            self._process = subprocess.Popen(
                tied([*self._command, f"{port}:80"], signal.SIGTERM),
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                errors="replace",
            )
        address, said = "", deque[str](maxlen=3)
        with self._process as process:
            assert process.stdout is not None
            for line in process.stdout:  # It writes a line for each connection, and waits until it is read.
                if line.startswith("Forwarding from "):
                    if not address and not port:
                        self._begun.put(line.split()[2])
                    address = address or line.split()[2]
                elif not line.startswith("Handling connection") and not _FOR_DEVELOPERS.match(line):
                    said.append(line.strip())
        return address, " ".join(said) or "kubectl exited"
