"""A worker process, which runs requests sequentially.

The Automation API runs an inline program in the calling process, with side effects. A failed update leaks
its event loop and thread. It changes the SDK's log levels for the whole process. Concurrent programs share
one interpreter, and a program's threads see the name of the stack that started last. Each program therefore
runs in a worker. Forking is not safe, because threads of the parent may hold locks.
"""

import contextlib
import os
import sys
import threading
from multiprocessing.connection import Connection
from typing import Any

from pulumi.automation import PulumiCommand
from pulumi.automation.errors import CommandError

from automation.adapters.automation_api.worker_requests import deserialize, run_request
from engine.cancellation import Cancellation

CANCEL, TERMINATE = "cancel", "terminate"
"""Messages to the worker that may follow a request."""
EVENT, DONE, FAILED, BROKEN = "event", "done", "failed", "broken"
"""Messages from the worker: any number of events, then one of the others."""


class Worker:
    """Runs the requests from a connection and sends back the results."""

    def __init__(self, connection: "Connection[Any, Any]") -> None:
        self._connection = connection
        self._sending = threading.Lock()

    def serve(self) -> None:
        """Serve requests until the connection closes, then cancel any running operation."""
        cancellation, thread = Cancellation(), threading.Thread()
        while True:
            try:
                message = self._connection.recv()
            except EOFError:
                cancellation.cancel()
                if thread.ident is not None:
                    thread.join()
                return
            if message == CANCEL:
                cancellation.cancel()
            elif message == TERMINATE:
                cancellation.terminate()
            else:
                cancellation = Cancellation()
                # Use another thread, so that this one can receive cancellation messages.
                thread = threading.Thread(target=self._handle, args=(*message, cancellation))
                thread.start()

    def _handle(self, payload: bytes, command: PulumiCommand, cancellation: Cancellation) -> None:
        try:
            run_request(deserialize(payload), command, lambda event: self._send(EVENT, event), cancellation)
        except CommandError as error:
            self._send(FAILED, type(error), str(error))
        # Catch every error, because the parent process is waiting for a message.
        except Exception as error:
            self._send(BROKEN, f"{type(error).__name__}: {error}")
        else:
            self._send(DONE)

    def _send(self, kind: str, *content: Any) -> None:
        with self._sending, contextlib.suppress(OSError):  # the parent may have exited
            self._connection.send((kind, *content))


def main(descriptor: int) -> None:
    """Serve the connection with this file descriptor, then exit."""
    Worker(Connection(descriptor)).serve()
    sys.stdout.flush()
    # A normal exit would wait for the threads that the SDK left behind.
    os._exit(0)
