"""The emulated AWS of these tests: moto's server, one for the session, emptied for each test."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.aws import AwsProviders
from engine.tests.aws.cloud import Cloud
from tests.support import emulated_aws


@pytest.fixture(scope="session")
def moto_address() -> Iterator[str]:
    with emulated_aws.running() as address:
        yield address


@pytest.fixture(scope="module")
def aws_providers() -> Iterator[AwsProviders]:
    """Providers shared by a module's tests, because creating a client is slow."""
    providers = AwsProviders()
    yield providers
    providers.close()


@pytest.fixture
def cloud(
    moto_address: str, aws_providers: AwsProviders, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Cloud:
    for variable in ("AWS_PROFILE", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL"):
        monkeypatch.delenv(variable, raising=False)
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "no-config"))
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "no-credentials"))
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    return Cloud(moto_address, aws_providers, tmp_path, monkeypatch)
