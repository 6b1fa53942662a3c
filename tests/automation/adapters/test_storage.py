"""The S3 adapters and their in-memory fakes: code, build contexts, objects and failures."""

import contextlib
import io
import itertools
import os
import runpy
import shutil
from unittest.mock import patch

import pytest
from botocore.exceptions import ClientError

from automation.adapters import context_download, s3
from automation.adapters.s3 import FIRST_PAGE_SIZE, S3Objects, S3Store
from automation.adapters.storage_check import StorageCheck
from automation.errors import DependencyUnavailable, InvalidEvent, SourceDenied, SourceNotFound
from automation.ports import ObjectLocation
from automation.source.code import CHUNK_BYTES
from components.settings.builds import BuildSettings
from kn_common.state_storage.s3_client import S3Client
from local.emulator.objectstore import ObjectStore
from monitor.failures import Exit, Reason, classify
from tests.automation.failing_proxy import proxy
from tests.automation.memory_stores import MemoryObjects, MemoryStore
from tests.automation.storage import CONTEXTS, s3_settings
from tests.automation.tables import cases, expect_error
from tests.emulator.objectstore.conftest import client as client_of
from tests.emulator.objectstore.conftest import serving
from tests.support.fake_s3 import FakeS3
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    with serving(ObjectStore(root := tmp_path_factory.mktemp("buckets"))) as server:
        yield server.url, root


@pytest.fixture
def buckets(running):
    """The folder of the object store, with three empty buckets."""
    for bucket in ("code", "states", CONTEXTS):
        shutil.rmtree(running[1] / bucket, ignore_errors=True)
        (running[1] / bucket).mkdir()
    return running[1]


@pytest.fixture
def url(running, buckets):
    return running[0]


def test_full_storage_fails_the_check_until_it_has_room(url, closed):
    store = closed(S3Store(s3_settings(url)))
    full = {"Error": {"Message": "No space left"}, "ResponseMetadata": {"HTTPStatusCode": 507}}
    with patch.object(S3Client, "put", side_effect=ClientError(full, "PutObject")):
        store.check()  # A new replica must become ready, because it makes room.
        for request in (lambda: store.put_context("key", io.BytesIO()), store.check):
            with expect_error("No space left", DependencyUnavailable):
                request()
    store.check()


@pytest.fixture(params=["memory", "s3"])
def store_with(request, url, buckets, closed):
    """Makes a store of some settings, and puts objects into the bucket `code`."""
    objects = {}

    def make(files, **settings):
        for key, data in files.items():
            (buckets / "code" / key).parent.mkdir(parents=True, exist_ok=True)
            (buckets / "code" / key).write_bytes(data)
            objects["code", key] = data
        if request.param == "s3":
            return closed(S3Store(s3_settings(url, **settings)))
        store = MemoryStore(CONTEXTS, s3_settings(url, **settings).source_limits)
        store.objects = objects
        return store

    return make


def source(key, bucket="code"):
    return ObjectLocation(bucket=bucket, key=key)


def read_all(code):
    return {path: b"".join(pieces) for path, pieces in zip(sorted(code), code.stream(), strict=True)}


def test_reads_folder_or_single_object(store_with):
    folder = {"parser.py": b"code", "lib/a.py": b""}
    leftovers = (".DS_Store", "__pycache__/a.pyc", ".venv/pyvenv.cfg")
    files = {f"p1/{name}": data for name, data in (folder | dict.fromkeys(leftovers, b"x")).items()}
    store = store_with(files | {"p12/main.py": b"main", "p2": b"one"}, build=BuildSettings(max_files=2))
    store.check()
    assert store.read(source("p1/")) == store.read(source("p1")) == folder
    assert store.read(source("p2/")) == store.read(source("p2")) == {"parser": b"one"}
    assert store.read(source("p12/main.py")) == {"main.py": b"main"}
    for missing in (source("none/"), source("none/", "no-such-bucket")):
        with expect_error("none", SourceNotFound):
            store.read(missing)


@cases({"build": BuildSettings(max_files=2)}, {"source_max_total_bytes": 25}, {"source_max_file_bytes": 9})
def test_rejects_code_over_limits(limit, store_with):
    with pytest.raises(InvalidEvent):
        store_with({f"p1/{name}.py": bytes(10) for name in "abc"}, **limit).read(source("p1/"))


def test_files_are_streamed_lazily(store_with):
    files = {f"f{number:03}": b"%d" % number * (number % 2) for number in range(120)}
    files["g"] = bytes(range(256)) * 12_000
    store = store_with({f"p1/{name}": data for name, data in files.items()})
    code = store.read(source("p1/"))
    assert (code.sizes, read_all(code), code.held) == ({name: len(files[name]) for name in files}, files, {})
    assert read_all(store.read(source("p1/g"))) == {"parser": files["g"]}


@cases(10, 3_000_000)
def test_file_replaced_during_read_is_retryable(size, url, buckets, closed):
    (buckets / "code/p1").mkdir()
    (buckets / "code/p1/other.py").write_bytes(b"x")
    (buckets / "code/p1/parser.py").write_bytes(bytes(size))
    code = closed(S3Store(s3_settings(url))).read(source("p1/"))
    (buckets / "code/p1/parser.py").write_bytes(b"\x01" * (size + 1))
    with expect_error("changed while it was being read", DependencyUnavailable):
        read_all(code)


def test_context_sizes_are_listed_by_tenant(store_with):
    store = store_with({})
    sizes = {"build-context/a/acme/code/1": 3, "build-context/b/acme..qa/2/context.tar.gz": 5}
    other = {"build-context/a/acme2/code/1": 7}
    for key, size in [*(sizes | other).items()] * 2:
        store.put_context(key, io.BytesIO(bytes(size)))
    assert (store.context_sizes("acme"), store.context_sizes("")) == (sizes, sizes | other)
    assert store.sizes(source("build-context/a/acme2", CONTEXTS)) == other
    for key in sizes | other:
        store.remove_context(key)
    assert store.keys(source("build-context/", CONTEXTS)) == []


def test_context_operations_are_idempotent(store_with):
    store = store_with({"a": b"code"})
    for key in ("c/p12/a", "c/p12/a2", "c/p12/a2"):
        store.put_context(key, io.BytesIO(b"archive"))
    for name, to in ("a1", "a2", "b3"):
        assert store.copy(source(name), source(f"c/a b/{to}", CONTEXTS)) is (name == "a")
    for _ in range(2):
        store.remove_context("c/p12/a")
        store.remove(source("c/a b/1", CONTEXTS))
    assert store.keys(source("c/a b/", CONTEXTS)) == ["c/a b/2"]
    assert store.read(source("c/", CONTEXTS)) == {"a b/2": b"code", "p12/a2": b"archive"}


@pytest.mark.virtual_clock
def test_unavailable_storage_is_retryable(nobody, url, closed):
    store, objects = closed(S3Store(s3_settings(nobody))), closed(S3Objects(s3_settings(nobody)))
    calls = {store.read: [source("x/")], store.put_context: ["k", io.BytesIO()], store.check: []}
    for call, arguments in (calls | {store.remove_context: ["k"]}).items():
        with pytest.raises(DependencyUnavailable):
            call(*arguments)
    with expect_error("storage request for key", DependencyUnavailable):
        objects.get("key")
    with expect_error("missing", DependencyUnavailable):
        closed(S3Store(s3_settings(url, context_bucket="missing"))).put_context("k", io.BytesIO())


@cases("memory", "s3", "minio")
def test_objects_overwrite_and_list_in_order(kind, url, closed, request):
    endpoint = request.getfixturevalue("minio_server") if kind == "minio" else url
    settings = s3_settings(endpoint, context_bucket="states")
    objects = closed(MemoryObjects() if kind == "memory" else S3Objects(settings))
    names = [f"runs/index/{number:04}" for number in range(FIRST_PAGE_SIZE + 5)]
    for key, body in (
        ("logs/b c", b"first"),
        ("logs/b c", b"second"),
        *zip(names[::-1], itertools.repeat(b"")),
    ):
        objects.put(key, body, "text/plain")
    assert objects.get("logs/b c") == b"".join(iter(objects.stream("logs/b c").read, b"")) == b"second"
    assert (objects.get(names[0]), objects.get("missing"), objects.stream("missing")) == (b"", None, None)
    assert ([*objects.keys("runs/index/")], [*objects.keys("nothing/")]) == (names, [])
    assert [*objects.keys("runs/index/", after=names[2])] == names[3:]


@cases(("s3", None), ("s3", b"a"), ("minio", None), ("minio", b"a"))
def test_update_is_repeated_after_a_concurrent_write(kind, stored, url, closed, request):
    endpoint = request.getfixturevalue("minio_server") if kind == "minio" else url
    objects, key, seen = closed(S3Objects(s3_settings(endpoint, context_bucket="states"))), f"u/{stored}", []
    if stored:
        objects.put(key, stored, "text/plain")

    def append(current):
        if not seen:
            objects.put(key, b"other", "text/plain")
        seen.append(current)
        return (current or b"") + b"+mine"

    assert (objects.update(key, append), objects.update(key, lambda _: None)) == (True, False)
    assert (seen, objects.get(key)) == ([stored, b"other"], b"other+mine")


def test_replicas_keep_each_others_changes_with_unquoted_etags(closed):
    with serve_in_thread(FakeS3("unquoted")) as storage:
        ours, theirs = (closed(S3Objects(s3_settings(storage.url))) for _ in range(2))
        assert [objects.create("key", b"0") for objects in (ours, theirs)] == [True, False]
        interruptions = [b"1"] * 6

        def append(current):
            if interruptions:
                theirs.update("key", lambda old: old + interruptions.pop())
            return current + b"2"

        ours.update("key", append)
        storage.asked.clear()
        ours.update("key", append)
        assert storage.asked == ["GET", "PUT"]
        assert ours.get("key") == b"011111122"


@pytest.mark.virtual_clock
@cases("conflicts", "501", "ignores")
def test_write_that_cannot_be_stored_is_an_error(kind, closed):
    with serve_in_thread(FakeS3(kind)) as storage:
        objects = closed(S3Objects(s3_settings(storage.url)))
        writes = [lambda: objects.create("key", b""), lambda: objects.update("key", lambda _: b"")]
        if kind == "conflicts":
            objects.create("other", b"")
            storage.fail = lambda method: (409, "OperationAborted") if method == "PUT" else None
            writes.append(lambda: objects.put("key", b"", "text/plain"))
        for write in writes:
            with pytest.raises(DependencyUnavailable):
                write()
        assert objects.get("key") is None


def test_update_never_overwrites_a_faster_writer(url, closed):
    objects = closed(S3Objects(s3_settings(url)))

    def lose(current):
        objects.put("contended", (current or b"") + b".", "text/plain")
        return b"mine"

    with pytest.raises(DependencyUnavailable, match="other writers keep changing contended"):
        objects.update("contended", lose)
    assert set(objects.get("contended")) == set(b".")


def test_durable_runs_use_state_bucket(url, buckets, closed):
    backend = f"s3://states/dev?endpoint={url}&s3ForcePathStyle=true"
    objects = closed(S3Objects(s3_settings(url, backend_url=backend)))
    for key in ("runs/r1", "durable/r2"):
        objects.put(key, b"other", "text/plain")
    assert [objects.create("durable/r1", body) for body in (b"first", b"second")] == [True, False]
    assert objects.get("durable/r1") == b"first"
    assert b"".join(iter(objects.stream("durable/r2").read, b"")) == b"other"
    assert [*objects.keys("durable/")] == ["durable/r1", *objects.keys("durable/", after="durable/r1")]
    objects.delete("durable/r2")
    assert [objects.get("durable/r2"), (buckets / "states/dev/durable/r1").read_bytes()] == [None, b"first"]
    assert (buckets / CONTEXTS / "runs/r1").read_bytes() == b"other"


@cases(("heeds", ""), ("501", "it rejects If-Match"), ("compares first", "several concurrent writers"))
def test_storage_check_is_repeated_after_an_outage(kind, problem, closed, monkeypatch):
    monkeypatch.setattr("kn_common.state_storage.s3_conditions.ROUNDS", 1)  # This storage is deterministic.
    with serve_in_thread(FakeS3(kind)) as storage:
        settings = s3_settings(storage.url)
        check = StorageCheck(settings, closed(S3Objects(settings)))
        storage.fail = lambda method: (507, "NoSpaceLeftOnDevice")
        assert eventually(lambda: check.find_problem(1), until=lambda found: found is not None) == ""
        storage.fail = lambda method: None
        found = eventually(lambda: check.find_problem(1), until=lambda found: found is not None)
        assert (problem in found, bool(found), storage.objects) == (True, bool(problem), {})
        storage.asked.clear()
        assert (check.find_problem(1), storage.asked) == (found, [])


def test_context_download_succeeds_or_reports_reason(url, buckets, tmp_path):
    def download(key):
        keys = {"AWS_ACCESS_KEY_ID": "local", "AWS_SECRET_ACCESS_KEY": "local-secret", "AWS_REGION": "auto"}
        environment = patch.dict(os.environ, keys, S3_ENDPOINT=url, S3_FORCE_PATH_STYLE="true")
        with environment, patch("sys.argv", ["", f"s3://contexts/{key}", tmp_path / "file"]):
            runpy.run_path(context_download.__file__, run_name="__main__")

    (buckets / CONTEXTS / "a b.tar.gz").write_bytes(b"content")
    download("a b.tar.gz")
    assert (tmp_path / "file").read_bytes() == b"content"
    with expect_error(
        "failed to download the build context s3://contexts/none.tar.gz: ", SystemExit
    ) as ended:
        download("none.tar.gz")
    assert classify("", Exit(1, "Error", ended.value.code)).reason == Reason.S3_ACCESS


# Failures, injected by a proxy in front of the server.

OURS, THEIRS, BUILDS, LIST = "our-code", "their-code", "build-contexts", "list-type=2"
FILES = {"parser.py": b"def handler(event): ...\n", "lib/big.bin": bytes(range(256)) * (CHUNK_BYTES // 100)}
NO_FILES = dict.fromkeys(("", "lib/", "empty/", "Icon\r"), b"")
"""Markers of folders, and a leftover with a name that no file may have."""


@pytest.fixture(scope="module", params=["local", "minio"])
def client(request, running):
    address = request.getfixturevalue("minio_server") if request.param == "minio" else running[0]
    with contextlib.closing(client_of(address)) as client:
        for bucket in (OURS, BUILDS):
            client.create_bucket(Bucket=bucket)
        for name, data in (FILES | NO_FILES).items():
            client.put_object(Bucket=OURS, Key=f"p1/{name}", Body=data)
        yield client


@pytest.fixture
def failing(client, closed, monkeypatch):
    """Creates a store whose matching requests fail, with a status and code or with a named fault."""
    with proxy(client.meta.endpoint_url) as (failing_proxy, url):

        def make(request, how, times=1_000_000):
            if how == "stall":
                monkeypatch.setattr(s3, "_READ_SECONDS", 0.1)  # real time: a socket timeout
            fault = getattr(failing_proxy, how) if isinstance(how, str) else failing_proxy.s3_error(*how)
            failing_proxy.fail(*request.split(), fault, times)
            return closed(S3Store(s3_settings(url, source_bucket=OURS, context_bucket=BUILDS)))

        make.requests = failing_proxy.requests
        yield make


@pytest.mark.virtual_clock
@cases(
    (LIST, (503, "SlowDown"), 1),
    ("parser.py", (500, "InternalError"), 3),
    ("parser.py", "drop", 3),
    ("parser.py", "break_off", 3),
    ("big.bin", (503, "SlowDown"), 1),
    ("big.bin", "break_off", 1),
)
def test_transient_errors_are_retried(part, how, requests, failing):
    assert read_all(failing(f"GET {part}", how, times=2).read(source("p1/", OURS))) == FILES
    assert failing.requests.count(f"GET /{OURS}/p1/parser.py") == requests


@pytest.mark.virtual_clock
@cases(
    (LIST, (503, "SlowDown"), OURS, DependencyUnavailable, "SlowDown"),
    ("big.bin", (500, "InternalError"), OURS, DependencyUnavailable, "InternalError"),
    ("parser.py", "drop", OURS, DependencyUnavailable, "not respond"),
    ("parser.py", "break_off", OURS, DependencyUnavailable, "not respond"),
    ("parser.py", "stall", OURS, DependencyUnavailable, "not respond"),
    ("parser.py", (404, "NoSuchKey"), OURS, DependencyUnavailable, "changed while it was being read"),
    (LIST, (403, "AccessDenied"), THEIRS, SourceDenied, "grant its role s3:GetObject"),
    (LIST, (403, "AccessDenied"), OURS, DependencyUnavailable, "AccessDenied"),
    (LIST, (403, "InvalidAccessKeyId"), OURS, DependencyUnavailable, "InvalidAccessKeyId"),
    (LIST, (404, "NoSuchBucket"), THEIRS, SourceNotFound, THEIRS),
    (LIST, (404, "NoSuchBucket"), OURS, DependencyUnavailable, "NoSuchBucket"),
)
def test_persistent_error_type_depends_on_bucket_owner(part, how, bucket, error, problem, failing):
    with expect_error(problem, error) as failure:
        read_all(failing(f"GET {part}", how).read(source("p1/", bucket)))
    assert bool(failure.value.retry_after) == (bucket == OURS)


@pytest.mark.virtual_clock
@cases("drop", "stall")
def test_context_upload_is_atomic(how, failing, client):
    with pytest.raises(DependencyUnavailable):
        failing(f"PUT {BUILDS}", how).put_context("never/c", io.BytesIO(bytes(3_000_000)))
    assert "Contents" not in client.list_objects_v2(Bucket=BUILDS, Prefix="never/")


@pytest.mark.virtual_clock
def test_context_upload_retry_rewinds(failing, client):
    (archive := io.BytesIO(b"0123456789" * 1000)).seek(5)
    failing(f"PUT {BUILDS}", (503, "SlowDown"), times=2).put_context("again/c", archive)
    assert client.get_object(Bucket=BUILDS, Key="again/c")["Body"].read() == archive.getvalue()
