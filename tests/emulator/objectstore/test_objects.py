"""Objects as boto3 sees them, and as people see them in the folder.

The tests of the product's own clients use this store too: tests/state_storage, tests/automation/adapters.
"""

import io
import os
import posixpath
import shutil
from contextlib import closing

import pytest
from botocore.exceptions import ClientError
from hypothesis import example, given
from hypothesis import strategies as st

from emulator.objectstore import ObjectStore
from emulator.objectstore.keys import from_name, to_path
from tests.emulator.objectstore.conftest import client, serving

HELLO = '"5d41402abc4b2a76b9719d911017c592"'
KEYS = ["a", "a.txt", "b.x", "b/1", "b/2", "b/c/1", "b0", "c/x y"]


class Bucket:
    """The bucket `code`. A call that is refused returns the error's code."""

    def __init__(self, s3, folder):
        self.s3, self.folder = s3, folder

    def __call__(self, operation, key=None, **more):
        try:
            return getattr(self.s3, operation)(**{"Bucket": "code"} | ({"Key": key} if key else {}) | more)
        except ClientError as error:
            return error.response["Error"]["Code"]

    def put(self, key, body=b"hello", **arguments):
        return self("put_object", key, Body=body, **arguments)

    def read(self, key):
        found = self("get_object", key)
        return found if isinstance(found, str) else found["Body"].read()

    def keys(self):
        return [one["Key"] for one in self("list_objects_v2").get("Contents", ())]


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


def test_an_object_is_replaced_whole_and_comes_back_as_it_was_put_also_after_a_restart(bucket):
    bucket.put("a/b.py", b"1" * 100_000)
    put = bucket.put("a/b.py", ContentType="text/x-python", Metadata={"a": "b"})
    with serving(ObjectStore(bucket.folder.parent)) as second, closing(client(second.url)) as s3:
        head = s3.head_object(Bucket="code", Key="a/b.py")

    assert bucket.read("a/b.py") == (bucket.folder / "a/b.py").read_bytes() == b"hello"
    assert (put["ETag"], head["ETag"], head["ContentLength"]) == (HELLO, HELLO, 5)
    assert (head["ContentType"], head["Metadata"]) == ("text/x-python", {"a": "b"})


def test_what_people_put_or_edit_in_the_folder_shows_at_once(bucket):
    bucket.put("edited", b"old", Metadata={"of": "old"})
    assert bucket.read("edited") == b"old"
    for name in ("by hand", "edited"):
        (bucket.folder / name).write_bytes(b"hello")
        assert (bucket.read(name), bucket("head_object", name)["Metadata"]) == (b"hello", {})
    assert [one["ETag"] for one in bucket("list_objects_v2")["Contents"]] == [HELLO, HELLO]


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
def test_a_write_that_is_refused_changes_nothing(bucket, key, arguments, code):
    bucket.put("a/b", IfNoneMatch="*")
    assert (bucket.put(key, b"new", **arguments), bucket.read("a/b")) == (code, b"hello")
    assert bucket.put("a/b", b"next", IfMatch=HELLO)["ETag"] != HELLO
    assert bucket("delete_object", "a/b", IfMatch=HELLO) == "PreconditionFailed"
    bucket("delete_object", "a/b")
    bucket.put(key, b"new")
    assert bucket.read(key) == b"new"


@pytest.mark.parametrize(
    "key", ["a b+c/d&e=f", "ä/ü", "q?x#y", "%41", "a//b", "a/", "../up", "./x", "~*'()!", "n\nl"]
)
def test_any_key_goes_in_and_out_and_deleting_twice_is_a_success(bucket, key):
    bucket.put(key)
    assert bucket.read(key) == b"hello"
    assert bucket.keys() == [key]
    assert os.listdir(bucket.folder.parents[1]) == ["objects"]
    assert [bucket("delete_object", key)["ResponseMetadata"]["HTTPStatusCode"] for _ in "12"] == [204, 204]
    assert (bucket("head_object", key), os.listdir(bucket.folder)) == ("404", [])


def test_a_bucket_is_a_folder_that_is_made_once_and_deleted_only_empty(bucket):
    bucket.put("a/b")
    assert (bucket("create_bucket"), bucket("delete_bucket")) == ("BucketAlreadyOwnedByYou", "BucketNotEmpty")
    bucket("delete_objects", Delete={"Objects": [{"Key": "a/b"}, {"Key": "missing"}]})
    bucket("delete_bucket")
    assert (bucket.put("a"), bucket("head_bucket"), bucket.folder.exists()) == ("NoSuchBucket", "404", False)


def test_a_large_file_goes_in_parts_of_an_upload_that_there_is_and_comes_back_in_one(bucket):
    content, received = os.urandom(9 << 20), io.BytesIO()
    bucket.s3.upload_fileobj(io.BytesIO(content), "code", "big")
    bucket.s3.download_fileobj("code", "big", received)
    assert (received.getvalue() == content, bucket("head_object", "big")["ETag"][-3:]) == (True, '-2"')
    for unknown in ("0" * 32, "../code"):
        assert bucket("abort_multipart_upload", "big", UploadId=unknown) == "NoSuchUpload"


@pytest.mark.parametrize(
    ("arguments", "pages"),
    [
        ({"MaxKeys": 8}, [KEYS]),
        ({"MaxKeys": 7}, [KEYS[:7], KEYS[7:]]),
        ({"MaxKeys": 1, "Delimiter": "/"}, [["a"], ["a.txt"], ["b.x"], ["b/"], ["b0"], ["c/"]]),
        ({"Prefix": "b", "Delimiter": "/"}, [["b.x", "b0", "b/"]]),
        ({"Prefix": "b/c"}, [["b/c/1"]]),
        ({"Prefix": "nosuch/"}, [[]]),
        ({"StartAfter": "b/2"}, [KEYS[5:]]),
    ],
)
def test_listings_are_in_byte_order_and_without_empty_folders(bucket, arguments, pages):
    for name in ("empty/deep", "b/c", "c"):
        (bucket.folder / name).mkdir(parents=True)
    for key in KEYS:
        (bucket.folder / key).touch()
    listed = bucket.s3.get_paginator("list_objects_v2").paginate(Bucket="code", **arguments)
    entries = [one.get("Contents", []) + one.get("CommonPrefixes", []) for one in listed]
    assert [[one.get("Key") or one["Prefix"] for one in found] for found in entries] == pages


@given(st.text("./%25FE07\0\x7f\n aä€", min_size=1, max_size=20))
@example("/../a//%2F/%2E%2E/%252F")
def test_every_key_has_a_path_of_its_own_inside_of_its_bucket(key):
    path, name = to_path(key), key.replace("/", "") or "a%2E"
    assert [from_name(one) for one in path.split("/")] == key.split("/")
    assert (posixpath.normpath(f"/bucket/{path}"), min(path) >= " ") == (f"/bucket/{path}", True)
    assert from_name(name) is None or to_path(f"x/{from_name(name)}") == f"x/{name}"
    assert to_path("100% sure/Ä b-1_2/a%20b.py") == "100% sure/Ä b-1_2/a%20b.py"
