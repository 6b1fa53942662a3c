"""Runs the Python wrapper on the virtual clock. tests/runtimes/simulation.py describes the input and output.

Each scenario runs in a forked process, because the wrapper's threads never end, and because it takes over
the signals and the logging of its process.
"""

import contextlib
import http.client
import itertools
import json
import os
import selectors
import signal
import socket
import struct
import sys
import threading
import time
import traceback
from functools import partial
from importlib import import_module
from types import ModuleType, SimpleNamespace

from tests.support.virtual_clock import VirtualClock


def import_wrapper():
    """Import the wrapper as its `__main__` does, and return its package."""
    package = sys.modules["knative-lambda"] = ModuleType("knative-lambda")
    package.__path__ = [os.path.abspath("wrapper")]
    import_module("knative-lambda.main")
    return package


def observe(kind, **fields):
    line = json.dumps({"observed": kind, "at": time.time(), **fields})
    sys.modules["knative-lambda.logs"].output.write(f"{line}\n")


def start_thread(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def use_virtual_timeouts():
    """Move the timeouts of `recv` and `join`, which the kernel measures, to the virtual clock."""
    real_recv, real_join = socket.socket.recv, threading.Thread.join

    def recv(sock, size, flags=0):
        seconds, _ = struct.unpack("@ll", sock.getsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, 16))
        with selectors.DefaultSelector() as selector:
            selector.register(sock, selectors.EVENT_READ)
            if flags & socket.MSG_DONTWAIT or selector.select(sock.gettimeout() or seconds or None):
                return real_recv(sock, size, flags)
        raise TimeoutError if sock.gettimeout() else BlockingIOError

    def join(thread, seconds):
        ended = threading.Event()
        start_thread(lambda: (real_join(thread), ended.set()))
        ended.wait(seconds)

    socket.socket.recv, threading.Thread.join = recv, join


def script_responses(responses):
    """Replace the HTTP client with one that gets the scenario's responses."""

    class Connection(http.client.HTTPConnection):
        def connect(self):
            self.sock = SimpleNamespace(settimeout=partial(setattr, self, "timeout"), close=lambda: None)

        def request(self, method, path, body, headers):
            observe("request", path=path, body=body.decode())
            self.response = responses[path].pop(0) if responses[path][1:] else responses[path][0]

        def getresponse(self):
            status, seconds, headers = (self.response[name] for name in ("status", "seconds", "headers"))
            time.sleep(min(seconds, self.timeout))
            if seconds > self.timeout:
                raise TimeoutError("timed out")
            return SimpleNamespace(status=status, read=bytes, getheader=headers.get)

    http.client.HTTPConnection = Connection


def run_client(address, number, pieces):
    def receive():
        with contextlib.suppress(ConnectionError):
            while data := client.recv(65536):
                observe("received", connection=number, text=data.decode())
        observe("closed", connection=number)

    time.sleep(pieces[0]["at"])
    client = socket.create_connection(address)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    start_thread(receive)
    for previous, piece in itertools.pairwise([pieces[0], *pieces]):
        time.sleep(piece["at"] - previous["at"])
        with contextlib.suppress(ConnectionError):
            client.sendall(piece["text"].encode())


def terminate_after(seconds):
    time.sleep(seconds)
    os.kill(os.getpid(), signal.SIGTERM)


def simulate(wrapper, scenario):
    real_listen, offset = socket.socket.listen, scenario["epoch"] - time.monotonic()

    def listen(listener, backlog):
        real_listen(listener, backlog)
        for number, pieces in enumerate(scenario["connections"]):
            start_thread(run_client, listener.getsockname(), number, pieces)
        start_thread(terminate_after, scenario["stop_at"])

    socket.socket.listen, time.time = listen, lambda: offset + time.monotonic()
    use_virtual_timeouts()
    script_responses(scenario["responses"])
    os.environ.update(scenario["env"])
    if not scenario["scans"]:
        wrapper.pending_connections.watch = lambda wait, is_slow: None
    status = wrapper.main.main()
    time.sleep(0.001)  # until the clients have read everything
    observe("exit", status=status)


if __name__ == "__main__":
    wrapper = import_wrapper()
    for line in sys.stdin:
        if not (child := os.fork()):
            with VirtualClock().install():
                try:
                    simulate(wrapper, json.loads(line))
                except Exception:
                    traceback.print_exc()
                os._exit(0)
        os.waitpid(child, 0)
        os.write(1, b"\n")
