"""Runs uvicorn with graceful shutdown and TLS certificate reloading.

On shutdown the server becomes unready, then stops accepting connections, then finishes its requests.
"""

import asyncio
import logging
import os
import socket
import ssl
import sys
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from types import FrameType
from typing import Any, Final, TypeVar

import uvicorn
from starlette.applications import Starlette
from uvicorn.config import STARTUP_FAILURE

from automation.concurrency.requesters import requester
from automation.concurrency.threads import FairExecutor
from components.manifests.server_variables import TlsSettings
from kn_common.open_files import raise_open_file_limit
from service import VERSION
from service.config.http_settings import HttpSettings, ProgramSettings
from service.config.variables import SettingsError
from service.observability import logs
from service.observability.logs import fields
from service.servers.connections import HEAD_SECONDS, BrokerConnection, Connection
from service.servers.health import Health

_Version = tuple[int, int]
"""Modification times of the certificate and key files, in nanoseconds."""


_KEEP_ALIVE_SECONDS: Final = 120
"""Longer than the idle timeout of load balancers, which is 60 to 90 s.

Otherwise they would send requests on connections that are being closed, and return 502.
"""
ACCEPTS_PER_TURN: Final = 16
EXIT_INVALID_SETTINGS: Final = 2
_DEFAULT_THREADS: Final = 8
_T = TypeVar("_T")
_Settings = TypeVar("_Settings", bound=ProgramSettings)

logger = logging.getLogger(__name__)


class CertificateUnusable(Exception):
    """The certificate or its key is unusable. The message names the files and the reason."""


class Certificate:
    """A certificate that is reloaded when its files change, without a restart.

    If the new files are unusable, for example because they are partially written, the last valid certificate
    stays in use.
    """

    def __init__(self, settings: TlsSettings) -> None:
        self._settings = settings
        self._loaded_version: _Version = self._read_file_times()
        self._newest = self._load()
        self.context: Final = self._load()
        """The server's context. It uses the newest certificate for each handshake."""
        self.context.sni_callback = self._select_certificate

    def _select_certificate(self, connection: Any, name: str | None, context: ssl.SSLContext) -> None:
        """Use the newest certificate. This is also called for clients that send no server name."""
        connection.context = self._reload_if_changed()

    def _reload_if_changed(self) -> ssl.SSLContext:
        try:
            version = self._read_file_times()
            if version != self._loaded_version:
                self._newest, self._loaded_version = self._load(), version
                logger.info("reloaded the TLS certificate")
        except CertificateUnusable as error:
            logger.warning("failed to reload the TLS certificate", extra=fields(error=str(error)))
        return self._newest

    def _read_file_times(self) -> _Version:
        try:
            certificate, key = (
                path.stat().st_mtime_ns for path in (self._settings.certificate, self._settings.key)
            )
        except OSError as error:
            raise CertificateUnusable(f"{error.filename}: {error.strerror}") from error
        return certificate, key

    def _load(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        try:
            context.load_cert_chain(
                self._settings.certificate, self._settings.key, password=_reject_passphrase
            )
        except (OSError, ValueError) as error:
            files = f"TLS_CERT_FILE {self._settings.certificate} and TLS_KEY_FILE {self._settings.key}"
            raise CertificateUnusable(
                f"{files} are not a valid certificate and key pair: {error}; specify two matching PEM files"
            ) from error
        return context


def _reject_passphrase() -> str:
    """Reject an encrypted key. OpenSSL would prompt for the passphrase on the terminal."""
    raise ValueError("the key is encrypted")


class Server(uvicorn.Server):
    """Serves one application.

    SIGTERM and SIGINT drain the server. A second signal stops it immediately. Raises CertificateUnusable.
    """

    def __init__(self, app: Starlette, settings: HttpSettings) -> None:
        super().__init__(_config(app, settings))
        self._settings = settings
        self._certificate = Certificate(settings.tls) if settings.tls else None
        self._health: Health = app.state.health
        self._loop: asyncio.AbstractEventLoop | None = None

    @property
    def addresses(self) -> list[str]:
        """URLs of the started server: HTTP, and HTTPS if it has a certificate."""
        schemes = ("http", "https") if self._certificate else ("http",)
        return [_url(scheme, server) for scheme, server in zip(schemes, self.servers, strict=False)]

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Start listening, and log the addresses."""
        self._loop = asyncio.get_running_loop()
        self._loop.set_default_executor(_FairDefaultExecutor())
        await super().startup(sockets)
        settings = self._settings
        if settings.tls and self._certificate:
            await self._listen(settings.tls.port, self._certificate.context)
        for port in filter(None, (settings.durable_port, settings.broker_port, settings.api_port)):
            await self._listen(port)
        await self._add_listeners()
        address, *secure = self.addresses
        secure_field = {"secure_address": secure[0]} if secure else {}
        logger.info(
            "listening",
            extra=fields(address=address, **secure_field, version=VERSION, environment=settings.environment),
        )

    async def _listen(self, port: int, context: ssl.SSLContext | None = None) -> None:
        """Serve the application on an additional port. uvicorn supports only one."""
        try:
            await self._create_server(context, host=self.config.host, port=port)
        except OSError as error:
            logger.error(error)
            await self.shutdown()
            sys.exit(STARTUP_FAILURE)

    async def _add_listeners(self) -> None:
        """Listen on duplicates of each socket, because uvloop accepts one connection per listener and turn.

        Turns are slow under load, and a client would wait one for each connection of another that is ahead.
        """
        for index, server in enumerate(tuple(self.servers)):
            context = self._certificate.context if self._certificate and index == 1 else None  # HTTPS
            for original in tuple(server.sockets) * (ACCEPTS_PER_TURN - 1):
                duplicate = socket.fromfd(original.fileno(), original.family, original.type)
                await self._create_server(context, sock=duplicate)

    async def _create_server(self, context: ssl.SSLContext | None, **address: Any) -> None:
        config, settings = self.config, self._settings
        port = address["sock"].getsockname()[1] if "sock" in address else address["port"]
        is_for_clients = context or port in (settings.durable_port, settings.api_port)
        protocol = Connection if is_for_clients else BrokerConnection
        server = await asyncio.get_running_loop().create_server(
            lambda: protocol(config=config, server_state=self.server_state, app_state=self.lifespan.state),
            ssl=context,
            ssl_handshake_timeout=HEAD_SECONDS if context else None,
            backlog=config.backlog,
            **address,
        )
        self.servers.append(server)

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        """Handle a signal. The first one starts draining, and a second one exits immediately."""
        if self._loop is None or self._health.draining:
            self.should_exit = self.force_exit = True
            return
        self._health.drain()
        self._loop.call_soon_threadsafe(self._stop_listening_soon)

    def _stop_listening_soon(self) -> None:
        logger.info("draining")
        seconds = self._settings.drain_delay_seconds
        asyncio.get_running_loop().call_later(seconds, setattr, self, "should_exit", True)


class _FairDefaultExecutor(ThreadPoolExecutor):
    """An event loop's executor with which `asyncio.to_thread` counts for the current tenant."""

    def __init__(self) -> None:
        super().__init__()
        self._fair = FairExecutor(_DEFAULT_THREADS, "asyncio")

    def submit(self, call: Callable[..., _T], /, *args: Any, **kwargs: Any) -> Future[_T]:
        """Queue a call."""
        return self._fair.submit(partial(call, *args, **kwargs), requester())


def _url(scheme: str, server: asyncio.base_events.Server) -> str:
    host, port = server.sockets[0].getsockname()[:2]
    return f"{scheme}://[{host}]:{port}" if ":" in host else f"{scheme}://{host}:{port}"


def _config(app: Starlette, settings: HttpSettings) -> uvicorn.Config:
    return uvicorn.Config(
        app,
        host=settings.host,
        port=settings.port,
        loop="uvloop",
        http=BrokerConnection,
        ws="none",
        lifespan="on",
        log_config=None,
        access_log=False,
        server_header=False,
        proxy_headers=False,
        timeout_keep_alive=_KEEP_ALIVE_SECONDS,
        timeout_graceful_shutdown=max(1, int(settings.shutdown_grace_seconds - settings.drain_delay_seconds)),
    )


def run(read: Callable[[Mapping[str, str]], _Settings], build: Callable[[_Settings], Starlette]) -> int:
    """Serve until stopped. Return 0, or EXIT_INVALID_SETTINGS with the reason on stderr.

    `read` and `build` may raise SettingsError. If the port is in use, uvicorn exits with status 3.
    """
    try:
        settings = read(os.environ)
        logs.configure(settings.log_level)
        server = Server(build(settings), settings.http)
    except (SettingsError, CertificateUnusable) as error:
        sys.stderr.write(f"{error}\n")
        return EXIT_INVALID_SETTINGS
    raise_open_file_limit()  # Anonymous connections could exhaust the default.
    server.run()
    return 0
