"""Credential lookup and role assumption."""

import json

import pytest

from engine.aws.client import Session
from engine.aws.config import settings_of
from engine.provider import ProviderError
from engine.tests.aws.cloud import REGION, Cloud, Resource


def test_missing_credentials_or_region_error_has_hint(cloud: Cloud) -> None:
    with pytest.raises(ProviderError, match=r"no AWS region is configured; set aws:region"):
        _ = Session(settings_of({})).region
    with pytest.raises(ProviderError, match=r"set aws:profile, or aws:accessKey"):
        Session(settings_of({"region": REGION})).identity()
    with pytest.raises(ProviderError, match="nobody"):
        Session(settings_of({"region": REGION, "profile": "nobody"})).identity()


def test_role_is_assumed_once(cloud: Cloud) -> None:
    role = "arn:aws:iam::123456789012:role/deployer"

    cloud.up(
        lambda: Resource("aws:iam/user:User", "it", {}),
        aws_assumeRoles=json.dumps([{"roleArn": role, "sessionName": "tests", "duration": "20m"}]),
    )

    assumed = [parameters for name, parameters in cloud.requests if name == "assume_role"]
    assert assumed == [{"RoleArn": role, "RoleSessionName": "tests", "DurationSeconds": 1200}]
