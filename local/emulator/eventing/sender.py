"""Sends each event as one HTTP request over keep-alive connections."""

import asyncio
import io
import socket
from collections.abc import Callable, Mapping

import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult
from aiohttp.resolver import ThreadedResolver

from kn_common.loopback import BROKER_KEY_HEADER
from local.emulator.addresses import INGRESS_HOST
from local.emulator.eventing.messages import Message
from local.emulator.eventing.retries import Response
from local.emulator.http_server import HEADER_LIMITS, read_at_most

_INGRESS = f"http://{INGRESS_HOST}/"
_CONTROL_PLANE = "http://127.0.0.1:"
"""Functions have host names instead, and must not get the key."""
_IDLE_SECONDS = 60.0
_CHUNKED_MIN_BYTES = 1 << 18


class Sender:
    """Posts events in binary mode. All brokers share one instance. Call `close` at the end."""

    def __init__(self, *, max_reply_bytes: int, ingress_url: Callable[[], str], key: str) -> None:
        self._max_reply_bytes = max_reply_bytes
        self._ingress_url = ingress_url
        self._key = key
        connector = aiohttp.TCPConnector(
            limit=0, resolver=_LocalhostResolver(), ttl_dns_cache=300, keepalive_timeout=_IDLE_SECONDS
        )
        self._session = aiohttp.ClientSession(
            connector=connector,
            # Drop cookies, so that one subscriber's cookies never reach another.
            cookie_jar=aiohttp.DummyCookieJar(),
            auto_decompress=True,
            skip_auto_headers=("Content-Type", "Accept-Encoding"),
            **HEADER_LIMITS,
        )

    async def send(self, url: str, message: Message, timeout_seconds: float) -> Response:
        """Post the event and return the response, with status -1 if there is none.

        Never raises for errors of the receiver.
        """
        request = message.to_http()
        headers = {**message.headers, **request.headers, "Prefer": "reply"}
        if url.startswith(_INGRESS):
            url = self._ingress_url() + url.removeprefix(_INGRESS.rstrip("/"))
        elif url.startswith(_CONTROL_PLANE):
            headers[BROKER_KEY_HEADER] = self._key
        try:
            async with asyncio.timeout(timeout_seconds):
                return await self._post(url, headers, request.body)
        except TimeoutError:
            return Response(-1, {}, f"no response within {timeout_seconds:g} s".encode())
        except (aiohttp.ClientError, OSError, ValueError) as error:
            return Response(-1, {}, f"dispatch error: {error or type(error).__name__}".encode())

    async def close(self) -> None:
        """Close all connections."""
        await self._session.close()

    async def _post(self, url: str, headers: Mapping[str, str], body: bytes) -> Response:
        # aiohttp writes bytes in one call, which blocks the loop for a large body. A file object is written
        # in chunks.
        data = body if len(body) < _CHUNKED_MIN_BYTES else io.BytesIO(body)
        async with self._session.post(url, data=data, headers=headers, allow_redirects=False) as response:
            content = await read_at_most(response.content, self._max_reply_bytes)
            response_headers = {name.lower(): value for name, value in response.headers.items()}
            if content is None:
                return Response(
                    502, response_headers, f"the reply is larger than {self._max_reply_bytes} bytes".encode()
                )
            return Response(response.status, response_headers, content)


class _LocalhostResolver(AbstractResolver):
    """Resolves names that end in .localhost to this machine (RFC 6761), without the system's resolver."""

    def __init__(self) -> None:
        self._fallback = ThreadedResolver()

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        if host != "localhost" and not host.endswith(".localhost"):
            return await self._fallback.resolve(host, port, family)
        return [
            ResolveResult(
                hostname=host,
                host="127.0.0.1",
                port=port,
                family=socket.AF_INET,
                proto=socket.IPPROTO_TCP,
                flags=socket.AI_NUMERICHOST,
            )
        ]

    async def close(self) -> None:
        await self._fallback.close()
