"""Tests the S3 backend's addressing and errors."""

import pytest

from kn_common.state_storage import s3
from kn_common.state_storage.backend import open_backend
from kn_common.state_storage.errors import BackendError
from tests.support import s3server


@pytest.mark.parametrize(
    ("style", "asked"),
    [
        ("", "https://s3.test/states/k"),
        ("&s3ForcePathStyle=true", "https://s3.test/states/k"),
        ("&s3ForcePathStyle=false", "https://states.s3.test/k"),
    ],
)
def test_path_and_virtual_hosted_addressing(style: str, asked: str) -> None:
    backend = s3.S3Backend(f"s3://states?endpoint=s3.test&region=auto&anonymous=true{style}")

    assert backend.client.generate_presigned_url("get_object", {"Bucket": "states", "Key": "k"}) == asked


def test_missing_bucket_error_suggests_creating_it(s3_server: str, s3_credentials: None) -> None:
    backend = open_backend(s3server.url(s3_server, "nobody-made-it", "pre"))

    for attempt in (
        lambda: backend.read("a"),
        lambda: backend.write("a", b""),
        lambda: backend.list("a"),
        lambda: backend.copy("a", "b"),
    ):
        with pytest.raises(
            BackendError, match=r"s3://nobody-made-it/pre/.: NoSuchBucket: .*create the bucket"
        ):
            attempt()


def test_missing_credentials_error_names_variables(
    s3_server: str, s3_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")

    with pytest.raises(BackendError, match="no AWS credentials were found; set AWS_ACCESS_KEY_ID"):
        open_backend(s3_url).read("a")


def test_boto3_is_not_imported_for_folders() -> None:
    import subprocess
    import sys

    code = (
        "import sys; from kn_common.state_storage.backend import open_backend; open_backend('state');"
        "sys.exit('boto3' in sys.modules or 'zstandard' in sys.modules)"
    )
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
