"""The object store's HTTP server: verifies signatures, routes requests, and returns errors in S3's form."""

import asyncio
import logging
from pathlib import Path

from aiohttp import web

from local.emulator.addresses import ACCESS_KEY, SECRET_KEY
from local.emulator.http_server import HOST, HttpServer, send_continue
from local.emulator.objectstore.errors import S3Error
from local.emulator.objectstore.operations import Operations
from local.emulator.objectstore.requests import Request
from local.emulator.objectstore.signature import verify
from local.emulator.objectstore.storage import Storage
from local.emulator.objectstore.xml_documents import error_response

_log = logging.getLogger(__name__)


class ObjectStore(HttpServer):
    """Serves S3's path-style REST API from `root`. Buckets are subfolders, and keys are paths.

    Requests must be signed with the configured key pair. Each request is logged to `access_log`.
    """

    def __init__(
        self,
        root: Path,
        *,
        host: str = HOST,
        port: int = 0,
        access_key: str = ACCESS_KEY,
        secret_key: str = SECRET_KEY,
        access_log: logging.Logger | None = None,
    ) -> None:
        # Content-Encoding describes the object, which is stored as sent.
        super().__init__(self._handle, port, host=host, access_log=access_log, auto_decompress=False)
        self._secrets = {access_key: secret_key}
        self._operations = Operations(Storage(root))

    async def _handle(self, http: web.BaseRequest) -> web.StreamResponse:
        try:
            verify(request := Request(http), self._secrets)
            await send_continue(http)
            return await self._operations.run(request)
        except S3Error as error:
            s3_error = error
        except (asyncio.IncompleteReadError, ConnectionError):
            s3_error = S3Error("IncompleteBody", "the body is incomplete")
        except OSError as error:
            _log.exception("object store request failed: %s", http.raw_path)
            s3_error = S3Error("InternalError", f"file system error: {error.strerror}")
        return error_response(s3_error, http.raw_path.partition("?")[0])
