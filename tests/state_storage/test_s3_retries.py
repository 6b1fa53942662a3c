"""Tests retries after transient server errors, and that rejected requests are not retried."""

import io
from typing import Any

import pytest
from botocore.awsrequest import AWSResponse

from kn_common.state_storage import s3, s3_retries
from kn_common.state_storage.errors import BackendError
from tests.support import s3server

pytestmark = pytest.mark.virtual_clock


class FaultInjector:
    """Returns an error for one in `every` requests, up to `times` times."""

    def __init__(self, backend: s3.S3Backend, status: int, code: str, times: int, every: int = 1) -> None:
        self.refused = 0
        self._request_count, self._every = 0, every
        self._response = (status, f"<Error><Code>{code}</Code><Message>no</Message></Error>".encode())
        self._times = times
        backend.client.meta.events.register("before-send.s3", self._inject_error)

    def _inject_error(self, request: Any, **_: object) -> AWSResponse | None:
        self._request_count += 1
        if self.refused >= self._times or self._request_count % self._every:
            return None
        self.refused += 1
        status, body = self._response
        return AWSResponse(request.url, status, {}, _Raw(body))


class _Raw(io.BytesIO):
    def stream(self, **_: object) -> Any:
        yield self.read()


def test_write_survives_transient_errors(s3_url: str) -> None:
    backend = s3server.open_s3_backend(s3_url)
    injector = FaultInjector(backend, 503, "SlowDown", times=20)

    backend.write("a", b"data")

    assert injector.refused == 20
    assert backend.read("a") == b"data"


def test_gives_up_after_persistent_errors(s3_url: str) -> None:
    backend = s3server.open_s3_backend(s3_url)
    injector = FaultInjector(backend, 500, "InternalError", times=10_000)

    with pytest.raises(BackendError, match="InternalError"):
        backend.write("a", b"data")
    write_attempts = injector.refused
    with pytest.raises(BackendError, match="InternalError"):
        backend.read("a")

    assert write_attempts > 20
    assert injector.refused - write_attempts <= s3_retries.ATTEMPTS


def test_tolerates_failure_of_every_third_request(s3_url: str) -> None:
    backend = s3server.open_s3_backend(s3_url)
    injector = FaultInjector(backend, 503, "SlowDown", times=10_000, every=3)
    FaultInjector(backend, 404, "NoSuchKey", times=10_000)  # the remaining requests then need no server

    assert [backend.read("nothing") for _ in range(500)] == [None] * 500
    assert injector.refused > 200


def test_does_not_retry_access_denied(s3_url: str) -> None:
    backend = s3server.open_s3_backend(s3_url)
    injector = FaultInjector(backend, 403, "AccessDenied", times=10_000)

    with pytest.raises(BackendError, match=r"AccessDenied: no \(the credentials need s3:ListBucket"):
        backend.write("a", b"data")

    assert injector.refused == 1
