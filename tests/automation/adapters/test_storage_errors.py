"""Failures of S3 and the errors they lead to: a real server, and a proxy before it that fails."""

import contextlib
import io

import boto3
import pytest

from automation.adapters import s3
from automation.errors import DependencyUnavailable, SourceDenied, SourceNotFound
from automation.ports import Source
from automation.source.code import PIECE_BYTES
from tests import emulated_aws, minio
from tests.automation.failing_proxy import proxy
from tests.automation.storage import over_s3
from tests.automation.tables import cases, refused

OURS, THEIRS, CONTEXTS, LIST = "our-code", "their-code", "build-contexts", "list-type=2"
FILES = {"parser.py": b"def handler(event): ...\n", "lib/big.bin": bytes(range(256)) * (PIECE_BYTES // 100)}
NO_FILES = dict.fromkeys(("", "lib/", "empty/", "Icon\r"), b"")
"""Markers of folders, and a leftover with a name that no file may have."""


@pytest.fixture(scope="module", params=["emulated", "minio"])
def client(request):
    real = request.getfixturevalue("minio_server") if request.param == "minio" else None
    with contextlib.nullcontext(real) if real else emulated_aws.running() as address:
        keys = {"aws_access_key_id": minio.USER, "aws_secret_access_key": minio.SECRET}
        with contextlib.closing(
            boto3.client("s3", endpoint_url=address, region_name="us-east-1", **keys)
        ) as client:
            for bucket in (OURS, CONTEXTS):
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
            return closed(s3.S3Store(over_s3(url, source_bucket=OURS, context_bucket=CONTEXTS)))

        make.requests = between.requests
        yield make


def everything(store, bucket=OURS):
    code = store.read(Source(bucket=bucket, key="p1/"))
    return {path: b"".join(pieces) for path, pieces in zip(sorted(code), code.stream(), strict=True)}


@cases(
    (LIST, (503, "SlowDown"), 1),
    ("parser.py", (500, "InternalError"), 3),
    ("parser.py", "drop", 3),
    ("parser.py", "break_off", 3),
    ("big.bin", (503, "SlowDown"), 1),
    ("big.bin", "drop", 1),
    ("big.bin", "break_off", 1),
)
def test_an_error_that_passes_is_retried_unseen_and_a_small_file_takes_one_request(
    part, how, requests, failing
):
    assert everything(failing(f"GET {part}", how, times=2)) == FILES
    assert failing.requests.count(f"GET /{OURS}/p1/parser.py") == requests


@cases(
    (LIST, (503, "SlowDown"), OURS, DependencyUnavailable, "SlowDown"),
    ("big.bin", (500, "InternalError"), OURS, DependencyUnavailable, "InternalError"),
    *(
        ("parser.py", how, OURS, DependencyUnavailable, "not answer")
        for how in ("drop", "break_off", "stall")
    ),
    ("parser.py", (404, "NoSuchKey"), OURS, DependencyUnavailable, "changed while it was read"),
    (LIST, (403, "AccessDenied"), THEIRS, SourceDenied, "give its role s3:GetObject"),
    (LIST, (403, "AccessDenied"), OURS, DependencyUnavailable, "AccessDenied"),
    (LIST, (403, "InvalidAccessKeyId"), OURS, DependencyUnavailable, "InvalidAccessKeyId"),
    (LIST, (403, "SignatureDoesNotMatch"), OURS, DependencyUnavailable, "SignatureDoesNotMatch"),
    (LIST, (404, "NoSuchBucket"), THEIRS, SourceNotFound, THEIRS),
    (LIST, (404, "NoSuchBucket"), OURS, DependencyUnavailable, "NoSuchBucket"),
)
def test_an_error_that_stays_is_the_senders_only_for_a_bucket_of_its_own(
    part, how, bucket, error, problem, failing
):
    with refused(problem, error) as failure:
        everything(failing(f"GET {part}", how), bucket)
    assert bool(failure.value.retry_after) == (bucket == OURS)


@cases("drop", "stall")
def test_a_context_is_stored_as_a_whole_or_not_at_all(how, failing, client):
    with pytest.raises(DependencyUnavailable):
        failing(f"PUT {CONTEXTS}", how).put_context("never/c", io.BytesIO(bytes(3_000_000)))
    assert "Contents" not in client.list_objects_v2(Bucket=CONTEXTS, Prefix="never/")


def test_a_context_is_sent_again_from_its_beginning(failing, client):
    (archive := io.BytesIO(b"0123456789" * 1000)).seek(5)
    failing(f"PUT {CONTEXTS}", (503, "SlowDown"), times=2).put_context("again/c", archive)
    assert client.get_object(Bucket=CONTEXTS, Key="again/c")["Body"].read() == archive.getvalue()
