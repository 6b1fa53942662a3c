"""Fixtures for folders, buckets and each kind of backend."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from kn_common.state_storage.backend import Backend, open_backend
from tests.support import emulated_aws, minio, s3server


@pytest.fixture(scope="session")
def s3_server() -> Iterator[str]:
    """Return the address of an S3-compatible server."""
    with emulated_aws.running() as address:
        yield address


@pytest.fixture
def s3_credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give boto3 test credentials, and hide the local user's AWS configuration."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", minio.USER)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", minio.SECRET)
    for name in ("AWS_PROFILE", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_SESSION_TOKEN"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("AWS_CONFIG_FILE", "/nonexistent")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", "/nonexistent")
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


@pytest.fixture
def s3_url(s3_server: str, s3_credentials: None) -> str:
    """Return the URL of a prefix in a new bucket."""
    return s3server.create_bucket_url(s3_server, "some/prefix")


@pytest.fixture
def root(tmp_path: Path) -> Path:
    return tmp_path / "state"


@pytest.fixture(params=["folder", "bucket", "minio"])
def url(request: pytest.FixtureRequest, tmp_path: Path) -> str:
    if request.param == "folder":
        return f"file://{tmp_path}/state"
    if request.param == "bucket":
        return str(request.getfixturevalue("s3_url"))
    request.getfixturevalue("s3_credentials")
    # Creating a bucket would take longer than most tests.
    return s3server.url(request.getfixturevalue("minio_server"), "states", f"{tmp_path.name}/prefix")


@pytest.fixture
def backend(url: str) -> Backend:
    return open_backend(url)
