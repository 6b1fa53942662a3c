"""Keeps the connections to one server open between requests."""

import contextlib
import http.client
import os
import ssl
import time
import weakref
from collections import deque
from collections.abc import Iterator
from typing import Any, Final

from kn_lambda.api.proxies import Endpoint

MAX_IDLE_SECONDS: Final = 30.0
"""Half the usual idle timeout of load balancers, so that a request does not cross their close."""
MAX_IDLE_CONNECTIONS: Final = 64

_IdleConnections = deque[tuple[http.client.HTTPConnection, float]]


class ConnectionPool:
    """Lends each connection to one request at a time. It never repeats a request.

    It is thread-safe through the atomic operations of a deque, because a fork could inherit a held lock.
    """

    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._pid = os.getpid()
        self._tls_context: ssl.SSLContext | None = None
        self._idle: _IdleConnections = deque()
        """Connections with the time of their last use, oldest first."""
        weakref.finalize(self, _close_oldest, self._idle)

    def __reduce__(self) -> tuple[Any, ...]:
        """Give a copy an empty pool, because sockets cannot be copied."""
        return type(self), (self._endpoint,)

    @contextlib.contextmanager
    def borrow(self, timeout: float) -> Iterator[http.client.HTTPConnection]:
        """Yield an open connection. The caller must read its whole response, close it, or raise an error."""
        connection = self._take_idle() or self.create(timeout)
        try:
            if connection.sock:
                connection.sock.settimeout(timeout)
            else:
                connection.connect()
            yield connection
        except BaseException:
            connection.close()
            raise
        if connection.sock:
            self._idle.append((connection, time.monotonic()))
            _close_oldest(self._idle, keep=MAX_IDLE_CONNECTIONS)

    def create(self, timeout: float) -> http.client.HTTPConnection:
        """Return a connection that is not open yet, and that the caller must close."""
        self._reset_after_fork()
        if self._endpoint.server.scheme == "https" and self._tls_context is None:
            # Loading the CA certificates costs far more than a request. Programs may replace this (PEP 476).
            self._tls_context = ssl._create_default_https_context()
        return self._endpoint.connection(timeout, self._tls_context)

    def close(self) -> None:
        """Close the idle connections."""
        _close_oldest(self._idle)

    def _take_idle(self) -> http.client.HTTPConnection | None:
        self._reset_after_fork()
        while True:
            try:
                connection, used_at = self._idle.pop()
            except IndexError:
                return None
            if time.monotonic() - used_at < MAX_IDLE_SECONDS and _is_reusable(connection):
                return connection
            connection.close()

    def _reset_after_fork(self) -> None:
        """Close a child's copies of the sockets. That sends nothing, so the parent can still use them."""
        if self._pid != os.getpid():
            self.close()
            self._tls_context, self._pid = None, os.getpid()


def _is_reusable(connection: http.client.HTTPConnection) -> bool:
    """Return whether the server has neither closed an idle connection nor sent anything on it."""
    try:
        connection.sock.setblocking(False)
        connection.sock.recv(1)
    except OSError as error:
        return isinstance(error, BlockingIOError | ssl.SSLWantReadError)
    return False


def _close_oldest(idle: _IdleConnections, keep: int = 0) -> None:
    with contextlib.suppress(IndexError):  # Another thread was faster.
        while len(idle) > keep:
            idle.popleft()[0].close()
