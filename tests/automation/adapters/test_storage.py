"""Code, contexts and objects by the S3 API, as the stores in memory have them too; and its failures."""

import contextlib
import io
import itertools
import os
import runpy
import shutil
from unittest.mock import patch

import pytest

from automation.adapters import context_download, s3
from automation.adapters.s3 import FIRST_PAGE_SIZE, ConditionalWriteCheck, S3Objects, S3Store
from automation.errors import DependencyUnavailable, InvalidEvent, SourceDenied, SourceNotFound
from automation.ports import ObjectLocation
from automation.source.code import CHUNK_BYTES
from components.settings.builds import BuildSettings
from emulator.objectstore import ObjectStore
from monitor.failures import Exit, Reason, classify
from tests.automation.failing_proxy import proxy
from tests.automation.memory import MemoryObjects, MemoryStore
from tests.automation.storage import CONTEXTS, over_s3
from tests.automation.tables import cases, refused
from tests.emulator.objectstore.conftest import client as client_of
from tests.emulator.objectstore.conftest import serving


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
            return closed(S3Store(over_s3(url, **settings)))
        store = MemoryStore(CONTEXTS, over_s3(url, **settings).source_limits)
        store.objects = objects
        return store

    return make


def source(key, bucket="code"):
    return ObjectLocation(bucket=bucket, key=key)


def whole(code):
    return {path: b"".join(pieces) for path, pieces in zip(sorted(code), code.stream(), strict=True)}


def test_a_folder_is_read_as_files_without_leftovers_and_a_single_object_as_one(store_with):
    folder = {"parser.py": b"code", "lib/a.py": b""}
    leftovers = (".DS_Store", "__pycache__/a.pyc", ".venv/pyvenv.cfg")
    files = {f"p1/{name}": data for name, data in (folder | dict.fromkeys(leftovers, b"x")).items()}
    store = store_with(files | {"p12/main.py": b"main", "p2": b"one"}, build=BuildSettings(max_files=2))
    store.check()
    assert store.read(source("p1/")) == store.read(source("p1")) == folder
    assert store.read(source("p2/")) == store.read(source("p2")) == {"parser": b"one"}
    assert store.read(source("p12/main.py")) == {"main.py": b"main"}
    for missing in (source("none/"), source("none/", "no-such-bucket")):
        with refused("none", SourceNotFound):
            store.read(missing)


@cases({"build": BuildSettings(max_files=2)}, {"source_max_total_bytes": 25}, {"source_max_file_bytes": 9})
def test_code_beyond_the_limits_is_refused(limit, store_with):
    with pytest.raises(InvalidEvent):
        store_with({f"p1/{name}.py": bytes(10) for name in "abc"}, **limit).read(source("p1/"))


def test_files_of_any_size_and_number_are_read_only_when_they_are_streamed(store_with):
    files = {f"f{number:03}": b"%d" % number * (number % 2) for number in range(120)}
    files["g"] = bytes(range(256)) * 12_000
    store = store_with({f"p1/{name}": data for name, data in files.items()})
    code = store.read(source("p1/"))
    assert (code.sizes, whole(code), code.held) == ({name: len(files[name]) for name in files}, files, {})
    assert whole(store.read(source("p1/g"))) == {"parser": files["g"]}


@cases(10, 3_000_000)
def test_a_file_that_is_replaced_while_it_is_read_is_a_retryable_error(size, url, buckets, closed):
    (buckets / "code/p1").mkdir()
    (buckets / "code/p1/other.py").write_bytes(b"x")
    (buckets / "code/p1/parser.py").write_bytes(bytes(size))
    code = closed(S3Store(over_s3(url))).read(source("p1/"))
    (buckets / "code/p1/parser.py").write_bytes(b"\x01" * (size + 1))
    with refused("changed while it was being read", DependencyUnavailable):
        whole(code)


def test_contexts_are_stored_copied_and_removed_however_often(store_with):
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


def test_storage_that_does_not_answer_or_lacks_its_bucket_is_a_retryable_error(nobody, url, closed):
    store, objects = closed(S3Store(over_s3(nobody))), closed(S3Objects(over_s3(nobody)))
    calls = {store.read: [source("x/")], store.put_context: ["k", io.BytesIO()], store.check: []}
    for call, arguments in (calls | {store.remove_context: ["k"]}).items():
        with pytest.raises(DependencyUnavailable):
            call(*arguments)
    with refused("storage request for key", DependencyUnavailable):
        objects.get("key")
    with refused("missing", DependencyUnavailable):
        closed(S3Store(over_s3(url, context_bucket="missing"))).put_context("k", io.BytesIO())


@cases("memory", "s3", "minio")
def test_a_key_has_its_last_body_and_keys_are_in_order_over_several_pages(kind, url, closed, request):
    endpoint = request.getfixturevalue("minio_server") if kind == "minio" else url
    settings = over_s3(endpoint, context_bucket="states")
    objects = closed(MemoryObjects() if kind == "memory" else S3Objects(settings))
    names = [f"index/{number:04}" for number in range(FIRST_PAGE_SIZE + 5)]
    for key, body in (("a/b c", b"first"), ("a/b c", b"second"), *zip(names[::-1], itertools.repeat(b""))):
        objects.put(key, body, "text/plain")
    assert objects.get("a/b c") == b"".join(iter(objects.stream("a/b c").read, b"")) == b"second"
    assert (objects.get(names[0]), objects.get("missing"), objects.stream("missing")) == (b"", None, None)
    assert ([*objects.keys("index/")], [*objects.keys("nothing/")]) == (names, [])
    assert [*objects.keys("index/", after=names[2])] == names[3:]


def test_durable_runs_are_stored_beside_the_stacks(url, buckets, closed):
    backend = f"s3://states/dev?endpoint={url}&s3ForcePathStyle=true"
    objects = closed(S3Objects(over_s3(url, backend_url=backend)))
    for key in ("runs/r1", "durable/r2"):
        objects.put(key, b"other", "text/plain")
    assert [objects.create("durable/r1", body) for body in (b"first", b"second")] == [True, False]
    assert objects.get("durable/r1") == b"first"
    assert b"".join(iter(objects.stream("durable/r2").read, b"")) == b"other"
    assert [*objects.keys("durable/")] == ["durable/r1", *objects.keys("durable/", after="durable/r1")]
    objects.delete("durable/r2")
    assert [objects.get("durable/r2"), (buckets / "states/dev/durable/r1").read_bytes()] == [None, b"first"]
    assert (buckets / CONTEXTS / "runs/r1").read_bytes() == b"other"


def test_functions_may_be_durable_if_the_storage_creates_an_object_once(url, buckets, monkeypatch):
    monkeypatch.setattr("state_storage.s3_contention.KEYS", 1)  # more are for faults that show at times only
    with proxy(url) as (between, address):
        between.fail("PUT", "durable", between.drop)
        conditions = ConditionalWriteCheck(over_s3(address))
        with pytest.raises(DependencyUnavailable):
            conditions.unsupported_reason()
        between.mend()
        assert conditions.unsupported_reason() == ""
        between.fail("PUT", "durable", between.say(200, b""))
        assert (
            "does not support conditional writes"
            in ConditionalWriteCheck(over_s3(address)).unsupported_reason()
        )
    assert {request.split("/")[1] for request in between.requests} == {CONTEXTS}
    assert not [path for path in (buckets / CONTEXTS).rglob("*") if path.is_file()]


def test_the_context_is_downloaded_as_in_its_container_or_the_monitor_is_told_why_not(url, buckets, tmp_path):
    def download(key):
        keys = {"AWS_ACCESS_KEY_ID": "local", "AWS_SECRET_ACCESS_KEY": "local-secret", "AWS_REGION": "auto"}
        environment = patch.dict(os.environ, keys, S3_ENDPOINT=url, S3_FORCE_PATH_STYLE="true")
        with environment, patch("sys.argv", ["", f"s3://contexts/{key}", tmp_path / "file"]):
            runpy.run_path(context_download.__file__, run_name="__main__")

    (buckets / CONTEXTS / "a b.tar.gz").write_bytes(b"content")
    download("a b.tar.gz")
    assert (tmp_path / "file").read_bytes() == b"content"
    with refused("failed to download the build context s3://contexts/none.tar.gz: ", SystemExit) as ended:
        download("none.tar.gz")
    assert classify("", Exit(1, "Error", ended.value.code)).reason == Reason.S3_ACCESS


# Failures, by a proxy before the server.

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
    """Makes a store whose requests with a part in their path fail: by a status and a code, or as named."""
    with proxy(client.meta.endpoint_url) as (between, url):

        def make(request, how, times=1_000_000):
            monkeypatch.setattr(s3, "_READ_SECONDS", 0.1 if how == "stall" else 30)  # five times
            fault = getattr(between, how) if isinstance(how, str) else between.refuse(*how)
            between.fail(*request.split(), fault, times)
            return closed(S3Store(over_s3(url, source_bucket=OURS, context_bucket=BUILDS)))

        make.requests = between.requests
        yield make


@cases(
    (LIST, (503, "SlowDown"), 1),
    ("parser.py", (500, "InternalError"), 3),
    ("parser.py", "drop", 3),
    ("parser.py", "break_off", 3),
    ("big.bin", (503, "SlowDown"), 1),
    ("big.bin", "break_off", 1),
)
def test_an_error_that_passes_is_retried_and_a_small_file_takes_one_request(part, how, requests, failing):
    assert whole(failing(f"GET {part}", how, times=2).read(source("p1/", OURS))) == FILES
    assert failing.requests.count(f"GET /{OURS}/p1/parser.py") == requests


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
def test_an_error_that_stays_is_the_senders_only_in_its_bucket(part, how, bucket, error, problem, failing):
    with refused(problem, error) as failure:
        whole(failing(f"GET {part}", how).read(source("p1/", bucket)))
    assert bool(failure.value.retry_after) == (bucket == OURS)


@cases("drop", "stall")
def test_a_context_is_stored_as_a_whole_or_not_at_all(how, failing, client):
    with pytest.raises(DependencyUnavailable):
        failing(f"PUT {BUILDS}", how).put_context("never/c", io.BytesIO(bytes(3_000_000)))
    assert "Contents" not in client.list_objects_v2(Bucket=BUILDS, Prefix="never/")


def test_a_context_is_sent_again_from_its_beginning(failing, client):
    (archive := io.BytesIO(b"0123456789" * 1000)).seek(5)
    failing(f"PUT {BUILDS}", (503, "SlowDown"), times=2).put_context("again/c", archive)
    assert client.get_object(Bucket=BUILDS, Key="again/c")["Body"].read() == archive.getvalue()
