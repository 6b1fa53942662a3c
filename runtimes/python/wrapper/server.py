"""A threaded HTTP server around `http11`, with one thread per connection.

It uses threads because handlers are mostly synchronous, concurrency is low, and asyncio alone would double
the startup time. Slow and idle peers time out. Connections above the limit get 503.
"""

import contextlib
import functools
import logging
import os
import select
import signal
import socket
import struct
import threading
import time
from collections.abc import Callable, Mapping
from types import FrameType
from typing import Any, NamedTuple

from .http11 import CONTINUE, SENT, BadRequest, Request, RequestReader, Response, encode, has_body
from .limits import MAX_DELIVERY_BYTES

_log = logging.getLogger("wrapper.server")

Application = Callable[[Request, "Connection"], Response | None]

_STOP = b"\0"
"""The stop byte on the wake-up pipe. Other bytes are signal numbers."""
_UNVERIFIED_BODIES = 4
"""Memory limit for all unverified bodies together, as a multiple of the maximum body size."""
_SMALL_BODY_BYTES = 64 * 1024
"""Bodies up to this size are exempt from that memory limit, so that large bodies cannot block them."""


class Limits(NamedTuple):
    """Timeouts in seconds, and size limits."""

    idle_seconds: float = 120.0
    """Maximum time between two requests on a connection."""
    head_seconds: float = 10.0
    body_seconds: float = 60.0
    unverified_body_seconds: float = 10.0
    """Timeout for a body whose signature can be checked only after it has fully arrived."""
    write_seconds: float = 30.0
    linger_seconds: float = 30.0
    linger_idle_seconds: float = 1.0
    """Total and idle time limits for discarding a rejected peer's input, so it can read the response."""
    max_body_bytes: int = MAX_DELIVERY_BYTES
    max_connections: int = 512


class Admission(NamedTuple):
    """The conditions under which a request is served, determined from its headers."""

    shared_domain: str = ""
    """The domain that the response must not set cookies for. Empty if there is none."""
    is_preflight: bool = False
    """An unauthenticated CORS preflight: only the response's status and CORS headers are sent."""
    verify: Callable[[bytes], Response | None] | None = None
    """Verifies the body, and returns an error response if it is not authentic."""


class Connection:
    """A client connection. Another thread can respond while the connection's thread is blocked."""

    def __init__(self, sock: socket.socket, limits: Limits, on_end: "Callable[[Connection], None]") -> None:
        self.socket = sock
        self.idle = True
        self.admission = Admission()
        """The admission of the current request."""
        self.unverified_bytes = 0
        """Number of bytes received for a body whose signature has not been verified yet."""
        self._on_end = on_end
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # Use kernel timeouts. Python's would double or triple the number of system calls.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, _timeval(limits.idle_seconds))
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, _timeval(limits.write_seconds))

    @functools.cached_property
    def peer(self) -> tuple[str, int]:
        """The peer's address and port."""
        try:
            host, port = self.socket.getpeername()[:2]
        except OSError:  # The peer has disconnected.
            return "", 0
        return host.removeprefix("::ffff:"), port

    def is_gone(self) -> bool:
        """Return whether the peer has closed the connection."""
        try:
            return not self.socket.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT)
        except BlockingIOError:
            return False
        except OSError:
            return True

    def respond_early(self, response: Response | None) -> None:
        """Send the connection's final response. The application must then return None.

        A response of None aborts a response that has already started.
        """
        if response is None or _send_quietly(self.socket, response):
            _shutdown_quietly(self.socket, socket.SHUT_WR)
        self._on_end(self)


class Server:
    """Serves one application on one address until `stop`, then drains in-flight requests.

    The application is called concurrently from many threads and must not raise. If it uses the connection's
    `respond_early`, it returns None. `admit` is called for each request before its body is read.
    """

    def __init__(
        self,
        application: Application,
        *,
        host: str,
        port: int,
        limits: Limits,
        admit: Callable[[Request], Admission | Response] = lambda _head: Admission(),
    ) -> None:
        self._application = application
        self._admit = admit
        self._limits = limits
        self._wake_reader, self._wake_writer = os.pipe()
        os.set_blocking(self._wake_writer, False)
        self._lock = threading.Lock()
        self._closed = threading.Condition(self._lock)
        self._connections: set[Connection] = set()
        self._draining = False
        self._listener = _listen(host, port)
        self.port: int = self._listener.getsockname()[1]
        """The bound port, which is useful if port 0 was requested."""
        self._stops = _STOP
        self.stopped_by = 0
        """The signal that stopped the server, or 0."""

    def stop(self) -> None:
        """Make `serve` return. Takes no lock, so signal handlers and any thread may call it, repeatedly."""
        with contextlib.suppress(OSError):
            os.write(self._wake_writer, _STOP)

    def stop_on(self, handlers: Mapping[signal.Signals, Any]) -> None:
        """Stop the server on these signals. Call this from the main thread.

        The kernel may deliver a signal to any thread, but Python runs handlers only when the main thread
        wakes. The wake-up descriptor notifies the server immediately. A forked child would also write to it,
        so signals are blocked during a fork, until the child has restored the given handlers.
        """
        self._stops = bytes((*_STOP, *handlers))
        signal.set_wakeup_fd(self._wake_writer, warn_on_full_buffer=False)
        for signal_number in handlers:
            signal.signal(signal_number, self._handle_signal)

        def restore_in_child() -> None:
            signal.set_wakeup_fd(-1)
            for signal_number, handler in handlers.items():
                if signal.getsignal(signal_number) == self._handle_signal:
                    signal.signal(signal_number, handler)
            unblock()

        def unblock() -> None:
            signal.pthread_sigmask(signal.SIG_UNBLOCK, handlers)

        os.register_at_fork(
            before=lambda: signal.pthread_sigmask(signal.SIG_BLOCK, handlers),
            after_in_parent=unblock,
            after_in_child=restore_in_child,
        )

    def _handle_signal(self, number: int, _frame: FrameType | None) -> None:
        self.stopped_by = number
        self.stop()

    def serve(self, on_signal: Callable[[], None] = lambda: None) -> None:
        """Accept connections until `stop`. Then stop listening and close idle connections."""
        poller = select.poll()
        poller.register(self._listener, select.POLLIN)
        poller.register(self._wake_reader, select.POLLIN)
        stopped = False
        while not stopped:
            if self._wake_reader in {fd for fd, _ in poller.poll()}:
                stopped = any(byte in self._stops for byte in os.read(self._wake_reader, 4096))
                on_signal()
            self._accept_all()
        self._listener.close()
        with self._lock:
            self._draining = True
            for connection in self._connections:
                if connection.idle:
                    _shutdown_quietly(connection.socket, socket.SHUT_RD)

    def close(self) -> None:
        """Close the wake-up pipe. Call this last, after `serve` has returned."""
        os.close(self._wake_reader)
        os.close(self._wake_writer)

    def drain(self, timeout_seconds: float) -> bool:
        """Wait until every connection is closed. Return False on timeout."""
        with self._closed:
            return self._closed.wait_for(lambda: not self._connections, timeout_seconds)

    def _accept_all(self) -> None:
        while True:
            try:
                sock, _ = self._listener.accept()
            except BlockingIOError:
                return
            except OSError as error:
                _log.warning("a connection could not be accepted", extra={"error": str(error)})
                return
            self._open(sock)

    def _open(self, sock: socket.socket) -> None:
        with self._lock:
            is_full = len(self._connections) >= self._limits.max_connections
            if not is_full:
                connection = Connection(sock, self._limits, self._unregister)
                self._connections.add(connection)
        if is_full:
            sock.settimeout(0.1)
            _send_quietly(sock, Response(503, ("Retry-After: 1",)))
            sock.close()
            return
        threading.Thread(target=self._run, args=(connection,), name="http", daemon=True).start()

    def _run(self, connection: Connection) -> None:
        sock = connection.socket
        try:
            self._serve_connection(connection)
        except BadRequest as error:
            _log.info("a request was rejected", extra={"status": error.status, "error": error.message})
            headers = ("Content-Type: text/plain; charset=utf-8",)
            self._reject(sock, Response(error.status, headers, f"{error.message}\n".encode()))
        except OSError as error:
            _log.debug("a connection closed early", extra={"error": str(error)})
        finally:
            self._unregister(connection)
            sock.close()

    def _unregister(self, connection: Connection) -> None:
        with self._closed:
            self._connections.discard(connection)
            self._closed.notify_all()

    def _serve_connection(self, connection: Connection) -> None:
        reader = RequestReader(max_body_bytes=self._limits.max_body_bytes)
        while (head := self._read_head(connection, reader)) is not None:
            head_only, admission = head.method == "HEAD", self._admit(head)
            if isinstance(admission, Admission):
                response = self._respond(connection, reader, admission)
            elif has_body(head.headers):
                self._reject(connection.socket, admission, head_only=head_only)
                return
            else:
                reader.next_request()
                response = admission
            if response is None:
                return
            keep_alive = head.keep_alive and not self._draining
            if response is not SENT:
                connection.socket.sendall(encode(response, keep_alive=keep_alive, head_only=head_only))
            # `serve` sets `_draining` before it reads `idle`, so one of the two threads closes the
            # connection.
            connection.idle = True
            if not keep_alive or self._draining:
                return

    def _respond(
        self, connection: Connection, reader: RequestReader, admission: Admission
    ) -> Response | None:
        """Read the body of an admitted request and return the response. None closes the connection."""
        connection.admission = admission
        request = reader.next_request() or self._read_body(connection, reader)
        if request is None:
            return None
        if admission.verify and (rejection := admission.verify(request.body)):
            return rejection
        if not admission.is_preflight:
            return self._application(request, connection)
        # The response ends after its headers, but the application may keep running. Close the connection so
        # that no later request waits for it.
        response = self._application(request._replace(keep_alive=False), connection)
        if response is not None and response is not SENT:
            _send_quietly(connection.socket, response)
        return None

    def _read_head(self, connection: Connection, reader: RequestReader) -> Request | None:
        """Read the next request's headers. Return None if the peer has disconnected or is idle."""
        sock = connection.socket
        if not reader.in_head:  # Otherwise the peer has pipelined its next request.
            try:
                data = sock.recv(65536)
            except BlockingIOError:  # The idle timeout has passed.
                return None
            if not data:
                return None
            reader.receive(data)
        connection.idle = False
        if head := reader.next_head():
            return head
        deadline = time.monotonic() + self._limits.head_seconds
        while (head := reader.next_head()) is None:
            if not _receive_chunk(sock, reader, deadline, "head"):
                return None
        sock.settimeout(None)
        return head

    def _read_body(self, connection: Connection, reader: RequestReader) -> Request | None:
        """Read the rest of a request. Return None if the peer has closed the connection."""
        sock, limits, is_unverified = connection.socket, self._limits, bool(connection.admission.verify)
        deadline = time.monotonic() + (
            limits.unverified_body_seconds if is_unverified else limits.body_seconds
        )
        if reader.take_continue():
            sock.sendall(CONTINUE)
        try:
            while (request := reader.next_request()) is None:
                if not (size := _receive_chunk(sock, reader, deadline, "body")):
                    return None
                if is_unverified:
                    self._count_unverified(connection, size)
        except BadRequest:
            reader.discard()  # Free the bytes, because the connection lingers and they are no longer counted.
            raise
        finally:
            connection.unverified_bytes = 0
        sock.settimeout(None)
        return request

    def _count_unverified(self, connection: Connection, size: int) -> None:
        """Raise BadRequest if unverified bodies take too much memory."""
        connection.unverified_bytes += size
        if connection.unverified_bytes > _SMALL_BODY_BYTES:
            with self._lock:
                total = sum(other.unverified_bytes for other in self._connections)
            if total > _UNVERIFIED_BODIES * self._limits.max_body_bytes:
                raise BadRequest(503, "too many large signed requests are arriving; retry later")

    def _reject(self, sock: socket.socket, response: Response, *, head_only: bool = False) -> None:
        """Send the final response, and drain the peer's input so that the peer can read the response."""
        idle, deadline = self._limits.linger_idle_seconds, time.monotonic() + self._limits.linger_seconds
        sock.settimeout(self._limits.linger_seconds)
        if _send_quietly(sock, response, head_only=head_only):
            _shutdown_quietly(sock, socket.SHUT_WR)
            with contextlib.suppress(OSError):
                while _receive_until(sock, min(deadline, time.monotonic() + idle)):
                    pass


def _receive_chunk(sock: socket.socket, reader: RequestReader, deadline: float, part: str) -> int:
    """Pass the next bytes to the reader and return their count, or 0 at EOF. Raises BadRequest."""
    data = _receive_until(sock, deadline)
    if data is None:
        raise BadRequest(408, f"the request's {part} did not arrive in time")
    reader.receive(data)
    return len(data)


def bind(host: str, port: int) -> socket.socket:
    """Return a bound socket. Without a host it accepts IPv4, and IPv6 if the kernel supports it."""
    is_dual_stack = not host and socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if is_dual_stack or ":" in host else socket.AF_INET
    listener = socket.socket(family, socket.SOCK_STREAM)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    if is_dual_stack:
        listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    try:
        listener.bind((host, port))
    except OSError:
        listener.close()
        raise
    return listener


def _listen(host: str, port: int) -> socket.socket:
    listener = bind(host, port)
    listener.listen(512)
    listener.setblocking(False)
    return listener


def _timeval(seconds: float) -> bytes:
    """Pack seconds as a C `struct timeval`."""
    whole_seconds = int(seconds)
    return struct.pack("@ll", whole_seconds, int((seconds - whole_seconds) * 1e6) or int(whole_seconds == 0))


def _receive_until(sock: socket.socket, deadline: float) -> bytes | None:
    """Return the received bytes, which are empty at EOF, or None if the deadline has passed."""
    remaining = deadline - time.monotonic()
    if remaining <= 0:
        return None
    sock.settimeout(remaining)
    try:
        return sock.recv(65536)
    except TimeoutError:
        return None


def _send_quietly(sock: socket.socket, response: Response, *, head_only: bool = False) -> bool:
    try:
        sock.sendall(encode(response, keep_alive=False, head_only=head_only))
    except OSError:
        return False
    return True


def _shutdown_quietly(sock: socket.socket, how: int) -> None:
    with contextlib.suppress(OSError):
        sock.shutdown(how)
