"""Opens an event loop's connections so that a slow DNS lookup delays only those to the same host.

uvloop resolves two names at a time for the whole process, and keeps a lookup queued after its caller has
timed out. Here, each name has its own thread, whose result all waiting connections share.

No address is cached. Kubernetes can give the address of a deleted Service to another one, which would then
receive a tenant's events.
"""

import asyncio
import contextlib
import ipaddress
import logging
import socket
import ssl
import threading
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Final, TypeVar

_Connection = TypeVar("_Connection")

MAX_LOOKUPS: Final = 1024
"""Names that are resolved at a time. Nothing can interrupt a lookup, so each holds its thread to the end."""
_POLL_SECONDS: Final = 0.1
_SLOW_SECONDS: Final = 1.0
_ADDRESS_SECONDS: Final = 2.0
"""Then the next address is tried. One that drops packets would use up the caller's whole timeout."""

_lookups: Final[dict[str, Future[list[str]]]] = {}

logger = logging.getLogger(__name__)


async def connect_to_host(
    connect: Callable[..., Awaitable[_Connection]], host: str, port: int, tls: ssl.SSLContext | None
) -> _Connection:
    """Call `connect`, such as `asyncio.open_connection`, for each address until one works. Raises OSError."""
    options = {"ssl": tls, "server_hostname": host} if tls else {}
    *addresses, last_address = await _resolve(host)
    for address in addresses:
        with contextlib.suppress(OSError):
            return await asyncio.wait_for(connect(address, port, **options), _ADDRESS_SECONDS)
    return await connect(last_address, port, **options)


async def _resolve(host: str) -> list[str]:
    with contextlib.suppress(ValueError):
        return [str(ipaddress.ip_address(host))]
    while host not in _lookups and len(_lookups) >= MAX_LOOKUPS:
        await asyncio.sleep(_POLL_SECONDS)  # A queue would keep the names of callers that have timed out.
    created = Future[list[str]]()
    created.set_running_or_notify_cancel()  # One caller's timeout must not cancel it for the others.
    if (lookup := _lookups.setdefault(host, created)) is created:
        try:
            # An executor would keep its threads after an outage, and wait for them when the process exits.
            threading.Thread(target=_look_up, args=(host,), name="dns", daemon=True).start()
        except RuntimeError as error:
            _lookups.pop(host).set_exception(OSError(f"cannot start a DNS lookup: {error}"))
    return await asyncio.wrap_future(lookup)


def _look_up(host: str) -> None:
    started_at = time.monotonic()
    try:
        records = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except Exception as error:
        _lookups.pop(host).set_exception(error)
    else:
        _lookups.pop(host).set_result([str(record[4][0]) for record in records])
    if (seconds := time.monotonic() - started_at) >= _SLOW_SECONDS:
        logger.warning("the DNS lookup of %s took %.1f seconds", host, seconds)
