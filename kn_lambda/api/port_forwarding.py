"""Forwards a local port to a Service in a cluster, for the duration of a command."""

import os
import queue
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from importlib.util import find_spec
from typing import Final, NamedTuple

from kn_common.interruptible_waits import wait_for_event, wait_for_item
from kn_lambda import platform_code
from kn_lambda.child_processes import with_parent_death_signal
from kn_lambda.errors import CommandError, Exit, UnreachableError

_MAX_BACKOFF_SECONDS: Final = 15.0
_STARTING: Final = "pod is not running"
"""kubectl's error while the Service's only pod is being replaced."""
_STARTUP_TIMEOUT_SECONDS: Final = 60
_BRIEF_SECONDS: Final = 10
"""A repeated failure is not reported again if the tunnel lasted less than this."""
_KLOG_PREFIX: Final = re.compile(r"[EIW]\d{4} ")
"""Prefix of kubectl's internal log lines."""


class Target(NamedTuple):
    """A port of a Service, and what messages call it."""

    description: str
    service: str
    port: int


CONTROL_PLANE_PROBES: Final = Target("the control plane", "knative-lambda-builder", 80)
"""The control plane's main port, whose probes need no credential."""
_CONTROL_PLANE: Final = CONTROL_PLANE_PROBES._replace(port=8083)
"""The port on which every request needs a credential."""


def _find_program() -> list[str]:
    """Return the command that runs kubectl, or its replacement in the `platform` extra."""
    if shutil.which("kubectl"):
        return ["kubectl"]
    if find_spec("kubernetes") is None or sys.platform == "win32":
        raise CommandError(
            "kubectl is not installed; it is required to connect to the cluster", Exit.UNREACHABLE
        )
    # The last lines of its output become an error message, which a library's warning would garble.
    return platform_code.module_command("installer.port_forward", "-Wignore")


class Tunnel:
    """Runs `kubectl port-forward`, and restarts it when the target pod is terminated."""

    def __init__(
        self,
        kube: Mapping[str, str],
        notify: Callable[[str], None],
        target: Target = _CONTROL_PLANE,
        kubeconfig: str = "",
    ) -> None:
        """Start the tunnel and wait until it accepts connections. Raises CommandError on failure."""
        self._target = target
        self._environment = {**os.environ, **({"KUBECONFIG": kubeconfig} if kubeconfig else {})}
        flags = [f"--{name}={kube[name]}" for name in ("context", "namespace") if kube.get(name)]
        self._command = [*_find_program(), *flags, "port-forward", f"service/{target.service}"]
        self._notify = notify
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._process: subprocess.Popen[str] | None = None
        self._startup_result: queue.SimpleQueue[str | CommandError] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._supervise, daemon=True)
        self._thread.start()
        try:
            result = wait_for_item(self._startup_result)
            if isinstance(result, CommandError):
                raise result
        except BaseException:
            self.close()
            raise
        self.url = f"http://{result}"

    def close(self) -> None:
        """Stop the tunnel."""
        with self._lock:
            self._closed.set()
            if self._process:
                self._process.terminate()
        self._thread.join()

    def wait(self) -> None:
        """Block until the tunnel is closed, for example by Ctrl-C."""
        wait_for_event(self._closed)

    def _supervise(self) -> None:
        """Restart kubectl on the same port whenever it exits."""
        address, last_message, delay = "", "", 0.0
        deadline = time.monotonic() + _STARTUP_TIMEOUT_SECONDS
        while not self._closed.wait(delay):
            started_at = time.monotonic()
            new_address, message = self._run(address.rpartition(":")[2])
            if self._closed.is_set():
                return
            if not (address or new_address) and _STARTING in message and time.monotonic() < deadline:
                if not last_message:
                    self._notify(
                        f"{self._target.description} is starting; retrying for {_STARTUP_TIMEOUT_SECONDS} s"
                    )
                last_message, delay = message, 0.5
                continue
            if not (address or new_address):
                self._startup_result.put(
                    UnreachableError(f"port forwarding to the cluster failed: {message}")
                )
                return
            address = address or new_address
            if message != last_message or time.monotonic() - started_at > _BRIEF_SECONDS:
                self._notify(f"port forwarding to the cluster was interrupted and is restarting: {message}")
            # Ctrl-C also stops kubectl. Without a delay, it would be restarted immediately.
            last_message, delay = message, 0.5 if new_address else min(_MAX_BACKOFF_SECONDS, 2 * delay)

    def _run(self, port: str) -> tuple[str, str]:
        """Run kubectl until it exits. Return its local address, if any, and its last output."""
        with self._lock:
            if self._closed.is_set():
                return "", ""
            self._process = subprocess.Popen(
                with_parent_death_signal([*self._command, f"{port}:{self._target.port}"], signal.SIGTERM),
                env=self._environment,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                errors="replace",
            )
        address, last_lines = "", deque[str](maxlen=3)
        with self._process as process:
            assert process.stdout is not None
            for line in process.stdout:  # kubectl writes a line per connection, and blocks if it is not read.
                if line.startswith("Forwarding from "):
                    if not address and not port:
                        self._startup_result.put(line.split()[2])
                    address = address or line.split()[2]
                elif not line.startswith("Handling connection") and not _KLOG_PREFIX.match(line):
                    last_lines.append(line.strip())
        return address, " ".join(last_lines) or "kubectl exited"
