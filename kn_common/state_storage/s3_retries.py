"""The retry policy for S3 requests."""

from collections.abc import Callable
from http import HTTPStatus
from typing import Any, Final

from botocore.exceptions import ClientError, HTTPClientError
from botocore.exceptions import ConnectionError as Unreachable

from kn_common.system import REAL, System

ATTEMPTS: Final = 4
"""Maximum number of attempts for a request. botocore waits up to a few seconds between them."""

RETRY_MODE: Final = "legacy"
"""botocore's retry mode without a shared quota.

The mode `standard` stops all retries of the client after a few hundred. If every third request fails, an
update with 30 requests would then never succeed.
"""

DURABLE_DELAYS: Final = (1.0, 1.2, 1.44, 1.728, 2.07, 2.49, 2.99, 3.58, 4.3, 5.16)
"""Delays in seconds between retries of a checkpoint write. They match the Pulumi CLI."""

DURABLE_SECONDS: Final = 120.0
"""Deadline in seconds after which no further retry starts."""

_CONFLICT_DELAY: Final = 0.05


def retry_conflicts(client: Any) -> None:
    """Make a botocore client retry the writes that get 409.

    AWS responds with it during another conditional write. versitygw does when it cannot create a file.
    """

    def find_delay(response: Any, attempts: int, **_: object) -> float | None:
        is_conflict = response and response[0].status_code == HTTPStatus.CONFLICT
        return _CONFLICT_DELAY * attempts if is_conflict and attempts < ATTEMPTS else None

    for operation in ("PutObject", "CopyObject", "DeleteObject"):
        client.meta.events.register(f"needs-retry.s3.{operation}", find_delay)


def send(request: Callable[[], object], *, durable: bool, system: System = REAL) -> None:
    """Send a request. `durable` retries it for 30 seconds while the server fails or is busy."""
    deadline = system.monotonic() + DURABLE_SECONDS
    for delay in DURABLE_DELAYS if durable else ():
        try:
            request()
            return
        except (ClientError, HTTPClientError, Unreachable) as error:
            if not _is_transient(error) or system.monotonic() > deadline:
                raise
        system.sleep(delay)
    request()


def _is_transient(error: Exception) -> bool:
    """Return whether a retry may succeed, because the server fails, is busy or cannot be reached."""
    if not isinstance(error, ClientError):
        return True
    status = int(error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0))
    return status >= 500 or status in (409, 429) or error_code(error) in ("RequestTimeout", "SlowDown")


def error_code(error: ClientError) -> str:
    """Return the S3 error code."""
    return str(error.response.get("Error", {}).get("Code", ""))
