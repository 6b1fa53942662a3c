"""Tests buckets and objects through boto3 and in the store's folder."""

import io
import os
import posixpath
import shutil
from contextlib import closing

import pytest
from botocore.exceptions import ClientError
from hypothesis import example, given
from hypothesis import strategies as st

from local.emulator.objectstore import ObjectStore
from local.emulator.objectstore.keys import from_name, to_path
from local.emulator.objectstore.listing import page
from tests.emulator.objectstore.conftest import client, serving

HELLO, EMPTY = '"5d41402abc4b2a76b9719d911017c592"', '"d41d8cd98f00b204e9800998ecf8427e"'
ANY_KEYS = st.sets(st.text("ab/", min_size=1, max_size=6))
V1, V2 = "list_objects", "list_objects_v2"
KEYS = ["a", "a.txt", "b.x", "b/1", "b/2", "b/c/1", "b0", "c/x y"]


class Bucket:
    """The bucket `code`. A rejected call returns its error code."""

    def __init__(self, s3, folder):
        self.s3, self.folder = s3, folder

    def __call__(self, operation, key=None, **more):
        try:
            return getattr(self.s3, operation)(**{"Bucket": "code"} | ({"Key": key} if key else {}) | more)
        except ClientError as error:
            return error.response["Error"]["Code"]

    def put(self, key, body=b"hello", **arguments):
        return self("put_object", key, Body=body, **arguments)

    def read(self, key, **arguments):
        response = self("get_object", key, **arguments)
        return response if isinstance(response, str) else response["Body"].read()

    def keys(self):
        return [entry["Key"] for entry in self("list_objects_v2").get("Contents", ())]


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    root = tmp_path_factory.mktemp("store") / "objects"
    with serving(ObjectStore(root)) as store, closing(client(store.url)) as s3:
        yield Bucket(s3, root / "code")


@pytest.fixture
def bucket(served):
    served.folder.mkdir()
    yield served
    shutil.rmtree(served.folder, ignore_errors=True)
    assert [os.listdir(served.folder.with_name(name)) for name in (".tmp", ".uploads")] == [[], []]


def test_object_round_trips_across_restart(bucket):
    bucket.put("a/b.py", b"1" * 100_000)
    put = bucket.put("a/b.py", ContentType="text/x-python", Metadata={"a": "b"})
    with serving(ObjectStore(bucket.folder.parent)) as second, closing(client(second.url)) as s3:
        head = s3.head_object(Bucket="code", Key="a/b.py")

    assert bucket.read("a/b.py") == (bucket.folder / "a/b.py").read_bytes() == b"hello"
    assert (put["ETag"], head["ETag"], head["ContentLength"]) == (HELLO, HELLO, 5)
    assert (head["ContentType"], head["Metadata"]) == ("text/x-python", {"a": "b"})


def test_files_edited_on_disk_are_served(bucket):
    bucket.put("edited", b"old", Metadata={"of": "old"})
    assert bucket.read("edited") == b"old"
    for name in ("by hand", "edited"):
        (bucket.folder / name).write_bytes(b"hello")
        assert (bucket.read(name), bucket("head_object", name)["Metadata"]) == (b"hello", {})
    assert [entry["ETag"] for entry in bucket("list_objects_v2")["Contents"]] == [HELLO, HELLO]


@pytest.mark.parametrize(
    ("arguments", "answer"),
    [
        ({"Range": "bytes=0-3"}, b"hell"),
        ({"Range": "bytes=4-"}, b"o"),
        ({"Range": "bytes=-2"}, b"lo"),
        ({"Range": "bytes=3-99"}, b"lo"),
        ({"Range": "bytes=5-"}, "InvalidRange"),
        ({"IfMatch": HELLO}, b"hello"),
        ({"IfMatch": '"other"'}, "PreconditionFailed"),
        ({"IfNoneMatch": HELLO}, "304"),
        ({"Key": "none"}, "NoSuchKey"),
        ({"Key": "a"}, "NoSuchKey"),
    ],
)
def test_get_honors_ranges_and_conditions(bucket, arguments, answer):
    bucket.put("a/b")
    assert bucket.read("a/b", **arguments) == answer


@pytest.mark.parametrize(
    ("key", "arguments", "code"),
    [
        ("a/b", {"IfNoneMatch": "*"}, "PreconditionFailed"),
        ("a/b", {"IfMatch": '"other"'}, "PreconditionFailed"),
        ("a/b", {"ContentMD5": "1B2M2Y8AsgTpgAmY7PhCfg=="}, "BadDigest"),
        ("a", {}, "KeyConflict"),
        ("a/b/c", {}, "KeyConflict"),
        ("a/b/c/d/e", {}, "KeyConflict"),
    ],
)
def test_rejected_write_changes_nothing(bucket, key, arguments, code):
    bucket.put("a/b", IfNoneMatch="*")
    assert (bucket.put(key, b"new", **arguments), bucket.read("a/b")) == (code, b"hello")
    assert bucket.put("a/b", b"next", IfMatch=HELLO)["ETag"] != HELLO
    bucket("delete_object", "a/b")
    bucket.put(key, b"new")
    assert bucket.read(key) == b"new"


@pytest.mark.parametrize(
    ("operation", "condition", "refused", "allowed"),
    [
        ("copy_object", "IfMatch", HELLO, EMPTY),
        ("copy_object", "IfNoneMatch", "*", HELLO),
        ("copy_object", "CopySourceIfMatch", EMPTY, HELLO),
        ("copy_object", "CopySourceIfNoneMatch", HELLO, EMPTY),
        ("delete_object", "IfMatch", HELLO, EMPTY),
    ],
)
def test_copy_and_delete_honor_conditions(bucket, operation, condition, refused, allowed):
    bucket.put("source")
    bucket.put("a", b"")
    source = {"CopySource": "code/source"} if operation == "copy_object" else {}
    assert bucket(operation, "a", **source, **{condition: refused}) == "PreconditionFailed"
    assert bucket.read("a") == b""
    bucket(operation, "a", **source, **{condition: allowed})
    assert bucket.read("a") == (b"hello" if source else "NoSuchKey")


@pytest.mark.parametrize(
    "key", ["a b+c/d&e=f", "ä/ü", "q?x#y", "%41", "a//b", "a/", "../up", "./x", "~*'()!", "n\nl"]
)
def test_any_key_round_trips(bucket, key):
    bucket.put(key)
    assert bucket.read(key) == b"hello"
    assert bucket.keys() == [key]
    assert os.listdir(bucket.folder.parents[1]) == ["objects"]
    assert [bucket("delete_object", key)["ResponseMetadata"]["HTTPStatusCode"] for _ in "12"] == [204, 204]
    assert (bucket("head_object", key), os.listdir(bucket.folder)) == ("404", [])


def test_copies_metadata_and_deletes_in_batch(bucket):
    source, keys = {"Bucket": "code", "Key": "a/ä ö"}, ["a/ä ö", "copy", "d & e", "missing"]
    bucket.put("a/ä ö", Metadata={"k": "v"})
    bucket("copy_object", "copy", CopySource=source)
    bucket("copy_object", "d & e", CopySource=source, MetadataDirective="REPLACE", Metadata={"n": "w"})
    assert [bucket("head_object", key)["Metadata"] for key in keys[1:3]] == [{"k": "v"}, {"n": "w"}]
    assert bucket.read("copy") == b"hello"

    deleted = bucket("delete_objects", Delete={"Objects": [{"Key": key} for key in keys]})["Deleted"]
    assert ([entry["Key"] for entry in deleted], bucket.keys()) == (keys, [])


def test_multipart_upload_round_trips(bucket):
    content, received = os.urandom(9 << 20), io.BytesIO()
    bucket.s3.upload_fileobj(io.BytesIO(content), "code", "big")
    bucket.s3.download_fileobj("code", "big", received)
    assert (received.getvalue() == content, bucket("head_object", "big")["ETag"][-3:]) == (True, '-2"')


def test_multipart_upload_validates_parts_and_aborts(bucket):
    upload = {"Key": "big", "UploadId": bucket("create_multipart_upload", "big")["UploadId"]}
    etag = bucket("upload_part", PartNumber=1, Body=b"1", **upload)["ETag"]
    wrong = {"Parts": [{"PartNumber": 2, "ETag": etag}]}
    assert bucket("complete_multipart_upload", MultipartUpload=wrong, **upload) == "InvalidPart"
    assert bucket("abort_multipart_upload", "big", UploadId="../code") == "NoSuchUpload"
    bucket("abort_multipart_upload", **upload)
    assert (bucket("abort_multipart_upload", **upload), bucket.keys()) == ("NoSuchUpload", [])


def test_bucket_lifecycle(bucket):
    bucket("create_bucket", Bucket="more", CreateBucketConfiguration={"LocationConstraint": "us-west-2"})
    bucket.put("a/b")
    assert [one["Name"] for one in bucket.s3.list_buckets()["Buckets"]] == ["code", "more"]
    assert bucket("head_bucket")["ResponseMetadata"]["HTTPStatusCode"] == 200
    assert bucket("get_bucket_location")["LocationConstraint"] is None
    errors = [bucket(name) for name in ("create_bucket", "delete_bucket", "get_bucket_acl")]
    assert errors == ["BucketAlreadyOwnedByYou", "BucketNotEmpty", "NotImplemented"]

    bucket("delete_object", "a/b")
    bucket("delete_bucket")
    assert (bucket.folder.exists(), bucket("head_bucket")) == (False, "404")
    late = {bucket("delete_bucket"), bucket("list_objects_v2"), bucket.read("a"), bucket.put("a")}
    assert late == {"NoSuchBucket"}


@pytest.mark.parametrize(
    ("operation", "arguments", "pages"),
    [
        (V2, {}, [KEYS]),
        (V2, {"MaxKeys": 8}, [KEYS]),
        (V2, {"MaxKeys": 7}, [KEYS[:7], KEYS[7:]]),
        (V1, {"MaxKeys": 2}, [KEYS[:2], KEYS[2:4], KEYS[4:6], KEYS[6:]]),
        (V1, {"MaxKeys": 1, "Delimiter": "/"}, [["a"], ["a.txt"], ["b.x"], ["b/"], ["b0"], ["c/"]]),
        (V2, {"MaxKeys": 1, "Delimiter": "/"}, [["a"], ["a.txt"], ["b.x"], ["b/"], ["b0"], ["c/"]]),
        (V1, {"Prefix": "b", "Delimiter": "/"}, [["b.x", "b0", "b/"]]),
        (V2, {"Prefix": "b/c"}, [["b/c/1"]]),
        (V2, {"Prefix": "a"}, [["a", "a.txt"]]),
        (V2, {"Prefix": "nosuch/"}, [[]]),
    ],
)
def test_listing_is_sorted_and_skips_empty_folders(bucket, operation, arguments, pages):
    for name in ("empty/deep", "b/c", "c"):
        (bucket.folder / name).mkdir(parents=True)
    for key in KEYS:
        (bucket.folder / key).touch()
    listed = bucket.s3.get_paginator(operation).paginate(Bucket="code", **arguments)
    entries = [response.get("Contents", []) + response.get("CommonPrefixes", []) for response in listed]
    assert [
        [entry.get("Key") or entry["Prefix"] for entry in page_entries] for page_entries in entries
    ] == pages
    assert bucket("list_objects_v2", StartAfter="b/2")["KeyCount"] == 3


@given(ANY_KEYS, st.sampled_from(["", "/", "ab"]), st.text("ab/", max_size=2), st.integers(1, 4))
def test_pagination_is_independent_of_page_size(keys, delimiter, prefix, size):
    def list_all(after, size):
        rest = sorted(key for key in keys if key.startswith(prefix) and key > after)
        result = page(rest, prefix=prefix, delimiter=delimiter, after=after, max_keys=size)
        return sorted(
            [*result.keys, *result.prefixes, *(list_all(result.last, size) if result.truncated else ())]
        )

    assert list_all("", size) == list_all("", 1000)


@given(st.text("./%25FE07\0\x7f\n aä€", min_size=1, max_size=20))
@example("/../a//%2F/%2E%2E/%252F")
def test_keys_map_to_distinct_safe_paths(key):
    path, name = to_path(key), key.replace("/", "") or "a%2E"
    assert [from_name(segment) for segment in path.split("/")] == key.split("/")
    assert (posixpath.normpath(f"/bucket/{path}"), min(path) >= " ") == (f"/bucket/{path}", True)
    assert from_name(name) is None or to_path(f"x/{from_name(name)}") == f"x/{name}"
    assert to_path("100% sure/Ä b-1_2/a%20b.py") == "100% sure/Ä b-1_2/a%20b.py"
