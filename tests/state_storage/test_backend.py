"""Tests the behavior that folder and bucket backends have in common."""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kn_common.state_storage.backend import Backend, open_backend
from kn_common.state_storage.errors import BackendError, Replaced
from kn_common.state_storage.folder import FileBackend
from tests.support import s3server


def test_reads_back_written_files(backend: Backend) -> None:
    backend.write("a/b/file.json", b"one")
    backend.write("a/b/file.json", b"two")
    backend.write("a/b/empty", b"", durable=False)

    assert backend.read("a/b/file.json") == b"two"
    assert backend.read("a/b/empty") == b""
    assert backend.read("a/b/other") is None
    assert backend.read("nowhere/file") is None


@pytest.mark.parametrize(
    ("there", "known", "stored"),
    [
        pytest.param(None, None, b"new", id="the first"),
        pytest.param(b"old", b"old", b"new", id="unchanged"),
        pytest.param(b"", b"", b"new", id="empty"),
        pytest.param(b"theirs", b"old", b"theirs", id="changed"),
        pytest.param(b"theirs", None, b"theirs", id="created meanwhile"),
        pytest.param(None, b"old", None, id="deleted meanwhile"),
    ],
)
def test_replace_requires_expected_content(
    url: str, backend: Backend, there: bytes | None, known: bytes | None, stored: bytes | None
) -> None:
    if known is not None:
        backend.replace("a/file", known, None)
    if there is None:
        backend.delete("a/file")
    elif there != known:
        open_backend(url).write("a/file", there)

    with (
        contextlib.nullcontext()
        if stored == b"new"
        else pytest.raises(Replaced, match=r"/a/file was modified by another process")
    ):
        backend.replace("a/file", b"new", known)

    assert backend.read("a/file") == stored


def test_only_one_concurrent_replace_succeeds(
    request: pytest.FixtureRequest, url: str, backend: Backend
) -> None:
    if request.node.callspec.id == "bucket":
        pytest.skip("the emulated S3 compares and writes in two steps")
    backends = backend, open_backend(url)

    def try_replace(number: int, known: bytes | None) -> bytes:
        try:
            backends[number % 2].replace("a/file", b"%d" % number, known)
        except Replaced:
            return b""
        return b"%d" % number

    known = None
    for offset in (0, 32, 64):
        with ThreadPoolExecutor(16) as pool:
            [winner] = filter(None, pool.map(try_replace, range(offset, offset + 32), [known] * 32))
        assert backend.read("a/file") == winner
        known = winner


def test_delete_is_idempotent(backend: Backend) -> None:
    backend.create("locks/1.json", b"mine")
    assert backend.read("locks/1.json") == b"mine"

    backend.delete("locks/1.json")
    backend.delete("locks/1.json")
    backend.delete("nowhere/1.json")

    assert backend.read("locks/1.json") is None


def test_copy_is_independent_of_source(backend: Backend) -> None:
    backend.write("a/file", b"one")
    backend.copy("a/file", "a/file.bak")
    backend.copy("a/file", "elsewhere/file")
    backend.write("a/file", b"two")

    assert backend.read("a/file.bak") == b"one"
    assert backend.read("elsewhere/file") == b"one"
    backend.copy("a/file", "a/file.bak")
    assert backend.read("a/file.bak") == b"two"


def test_copy_of_missing_file_does_nothing(backend: Backend) -> None:
    backend.write("a/file.bak", b"old")

    backend.copy("a/file", "a/file.bak")
    backend.copy("a/file", "new/file")

    assert backend.read("a/file.bak") == b"old"
    assert backend.list("new") == []


def test_lists_only_direct_children(backend: Backend) -> None:
    for key in ("top/b", "top/a", "top/folder/x", "top/folder/y", "topper/z", "top-"):
        backend.write(key, b"")

    assert backend.list("top") == ["a", "b", "folder"]
    assert backend.list("top/folder") == ["x", "y"]
    assert backend.list("to") == []
    assert backend.list("top/a") == []


def test_lists_all_pages(backend: Backend, monkeypatch: pytest.MonkeyPatch) -> None:
    """The names do not fit in one response."""
    monkeypatch.setattr("kn_common.state_storage.s3.PAGE_SIZE", 7)
    names = [f"{number:02d}" for number in range(30)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda name: backend.write(f"long/{name}", b"", durable=False), names))

    assert backend.list("long") == names


def test_reports_modification_times(backend: Backend) -> None:
    backend.write("a/stack.json", b"")
    backend.write("a/stack.json.bak", b"")
    backend.write("other", b"")

    times = backend.modified("a/stack.json", "a/stack.json.gz")

    assert set(times) == {"a/stack.json"}
    assert abs(times["a/stack.json"] - time.time()) < 60
    assert set(backend.modified("a/stack.json", "other")) == {"a/stack.json", "other"}
    assert backend.modified("nowhere") == {}


def test_backend_is_thread_safe(backend: Backend) -> None:
    def work(number: int) -> bytes | None:
        backend.write(f"t/{number}", str(number).encode(), durable=False)
        return backend.read(f"t/{number}")

    with ThreadPoolExecutor(16) as pool:
        assert list(pool.map(work, range(48))) == [str(number).encode() for number in range(48)]


@pytest.mark.parametrize("url", ["azblob://states", "gs://states", "postgres://host/db", "https://x"])
def test_rejects_unsupported_schemes(url: str) -> None:
    with pytest.raises(BackendError, match=f"{url.partition(':')[0]}:// backends are not supported"):
        open_backend(url)


def test_create_rejects_existing_file(tmp_path: Path) -> None:
    backend = FileBackend(tmp_path)
    backend.create("locks/1.json", b"mine")

    with pytest.raises(BackendError, match=r"cannot create .*/locks/1\.json: File exists"):
        backend.create("locks/1.json", b"yours")

    assert backend.read("locks/1.json") == b"mine"


def test_unreachable_server_error_names_url(
    s3_credentials: None, monkeypatch: pytest.MonkeyPatch, nobody: str
) -> None:
    monkeypatch.setattr("kn_common.state_storage.s3.ATTEMPTS", 1)
    backend = s3server.open_s3_backend(s3server.url(nobody, "bucket", "pre"))

    with pytest.raises(BackendError, match=r"cannot read s3://bucket/pre/a: Could not connect"):
        backend.read("a")
