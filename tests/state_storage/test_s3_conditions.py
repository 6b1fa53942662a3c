"""Tests conditional writes on storage services that support them to different degrees."""

import contextlib
from collections.abc import Iterator

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from kn_common.state_storage import s3_conditions
from kn_common.state_storage.errors import BackendError, Replaced
from kn_common.state_storage.s3 import S3Backend
from kn_common.state_storage.s3_conditions import ConditionsUnsupported
from tests.support import s3server
from tests.support.fake_s3 import FakeS3
from tests.support.servers import serve_in_thread

pytestmark = pytest.mark.usefixtures("s3_credentials")

KEY = "stack.json"


@pytest.fixture
def storage(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeS3]:
    monkeypatch.setattr(s3_conditions, "ROUNDS", 1)  # This storage is deterministic.
    with serve_in_thread(FakeS3()) as server:
        yield server


def open_backend(storage: FakeS3) -> S3Backend:
    return s3server.open_s3_backend(s3server.url(storage.url, "states"))


@pytest.mark.virtual_clock
@pytest.mark.parametrize(
    ("kind", "requests"),
    [
        pytest.param("heeds", ["PUT"], id="heeds them"),
        pytest.param("forgets", ["GET", "PUT"], id="heeds them for objects that are there"),
        pytest.param("busy", None, id="has them wait for each other"),
        pytest.param("breaks off", None, id="loses its responses"),
        pytest.param("unquoted", ["PUT"], id="needs ETags without quotes"),
    ],
)
def test_replaces_only_an_unchanged_object(storage: FakeS3, kind: str, requests: list[str] | None) -> None:
    storage.kind = kind
    ours, theirs, known = open_backend(storage), open_backend(storage), None
    ours.writer.verify()
    assert not storage.objects
    for data in (b"1", b"2", b"3", b"4"):
        storage.asked.clear()
        ours.replace(KEY, data, known)
        assert ours.read(KEY) == data
        known = data
    assert requests is None or storage.asked == [*requests, "GET"]

    theirs.write(KEY, b"theirs")
    for remaining in (b"theirs", None):
        with pytest.raises(Replaced):
            ours.replace(KEY, b"5", known)

        assert theirs.read(KEY) == remaining
        theirs.delete(KEY)


@pytest.mark.parametrize(
    ("kind", "reason"),
    [
        ("rejects", "rejects If-Match"),
        ("rejects matches", "rejects If-Match"),
        ("rejects creates", "rejects If-None-Match"),
        ("ignores matches", "ignores If-Match"),
        ("ignores creates", "ignores If-None-Match"),
        ("400", "rejects If-Match"),
        ("501", "rejects If-Match"),
    ],
)
def test_never_overwrites_without_conditions(storage: FakeS3, kind: str, reason: str) -> None:
    storage.kind, backend = kind, open_backend(storage)
    backend.write(KEY, b"old")

    for key, known in ((KEY, b"old"), ("new", None)):
        with pytest.raises(BackendError, match=f"does not support conditional writes: it {reason}"):
            backend.replace(key, b"new", known)

    assert (backend.read(KEY), len(storage.objects)) == (b"old", 1)


def test_storage_that_lets_several_writers_succeed_stays_rejected(storage: FakeS3) -> None:
    storage.kind, backend = "compares first", open_backend(storage)
    with pytest.raises(ConditionsUnsupported, match="several concurrent writers succeed"):
        backend.writer.verify()
    with pytest.raises(BackendError, match="several concurrent writers succeed"):
        backend.replace(KEY, b"new", None)
    assert not storage.objects


@pytest.mark.virtual_clock
@pytest.mark.parametrize(
    "failure", [(409, "OperationAborted"), (501, "NotImplemented"), (412, "412"), (404, "NoSuchKey")], ids=str
)
def test_outage_never_counts_as_missing_support(storage: FakeS3, failure: tuple[int, str]) -> None:
    """Writes start to fail at each step of the test in turn, and then only the write of that step fails."""
    open_backend(storage).writer.verify(concurrently=False)
    for working in range(storage.asked.count("PUT")):
        writer = open_backend(storage).writer
        storage.asked.clear()
        storage.fail = lambda method, working=working: (
            failure if method == "PUT" and storage.asked.count("PUT") > working else None
        )
        with pytest.raises((ClientError, BotoCoreError)) as raised:
            writer.verify(concurrently=False)
        assert raised.type is not ConditionsUnsupported
        storage.asked.clear()
        storage.fail = lambda method, working=working: (
            failure if method == "PUT" and storage.asked.count("PUT") == working + 1 else None
        )
        with contextlib.suppress(ClientError):
            writer.verify(concurrently=False)
        storage.fail = lambda method: None
        assert writer.update("states", KEY, lambda _: b"stored")


@pytest.mark.virtual_clock
@pytest.mark.parametrize(
    "failure",
    [(409, "ExistingObjectIsDirectory"), (409, "ConditionalRequestConflict"), (200, "ServiceUnavailable")],
    ids=str,
)
def test_rejected_write_is_retried_and_then_an_error(storage: FakeS3, failure: tuple[int, str]) -> None:
    backend = open_backend(storage)
    backend.replace(KEY, b"1", None)
    storage.fail = lambda method: failure if method == "PUT" else None
    for write in (
        lambda: backend.write("new", b"2"),
        lambda: backend.create("new", b"2"),
        lambda: backend.copy(KEY, "new"),
        lambda: backend.touch(KEY),
        lambda: backend.replace("new", b"2", None),
        lambda: backend.replace(KEY, b"2", b"1"),
    ):
        with pytest.raises(BackendError, match=failure[1]):
            write()

    failures = [failure]
    storage.fail = lambda method: failures.pop() if failures else None
    backend.create("new", b"2")
    backend.replace(KEY, b"2", b"1")
    assert [backend.read("new"), backend.read(KEY)] == [b"2", b"2"]


def test_write_fails_while_conditions_do_not_work(storage: FakeS3) -> None:
    backend = open_backend(storage)
    backend.replace(KEY, b"1", None)
    storage.kind = "rejects matches"

    with pytest.raises(BackendError, match="does not support conditional writes"):
        backend.replace(KEY, b"2", b"1")

    assert backend.read(KEY) == b"1"
    storage.kind = "heeds"
    backend.replace(KEY, b"2", b"1")
    assert backend.read(KEY) == b"2"


@pytest.mark.parametrize(("before", "after"), [("heeds", "unquoted"), ("unquoted", "heeds")])
def test_adapts_to_a_new_etag_format(storage: FakeS3, before: str, after: str) -> None:
    storage.kind, backend = before, open_backend(storage)
    backend.replace(KEY, b"1", None)
    storage.kind = after

    backend.replace(KEY, b"2", b"1")

    assert backend.read(KEY) == b"2"


def test_object_without_etag_is_not_overwritten(storage: FakeS3) -> None:
    storage.objects[f"/states/{KEY}"] = "", b"old"
    with pytest.raises(s3_conditions.WriteFailed, match="has no ETag"):
        open_backend(storage).writer.update("states", KEY, lambda _: b"new")


def test_aws_is_not_tested(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"):
        monkeypatch.delenv(name, raising=False)
    backend = S3Backend("s3://states?region=eu-south-2")
    backend.client.meta.events.register("before-send.s3", lambda **_: pytest.fail("a request was made"))
    backend.writer.verify()


def test_minio_enforces_conditional_writes(minio_server: str) -> None:
    backend = s3server.open_s3_backend(s3server.url(minio_server, "states", "conditions"))
    backend.writer.verify()
    assert backend.list(".pulumi/tried") == []
