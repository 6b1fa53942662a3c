"""Tests that S3 backend URLs are parsed as Pulumi parses them."""

import pytest

from kn_common.state_storage import s3_address
from kn_common.state_storage.backend import open_backend
from kn_common.state_storage.errors import BackendError
from kn_common.state_storage.s3_address import S3Address


@pytest.mark.parametrize(
    ("url", "address"),
    [
        ("s3://bucket", S3Address(bucket="bucket")),
        ("s3://bucket/", S3Address(bucket="bucket")),
        ("s3://bucket/pre/fix", S3Address(bucket="bucket", prefix="pre/fix/")),
        ("s3://bucket/pre/fix/", S3Address(bucket="bucket", prefix="pre/fix/")),
        ("s3://b?region=eu-west-1&profile=me", S3Address(bucket="b", region="eu-west-1", profile="me")),
        ("s3://b?s3ForcePathStyle=true&awssdk=v2", S3Address(bucket="b", path_style=True)),
        ("s3://b?use_path_style=true", S3Address(bucket="b", path_style=True)),
        ("s3://b?s3ForcePathStyle=false", S3Address(bucket="b", path_style=False)),
        ("s3://b?endpoint=minio:9000", S3Address(bucket="b", endpoint="https://minio:9000")),
        (
            "s3://b?endpoint=minio:9000&disableSSL=true",
            S3Address(bucket="b", endpoint="http://minio:9000", https=False),
        ),
        (
            "s3://b?endpoint=https%3A%2F%2Fminio%3A9000&disable_https=false",
            S3Address(bucket="b", endpoint="https://minio:9000"),
        ),
        ("s3://b?ssetype=aws:kms&kmskeyid=k", S3Address(bucket="b", encryption="aws:kms", kms_key="k")),
        (
            "s3://b?anonymous=1&fips=true&dualstack=t",
            S3Address(bucket="b", anonymous=True, fips=True, dualstack=True),
        ),
    ],
)
def test_parses_urls_like_pulumi(url: str, address: S3Address) -> None:
    assert s3_address.parse(url) == address


@pytest.mark.parametrize(
    ("url", "text"),
    [
        ("s3://", "has no bucket"),
        ("s3:///prefix", "has no bucket"),
        ("s3://b?regoin=eu-west-1", "unknown query parameter 'regoin'; allowed: .*region"),
        ("s3://b?disableSSL=banana", "'disableSSL': 'banana' is not a boolean"),
        ("s3://b?awssdk=v9", "awssdk"),
        ("s3://b?profile=nobody", "nobody"),
        ("s3://b?endpoint=http://:::", "cannot open s3://b: "),
    ],
)
def test_rejects_invalid_urls(s3_credentials: None, url: str, text: str) -> None:
    with pytest.raises(BackendError, match=text):
        open_backend(url)


def test_displayed_url_omits_credentials(s3_credentials: None) -> None:
    assert open_backend("s3://bucket/pre?endpoint=http://user:word@minio:9000").url == "s3://bucket/pre"
