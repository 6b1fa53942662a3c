"""Posts messages over keep-alive connections. The consumer uses this too, so it imports no settings."""

import base64
import contextlib
import functools
import hmac
import time
from collections.abc import Mapping
from http import HTTPStatus
from pathlib import Path
from typing import Final

import urllib3
from urllib3.exceptions import HTTPError

from automation.adapters.http.failures import describe_connection_error, describe_response
from automation.consumer.http_client import HttpClient
from automation.errors import BacklogFull, DependencyUnavailable
from automation.outbox.cloudevents import Message
from automation.outbox.sinks import (
    EventNotAccepted,
    EventRejected,
)
from components.naming.event_paths import ACCEPTED_HEADER
from components.settings.event_signature_keys import signature_key
from components.settings.fields import BadLine
from kn_common.retry_after import parse_retry_after
from kn_common.system import REAL

CALLBACK_TIMEOUT_SECONDS: Final = 5.0
_REJECTION_STATUSES: Final = frozenset({400, 410, 413, 415, 422})
"""Statuses that mean the event is invalid.

Other errors may be transient or caused by the sink's configuration.
"""


class HttpSink:
    """See AsyncEventSink."""

    def __init__(self, url: str, seconds: float, connections: int = 4) -> None:
        address = urllib3.util.parse_url(url)
        self._connections = urllib3.connection_from_url(url, maxsize=connections, retries=False)
        self._target = address.request_uri
        self._seconds = seconds
        self._url, self._client = address._replace(auth=None).url, HttpClient()

    def send(self, message: Message) -> None:
        headers = self._build_headers(message)
        try:
            response = self._connections.urlopen(
                "POST", self._target, message.body, headers, redirect=False, timeout=self._seconds
            )
        except (HTTPError, OSError) as error:
            raise DependencyUnavailable(
                f"the event sink did not respond: {describe_connection_error(error)}"
            ) from error
        _check_response(message, response.status, response.headers, response.data)

    async def send_async(self, message: Message) -> None:
        headers = self._build_headers(message)
        response = await self._client.request("POST", self._url, headers, message.body, self._seconds)
        if not response.status:
            raise DependencyUnavailable(f"the event sink did not respond: {response.body.decode()}")
        _check_response(message, *response)

    def close(self) -> None:
        self._connections.close()
        self._client.close()

    def _build_headers(self, message: Message) -> dict[str, str]:
        headers = {
            "Content-Type": message.content_type,
            "User-Agent": "knative-lambda-builder",
            **message.headers,
        }
        return headers if message.has_sender else {**headers, ACCEPTED_HEADER: "true"}


class SigningSink(HttpSink):
    """Adds a Standard Webhooks signature to messages that have a `webhook-id`."""

    def __init__(self, url: str, key_file: Path | None) -> None:
        super().__init__(url, CALLBACK_TIMEOUT_SECONDS)
        self._key_file = key_file

    def _build_headers(self, message: Message) -> dict[str, str]:
        timestamp = str(int(time.time()))
        content = f"{message.headers['webhook-id']}.{timestamp}.".encode() + message.body
        digests = (base64.b64encode(hmac.digest(key, content, "sha256")) for key in self._read_keys())
        signature = " ".join(f"v1,{digest.decode()}" for digest in digests)
        headers = super()._build_headers(message)
        return {**headers, "webhook-timestamp": timestamp, "webhook-signature": signature}

    def _read_keys(self) -> list[bytes]:
        """Read the file each time, so that a new key needs no restart."""
        with contextlib.suppress(OSError, UnicodeError, BadLine):
            if self._key_file and (keys := _parse_keys(self._key_file.read_bytes())):
                return keys
        raise DependencyUnavailable("cannot sign the callback: outcomeCallbackKey is missing or invalid")


@functools.lru_cache(maxsize=1)
def _parse_keys(content: bytes) -> list[bytes]:
    return [key for line in content.decode().splitlines() if (key := signature_key(line.strip()))]


def _check_response(message: Message, status: int, headers: Mapping[str, str], body: bytes) -> None:
    """Raise the errors of `EventSink.send`."""
    if status < 300:
        return
    if status == HTTPStatus.TOO_MANY_REQUESTS and message.has_sender:
        raise BacklogFull(parse_retry_after(headers.get("retry-after"), REAL.time()))
    detail = describe_response(status, body)
    if status in _REJECTION_STATUSES:
        raise EventRejected(detail, status)
    raise EventNotAccepted(f"the event sink did not accept the event: {detail}", status)
